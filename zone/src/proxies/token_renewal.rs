//! The gRPC service on which the agents of connected proxies renew their tokens.

use tonic::{Request, Response, Status};

use torii_api::tokens::token_records;
use torii_auth::token::renewal::{self, RenewError};
use torii_auth::{IssueError, bearer_or_raw};
use torii_runtime::clock;
use torii_status_proto::status::v1::proxy_tokens_server::{ProxyTokens, ProxyTokensServer};
use torii_status_proto::status::v1::{RenewProxyTokenRequest, RenewTokenResponse};

use super::admin_stream::decode_node;
use super::admission::{ProxyAdmission, verified_token};
use crate::kds_client::KdsClient;

/// Maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 128 << 10;

/// Signs the successors of the zone's own tokens, and asks the global for those of the others.
#[derive(Debug)]
pub(crate) struct ProxyTokenService {
    admission: ProxyAdmission,
    kds_client: KdsClient,
}

impl ProxyTokenService {
    /// Returns the service.
    pub(crate) fn server(
        admission: ProxyAdmission,
        kds_client: KdsClient,
    ) -> ProxyTokensServer<Self> {
        let service = Self {
            admission,
            kds_client,
        };
        ProxyTokensServer::new(service).max_decoding_message_size(MAX_REQUEST_BYTES)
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
        let (id, _) = admission.authorize_node(&verified, &node).await?;
        if !admission.snapshots.is_connected(&id) {
            let reason = format!("{} is not connected", id.key());
            return Err(Status::failed_precondition(reason));
        }
        let header = request.metadata().get("authorization");
        let token = header.and_then(|value| value.to_str().ok());
        let token = bearer_or_raw(token.unwrap_or_default());
        let zone = &self.kds_client.config.name;
        let token = match renewal::renew(token, zone, &admission.keys.load(), clock::now()) {
            Ok(successor) => {
                let by = format!("dataplane {id}");
                token_records::record_renewal(&admission.store, &successor, &by)
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                successor.token
            }
            Err(RenewError::Issue(IssueError::NoSigningKey(_))) => {
                self.kds_client.request_successor(token.to_owned()).await?
            }
            Err(error) => return Err(Status::failed_precondition(error.to_string())),
        };
        Ok(Response::new(RenewTokenResponse { token }))
    }
}
