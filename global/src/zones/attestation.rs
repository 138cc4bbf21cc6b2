//! Verifies the dataplane tokens that a zone presents as attestations. Such a token shows that an
//! authorized user wants proxies of its mesh in the zone.

use tonic::Status;

use torii_api::tokens::grace_period;
use torii_auth::DataplaneToken;
use torii_auth::token::renewal;
use torii_runtime::clock;
use torii_store::Proposal;

use super::authn::AuthenticatedZone;
use super::mesh_placement;
use super::state::KdsServerState;

/// Verifies a dataplane token and places its mesh in the zone that presented it.
///
/// # Errors
/// Fails if the token is invalid or restricted to another zone, the zone is outside the mesh's
/// scope, or the store is unavailable.
pub(super) async fn verify_and_place(
    zones: &KdsServerState,
    client: &AuthenticatedZone,
    token: &str,
) -> Result<(), Status> {
    let zone = &client.zone;
    // A zone presents the original, because only that zone can verify its successors.
    let grace_period = grace_period::load(&zones.store.view());
    let time = renewal::verification_time(token, grace_period, clock::now());
    let verified = DataplaneToken::verify(token, &zones.keys.load(), time)
        .and_then(|verified| verified.check_zone(zone).map(|()| verified))
        .map_err(|error| Status::invalid_argument(error.client_message()))?;
    let mesh = verified.mesh();
    let by = format!("zone {zone}");
    let stored = zones
        .store
        .update(&by, |view| match mesh_placement::attest(view, mesh, zone) {
            Ok(change) => {
                let proposal = Proposal {
                    changes: change.into_iter().collect(),
                    ..Proposal::default()
                };
                (vec![proposal], Ok(()))
            }
            Err(reason) => (Vec::new(), Err(reason)),
        });
    let (_, result) = stored
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    result.map_err(Status::failed_precondition)
}
