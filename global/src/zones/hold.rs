//! Holds a Kuma zone that comes from another control plane until an operator adopts it
//! (decision 005).
//!
//! A Kuma zone treats the first response of each type as the complete set and deletes everything
//! else, and it never reports what it received from a global control plane. It does report its
//! proxies, and a proxy needs a Mesh. A zone that has proxies before this control plane has sent it
//! anything therefore has configuration to lose. A zone without proxies may have just restarted with
//! the memory store while its Envoys keep running, so it never gets the bare first-start defaults.

use bytes::Bytes;
use tonic::Status;

use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_resource::kinds::{Config, Dataplane, Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Kind as _, Resource, ResourceKey, Scope};
use torii_store::{Change, Error as StoreError, KeyPrecondition, Op, Proposal, Store, View};

use super::{recovery, zone_type};
use crate::cluster::CLUSTER_ID;

/// Kind of the records. It is not in the kind registry, so the records appear in backups and the
/// audit log but not in any API. A restore does not preserve them: a zone that the backup does not
/// know is held again.
const RECORD_KIND: &str = "ZoneAdoption";
/// The label of a record that holds its state.
const STATE_LABEL: &str = "state";
/// The label of a record that holds the creation time of its Zone.
const ZONE_CREATED_LABEL: &str = "zone-created";

/// Whether a Kuma zone receives resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HoldState {
    /// The zone has not reported any proxies, and has not been released yet.
    Unchecked,
    /// The zone came with proxies.
    Held,
    /// The zone came without proxies, or was connected before holds existed.
    Attached,
    /// An operator accepted that this control plane's resources replace the zone's.
    Adopted,
}

impl HoldState {
    const fn name(self) -> &'static str {
        match self {
            Self::Unchecked => "unchecked",
            Self::Held => "held",
            Self::Attached => "attached",
            Self::Adopted => "adopted",
        }
    }

    /// Reads a record. A state from a newer version counts as held.
    fn from_record(record: &Resource) -> Self {
        let found = [Self::Unchecked, Self::Attached, Self::Adopted]
            .into_iter()
            .find(|state| record.label(STATE_LABEL) == Some(state.name()));
        found.unwrap_or(Self::Held)
    }

    const fn is_released(self) -> bool {
        matches!(self, Self::Attached | Self::Adopted)
    }
}

fn record_key(zone: &str) -> ResourceKey {
    ResourceKey::new(RECORD_KIND, "", zone)
}

fn zone_created(view: &View, zone: &str) -> String {
    let zone = view.get(&ResourceKey::of::<Zone>("", zone));
    zone.map_or_else(String::new, |zone| zone.created.time.to_string())
}

/// Returns the state of a zone, or `None` if it never connected as a Kuma zone. A zone whose Zone
/// was deleted since is unchecked again.
pub(super) fn state(view: &View, zone: &str) -> Option<HoldState> {
    let record = view.get(&record_key(zone))?;
    Some(match record.label(ZONE_CREATED_LABEL) {
        Some(created) if created == zone_created(view, zone) => HoldState::from_record(record),
        _ => HoldState::Unchecked,
    })
}

/// Returns whether the meshes and their policies are still those of the first start, which have no
/// mTLS and allow all traffic.
pub(crate) fn has_only_defaults(view: &View) -> bool {
    let cluster_id = view.get(&ResourceKey::of::<Config>("", CLUSTER_ID));
    let first_start = cluster_id.map(|config| config.created.revision);
    let kinds = KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.scope == Scope::Mesh && kind.access == Access::Open);
    let mut meshes = view.list(Mesh::DESCRIPTOR.name).peekable();
    meshes.peek().is_some()
        && meshes
            .chain(kinds.flat_map(|kind| view.list(kind.name)))
            .filter(|resource| resource.label(label::ORIGIN) != Some("zone"))
            .all(|resource| Some(resource.modified.revision) == first_start)
}

/// Returns the write that sets the state, on the condition that the record is as in `view`.
fn set_state(view: &View, zone: &str, state: HoldState) -> Change {
    let key = record_key(zone);
    Change {
        expect: view.get(&key).map_or(KeyPrecondition::Absent, |record| {
            KeyPrecondition::Modified(record.modified.revision)
        }),
        key,
        op: Op::Put {
            labels: [
                (STATE_LABEL.to_owned(), state.name().to_owned()),
                (ZONE_CREATED_LABEL.to_owned(), zone_created(view, zone)),
            ]
            .into(),
            spec: Bytes::new(),
            created: None,
        },
    }
}

