//! The promises that the workload checks, and the order in which changes may be observed.

use crate::site::ZONES;

/// A kind of violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BrokenPromise {
    /// A control plane returned an older state than it had acknowledged or returned before.
    LostWrite,
    /// A gateway served an older route than before.
    OlderRevision,
    /// A request reached a service that its route does not name.
    WrongBackend,
    /// A request failed.
    FailedRequest,
}

/// The path from the gateway of one zone to the backends of a zone, by their indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestPath {
    pub(super) gateway: usize,
    pub(super) backend: usize,
}

impl RequestPath {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let from = |gateway| (0..ZONES.len()).map(move |backend| Self { gateway, backend });
        (0..ZONES.len()).flat_map(from)
    }
}

/// The changes that one observer has seen. Changes have increasing numbers.
#[derive(Debug, Default)]
pub(super) struct ChangeHistory {
    highest: u64,
}

impl ChangeHistory {
    /// Records a change. Fails if it is older than an earlier one.
    pub(super) fn observe(&mut self, change: u64) -> Result<(), String> {
        if change < self.highest {
            return Err(format!("change {change} after change {}", self.highest));
        }
        self.highest = change;
        Ok(())
    }
}

#[test]
fn changes_may_repeat_or_skip_but_not_go_back() {
    let mut history = ChangeHistory::default();
    for change in [1, 1, 4, 5] {
        history.observe(change).unwrap();
    }
    assert!(history.observe(4).is_err());
}
