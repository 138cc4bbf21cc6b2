//! Former homes of meshes: zones that have had no proxy of them for a day lose the keys that sign for those.

use jiff::Timestamp;

use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};

use crate::zones;

/// Wants no mesh to be at home where no proxy of it has been for long.
#[derive(Debug)]
pub(crate) struct MeshPlacementReconciler;

impl Reconciler for MeshPlacementReconciler {
    const NAME: &'static str = "homes";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        zones::may_end_with(changed)
    }

    fn wish(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let (changes, again) = zones::upkeep(view, now);
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        ReconcilePlan {
            proposal,
            again,
            ..ReconcilePlan::default()
        }
    }
}
