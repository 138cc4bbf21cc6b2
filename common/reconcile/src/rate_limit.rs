//! PURE: how often and how much a keeper may write. Two that undo each other's work must not fill the log, nor must one whose
//! resources are large.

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
/// Pace of what is written, in bytes a second. An ingress with 10,000 services has a MiB, changes with each of their instances,
/// and goes through the global's log to every zone.
const BYTES: u32 = 1 << 20;

/// A rest before a keeper's next write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ThrottleDelay {
    pub(crate) time: Duration,
    /// Whether it writes too often, which somebody should look into. Writing much is what a large zone does.
    pub(crate) too_often: bool,
}

/// Recent writes of a keeper.
#[derive(Clone, Debug)]
pub(crate) struct WriteRateLimiter {
    /// Time at which all writes are forgotten.
    clear: Instant,
    /// The same for their bytes.
    clear_of_bytes: Instant,
    /// The last write of each key, and until when that counts.
    lately: HashMap<ResourceKey, (Op, Instant)>,
}

impl WriteRateLimiter {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            clear: now,
            clear_of_bytes: now,
            lately: HashMap::new(),
        }
    }

    /// Counts a write. How long to rest before the next one; `None`: not at all.
    pub(crate) fn write(&mut self, changes: &[Change], now: Instant) -> Option<ThrottleDelay> {
        self.lately.retain(|_, (_, until)| *until > now);
        let mut again = false;
        for Change { key, op, .. } in changes {
            let written = (op.clone(), now + CREDIT);
            let before = self.lately.insert(key.clone(), written);
            again |= before.is_some_and(|(before, _)| before == *op);
        }
        self.clear = self.clear.max(now) + if again { AGAIN } else { EACH };
        self.clear_of_bytes = self.clear_of_bytes.max(now) + time_for(changes);
        let beyond = |clear: Instant| (clear - now).saturating_sub(CREDIT);
        let time = beyond(self.clear.max(self.clear_of_bytes));
        let too_often = !beyond(self.clear).is_zero();
        (!time.is_zero()).then_some(ThrottleDelay { time, too_often })
    }
}

/// Time that the bytes of a write take at their pace.
fn time_for(changes: &[Change]) -> Duration {
    let bytes = changes.iter().map(|change| match &change.op {
        Op::Put { spec, .. } => spec.len(),
        Op::Delete => 0,
    });
    Duration::from_secs(bytes.sum::<usize>() as u64) / BYTES
}

#[cfg(test)]
mod tests {
    use torii_store::KeyPrecondition;

    use super::*;

    fn put(name: &str, content: u32) -> [Change; 1] {
        put_bytes(name, content, 1_000)
    }

    fn put_bytes(name: &str, content: u32, bytes: usize) -> [Change; 1] {
        let op = Op::Put {
            labels: [("content".into(), content.to_string())].into(),
            spec: vec![0; bytes].into(),
            created: None,
        };
        [Change {
            key: ResourceKey::new("Timeout", "default", name),
            expect: KeyPrecondition::Any,
            op,
        }]
    }

    #[test]
    fn a_burst_is_free_and_what_is_undone_again_and_again_has_its_pace() {
        let start = Instant::now();
        let mut pace = WriteRateLimiter::new(start);
        assert_eq!(pace.write(&put("a", 0), start), None);
        for _ in 0..31 {
            assert_eq!(pace.write(&put("a", 0), start), None);
        }
        let rest = pace.write(&put("a", 0), start);
        let is_held_back = |rest: ThrottleDelay| rest.too_often && rest.time <= AGAIN;
        assert!(rest.is_some_and(is_held_back), "{rest:?}");
        assert_eq!(pace.write(&put("a", 0), start + AGAIN), rest);
        assert_eq!(pace.write(&put("a", 0), start + AGAIN * 40), None);
    }

    /// A service that comes after the other waits for the address of its name, and for the ingress that leads to it.
    #[test]
    fn whoever_follows_what_happens_does_not_wait() {
        let start = Instant::now();
        let mut pace = WriteRateLimiter::new(start);
        for number in 0..500 {
            assert_eq!(pace.write(&put(&format!("name-{number}"), 0), start), None);
            assert_eq!(pace.write(&put("ingress", number), start), None);
        }
    }

    /// A rolling restart in a zone of 10,000 services: there is news for its ingress all the time.
    #[test]
    fn large_writes_have_the_pace_of_their_bytes() {
        let start = Instant::now();
        let mut pace = WriteRateLimiter::new(start);
        let (mut now, mut written) = (start, 0);
        while now < start + Duration::from_secs(60) {
            let rest = pace.write(&put_bytes("ingress", written, 1 << 20), now);
            assert_eq!(rest.is_some(), written >= 16, "write {written}");
            assert!(rest.is_none_or(|rest| !rest.too_often), "nobody undoes it");
            now += rest.map_or(EACH, |rest| rest.time);
            written += 1;
        }
        assert_eq!(written, 16 + 60);
        let calm = now + CREDIT;
        assert_eq!(pace.write(&put_bytes("ingress", 0, 1 << 20), calm), None);
    }
}
