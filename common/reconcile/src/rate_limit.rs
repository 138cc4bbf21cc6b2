//! Limits how often and how much a reconciler writes, so that neither two reconcilers that revert
//! each other nor one with large resources can flood the Raft log.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use torii_core::ResourceKey;
use torii_store::{Change, Op};

/// Burst allowance. A reconciler is throttled once the accumulated cost of its writes exceeds this.
const MAX_BURST: Duration = Duration::from_secs(16);
/// Cost of a write that repeats the previous write to the same key (2 per second, sustained). A
/// repeat means that another writer is reverting this reconciler.
const REPEATED_WRITE_COST: Duration = Duration::from_millis(500);
/// Cost of any other write (100 per second, sustained). Kept low because new services wait for
/// these writes.
const WRITE_COST: Duration = Duration::from_millis(10);
/// Sustained write throughput. A ZoneIngress with 10,000 services is about 1 MiB, changes with
/// every service instance, and is replicated through the global Raft log to every zone.
const BYTES_PER_SECOND: u32 = 1 << 20;

/// Delay before a reconciler's next write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ThrottleDelay {
    pub(crate) duration: Duration,
    /// Whether the write frequency is over the limit, which needs an operator's attention. High
    /// throughput alone is normal in a large zone.
    pub(crate) too_often: bool,
}

/// Tracks the recent writes of one reconciler.
#[derive(Clone, Debug)]
pub(crate) struct WriteRateLimiter {
    /// When the accumulated cost of writes drains to zero.
    writes_drain_at: Instant,
    /// When the accumulated cost of written bytes drains to zero.
    bytes_drain_at: Instant,
    /// The last write to each key, and until when it counts for detecting repeats.
    recent: HashMap<ResourceKey, (Op, Instant)>,
}

impl WriteRateLimiter {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            writes_drain_at: now,
            bytes_drain_at: now,
            recent: HashMap::new(),
        }
    }

    /// Records a write and returns the delay before the next one, if any.
    pub(crate) fn record_write(
        &mut self,
        changes: &[Change],
        now: Instant,
    ) -> Option<ThrottleDelay> {
        self.recent.retain(|_, (_, until)| *until > now);
        let mut is_repeat = false;
        for Change { key, op, .. } in changes {
            let written = (op.clone(), now + MAX_BURST);
            let before = self.recent.insert(key.clone(), written);
            is_repeat |= before.is_some_and(|(before, _)| before == *op);
        }
        self.writes_drain_at = self.writes_drain_at.max(now)
            + if is_repeat {
                REPEATED_WRITE_COST
            } else {
                WRITE_COST
            };
        self.bytes_drain_at = self.bytes_drain_at.max(now) + byte_cost(changes);
        let excess = |drain_at: Instant| (drain_at - now).saturating_sub(MAX_BURST);
        let duration = excess(self.writes_drain_at.max(self.bytes_drain_at));
        let too_often = !excess(self.writes_drain_at).is_zero();
        (!duration.is_zero()).then_some(ThrottleDelay {
            duration,
            too_often,
        })
    }
}

/// Returns the cost of a write's size at the sustained throughput.
fn byte_cost(changes: &[Change]) -> Duration {
    let bytes = changes.iter().map(|change| match &change.op {
        Op::Put { spec, .. } => spec.len(),
        Op::Delete => 0,
    });
    Duration::from_secs(bytes.sum::<usize>() as u64) / BYTES_PER_SECOND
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
    fn repeated_writes_are_throttled_after_burst() {
        let start = Instant::now();
        let mut limiter = WriteRateLimiter::new(start);
        assert_eq!(limiter.record_write(&put("a", 0), start), None);
        for _ in 0..31 {
            assert_eq!(limiter.record_write(&put("a", 0), start), None);
        }
        let delay = limiter.record_write(&put("a", 0), start);
        let is_throttled =
            |delay: ThrottleDelay| delay.too_often && delay.duration <= REPEATED_WRITE_COST;
        assert!(delay.is_some_and(is_throttled), "{delay:?}");
        assert_eq!(
            limiter.record_write(&put("a", 0), start + REPEATED_WRITE_COST),
            delay
        );
        assert_eq!(
            limiter.record_write(&put("a", 0), start + REPEATED_WRITE_COST * 40),
            None
        );
    }

    /// Each new service waits for its VIP and for the ZoneIngress update, so these writes must not
    /// be delayed.
    #[test]
    fn distinct_writes_are_not_throttled() {
        let start = Instant::now();
        let mut limiter = WriteRateLimiter::new(start);
        for number in 0..500 {
            assert_eq!(
                limiter.record_write(&put(&format!("name-{number}"), 0), start),
                None
            );
            assert_eq!(limiter.record_write(&put("ingress", number), start), None);
        }
    }

    /// Models a rolling restart in a zone with 10,000 services, where the ZoneIngress changes
    /// constantly.
    #[test]
    fn large_writes_are_throttled_by_size() {
        let start = Instant::now();
        let mut limiter = WriteRateLimiter::new(start);
        let mut now = start;
        let mut written = 0;
        while now < start + Duration::from_secs(60) {
            let delay = limiter.record_write(&put_bytes("ingress", written, 1 << 20), now);
            assert_eq!(delay.is_some(), written >= 16, "write {written}");
            assert!(
                delay.is_none_or(|delay| !delay.too_often),
                "no write is a repeat"
            );
            now += delay.map_or(WRITE_COST, |delay| delay.duration);
            written += 1;
        }
        assert_eq!(written, 16 + 60);
        let drained = now + MAX_BURST;
        assert_eq!(
            limiter.record_write(&put_bytes("ingress", 0, 1 << 20), drained),
            None
        );
    }
}
