//! Creates the default HostnameGenerators that name the services of other zones and of the global
//! control plane (names §4.2). Without them, such a service has a VIP in a zone but no hostname.

use jiff::Timestamp;

use torii_api::resources::{default_generators, system_change};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Mode;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::HostnameGenerator;
use torii_store::{ResourceChange, View};

/// Creates the default generators once a resource needs them.
#[derive(Debug)]
pub(crate) struct HostnameGeneratorReconciler;

impl Reconciler for HostnameGeneratorReconciler {
    const NAME: &'static str = "hostname-generators";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        default_generators::is_new_service(changed)
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let Some(mut proposal) = default_generators::create(view, &Mode::Global) else {
            return ReconcilePlan::default();
        };
        let in_use = system_change::mark_in_use(view, &HostnameGenerator::DESCRIPTOR);
        proposal.metadata.extend(in_use);
        ReconcilePlan {
            proposal,
            ..ReconcilePlan::default()
        }
    }
}
