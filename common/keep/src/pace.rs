//! PURE: how often a keeper may write. Two that undo each other's work must not fill the log.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use torii_resource::ResourceKey;
use torii_store::{Change, Op};

/// Time by which a keeper may be ahead of its pace.
const CREDIT: Duration = Duration::from_secs(16);
/// Pace of writes that say again what the keeper has said last: somebody has undone it.
const AGAIN: Duration = Duration::from_millis(500);
/// Pace of all others. They follow what happens, and a new service waits for them.
const EACH: Duration = Duration::from_millis(10);

/// Recent writes of a keeper.
#[derive(Clone, Debug)]
pub(crate) struct Pace {
    /// Time at which everything that was written is forgotten.
    clear: Instant,
    /// The last write of each key, and until when that counts.
    lately: HashMap<ResourceKey, (Op, Instant)>,
}

impl Pace {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            clear: now,
            lately: HashMap::new(),
        }
    }

    /// Counts a write. How long to rest before the next one; `None`: not at all.
    pub(crate) fn write(&mut self, changes: &[Change], now: Instant) -> Option<Duration> {
        self.lately.retain(|_, (_, until)| *until > now);
        let mut again = false;
        for Change { key, op, .. } in changes {
            let written = (op.clone(), now + CREDIT);
            let before = self.lately.insert(key.clone(), written);
            again |= before.is_some_and(|(before, _)| before == *op);
        }
        self.clear = self.clear.max(now) + if again { AGAIN } else { EACH };
        let rest = (self.clear - now).saturating_sub(CREDIT);
        (!rest.is_zero()).then_some(rest)
    }
}

#[cfg(test)]
mod tests {
    use torii_store::Expect;

    use super::*;

    fn put(name: &str, content: u32) -> [Change; 1] {
        let op = Op::Put {
            labels: [("content".into(), content.to_string())].into(),
            spec: Vec::new().into(),
            created: None,
        };
        [Change {
            key: ResourceKey::new("Timeout", "default", name),
            expect: Expect::Any,
            op,
        }]
    }

    #[test]
    fn a_burst_is_free_and_what_is_undone_again_and_again_has_its_pace() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        assert_eq!(pace.write(&put("a", 0), start), None);
        for _ in 0..31 {
            assert_eq!(pace.write(&put("a", 0), start), None);
        }
        let rest = pace.write(&put("a", 0), start);
        assert!(rest.is_some_and(|rest| rest <= AGAIN), "{rest:?}");
        assert_eq!(pace.write(&put("a", 0), start + AGAIN), rest);
        assert_eq!(pace.write(&put("a", 0), start + AGAIN * 40), None);
    }

    /// A service that comes after the other waits for the address of its name, and for the ingress that leads to it.
    #[test]
    fn whoever_follows_what_happens_does_not_wait() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        for number in 0..500 {
            assert_eq!(pace.write(&put(&format!("name-{number}"), 0), start), None);
            assert_eq!(pace.write(&put("ingress", number), start), None);
        }
    }
}
