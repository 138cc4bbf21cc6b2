//! Pace of the marks that bring a zone nothing. Most changes are for others: a thousand proxies that register in one zone would be a
//! thousand round trips with every other.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use torii_kds::sender::PeerChanges;

/// Shortest time between two of them. The first one after a rest goes at once.
const PACE: Duration = Duration::from_millis(50);

/// Changes of one stream that have nothing but a mark.
#[derive(Debug, Default)]
pub(super) struct CheckpointThrottle {
    /// Time of the last mark of any kind.
    last: Option<Instant>,
    /// Newest mark that waits: it says what those before it would have said.
    waiting: Option<PeerChanges>,
}

impl CheckpointThrottle {
    /// Returns changes that are to be sent now. Whatever has more than a mark goes at once, and takes the place of one that waits.
    pub(super) fn pass(&mut self, changed: PeerChanges) -> Option<PeerChanges> {
        let mut types = changed.types.values();
        let is_idle = types.all(|one| one.upserts.is_empty() && one.removals.is_empty());
        if is_idle && self.last.is_some_and(|last| last.elapsed() < PACE) {
            self.waiting = Some(changed);
            return None;
        }
        self.sent();
        Some(changed)
    }

    /// Notes that everything up to now is sent.
    pub(super) fn sent(&mut self) {
        self.last = Some(Instant::now());
        self.waiting = None;
    }

    /// Returns the mark that has waited long enough; never while none waits. Cancel-safe.
    pub(super) async fn due(&mut self) -> PeerChanges {
        if let (Some(last), true) = (self.last, self.waiting.is_some()) {
            sleep_until(last + PACE).await;
        }
        match self.waiting.take() {
            Some(changed) => {
                self.sent();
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
            mark: format!("a/1/{revision}").parse().unwrap(),
            types: BTreeMap::from([(KindName::new("MeshGateway"), changes)]),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn marks_alone_are_gathered_and_changes_never_wait() {
        let mut pace = CheckpointThrottle::default();
        let revision = |changed: PeerChanges| changed.mark.revision.0;
        assert_eq!(pace.pass(changed(1, &[])).map(revision), Some(1));
        for number in 2..9 {
            assert!(pace.pass(changed(number, &[])).is_none(), "{number}");
        }
        let began = Instant::now();
        assert_eq!(revision(pace.due().await), 8);
        assert_eq!(began.elapsed(), PACE);

        assert!(pace.pass(changed(9, &[])).is_none());
        assert_eq!(pace.pass(changed(10, &["gone"])).map(revision), Some(10));
        let late = tokio::time::timeout(PACE * 9, pace.due()).await;
        assert!(late.is_err(), "an older mark comes after a newer one");
        assert_eq!(pace.pass(changed(11, &[])).map(revision), Some(11));
    }
}
