//! Sorts of zones, Torii's and Kuma's, remembered in the replicated state.
//!
//! A zone of Kuma's gets private keys that one of Torii's does not need. Whoever has stolen a zone's token would get them by
//! saying that the zone is Kuma's: so once a zone was Torii's, it takes an operator's word to be Kuma's.

use bytes::Bytes;
use tonic::Status;

use torii_kds::scope::Variant;
use torii_resource::ResourceKey;
use torii_store::{
    AdminOperation, Change, Error as StoreError, KeyPrecondition, Op, Outcome, Proposal, Store,
    View,
};

use super::authn::AuthenticatedZone;
use super::state::KdsServerState;

/// Kind of the records that say so. The registry does not know it: they are in backups and in the audit like all others, and no
/// way out shows them.
const KIND: &str = "ToriiZone";

fn record(zone: &str) -> ResourceKey {
    ResourceKey::new(KIND, "", zone)
}

/// Whether the zone was Torii's when it was here last.
pub(super) fn was_torii(view: &View, zone: &str) -> bool {
    view.get(&record(zone)).is_some()
}

/// Returns the keys of all records: a backup of before must not make them forgotten.
pub(crate) fn remembered(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(KIND).map(|record| record.key.clone())
}

/// Returns the reason that a zone is told, and status shows.
fn reason(zone: &str) -> String {
    format!(
        "zone {zone} was Torii's, and now says that it is Kuma's, or Torii's of an earlier build: as such it would get private \
         keys. If that is right, an operator says so at the global: `torii global accept-kuma-zone {zone}`. If it is not, somebody \
         has the zone's token: `torii tokens revoke`"
    )
}

/// Lets a zone in that is to be sent resources as this sort of zone, before anything is.
///
/// # Errors
/// When it was another sort, or nobody can tell.
pub(super) async fn admit(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    variant: Variant,
) -> Result<(), Status> {
    let zone = &accepted.zone;
    if variant != Variant::Torii {
        return admit_kuma(zones, accepted).await;
    }
    if was_torii(&zones.store.view(), zone) {
        return Ok(());
    }
    let known = Op::Put {
        labels: [].into(),
        spec: Bytes::new(),
        created: None,
    };
    set(&zones.store, zone, known, &format!("zone {zone}"))
        .await
        .map_err(|error| Status::unavailable(error.to_string()))
}

/// Lets a zone in that says of itself less than Torii's do.
///
/// # Errors
/// When it was Torii's, or nobody can tell.
pub(super) async fn admit_kuma(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
) -> Result<(), Status> {
    let zone = &accepted.zone;
    // This node may lag behind, and the caller may have chosen it for that.
    let view = zones.store.linearizable().await;
    let view = view.map_err(|error| Status::unavailable(error.to_string()))?;
    if !was_torii(&view, zone) {
        return Ok(());
    }
    let reason = reason(zone);
    tracing::warn!(%zone, %reason, "a zone is refused");
    zones.shared.turned_away(zone, &reason);
    Err(Status::failed_precondition(reason))
}

/// An operator says that the zone may be Kuma's from now on.
///
/// # Errors
/// When that cannot be stored.
pub(crate) async fn accept_kuma(store: &Store, zone: &str, by: &str) -> Result<(), StoreError> {
    // First what is seen later, then what it is about.
    let deed = AdminOperation::new(by, "KumaZone", zone, Outcome::Created);
    store.note(deed).await?;
    set(store, zone, Op::Delete, by).await
}

async fn set(store: &Store, zone: &str, op: Op, by: &str) -> Result<(), StoreError> {
    let change = Change {
        key: record(zone),
        expect: KeyPrecondition::Any,
        op,
    };
    let proposal = Proposal {
        changes: vec![change],
        by: by.to_owned(),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(drop)
}
