//! Coalesces checkpoints that carry no changes for a zone.
//!
//! Most changes concern other zones. Without this, a thousand proxies registering in one zone would
//! cost a thousand round trips with every other zone.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use torii_kds::sender::PeerChanges;

/// Minimum interval between empty checkpoints. The first one after an idle period is sent
/// immediately.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Throttles the empty checkpoints of one stream.
#[derive(Debug, Default)]
pub(super) struct CheckpointThrottle {
    /// When the last checkpoint was sent, with or without changes.
    last_sent: Option<Instant>,
    /// The latest delayed checkpoint, which supersedes all earlier ones.
    delayed: Option<PeerChanges>,
}

impl CheckpointThrottle {
    /// Returns `changed` if it should be sent now, or delays it. A checkpoint with changes is never
    /// delayed and replaces any delayed one.
    pub(super) fn submit(&mut self, changed: PeerChanges) -> Option<PeerChanges> {
        let is_empty = changed
            .types
            .values()
            .all(|changes| changes.upserts.is_empty() && changes.removals.is_empty());
        if is_empty
            && self
                .last_sent
                .is_some_and(|last_sent| last_sent.elapsed() < MIN_INTERVAL)
        {
            self.delayed = Some(changed);
            return None;
        }
        self.record_sent();
        Some(changed)
    }

    /// Records that everything up to now has been sent.
    pub(super) fn record_sent(&mut self) {
        self.last_sent = Some(Instant::now());
        self.delayed = None;
    }

    /// Waits until the delayed checkpoint is due and returns it. Stays pending if there is none.
    /// Cancel-safe.
    pub(super) async fn next_due(&mut self) -> PeerChanges {
        if let (Some(last_sent), true) = (self.last_sent, self.delayed.is_some()) {
            sleep_until(last_sent + MIN_INTERVAL).await;
        }
        match self.delayed.take() {
            Some(changed) => {
                self.record_sent();
                changed
            }
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use torii_kds::WireKey;
    use torii_kds::scope::Changes;
    use torii_resource::KindName;

    use super::*;

    fn changed(revision: u64, removed: &[&str]) -> PeerChanges {
        let changes = Changes {
            removals: removed
                .iter()
                .map(|name| WireKey::new("default", name))
                .collect(),
            ..Changes::default()
        };
        PeerChanges {
            checkpoint: format!("a/1/{revision}").parse().unwrap(),
            types: BTreeMap::from([(KindName::new("MeshGateway"), changes)]),
            shared: BTreeMap::new(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn empty_checkpoints_are_coalesced_and_changes_are_never_delayed() {
        let mut throttle = CheckpointThrottle::default();
        let revision = |changed: PeerChanges| changed.checkpoint.revision.0;
        assert_eq!(throttle.submit(changed(1, &[])).map(revision), Some(1));
        for number in 2..9 {
            assert!(throttle.submit(changed(number, &[])).is_none(), "{number}");
        }
        let started = Instant::now();
        assert_eq!(revision(throttle.next_due().await), 8);
        assert_eq!(started.elapsed(), MIN_INTERVAL);

        assert!(throttle.submit(changed(9, &[])).is_none());
        assert_eq!(
            throttle.submit(changed(10, &["gone"])).map(revision),
            Some(10)
        );
        let late = tokio::time::timeout(MIN_INTERVAL * 9, throttle.next_due()).await;
        assert!(late.is_err(), "a superseded checkpoint must not be sent");
        assert_eq!(throttle.submit(changed(11, &[])).map(revision), Some(11));
    }
}
