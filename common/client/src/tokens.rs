//! REST calls for token management.

use serde_json::json;
use torii_api_types::tokens::WhoAmI;
use torii_api_types::tokens::{RevokeRequest, RotateRequest, RotateResponse, TokenList};

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Lists the metadata of issued tokens. The tokens themselves are not returned.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn tokens(&self) -> Result<TokenList, ClientError> {
        self.call(HttpRequest::get("/torii/tokens")).await
    }

    /// Revokes tokens and returns the ones that were revoked.
    ///
    /// # Errors
    /// Fails if a token is unknown or is the caller's own.
    pub async fn revoke_tokens(&self, params: &RevokeRequest) -> Result<TokenList, ClientError> {
        let request = HttpRequest::idempotent_post("/torii/tokens/revoke");
        self.call(request.json(params)?).await
    }

    /// Adds a signing key.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn rotate_signing_key(
        &self,
        params: &RotateRequest,
    ) -> Result<RotateResponse, ClientError> {
        let request = HttpRequest::post("/torii/tokens/keys");
        self.call(request.json(params)?).await
    }

    /// Issues a new token with the caller's name and groups. `valid_for` is a Go duration such as
    /// `24h`.
    ///
    /// # Errors
    /// Fails if the caller is not allowed to issue tokens.
    pub async fn reissue_own_token(&self, valid_for: &str) -> Result<String, ClientError> {
        let identity: WhoAmI = self.call(HttpRequest::get("/who-am-i")).await?;
        let claims =
            json!({"name": identity.name, "groups": identity.groups, "validFor": valid_for});
        self.issue_token("user", &claims).await
    }
}
