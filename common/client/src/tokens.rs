//! REST calls for token management.

use serde::Serialize;
use torii_api_types::access::{AccessCheckQuery, AccessDecision, AccessSubjectQuery, UserAccess};
use torii_api_types::tokens::{
    DataplaneTokenRequest, RevokeRequest, RotateRequest, RotateResponse, TokenList,
    UserTokenRequest, WhoAmI, ZoneConnection, ZoneTokenRequest,
};
use torii_resource::http_path::encode_segment;

use super::traffic::with_query;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Issues a dataplane token (control-plane-api §10.1).
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn issue_dataplane_token(
        &self,
        request: &DataplaneTokenRequest,
    ) -> Result<String, ClientError> {
        self.issue_token("/tokens/dataplane", request).await
    }

    /// Issues a zone token (control-plane-api §10.1).
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn issue_zone_token(
        &self,
        request: &ZoneTokenRequest,
    ) -> Result<String, ClientError> {
        self.issue_token("/tokens/zone", request).await
    }

    /// Issues a user token (control-plane-api §10.1).
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn issue_user_token(
        &self,
        request: &UserTokenRequest,
    ) -> Result<String, ClientError> {
        self.issue_token("/tokens/user", request).await
    }

    /// Returns the groups and rules of the caller, or of another user.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn access(&self, subject: &AccessSubjectQuery) -> Result<UserAccess, ClientError> {
        self.call(HttpRequest::get(with_query("/torii/access", subject)))
            .await
    }

    /// Returns whether the caller, or another user, may perform an action.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn check_access(
        &self,
        query: &AccessCheckQuery,
        subject: &AccessSubjectQuery,
    ) -> Result<AccessDecision, ClientError> {
        #[derive(Serialize)]
        struct Both<'a> {
            #[serde(flatten)]
            query: &'a AccessCheckQuery,
            #[serde(flatten)]
            subject: &'a AccessSubjectQuery,
        }
        self.call(HttpRequest::get(with_query(
            "/torii/access/check",
            &Both { query, subject },
        )))
        .await
    }

    pub(super) async fn issue_token(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<String, ClientError> {
        // Safe to retry because a token that was never delivered is harmless.
        let request = HttpRequest::idempotent_post(path).json(body)?;
        let response = self.request(&request).await?;
        let token = String::from_utf8_lossy(&response.http.body)
            .trim()
            .to_owned();
        if token.split('.').count() == 3 {
            Ok(token)
        } else {
            Err(response.invalid("the response contains no token"))
        }
    }

    /// Returns the addresses and CA of a zone, and a copy of the caller's token for that zone.
    ///
    /// # Errors
    /// Fails if the zone is not connected to this global control plane.
    pub async fn zone_connection(&self, zone: &str) -> Result<ZoneConnection, ClientError> {
        let path = format!("/torii/zones/{}/connection", encode_segment(zone));
        self.call(HttpRequest::get(path)).await
    }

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
        let request = UserTokenRequest {
            name: identity.name,
            groups: Some(identity.groups),
            valid_for: valid_for.to_owned(),
        };
        self.issue_user_token(&request).await
    }
}
