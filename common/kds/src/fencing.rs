//! Fences off a different or rolled-back global control plane, so that data loss there does not
//! wipe the zone.
//!
//! A Torii global control plane sends a checkpoint with its cluster ID and revision. The zone
//! persists the newest checkpoint that it has stored, and rejects other clusters and older
//! checkpoints.
//!
//! Other global control planes, such as Kuma's, send no checkpoint, so the zone inspects the
//! initial sync instead. If it would remove too many resources, comes from a different store, or
//! weakens a mesh's security, the whole sync waits for operator approval (choices §3;
//! kds §6.3, §10.2 P1, P2).

use serde::{Deserialize, Serialize};

use torii_resource::{KindName, Resource};

use crate::key::WireKey;
use crate::version::Checkpoint;

mod initial_sync;

pub use initial_sync::{ApprovalReason, LocalBaseline};
pub(crate) use initial_sync::{InitialSync, required_types};

/// Removing more than half of a type's resources needs approval only if the zone has at least this
/// many. Removing all of them always does.
const MIN_COUNT_FOR_MAJORITY_CHECK: usize = 3;

/// What a zone persists about its global control plane. Stored in the same transaction as the
/// synced resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceState {
    /// The newest fully stored checkpoint, or `None` if the zone has not synced from a Torii global
    /// control plane.
    #[serde(rename = "mark")]
    pub checkpoint: Option<Checkpoint>,
    /// Whether an operator approved the next global control plane unconditionally
    /// (`torii zone accept-global`).
    #[serde(default)]
    pub accepted_once: bool,
}

impl FenceState {
    /// Returns the checkpoint to send to the global control plane, so that it does not respond from
    /// an older state. Returns `None` if any state is acceptable.
    pub fn announced_checkpoint(&self) -> Option<&Checkpoint> {
        if self.accepted_once {
            return None;
        }
        self.checkpoint.as_ref()
    }

    /// Encodes the state for storage.
    pub fn to_bytes(&self) -> Vec<u8> {
        let checkpoint = self
            .checkpoint
            .as_ref()
            .map(Checkpoint::to_string)
            .unwrap_or_default();
        format!("v1\n{checkpoint}\n{}", self.accepted_once).into_bytes()
    }

    /// Decodes the output of [`FenceState::to_bytes`].
    ///
    /// # Errors
    /// Fails if the bytes are malformed. Do not fall back to the default state, which accepts any
    /// global control plane.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidFenceState> {
        if let [b'v', b'2'..=b'9', b'\n', ..] = bytes {
            return Err(InvalidFenceState::Newer);
        }
        let parse = || {
            let mut lines = std::str::from_utf8(bytes).ok()?.split('\n');
            let version = lines.next()?;
            let checkpoint = lines.next()?;
            let accepted = lines.next()?;
            if version != "v1" || lines.next().is_some() {
                return None;
            }
            Some(Self {
                checkpoint: if checkpoint.is_empty() {
                    None
                } else {
                    Some(checkpoint.parse().ok()?)
                },
                accepted_once: accepted.parse().ok()?,
            })
        };
        parse().ok_or(InvalidFenceState::Corrupt)
    }
}

/// The stored fence state cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFenceState {
    /// The value is malformed.
    #[error("stored fence state is corrupt; run `torii zone accept-global` to reset it")]
    Corrupt,
    /// The value has a later format.
    #[error(
        "stored fence state was written by a newer version of Torii; run that version or a later one"
    )]
    Newer,
}

/// Why a zone rejects a global control plane. Reported in status, metrics and the stream's close
/// status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FenceError {
    /// The global control plane belongs to a different cluster.
    #[error(
        "global control plane has cluster ID {offered}, but this zone syncs from cluster {stored}; {HINT}"
    )]
    OtherCluster {
        /// The cluster ID sent by the global control plane.
        offered: String,
        /// The cluster ID stored in the zone.
        stored: String,
    },
    /// The global control plane is behind the zone, because it lost data or is a lagging replica.
    #[error(
        "global control plane is at {offered}, but this zone already has {stored}: it lost data or is lagging; {HINT}"
    )]
    Older {
        /// The checkpoint sent by the global control plane.
        offered: Checkpoint,
        /// The checkpoint stored in the zone.
        stored: Checkpoint,
    },
    /// The global control plane sent no checkpoint, but the zone previously synced from Torii.
    #[error(
        "global control plane sent no cluster ID or revision, but this zone is synced to {stored}; {HINT}"
    )]
    NoCheckpoint {
        /// The checkpoint stored in the zone.
        stored: Checkpoint,
    },
}

const HINT: &str = "the zone keeps serving its current configuration and retries. Run `torii zone accept-global` to accept this global control plane";