/// Moves a zone to the state that `next` returns, if any. Returns whether it did.
async fn transition(
    store: &Store,
    zone: &str,
    by: &str,
    next: impl Fn(&View, Option<HoldState>) -> Option<HoldState>,
) -> Result<bool, StoreError> {
    let updated = store.update(by, |view| {
        let next = next(view, state(view, zone));
        let proposal = Proposal {
            changes: next
                .map(|next| set_state(view, zone, next))
                .into_iter()
                .collect(),
            ..Proposal::default()
        };
        (vec![proposal], next.is_some())
    });
    Ok(updated.await?.1)
}

/// Creates the record of a Kuma zone if it has none. Call this before storing any of its resources,
/// because stored Dataplanes show that a zone without a record was connected before an upgrade.
///
/// # Errors
/// Fails if the store is unavailable.
pub(super) async fn register(store: &Store, zone: &str) -> Result<(), Status> {
    let initial = |view: &View| {
        let mut proxies = view.list(Dataplane::DESCRIPTOR.name);
        let was_attached = !recovery::is_sent_by_torii(view, zone)
            && proxies.any(|proxy| proxy.label(label::ZONE) == Some(zone));
        if was_attached {
            HoldState::Attached
        } else {
            HoldState::Unchecked
        }
    };
    let by = format!("zone {zone}");
    let registered = transition(store, zone, &by, |view, state| {
        state.is_none().then(|| initial(view))
    })
    .await
    .map(drop);
    registered.map_err(|error| Status::unavailable(error.to_string()))
}

/// Holds or releases an unchecked zone, depending on whether it has proxies. It stays unchecked if
/// it has none and this control plane [`has_only_defaults`].
///
/// # Errors
/// Fails if the change cannot be committed.
pub(super) async fn record_proxies(
    store: &Store,
    zone: &str,
    has_proxies: bool,
) -> Result<(), StoreError> {
    let next = if has_proxies {
        HoldState::Held
    } else {
        HoldState::Attached
    };
    let by = format!("zone {zone}");
    let changed = transition(store, zone, &by, |view, state| {
        let is_unchecked = state == Some(HoldState::Unchecked);
        (is_unchecked && (has_proxies || !has_only_defaults(view))).then_some(next)
    });
    if changed.await? && has_proxies {
        tracing::warn!(%zone, "holding a Kuma zone that has configuration from another control plane; run `torii migrate adopt-zone`");
    }
    Ok(())
}

/// Releases a zone that has reported no proxies, once an operator has written a Mesh or a policy.
/// Returns as soon as the zone is no longer unchecked.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(super) async fn release_when_configured(store: &Store, zone: &str) -> Result<(), StoreError> {
    let mut watch = store.watch(store.view().revision());
    while state(&store.view(), zone) == Some(HoldState::Unchecked) {
        record_proxies(store, zone, false).await?;
        if watch.next().await.is_none() {
            break;
        }
    }
    Ok(())
}

/// Releases a held zone on behalf of the operator `by`. Does nothing if it is not held.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(crate) async fn adopt(store: &Store, zone: &str, by: &str) -> Result<(), StoreError> {
    let adopted = transition(store, zone, by, |_, state| {
        let is_held = state.is_some_and(|state| !state.is_released());
        is_held.then_some(HoldState::Adopted)
    });
    adopted.await.map(drop)
}

/// Waits until a registered zone may receive resources, and returns its state.
///
/// # Errors
/// Fails if the store is unavailable.
pub(super) async fn wait_for_release(store: &Store, zone: &str) -> Result<HoldState, Status> {
    let view = store
        .linearizable()
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let mut watch = store.watch(view.revision());
    drop(view);
    loop {
        if let Some(state) = state(&store.view(), zone).filter(|state| state.is_released()) {
            return Ok(state);
        }
        if watch.next().await.is_none() {
            return Err(Status::unavailable("the store of this global node stopped"));
        }
    }
}

/// Sets the `fence_reason` of a zone that is held. Every node derives it from the replicated state,
/// so it is also reported while the zone is disconnected.
pub(crate) fn report_hold(view: &View, zone: &mut ReportedZone) {
    let name = &zone.name;
    let cause = match state(view, name) {
        _ if zone.kind == ZoneKind::Torii || zone_type::was_torii(view, name) => return,
        Some(HoldState::Held) => "it has configuration from another control plane",
        Some(HoldState::Unchecked) if has_only_defaults(view) => {
            "this global control plane has only its first-start defaults; import or write your resources first"
        }
        Some(HoldState::Unchecked) => "it has not yet reported whether it has proxies",
        _ => return,
    };
    zone.fence_reason = format!(
        "this Kuma zone is held and receives no changes, because {cause}. Run `torii migrate adopt-zone {name}` to see what it would lose"
    );
}
