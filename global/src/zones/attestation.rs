//! Tokens of proxies that a zone shows its global: somebody who may make tokens wants proxies of their mesh in the zone.

use tonic::Status;

use torii_auth::DataplaneToken;
use torii_runtime::clock;
use torii_store::Proposal;

use super::authn::AuthenticatedZone;
use super::mesh_placement;
use super::state::KdsServerState;

/// Makes the mesh of a token at home in the zone that shows it.
///
/// # Errors
/// When the token is not good, not for proxies of this zone, or its mesh is not; or nobody can tell.
pub(super) async fn take(
    zones: &KdsServerState,
    accepted: &AuthenticatedZone,
    token: &str,
) -> Result<(), Status> {
    let zone = &accepted.zone;
    let genuine = DataplaneToken::verify(token, &zones.keys.load(), clock::now())
        .and_then(|genuine| genuine.may_be_in(zone).map(|()| genuine))
        .map_err(|error| Status::invalid_argument(error.told()))?;
    let mesh = genuine.mesh();
    let by = format!("zone {zone}");
    let stored = zones.store.update(&by, |view| {
        match mesh_placement::vouched(view, mesh, zone) {
            Ok(change) => {
                let proposal = Proposal {
                    changes: change.into_iter().collect(),
                    ..Proposal::default()
                };
                (vec![proposal], Ok(()))
            }
            Err(reason) => (Vec::new(), Err(reason)),
        }
    });
    let (_, told) = stored
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    told.map_err(Status::failed_precondition)
}
