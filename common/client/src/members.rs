//! The calls about the nodes of the global.

use bytes::Bytes;
use http::Method;
use serde::Serialize;
use torii_api_types::members::{
    JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberList,
    RemoveMemberResponse,
};

use torii_resource::http_path::segment;

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// The nodes, with what each says of itself.
    ///
    /// # Errors
    /// When no node can be asked.
    pub async fn members(&self) -> Result<MemberList, ClientError> {
        decode(
            &self
                .call(&HttpRequest::new(Method::GET, "/torii/members"))
                .await?,
        )
    }

    /// A token for a machine that is to become a node.
    ///
    /// # Errors
    /// When it is refused, e.g. because a living node has the name.
    pub async fn invite_member(
        &self,
        invite: &JoinTokenRequest,
    ) -> Result<JoinTokenResponse, ClientError> {
        decode(&self.call(&post("/torii/members", invite)?).await?)
    }

    /// With such a token: what the new node's folder needs.
    ///
    /// # Errors
    /// When the token is not good, or no node can be asked.
    pub async fn join(&self, application: &JoinRequest) -> Result<JoinResponse, ClientError> {
        decode(
            &self
                .call(&post("/torii/members/join", application)?)
                .await?,
        )
    }

    /// Removes a node from the cluster. Returns what is wrong although it is done.
    ///
    /// # Errors
    /// When there is none of that name, or the cluster would lose its quorum.
    pub async fn remove_member(&self, name: &str) -> Result<RemoveMemberResponse, ClientError> {
        let path = format!("/torii/members/{}", segment(name));
        let answer = self.call(&HttpRequest::new(Method::DELETE, path)).await?;
        // A deletion that was sent again finds nothing: see `call_with`.
        Ok(decode(&answer).unwrap_or_default())
    }

    /// Lets a node lead.
    ///
    /// # Errors
    /// When there is none of that name, or it cannot lead now.
    pub async fn transfer_leadership(&self, name: &str) -> Result<(), ClientError> {
        let path = format!("/torii/members/{}/lead", segment(name));
        self.call(&post(&path, &())?).await.map(drop)
    }

    /// Says that a zone that was Torii's may be Kuma's from now on.
    ///
    /// # Errors
    /// When there is no such zone.
    pub async fn accept_kuma_zone(&self, zone: &str) -> Result<(), ClientError> {
        let path = format!("/torii/zones/{}/kuma", segment(zone));
        self.call(&post(&path, &())?).await.map(drop)
    }
}

/// Everything here can be asked twice: the second time finds it done.
pub(super) fn post(path: &str, body: &impl Serialize) -> Result<HttpRequest, ClientError> {
    let body = serde_json::to_vec(body).map_err(|error| ClientError::Request(error.to_string()))?;
    Ok(HttpRequest {
        body: Bytes::from(body),
        idempotent: true,
        ..HttpRequest::new(Method::POST, path)
    })
}
