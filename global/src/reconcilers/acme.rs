//! Runs the ACME controller for the certificates of the global control plane.

use torii_api::resources::system_change;
use torii_api_types::gateway_api::ApiObjectId;
use torii_issuers::{IssuerContext, TenantNetworks, acme};
use torii_reconcile::ReconcileStatus;
use torii_resource::edge::ACMECertificate;
use torii_resource::{JsonKind as _, Mode, registry};
use torii_store::Store;

use crate::gateway_api::SummedStatus;

/// Returns when the store stops.
pub(crate) async fn run(
    store: Store,
    tenant_networks: TenantNetworks,
    reconcile_status: ReconcileStatus,
    statuses: SummedStatus,
) {
    let context = IssuerContext {
        store,
        mode: Mode::Global,
        tenant_networks,
        metadata_updates: |view, changes| {
            let kinds = changes
                .iter()
                .filter_map(|change| registry::by_name(change.key.kind.as_str()));
            kinds
                .filter_map(|kind| system_change::mark_in_use(view, &kind.descriptor))
                .collect()
        },
    };
    let controller = acme::run(context, reconcile_status, move |name| {
        statuses.status(&ApiObjectId {
            kind: ACMECertificate::DESCRIPTOR.name.into(),
            name: name.clone(),
            global: true,
        })
    });
    controller.await;
}
