//! Stores the leader's `--token-grace-period`.

use std::time::Duration;

use jiff::Timestamp;

use torii_api::resources::system_change;
use torii_api::tokens::grace_period;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::kinds::TOKEN_GRACE_PERIOD_CONFIG;
use torii_store::{ResourceChange, View};

use crate::cluster::{CLUSTER_ID, cluster_id};

/// Runs only on nodes that have the setting, so that a leader without it does not lift the limit.
#[derive(Debug)]
pub(crate) struct TokenGracePeriodReconciler(pub(crate) Duration);

impl Reconciler for TokenGracePeriodReconciler {
    const NAME: &'static str = "token-grace-period";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        [CLUSTER_ID, TOKEN_GRACE_PERIOD_CONFIG].contains(&changed.key.name.as_str())
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let mut plan = ReconcilePlan::default();
        // The bootstrap is the first write.
        if cluster_id(view).is_some() {
            let config = grace_period::to_resource(self.0);
            let stored = view.get(&config.key).map(|stored| &**stored);
            plan.proposal
                .changes
                .extend(system_change::copy(config, stored));
        }
        plan
    }
}
