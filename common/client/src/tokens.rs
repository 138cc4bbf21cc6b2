//! The calls about tokens.

use bytes::Bytes;
use http::Method;
use serde_json::json;
use torii_api_types::tokens::WhoAmI;
use torii_api_types::tokens::{RevokeRequest, RotateRequest, RotateResponse, TokenList};

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// The tokens that the control plane has made, without the tokens themselves.
    ///
    /// # Errors
    /// When they cannot be asked for.
    pub async fn tokens(&self) -> Result<TokenList, ClientError> {
        decode(
            &self
                .call(&HttpRequest::new(Method::GET, "/torii/tokens"))
                .await?,
        )
    }

    /// Ends tokens before their time. Returns which.
    ///
    /// # Errors
    /// When one is not known, or it is the caller's own.
    pub async fn revoke(&self, asked: &RevokeRequest) -> Result<TokenList, ClientError> {
        let call = HttpRequest {
            body: Bytes::from(json!(asked).to_string()),
            idempotent: true,
            ..HttpRequest::new(Method::POST, "/torii/tokens/revoke")
        };
        decode(&self.call(&call).await?)
    }

    /// Adds a signing key.
    ///
    /// # Errors
    /// When it is refused.
    pub async fn rotate(&self, asked: &RotateRequest) -> Result<RotateResponse, ClientError> {
        let call = HttpRequest {
            body: Bytes::from(json!(asked).to_string()),
            ..HttpRequest::new(Method::POST, "/torii/tokens/keys")
        };
        decode(&self.call(&call).await?)
    }

    /// A new token for whoever asks, with the rights that he has, good for so long (as in Go, e.g. `24h`).
    ///
    /// # Errors
    /// When he may make none.
    pub async fn own_token_again(&self, valid_for: &str) -> Result<String, ClientError> {
        let who: WhoAmI = decode(
            &self
                .call(&HttpRequest::new(Method::GET, "/who-am-i"))
                .await?,
        )?;
        let claims = json!({"name": who.name, "groups": who.groups, "validFor": valid_for});
        self.token("user", &claims).await
    }
}
