//! The gRPC service on which agents renew their tokens. It needs neither the global control plane nor
//! a write.

use tonic::{Request, Response, Status};

use torii_api::tokens::grace_period;
use torii_auth::token::renewal;
use torii_auth::{ProxyToken, TokenError, bearer_or_raw};
use torii_runtime::{clock, untrusted};
use torii_status_proto::status::v1::proxy_tokens_server::{ProxyTokens, ProxyTokensServer};
use torii_status_proto::status::v1::{RenewProxyTokenRequest, RenewTokenResponse};

use super::admin_stream::decode_node;
use super::admission::{ProxyAdmission, parse_node_id, verified_token};
use super::authn::check_token_subject;

/// The only method that accepts an expired token.
pub(super) const PATH: &str = "/torii.status.v1.ProxyTokens/RenewProxyToken";
/// Maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 128 << 10;

impl ProxyAdmission {
    /// Verifies a token that may be in its grace period.
    pub(super) fn verify_for_renewal(&self, token: &str) -> Result<ProxyToken, TokenError> {
        let grace_period = grace_period::load(&self.store.view());
        let time = renewal::verification_time(token, grace_period, clock::now());
        ProxyToken::verify(token, self.zone(), &self.keys.load(), time)
    }
}

/// Renews the tokens of the zone's proxies, regardless of their issuer.
#[derive(Debug)]
pub(crate) struct ProxyTokenService {
    admission: ProxyAdmission,
}

impl ProxyTokenService {
    /// Returns the service.
    pub(crate) fn server(admission: ProxyAdmission) -> ProxyTokensServer<Self> {
        ProxyTokensServer::new(Self { admission }).max_decoding_message_size(MAX_REQUEST_BYTES)
    }
}

#[tonic::async_trait]
impl ProxyTokens for ProxyTokenService {
    async fn renew_proxy_token(
        &self,
        request: Request<RenewProxyTokenRequest>,
    ) -> Result<Response<RenewTokenResponse>, Status> {
        let admission = &self.admission;
        let verified = verified_token(request.extensions())?;
        let node = decode_node(&request.get_ref().node)?;
        let id = parse_node_id(&node.id, node.metadata.as_ref())?;
        check_token_subject(&verified, &id)
            .map_err(|error| Status::unauthenticated(error.client_message()))?;
        let header = request.metadata().get("authorization");
        let token = header.and_then(|value| value.to_str().ok());
        let token = bearer_or_raw(token.unwrap_or_default());
        let grace_period = grace_period::load(&admission.store.view());
        let successor =
            renewal::renew_proxy(token, &admission.keys.load(), grace_period, clock::now())
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
        tracing::info!(proxy = %untrusted(&node.id), token_id = verified.id(), "renewed the token of a proxy");
        Ok(Response::new(RenewTokenResponse { token: successor }))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use torii_api::authn::authn_layer::Authenticator as _;
    use torii_api::resources::system_change;

    use super::*;
    use crate::testing::{TestZone, expired_token};

    fn accepts(zone: &TestZone, path: &str, token: &str) -> bool {
        let request = http::Request::post(path).header("authorization", token);
        let (head, ()) = request.body(()).unwrap().into_parts();
        zone.admission.authenticate(&head).is_ok()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn expired_token_is_accepted_only_for_renewal_within_stored_grace_period() {
        let zone = TestZone::synced().await;
        let token = expired_token("gw");
        assert!(accepts(&zone, PATH, &token));
        assert!(!accepts(
            &zone,
            "/torii.status.v1.ProxyAdmin/StreamAdminRequests",
            &token
        ));
        let limit = grace_period::to_resource(Duration::from_secs(3600));
        zone.commit(vec![system_change::create(limit)], None).await;
        assert!(!accepts(&zone, PATH, &token));
        zone.shutdown().await;
    }
}
