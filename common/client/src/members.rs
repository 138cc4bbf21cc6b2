//! REST calls for global control plane membership.

use http::Method;
use torii_api_types::adoption::{ForgetProxiesRequest, ZoneAdoption};
use torii_api_types::members::{
    FinalizeUpgradeResponse, JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse,
    MemberList, RemoveMemberResponse,
};

use torii_resource::http_path::encode_segment;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Lists the members with the status that each reports.
    ///
    /// # Errors
    /// Fails if no node is reachable.
    pub async fn members(&self) -> Result<MemberList, ClientError> {
        self.call(HttpRequest::get("/torii/members")).await
    }

    /// Issues a join token for a new member.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example because a running member has the same name.
    pub async fn issue_join_token(
        &self,
        request: &JoinTokenRequest,
    ) -> Result<JoinTokenResponse, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/members").json(request)?)
            .await
    }

    /// Redeems a join token and returns the contents of the new member's directory.
    ///
    /// # Errors
    /// Fails if the token is invalid or no node is reachable.
    pub async fn join(&self, request: &JoinRequest) -> Result<JoinResponse, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/members/join").json(request)?)
            .await
    }

    /// Removes a member from the cluster. The response may contain warnings.
    ///
    /// # Errors
    /// Fails if the member does not exist or the cluster would lose quorum.
    pub async fn remove_member(&self, name: &str) -> Result<RemoveMemberResponse, ClientError> {
        let path = format!("/torii/members/{}", encode_segment(name));
        let response = self
            .request(&HttpRequest::new(Method::DELETE, path))
            .await?;
        // A retried deletion may get a 404 response; see `RestClient::request_with_locations`.
        Ok(response.decode().unwrap_or_default())
    }

    /// Transfers leadership to a member.
    ///
    /// # Errors
    /// Fails if the member does not exist or cannot become leader now.
    pub async fn transfer_leadership(&self, name: &str) -> Result<(), ClientError> {
        let path = format!("/torii/members/{}/transfer-leader", encode_segment(name));
        self.request(&HttpRequest::idempotent_post(path))
            .await
            .map(drop)
    }

    /// Raises the cluster version to the newest one that the nodes support.
    ///
    /// # Errors
    /// Fails if a node is unreachable or has not been upgraded.
    pub async fn finalize_upgrade(&self) -> Result<FinalizeUpgradeResponse, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/upgrade/finalize"))
            .await
    }

    /// Allows a Kuma zone to take over the name of a former Torii zone.
    ///
    /// # Errors
    /// Fails if the zone does not exist.
    pub async fn accept_kuma_zone(&self, zone: &str) -> Result<(), ClientError> {
        let path = format!("/torii/zones/{}/kuma", encode_segment(zone));
        self.request(&HttpRequest::idempotent_post(path))
            .await
            .map(drop)
    }

    /// Returns what a held Kuma zone would lose by syncing from the global control plane.
    ///
    /// # Errors
    /// Fails if the zone does not exist.
    pub async fn review_zone(&self, zone: &str) -> Result<ZoneAdoption, ClientError> {
        let path = format!("/torii/zones/{}/adoption", encode_segment(zone));
        self.call(HttpRequest::get(path)).await
    }

    /// Releases a held Kuma zone, and returns the review from just before.
    ///
    /// # Errors
    /// Fails if the zone does not exist.
    pub async fn adopt_zone(&self, zone: &str) -> Result<ZoneAdoption, ClientError> {
        let path = format!("/torii/zones/{}/adoption", encode_segment(zone));
        self.call(HttpRequest::idempotent_post(path)).await
    }

    /// Returns the settings with which a Kuma zone last connected, as Kuma's `/config` has them.
    ///
    /// # Errors
    /// Fails with 404 if the zone has sent none that can be read.
    pub async fn kuma_settings(&self, zone: &str) -> Result<serde_json::Value, ClientError> {
        let path = format!("/torii/zones/{}/kuma", encode_segment(zone));
        self.call(HttpRequest::get(path)).await
    }

    /// Stops waiting for proxies of the Kuma zone that `zone` has replaced. Returns those that were missing.
    ///
    /// # Errors
    /// Fails if the zone does not exist.
    pub async fn forget_kuma_proxies(
        &self,
        zone: &str,
        request: &ForgetProxiesRequest,
    ) -> Result<Vec<String>, ClientError> {
        let path = format!("/torii/zones/{}/kuma/forget", encode_segment(zone));
        self.call(HttpRequest::idempotent_post(path).json(request)?)
            .await
    }
}
