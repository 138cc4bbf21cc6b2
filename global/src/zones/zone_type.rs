//! Records in the replicated state which zones run Torii.
//!
//! A Kuma zone receives private keys that a Torii zone does not need. An attacker with a stolen
//! zone token could obtain them by claiming to be a Kuma zone. Once a zone has connected as a Torii
//! zone, it therefore needs operator approval to connect as a Kuma zone.

use bytes::Bytes;
use tonic::Status;

use torii_kds::scope::Variant;
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::clock;
use torii_store::{
    AdminOperation, Change, Error as StoreError, KeyPrecondition, Op, Outcome, Proposal, Store,
    View,
};

use super::authn::AuthenticatedZone;
use super::state::KdsServerState;
use super::{hold, kuma_keys, takeover};

/// Kind of the records. It is not in the kind registry, so the records appear in backups and the
/// audit log but not in any API.
const RECORD_KIND: &str = "ToriiZone";

fn record_key(zone: &str) -> ResourceKey {
    ResourceKey::new(RECORD_KIND, "", zone)
}

/// Returns whether the zone last connected as a Torii zone.
pub(super) fn was_torii(view: &View, zone: &str) -> bool {
    view.get(&record_key(zone)).is_some()
}

/// Returns the names of the Zones that last connected as Kuma zones.
pub(crate) fn kuma_zones(view: &View) -> Vec<String> {
    let names = view
        .list(Zone::DESCRIPTOR.name)
        .map(|zone| &zone.key.name)
        .filter(|zone| !was_torii(view, zone) && hold::state(view, zone).is_some());
    names.cloned().collect()
}

/// Returns the keys of all records. Restoring an older backup must not drop them.
pub(crate) fn zone_type_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(RECORD_KIND).map(|record| record.key.clone())
}

/// Returns the rejection message, which is sent to the zone and shown in the status.
fn rejection_reason(zone: &str) -> String {
    format!(
        "zone {zone} previously connected as a Torii zone and now identifies as Kuma or as an older Torii version, which would give it private keys. If this is intended, run `torii migrate accept-kuma-zone {zone}` against the global control plane. Otherwise the zone token may be compromised: revoke it with `torii tokens revoke`"
    )
}

/// Checks that the zone may use `variant`, and records it if it is a Torii zone. Call this before
/// sending any resources.
///
/// # Errors
/// Fails if a Torii zone connects as a Kuma zone, or if the store is unavailable.
pub(super) async fn admit(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    variant: Variant,
) -> Result<(), Status> {
    let zone = &client.zone;
    if variant != Variant::Torii {
        return admit_kuma(zones, client).await;
    }
    if was_torii(&zones.store.view(), zone) {
        return Ok(());
    }
    let recorded = record_torii(zones, zone).await;
    recorded.map_err(|error| Status::unavailable(error.to_string()))
}

/// Records a Torii zone, and in the same revision what it takes over from a Kuma zone.
async fn record_torii(zones: &KdsServerState, zone: &str) -> Result<(), StoreError> {
    // This node may not have the last proxies that Kuma sent.
    let view = zones.store.linearizable().await?;
    if was_torii(&view, zone) {
        return Ok(());
    }
    let mut changes = Vec::new();
    if hold::state(&view, zone).is_some() {
        let reported = zones
            .shared
            .zones(std::iter::once(zone))
            .into_iter()
            .find(|reported| reported.name == zone)
            .unwrap_or_default();
        changes = takeover::begin(&view, zone, &reported.kuma_proxies, clock::now());
    }
    let put = Op::Put {
        labels: [].into(),
        spec: Bytes::new(),
        created: None,
    };
    write_record(&zones.store, zone, put, changes, &format!("zone {zone}")).await
}

/// Checks that a zone may connect without identifying as a Torii zone, and registers it for a hold.
///
/// # Errors
/// Fails if it previously connected as a Torii zone, or if the store is unavailable.
pub(super) async fn admit_kuma(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
) -> Result<(), Status> {
    let zone = &client.zone;
    // Use a linearizable read, because an attacker may have picked a node that lags behind.
    let view = zones
        .store
        .linearizable()
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    if !was_torii(&view, zone) {
        takeover::cancel(&zones.store, zone)
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        kuma_keys::ensure_rsa(&zones.store, &zones.keys, zone).await?;
        return hold::register(&zones.store, zone).await;
    }
    let reason = rejection_reason(zone);
    tracing::warn!(%zone, %reason, "rejected zone");
    zones.shared.record_rejection(zone, &reason);
    Err(Status::failed_precondition(reason))
}

/// Records an operator's approval for the zone to connect as a Kuma zone.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(crate) async fn accept_kuma(store: &Store, zone: &str, by: &str) -> Result<(), StoreError> {
    // Write the audit record first, so that the approval cannot take effect without one.
    let operation = AdminOperation::new(by, "KumaZone", zone, Outcome::Created);
    store.record_audit(operation).await?;
    write_record(store, zone, Op::Delete, Vec::new(), by).await
}

/// Writes the record of a zone together with `changes`.
async fn write_record(
    store: &Store,
    zone: &str,
    op: Op,
    mut changes: Vec<Change>,
    by: &str,
) -> Result<(), StoreError> {
    changes.push(Change {
        key: record_key(zone),
        expect: KeyPrecondition::Any,
        op,
    });
    let proposal = Proposal {
        changes,
        by: by.to_owned(),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(drop)
}
