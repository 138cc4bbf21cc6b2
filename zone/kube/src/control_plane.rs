//! The controllers' use of the control plane's REST API, through [`torii_client`].

mod admin_socket;
mod context;
mod gateway_status;
mod keys;
pub(crate) mod mirror;
mod rollouts;
mod trust_bundle;

use std::time::Duration;

use serde_json::Value;
use torii_api_types::batch::AppliedBatch;
use torii_api_types::members::{JoinTokenRequest, MemberInfo};
use torii_api_types::status::Status;
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_api_types::watch::WatchEvent;
use torii_auth::DataplaneRole;
use torii_client::context::ControlPlaneTarget;
use torii_client::{ApplyOptions, ClientError, ProblemDetails, RestClient};
use torii_resource::edge::{Confirmations, OnUnprotected};
use torii_resource::kinds::Mesh;
use torii_resource::meta::label;
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use crate::cluster::{Leadership, NotLeader};

pub(crate) use context::ConnectedControlPlane;
pub(crate) use keys::{ProxyKey, ProxyKeys};
pub(crate) use rollouts::Candidates;

const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// Error from a control plane request, worded for logs and conditions instead of the CLI.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.summary())]
pub(crate) struct ControlPlaneError(#[from] ClientError);

impl ControlPlaneError {
    /// Returns the error response if the control plane rejected the request itself. `None` means
    /// that a retry may succeed.
    pub(crate) fn rejection(&self) -> Option<&ProblemDetails> {
        match &self.0 {
            ClientError::Rejected(problem)
                if matches!(problem.status, 400 | 404 | 405 | 409 | 413) =>
            {
                Some(problem)
            }
            _ => None,
        }
    }

    /// Returns `true` if the error does not depend on the request: the control plane did not
    /// respond, does not accept the token, is overloaded or has no leader.
    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self.0.status(), None | Some(401 | 408 | 429 | 502..=504))
    }

    /// Returns `true` if the control plane rejected the token (401).
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.0.status() == Some(401)
    }
}

/// A [`RestClient`] with the settings and calls that controllers need. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ControlPlaneClient {
    rest: RestClient,
    leadership: Leadership,
}

impl ControlPlaneClient {
    fn new(target: &ControlPlaneTarget) -> Result<Self, String> {
        let rest = RestClient::new(target)
            .map_err(|error| error.summary())?
            // Kubernetes has stored the objects, so a refusal would reach no user.
            .with_unprotected(OnUnprotected::Close)
            // Controllers retry with their own backoff.
            .with_retry_timeout(Duration::ZERO);
        let leadership = Leadership::permanent();
        Ok(Self { rest, leadership })
    }

    /// Returns a client whose writes and token requests fail while the Lease is not held.
    pub(crate) fn fenced_by(&self, leadership: &Leadership) -> Self {
        Self {
            rest: self.rest.clone(),
            leadership: leadership.clone(),
        }
    }

    fn fence<T>(
        &self,
        write: impl Future<Output = Result<T, ClientError>>,
    ) -> impl Future<Output = Result<T, ControlPlaneError>> {
        let stopped = |error: NotLeader| ClientError::Request(error.to_string());
        // Boxed to keep the futures of all callers small.
        let write = self.leadership.fence(Box::pin(write));
        async move { Ok(write.await.map_err(stopped)??) }
    }

    /// Atomically writes Kubernetes objects as resources.
    pub(crate) async fn write(&self, objects: &[Value]) -> Result<AppliedBatch, ControlPlaneError> {
        self.fence(self.rest.apply_objects(objects)).await
    }

    /// Fails as [`Self::write`] would for one object in JSON, but stores nothing.
    pub(crate) async fn dry_run(&self, object: String) -> Result<(), ControlPlaneError> {
        let options = ApplyOptions {
            dry_run: true,
            skip_zones: true,
            ..ApplyOptions::default()
        };
        self.rest
            .apply_with(object, &options, |_, _| String::new())
            .await?;
        Ok(())
    }

