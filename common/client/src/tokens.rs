//! REST calls for token management.

use bytes::Bytes;
use http::Method;
use serde_json::json;
use torii_api_types::tokens::WhoAmI;
use torii_api_types::tokens::{RevokeRequest, RotateRequest, RotateResponse, TokenList};

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Lists the metadata of issued tokens. The tokens themselves are not returned.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn tokens(&self) -> Result<TokenList, ClientError> {
        decode(
            &self
                .request(&HttpRequest::new(Method::GET, "/torii/tokens"))
                .await?,
        )
    }

    /// Revokes tokens and returns the ones that were revoked.
    ///
    /// # Errors
    /// Fails if a token is unknown or is the caller's own.
    pub async fn revoke_tokens(&self, params: &RevokeRequest) -> Result<TokenList, ClientError> {
        let request = HttpRequest {
            body: Bytes::from(json!(params).to_string()),
            idempotent: true,
            ..HttpRequest::new(Method::POST, "/torii/tokens/revoke")
        };
        decode(&self.request(&request).await?)
    }

    /// Adds a signing key.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn rotate_signing_key(
        &self,
        params: &RotateRequest,
    ) -> Result<RotateResponse, ClientError> {
        let request = HttpRequest {
            body: Bytes::from(json!(params).to_string()),
            ..HttpRequest::new(Method::POST, "/torii/tokens/keys")
        };
        decode(&self.request(&request).await?)
    }

    /// Issues a new token with the caller's name and groups. `valid_for` is a Go duration such as
    /// `24h`.
    ///
    /// # Errors
    /// Fails if the caller is not allowed to issue tokens.
    pub async fn reissue_own_token(&self, valid_for: &str) -> Result<String, ClientError> {
        let identity: WhoAmI = decode(
            &self
                .request(&HttpRequest::new(Method::GET, "/who-am-i"))
                .await?,
        )?;
        let claims =
            json!({"name": identity.name, "groups": identity.groups, "validFor": valid_for});
        self.issue_token("user", &claims).await
    }
}
