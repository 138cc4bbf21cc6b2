//! The promises that the workload checks, and the order in which changes may be observed.

use crate::site::{ProxyRole, ZONES};

/// A kind of violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BrokenPromise {
    /// A control plane returned an older state than it had acknowledged or returned before.
    LostWrite,
    /// A gateway served an older route than before.
    OlderRevision,
    /// A request reached a service that its route does not name.
    WrongBackend,
    /// A request failed although no fault affected its path.
    FailedRequest,
    /// A request failed at the Gateway that fails over.
    FailedGlobalRequest,
    /// A zone's health endpoint answered 200 during a drain, or anything else without one.
    WrongHealth,
    /// A gateway served a change that was rolled back, or the one before a completed rollout.
    ReturnedChange,
    /// A process exited by itself.
    Exit,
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

    /// Returns the paths that pass through a proxy.
    pub(crate) fn through(zone: usize, role: ProxyRole) -> impl Iterator<Item = Self> {
        Self::all().filter(move |path| match role {
            ProxyRole::Gateway => path.gateway == zone,
            ProxyRole::Ingress => path.backend == zone && path.gateway != zone,
            ProxyRole::Sidecar => path.backend == zone,
        })
    }
}

/// A restore, which undoes the changes after `backup` up to `last_undone` (decision 002).
#[derive(Clone, Copy, Debug)]
pub(super) struct Restore {
    pub(super) backup: u64,
    pub(super) last_undone: u64,
}

/// The changes that one observer has seen. Changes have increasing numbers, which are not reused
/// after a restore.
#[derive(Debug, Default)]
pub(super) struct ChangeHistory {
    highest: u64,
    /// Whether the observer has seen a restore undo `highest`.
    is_undone: bool,
}

impl ChangeHistory {
    /// Records a change. Fails if it is older than an earlier one, unless `restore` explains that.
    pub(super) fn observe(&mut self, change: u64, restore: Option<Restore>) -> Result<(), String> {
        let highest = self.highest;
        if change > highest {
            (self.highest, self.is_undone) = (change, false);
        } else if change < highest {
            if !restore
                .is_some_and(|restore| change == restore.backup && highest <= restore.last_undone)
            {
                return Err(format!("change {change} after change {highest}"));
            }
            self.is_undone = true;
        } else if self.is_undone {
            return Err(format!("change {change} after the restore that undid it"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(changes: &[u64], restore: Option<Restore>) -> bool {
        let mut history = ChangeHistory::default();
        changes
            .iter()
            .all(|change| history.observe(*change, restore).is_ok())
    }

    #[test]
    fn changes_may_repeat_or_skip_but_not_go_back() {
        assert!(is_allowed(&[1, 1, 4, 5], None));
        assert!(!is_allowed(&[1, 4, 3], None));
    }

    #[test]
    fn restore_allows_only_return_to_backup_from_undone_change() {
        let restore = Some(Restore {
            backup: 3,
            last_undone: 6,
        });
        assert!(is_allowed(&[3, 6, 3, 3, 7], restore));
        assert!(is_allowed(&[3, 5, 7], restore));
        for changes in [[3, 6, 4], [3, 6, 2], [3, 7, 3], [6, 3, 6]] {
            assert!(!is_allowed(&changes, restore), "{changes:?}");
        }
    }
}
