//! Sessions of zones, whatever the stream: the Zone resource, and what ends them.

use jiff::SignedDuration;
use tonic::Status;

use torii_api::{ReauthError, ended, resources::system_change};
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::kinds::Zone;
use torii_resource::{Resource, ResourceKey};
use torii_runtime::clock;
use torii_store::{Error as StoreError, Proposal};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::state::KdsServerState;

/// Time for which a zone is new: all streams of its first connection are open by then.
const NEW: SignedDuration = SignedDuration::from_secs(60);

/// The Zone resource exists before anything of the zone does (kds §10.2 P14).
pub(super) async fn ensure_zone(zones: &KdsServerState, name: &str) -> Result<(), StoreError> {
    if zones
        .store
        .view()
        .get(&ResourceKey::of::<Zone>("", name))
        .is_some()
    {
        return Ok(());
    }
    let spec = system::Zone {
        enabled: Some(true),
    };
    let proposal = Proposal {
        changes: vec![system_change::create(Resource::new::<Zone>(
            "", name, &spec,
        ))],
        by: format!("zone {name}"),
        ..Proposal::default()
    };
    match zones.store.propose(proposal).await {
        // A conflict: another stream of the zone was quicker.
        Ok(_) | Err(StoreError::Conflict { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Whether the zone has come here for the first time just now, so that it has nothing of this global.
pub(super) fn is_new(zones: &KdsServerState, name: &str) -> bool {
    let key = ResourceKey::of::<Zone>("", name);
    let view = zones.store.view();
    view.get(&key)
        .is_none_or(|zone| clock::now().duration_since(zone.created.time) < NEW)
}

/// Runs a stream until it ends by itself, or something ends it: a newer one, a state that it has to begin anew with, a token that
/// is not valid any more, the end of the process.
pub(super) async fn until_ended(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    seat: &StreamRegistration,
    streaming: impl Future<Output = Status>,
) -> Status {
    tokio::select! {
        status = streaming => status,
        reason = seat.ended() => Status::unavailable(reason),
        ended = ended(accepted.proof.clone(), zones.keys.clone()) => match ended {
            ReauthError::Token(error) => Status::unauthenticated(error.told()),
            ReauthError::Stopped => Status::unavailable(ended.to_string()),
        },
        () = zones.stop.cancelled() => Status::unavailable("this global node shuts down; reconnect to another"),
    }
}