    /// Returns a client whose dry runs fail for the losses that a zone cannot close, except `confirmations`.
    pub(crate) fn reviewing(&self, confirmations: Confirmations) -> Self {
        let rest = self.rest.clone().with_unprotected(OnUnprotected::Review);
        Self {
            rest: rest.with_confirmations(confirmations),
            leadership: self.leadership.clone(),
        }
    }

    /// Returns a client whose reads need no quorum, and can be out of date.
    pub(crate) fn without_quorum(&self) -> Self {
        Self {
            rest: self.rest.clone().stale(true),
            leadership: self.leadership.clone(),
        }
    }

    /// Fails if a [reviewing](Self::reviewing) client's delete would. It deletes nothing.
    pub(crate) async fn dry_run_delete(&self, key: ResourceKey) -> Result<(), ControlPlaneError> {
        self.rest.preview_delete(&[key]).await?;
        Ok(())
    }

    /// Returns whether a resource without a mesh exists.
    pub(crate) async fn has(&self, kind: &Descriptor, name: &str) -> bool {
        Box::pin(self.rest.get_with_etag(kind, "", name))
            .await
            .is_ok()
    }

    /// Deletes a resource. Succeeds if it does not exist.
    pub(crate) async fn delete(
        &self,
        kind: &Descriptor,
        key: &ResourceKey,
    ) -> Result<(), ControlPlaneError> {
        match self
            .fence(self.rest.delete(kind, &key.mesh, &key.name))
            .await
        {
            Err(error) if error.0.status() != Some(404) => Err(error),
            _ => Ok(()),
        }
    }

    /// Changes a resource that belongs to no mesh. Fails if another writer changes or deletes it
    /// meanwhile.
    pub(crate) async fn update(
        &self,
        kind: &Descriptor,
        name: &str,
        change: impl FnOnce(&mut Value),
    ) -> Result<(), ControlPlaneError> {
        let (mut resource, etag) = self.rest.get_with_etag(kind, "", name).await?;
        change(&mut resource);
        self.fence(self.rest.replace(kind, "", name, &resource, etag))
            .await?;
        Ok(())
    }

    /// Lists all resources of a kind, and returns a revision from which to watch for changes.
    pub(crate) async fn list(
        &self,
        kind: &Descriptor,
    ) -> Result<(Vec<Value>, u64), ControlPlaneError> {
        Ok(self.rest.list_with_revision(kind).await?)
    }

    /// Waits for the next changes to `kinds` after revision `after`. An empty `kinds` matches all
    /// kinds.
    pub(crate) async fn changes(
        &self,
        kinds: &[&str],
        after: u64,
    ) -> Result<WatchEvent, ControlPlaneError> {
        // An event without changes only reports progress.
        let has_changes = |event: &WatchEvent| !event.changes.is_empty();
        Ok(self.rest.next_event(kinds, after, has_changes).await?)
    }

    /// Returns whether the node can read the latest state, which needs a majority of the nodes.
    pub(crate) async fn has_quorum(&self) -> bool {
        let read = Box::pin(self.rest.get_with_etag(&Mesh::DESCRIPTOR, "", "default"));
        match tokio::time::timeout(QUORUM_TIMEOUT, read).await {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => !ControlPlaneError(error).is_unavailable(),
            Err(_) => false,
        }
    }