impl FenceError {
    /// Returns a short name for metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::OtherCluster { .. } => "other_cluster",
            Self::Older { .. } => "older",
            Self::NoCheckpoint { .. } => "no_mark",
        }
    }
}

/// An initial sync that is not applied until an operator approves it. A problem in one type blocks
/// all types.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "initial sync from the global control plane is pending approval and was not acknowledged: {}; run `torii zone accept-global` to approve it",
    reasons.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
)]
pub struct PendingApproval {
    /// Why approval is needed. Never empty.
    pub reasons: Vec<ApprovalReason>,
}

/// The fence of one KDS stream.
#[derive(Clone, Debug)]
pub struct GlobalFence {
    state: FenceState,
    enforced: bool,
    /// Whether an operator approved this stream.
    accepted: bool,
    baseline: LocalBaseline,
}

impl GlobalFence {
    /// Creates a zone's fence from its stored state.
    pub fn new(state: FenceState) -> Self {
        Self {
            accepted: state.accepted_once,
            state,
            enforced: true,
            baseline: LocalBaseline::default(),
        }
    }

    /// Sets the zone's existing global resources, which the initial sync is compared with.
    #[must_use]
    pub fn with_baseline(mut self, baseline: LocalBaseline) -> Self {
        self.baseline = baseline;
        self
    }

    /// Creates a fence that accepts everything. The global control plane uses it, because it trusts
    /// an authenticated zone's own resources.
    pub fn disabled() -> Self {
        Self {
            state: FenceState::default(),
            enforced: false,
            accepted: false,
            baseline: LocalBaseline::default(),
        }
    }

    /// Returns the current state.
    pub fn state(&self) -> &FenceState {
        &self.state
    }

    /// Checks the checkpoint of a response. `offered` is `None` if the global control plane is not
    /// Torii.
    ///
    /// # Errors
    /// Fails if the zone must not sync from this global control plane.
    pub fn check(&self, offered: Option<&Checkpoint>) -> Result<(), FenceError> {
        if !self.enforced || self.accepted {
            return Ok(());
        }
        let Some(stored) = &self.state.checkpoint else {
            return Ok(());
        };
        let Some(offered) = offered else {
            return Err(FenceError::NoCheckpoint {
                stored: stored.clone(),
            });
        };
        if offered.cluster_id != stored.cluster_id {
            return Err(FenceError::OtherCluster {
                offered: offered.cluster_id.clone(),
                stored: stored.cluster_id.clone(),
            });
        }
        if offered.covers(stored) {
            return Ok(());
        }
        Err(FenceError::Older {
            offered: offered.clone(),
            stored: stored.clone(),
        })
    }

    /// Returns whether the initial sync needs safety checks. With a stored checkpoint it does not,
    /// because [`GlobalFence::check`] already identifies the global control plane that is allowed
    /// to remove resources.
    pub(crate) fn checks_initial_sync(&self) -> bool {
        self.enforced && !self.accepted && self.state.checkpoint.is_none()
    }

