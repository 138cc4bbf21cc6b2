//! Expires unused mesh placements. A zone that has run no proxy of a mesh for a day loses that
//! mesh's signing keys.

use jiff::Timestamp;

use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};

use crate::zones;

/// Removes placements of meshes in zones that no longer run their proxies.
#[derive(Debug)]
pub(crate) struct MeshPlacementReconciler;

impl Reconciler for MeshPlacementReconciler {
    const NAME: &'static str = "mesh-placement";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        zones::may_end_placement(changed)
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let (changes, requeue_at) = zones::reconcile_placements(view, now);
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        ReconcilePlan {
            proposal,
            requeue_at,
            ..ReconcilePlan::default()
        }
    }
}
