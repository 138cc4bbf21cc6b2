//! Starts the zone's clients of token issuers and ACME CAs.

use std::time::Duration;

use torii_api_types::gateway_api::ApiObjectId;
use torii_api_types::maintenance::AWAITS_CLUSTER_FILE;
use torii_issuers::{IssuerContext, acme, keys};
use torii_reconcile::ReconcileStatus;
use torii_resource::edge::ACMECertificate;
use torii_resource::{JsonKind as _, Mode};
use torii_runtime::Tasks;

use crate::engine::last_known_good;
use crate::kds_client::KdsClient;

const RESTORE_POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn spawn(tasks: &Tasks, zone: &KdsClient, reconcile_status: ReconcileStatus) {
    let context = IssuerContext {
        store: zone.store.clone(),
        mode: Mode::Zone(zone.config.name.clone()),
        tenant_networks: zone.config.tenant_networks.clone(),
        metadata_updates: last_known_good::metadata_updates,
    };
    let unknown_keys = zone.engine.unknown_keys.subscribe();
    tasks.spawn_loop("issuer keys", keys::run(context.clone(), unknown_keys));
    let statuses = zone.gateway_api.published();
    let controller = acme::run(context, reconcile_status, move |name| {
        let id = ApiObjectId {
            kind: ACMECertificate::DESCRIPTOR.name.into(),
            name: name.clone(),
            global: false,
        };
        statuses.borrow().as_ref()?.get(&id).cloned()
    });
    let marker = zone.config.data_dir.join(AWAITS_CLUSTER_FILE);
    tasks.spawn_loop("ACME", async move {
        // Without the cluster's objects, the restored accounts, orders and back-offs look unused.
        while marker.exists() {
            tokio::time::sleep(RESTORE_POLL_INTERVAL).await;
        }
        Box::pin(controller).await;
    });
}
