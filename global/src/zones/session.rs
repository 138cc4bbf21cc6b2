//! Lifecycle shared by all zone streams: creating the Zone resource, and the conditions that close
//! a stream.

use jiff::SignedDuration;
use tonic::Status;

use torii_api::{ReauthError, resources::system_change, wait_until_invalid};
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::kinds::Zone;
use torii_resource::{Resource, ResourceKey};
use torii_runtime::clock;
use torii_store::{Error as StoreError, Proposal};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::state::KdsServerState;

/// How long a zone counts as new. All streams of its first connection open within this time.
const NEW_ZONE_WINDOW: SignedDuration = SignedDuration::from_secs(60);

/// Creates the Zone resource if it is missing. It must exist before any of the zone's resources
/// (kds §10.2 P14).
pub(super) async fn ensure_zone(zones: &KdsServerState, name: &str) -> Result<(), StoreError> {
    let spec = system::Zone {
        enabled: Some(true),
        drain: None,
    };
    let zone = Resource::new::<Zone>("", name, &spec);
    let by = format!("zone {name}");
    let created = zones.store.update(&by, |view| {
        let mut proposal = Proposal::default();
        if view.get(&zone.key).is_none() {
            proposal.changes.push(system_change::create(zone.clone()));
        }
        (vec![proposal], ())
    });
    created.await.map(drop)
}

/// Returns whether the zone has just connected for the first time, and so has no resources from
/// this global control plane.
pub(super) fn is_new_zone(zones: &KdsServerState, name: &str) -> bool {
    let key = ResourceKey::of::<Zone>("", name);
    let view = zones.store.view();
    view.get(&key)
        .is_none_or(|zone| clock::now().duration_since(zone.created.time) < NEW_ZONE_WINDOW)
}

/// Runs a stream until it finishes, is superseded, must resync, loses its authentication, or the
/// process shuts down.
pub(super) async fn run_until_closed(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    registration: &StreamRegistration,
    streaming: impl Future<Output = Status>,
) -> Status {
    tokio::select! {
        status = streaming => status,
        reason = registration.closed() => Status::unavailable(reason),
        cause = wait_until_invalid(client.principal.clone(), zones.keys.clone()) => match cause {
            // The token was verified before, so the zone may learn which key is missing.
            ReauthError::Token(error) => Status::unauthenticated(error.to_string()),
            ReauthError::Stopped => Status::unavailable(cause.to_string()),
        },
        () = zones.stop.cancelled() => Status::unavailable("this global node is shutting down; reconnect to another node"),
    }
}