    /// Records the first response for a type, which would remove `removed` of the zone's `existing`
    /// resources of that type.
    pub(crate) fn record_initial_response<'a>(
        &self,
        sync: &mut InitialSync,
        type_name: &KindName,
        existing: usize,
        removed: usize,
        received: impl IntoIterator<Item = (&'a WireKey, &'a Resource)>,
    ) {
        if !self.checks_initial_sync() {
            return;
        }
        if removed > 0
            && (removed == existing
                || (existing >= MIN_COUNT_FOR_MAJORITY_CHECK && removed * 2 > existing))
        {
            sync.record_removal(ApprovalReason::Removal {
                type_name: type_name.clone(),
                existing,
                removed,
            });
        }
        for (key, resource) in received {
            sync.record_resource(key, resource, &self.baseline);
        }
    }

    /// Checks the initial sync once all relevant types have been received.
    ///
    /// # Errors
    /// Fails if the sync needs operator approval.
    pub(crate) fn check_initial_sync(
        &self,
        sync: InitialSync,
        foreign: bool,
    ) -> Result<(), PendingApproval> {
        if !self.checks_initial_sync() {
            return Ok(());
        }
        let reasons = sync.into_reasons(&self.baseline, foreign);
        if reasons.is_empty() {
            Ok(())
        } else {
            Err(PendingApproval { reasons })
        }
    }

    /// Records that an operator approved this stream.
    pub fn accept(&mut self) {
        self.accepted = true;
    }

    /// Returns the state to store in the transaction that advances the zone to `checkpoint`.
    pub fn next_state(&self, checkpoint: Option<&Checkpoint>) -> FenceState {
        FenceState {
            checkpoint: match checkpoint {
                Some(checkpoint) => Some(checkpoint.clone()),
                None if self.accepted => None,
                None => self.state.checkpoint.clone(),
            },
            accepted_once: false,
        }
    }

    /// Records that `state` was committed.
    pub fn on_committed(&mut self, state: FenceState) {
        if state.checkpoint.is_some() {
            // The approval is used up. From now on, the fence protects the new checkpoint.
            self.accepted = false;
        }
        self.state = state;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(text: &str) -> Checkpoint {
        text.parse().unwrap()
    }

    fn fence_at(text: &str) -> GlobalFence {
        GlobalFence::new(FenceState {
            checkpoint: Some(checkpoint(text)),
            accepted_once: false,
        })
    }

    fn kind() -> KindName {
        KindName::new("MeshGateway")
    }

    #[test]
    fn first_torii_global_is_accepted() {
        assert_eq!(
            GlobalFence::new(FenceState::default()).check(Some(&checkpoint("a/1/1"))),
            Ok(())
        );
    }

    #[test]
    fn other_cluster_older_or_missing_checkpoint_is_rejected() {
        let fence = fence_at("a/2/10");
        for (offered, name) in [
            (Some("b/9/99"), Some("other_cluster")),
            (Some("a/2/9"), Some("older")),
            (Some("a/1/500"), Some("older")),
            (None, Some("no_mark")),
            (Some("a/2/10"), None),
            (Some("a/3/1"), None),
        ] {
            let offered = offered.map(checkpoint);
            assert_eq!(
                fence
                    .check(offered.as_ref())
                    .err()
                    .map(|error| error.name()),
                name,
                "{offered:?}"
            );
        }
    }

    fn check_removal(
        fence: &GlobalFence,
        existing: usize,
        removed: usize,
    ) -> Result<(), PendingApproval> {
        let mut sync = InitialSync::default();
        fence.record_initial_response(&mut sync, &kind(), existing, removed, []);
        fence.check_initial_sync(sync, true)
    }

    #[test]
    fn removal_by_known_cluster_needs_no_approval() {
        assert_eq!(check_removal(&fence_at("a/1/1"), 10, 10), Ok(()));
    }

    #[test]
    fn foreign_sync_removing_most_resources_needs_approval() {
        let fence = GlobalFence::new(FenceState::default());
        for (existing, removed, ok) in [
            (0, 0, true),
            (1, 1, false),
            (2, 1, true),
            (2, 2, false),
            (3, 1, true),
            (3, 2, false),
            (4, 2, true),
            (10, 6, false),
        ] {
            assert_eq!(
                check_removal(&fence, existing, removed).is_ok(),
                ok,
                "{removed} of {existing}"
            );
        }
        assert_eq!(check_removal(&GlobalFence::disabled(), 5, 5), Ok(()));
    }

    #[test]
    fn operator_approval_applies_once() {
        let mut fence = GlobalFence::new(FenceState {
            checkpoint: Some(checkpoint("a/1/100")),
            accepted_once: true,
        });
        assert_eq!(fence.check(Some(&checkpoint("b/1/3"))), Ok(()));
        let state = fence.next_state(Some(&checkpoint("b/1/3")));
        fence.on_committed(state.clone());
        assert_eq!(state.checkpoint, Some(checkpoint("b/1/3")));
        assert!(!state.accepted_once);
        assert!(fence.check(Some(&checkpoint("a/1/101"))).is_err());
    }

    #[test]
    fn approved_foreign_global_clears_stored_checkpoint() {
        let fence = GlobalFence::new(FenceState {
            checkpoint: Some(checkpoint("a/1/100")),
            accepted_once: true,
        });
        assert_eq!(fence.check(None), Ok(()));
        assert_eq!(fence.next_state(None), FenceState::default());
    }

    #[test]
    fn fence_state_round_trips_and_rejects_corrupt_bytes() {
        for state in [
            FenceState::default(),
            FenceState {
                checkpoint: Some(checkpoint("a/1/2")),
                accepted_once: true,
            },
        ] {
            assert_eq!(FenceState::from_bytes(&state.to_bytes()), Ok(state));
        }
        let newer = FenceState::from_bytes(b"v2\n\nfalse");
        assert_eq!(newer, Err(InvalidFenceState::Newer));
        for bytes in [
            &b""[..],
            b"v1",
            b"v1\nxx\nfalse",
            b"v1\n\nmaybe",
            b"v1\n\nfalse\n",
            b"\xff",
        ] {
            assert_eq!(
                FenceState::from_bytes(bytes),
                Err(InvalidFenceState::Corrupt)
            );
        }
    }
}