    /// Waits until the node [has a quorum](Self::has_quorum).
    pub(crate) async fn wait_for_quorum(&self) {
        while !self.has_quorum().await {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Checks that the control plane responds. Returns the digest of its trust bundle, if any.
    pub(crate) async fn ping(&self) -> Result<Option<String>, ControlPlaneError> {
        Ok(self.rest.ping().await?)
    }

    /// Gets the status of the control plane and its proxies.
    pub(crate) async fn status(&self) -> Result<Status, ControlPlaneError> {
        Ok(self.rest.status().await?)
    }

    /// Tells the zone what this cluster runs for the Gateways of the global control plane.
    pub(crate) async fn put_gateway_deployments(
        &self,
        deployments: &[torii_api_types::gateway_api::GatewayDeployment],
    ) -> Result<(), ControlPlaneError> {
        self.fence(self.rest.put_gateway_deployments(deployments))
            .await
    }

    /// Makes the zone serve endpoints that it has not stored. That needs no Lease.
    pub(crate) async fn put_endpoints(
        &self,
        services: &[torii_api_types::gateway_api::UnstoredEndpoints],
    ) -> Result<(), ControlPlaneError> {
        Ok(Box::pin(self.rest.put_endpoints(services)).await?)
    }

    /// Reports why the control plane's state cannot be saved. An empty `failure` clears the report.
    pub(crate) async fn put_recovery_failure(
        &self,
        failure: &str,
    ) -> Result<(), ControlPlaneError> {
        self.fence(self.rest.put_recovery_failure(failure)).await
    }

    /// Reports which node or availability zone holds the quorum. An empty `warning` clears the report.
    pub(crate) async fn put_placement_warning(
        &self,
        warning: &str,
    ) -> Result<(), ControlPlaneError> {
        self.fence(self.rest.put_placement_warning(warning)).await
    }

    /// Lists the members of the control plane.
    pub(crate) async fn members(&self) -> Result<Vec<MemberInfo>, ControlPlaneError> {
        Ok(self.rest.members().await?.members)
    }

    /// Issues a join token for a new node.
    pub(crate) async fn issue_join_token(
        &self,
        node: &str,
        address: &str,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        let invalid = |_| ClientError::Request(format!("{address:?} is not an IP address"));
        let request = JoinTokenRequest {
            name: node.to_owned(),
            address: address.parse().map_err(invalid)?,
            valid_for: go_duration(valid_for),
        };
        Ok(self
            .fence(self.rest.issue_join_token(&request))
            .await?
            .token)
    }

    /// Issues a dataplane token for all builtin gateways that have exactly these tags.
    pub(crate) async fn gateway_token(
        &self,
        mesh: &str,
        tags: &torii_resource::tags::Tags,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        let tags = tags.clone().into_iter();
        let request = DataplaneTokenRequest {
            mesh: mesh.to_owned(),
            tags: Some(tags.map(|(tag, value)| (tag, vec![value])).collect()),
            r#type: DataplaneRole::BuiltinGateway.to_string(),
            valid_for: go_duration(valid_for),
            // This controller replaces it. A copy must not outlive the workload for long.
            no_renewal: true,
            ..DataplaneTokenRequest::default()
        };
        self.fence(self.rest.issue_dataplane_token(&request)).await
    }

    /// Issues a dataplane token for one named proxy, whose Dataplane this controller writes. The
    /// token lists the namespace, so that its holder cannot register a Dataplane outside it.
    pub(crate) async fn proxy_token(
        &self,
        mesh: &str,
        name: &str,
        namespace: &str,
        role: DataplaneRole,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        let (tags, r#type) = match role {
            // Without a type, the token serves only a MeshGateway that names the pod's service. Such a
            // gateway need not have the namespace's tag, and cannot register without naming its service.
            DataplaneRole::BuiltinGateway => (None, String::new()),
            _ => {
                let tags = [(label::NAMESPACE.to_owned(), vec![namespace.to_owned()])];
                (Some(tags.into()), role.to_string())
            }
        };
        let request = DataplaneTokenRequest {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
            tags,
            r#type,
            valid_for: go_duration(valid_for),
            // This controller replaces it. A copy must not outlive the workload for long.
            no_renewal: true,
            ..DataplaneTokenRequest::default()
        };
        self.fence(self.rest.issue_dataplane_token(&request)).await
    }
}

fn go_duration(duration: Duration) -> String {
    format!("{}s", duration.as_secs())
}
