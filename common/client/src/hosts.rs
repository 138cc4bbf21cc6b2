//! REST calls about the hosts of `torii run`.

use http::Method;
use torii_api_types::hosts::{
    HostCredentials, HostList, HostProblem, HostRequest, InvitationRequest,
};
use torii_api_types::members::RemoveMemberResponse;
use torii_resource::http_path::encode_segment;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Issues the signed part of an invitation.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn invite(&self, request: &InvitationRequest) -> Result<String, ClientError> {
        self.issue_token("/torii/invitations", request).await
    }

    /// Adds or replaces a host, with this client's invitation.
    ///
    /// # Errors
    /// Fails if the invitation is invalid, or a host with this name is connected.
    pub async fn join_host(
        &self,
        name: &str,
        request: &HostRequest,
    ) -> Result<HostCredentials, ClientError> {
        let request = HttpRequest::idempotent_post(format!("{}/join", path(name))).json(request)?;
        self.call(request).await
    }

    /// Records a host that holds the store already. This client's token becomes that of the host.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn put_host(
        &self,
        name: &str,
        request: &HostRequest,
    ) -> Result<HostCredentials, ClientError> {
        self.call(HttpRequest::new(Method::PUT, path(name)).json(request)?)
            .await
    }

    /// Lists the hosts as one node knows them. It needs no quorum.
    ///
    /// # Errors
    /// Fails if no node is reachable.
    pub async fn hosts(&self) -> Result<HostList, ClientError> {
        self.call(HttpRequest::get("/torii/hosts")).await
    }

    /// Removes a host, and revokes its tokens and all invitations.
    ///
    /// # Errors
    /// Fails if the host does not exist, or the cluster would lose its quorum.
    pub async fn remove_host(&self, name: &str) -> Result<RemoveMemberResponse, ClientError> {
        let request = HttpRequest::new(Method::DELETE, path(name));
        // A retried deletion may get a 404 response; see `RestClient::request_with_locations`.
        Ok(self.request(&request).await?.decode().unwrap_or_default())
    }

    /// Replaces the problems that a zone reports for its host.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn put_host_problems(&self, problems: &[HostProblem]) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, "/torii/host-problems").json(&problems)?;
        self.request(&request).await.map(drop)
    }
}

fn path(name: &str) -> String {
    format!("/torii/hosts/{}", encode_segment(name))
}
