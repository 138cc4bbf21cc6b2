//! Client for the control plane's public REST API, authenticated with a user token.

mod admin_socket;
mod context;
mod keys;
mod problem;
mod trust_bundle;
mod watch;

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use torii_resource::http_path::encode_segment;
use torii_resource::{Descriptor, Mode, ResourceKey, Scope};

use crate::api::WatchDecoder;
use crate::http::{HttpClientError, HttpsClient};

pub(crate) use context::ConnectedControlPlane;
pub(crate) use keys::{ProxyKey, ProxyKeys};
pub(crate) use problem::ErrorResponse;

/// Number of resources per list page.
const PAGE_SIZE: usize = 1_000;

/// Error from a control plane request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ControlPlaneError {
    /// The control plane returned an error response.
    #[error("{0}")]
    Status(Box<ErrorResponse>),
    /// The control plane is unreachable, or the token cannot be sent.
    #[error(transparent)]
    Transport(#[from] HttpClientError),
    /// The request cannot be built or the response cannot be decoded.
    #[error("invalid control plane response: {0}")]
    Codec(String),
}

impl ControlPlaneError {
    /// Returns the error response if the control plane rejected the request itself. `None` means
    /// that a retry may succeed.
    pub(crate) fn rejection(&self) -> Option<&ErrorResponse> {
        match self {
            Self::Status(problem) if matches!(problem.status, 400 | 404 | 405 | 409 | 413) => {
                Some(problem)
            }
            _ => None,
        }
    }

    /// Returns `true` if the control plane rejected the token (401).
    pub(crate) fn is_unauthenticated(&self) -> bool {
        matches!(self, Self::Status(problem) if problem.status == 401)
    }
}

/// Status of a control plane: its role, and its zones with their proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ControlPlaneStatus {
    /// `global` or `zone`.
    pub(crate) role: String,
    /// Name of the global node or of the zone.
    pub(crate) name: String,
    /// Known zones. A zone control plane lists only itself.
    pub(crate) zones: Vec<ZoneStatus>,
}

impl ControlPlaneStatus {
    /// Returns the control plane's mode, which determines the kinds that it accepts.
    pub(crate) fn mode(&self) -> Mode {
        if self.role == "zone" {
            Mode::Zone(self.name.clone())
        } else {
            Mode::Global
        }
    }
}

/// Status of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ZoneStatus {
    /// Name of the zone.
    pub(crate) name: String,
    /// Proxies of the zone.
    pub(crate) proxies: Vec<ProxyInfo>,
    /// Resources that are not served, or not served as their author may expect.
    pub(crate) problems: Vec<ProblemInfo>,
}

/// Status of a proxy, as reported by its zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ProxyInfo {
    /// Proxy ID in the form `mesh/name`.
    pub(crate) id: String,
    /// `acknowledged`, `pending`, `rejected`, `disconnected` or `unknown`.
    pub(crate) state: String,
    /// Latest revision up to which the proxy has ACKed all configuration.
    pub(crate) acknowledged: u64,
    /// Envoy's NACKs.
    pub(crate) rejections: Vec<EnvoyNack>,
    /// Why the proxy is not serving, or empty.
    pub(crate) reason: String,
}

/// A NACK from Envoy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct EnvoyNack {
    /// Envoy's error detail.
    pub(crate) message: String,
}

/// A configuration problem with a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ProblemInfo {
    /// `notice`, `degraded` or `outage`.
    pub(crate) severity: String,
    /// The affected resource, e.g. `MeshGateway default/edge`.
    pub(crate) resource: String,
    /// Field path.
    pub(crate) field: String,
    /// Cause and fix.
    pub(crate) reason: String,
}

#[derive(Deserialize)]
struct ListPage {
    #[serde(default)]
    items: Vec<Value>,
    #[serde(default)]
    next: Option<String>,
}

/// Changes that the control plane committed in one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct ChangeBatch {
    /// Revision of the changes.
    pub(crate) revision: u64,
    /// The individual changes are not available, so any resource may have changed up to this
    /// revision.
    #[serde(default)]
    pub(crate) resync: bool,
    /// The changed resources.
    pub(crate) changes: Vec<ChangedResource>,
}

/// Kind, mesh and name of a changed resource.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct ChangedResource {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    #[serde(default)]
    pub(crate) mesh: String,
    pub(crate) name: String,
}

/// A member of the global control plane's Raft cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct GlobalMember {
    pub(crate) name: String,
    /// Whether the member is a voter rather than a learner.
    pub(crate) voter: bool,
    /// Whether the other members can reach it.
    pub(crate) reachable: bool,
}

/// Result of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct AppliedObjects {
    /// Revision that contains all written objects.
    pub(crate) revision: u64,
    /// Outcome for each object, in request order.
    pub(crate) documents: Vec<AppliedObject>,
}

/// Outcome of one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct AppliedObject {
    /// `Created`, `Updated` or `Unchanged`.
    pub(crate) outcome: String,
}

/// REST client for a control plane. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ControlPlaneClient {
    http: HttpsClient,
}

impl ControlPlaneClient {
    pub(crate) fn new(http: HttpsClient) -> Self {
        Self { http }
    }

    /// Atomically writes Kubernetes objects as resources.
    pub(crate) async fn write(
        &self,
        objects: &[Value],
    ) -> Result<AppliedObjects, ControlPlaneError> {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        self.call(Method::PUT, "/torii/resources", Some(&list))
            .await
    }

    /// Deletes a resource. Succeeds if it does not exist.
    pub(crate) async fn delete(
        &self,
        kind: &Descriptor,
        key: &ResourceKey,
    ) -> Result<(), ControlPlaneError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, &key.mesh),
            encode_segment(&key.name)
        );
        match self.call::<Value>(Method::DELETE, &path, None).await {
            Err(ControlPlaneError::Status(problem)) if problem.status == 404 => Ok(()),
            response => response.map(drop),
        }
    }

    /// Gets a resource, or `None` if it does not exist.
    pub(crate) async fn get(
        &self,
        kind: &Descriptor,
        key: &ResourceKey,
    ) -> Result<Option<Value>, ControlPlaneError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, &key.mesh),
            encode_segment(&key.name)
        );
        match self.call(Method::GET, &path, None).await {
            Err(ControlPlaneError::Status(problem)) if problem.status == 404 => Ok(None),
            response => response.map(Some),
        }
    }

    /// Lists all resources of a kind, and returns a revision from which to watch for changes.
    pub(crate) async fn list(
        &self,
        kind: &Descriptor,
    ) -> Result<(Vec<Value>, u64), ControlPlaneError> {
        let (mut items, mut offset, mut first_revision) = (Vec::new(), String::new(), None);
        loop {
            let path = format!("/{}?size={PAGE_SIZE}{offset}", kind.plural);
            let response = self.send(Method::GET, &path, None).await?;
            // Use the first page's revision, so that a watch replays the changes made while paging.
            let first_revision = first_revision.get_or_insert(revision_header(&response)?);
            let page: ListPage = decode(response.body())?;
            items.extend(page.items);
            let next = page.next.as_deref().and_then(|next| {
                next.split(['?', '&'])
                    .find(|pair| pair.starts_with("offset="))
            });
            let Some(next) = next.filter(|next| *next != "offset=") else {
                return Ok((items, *first_revision));
            };
            offset = format!("&{next}");
        }
    }

    /// Waits for the next changes to `kinds` after revision `after`. An empty `kinds` matches all
    /// kinds.
    pub(crate) async fn changes(
        &self,
        kinds: &[&str],
        after: u64,
    ) -> Result<ChangeBatch, ControlPlaneError> {
        // A batch without changes only reports progress.
        let predicate = |batch: &ChangeBatch| batch.resync || !batch.changes.is_empty();
        self.next_batch(kinds, after, predicate).await
    }

    /// Waits until the control plane's revision exceeds `after`. This includes changes to internal
    /// state that the API does not expose, such as the trusted global CAs and VIP allocations.
    pub(crate) async fn wait_for_revision_after(
        &self,
        after: u64,
    ) -> Result<(), ControlPlaneError> {
        let predicate = |batch: &ChangeBatch| batch.resync || batch.revision > after;
        self.next_batch(&[], after, predicate).await.map(drop)
    }

    /// Returns the first batch after revision `after` that matches `predicate`.
    async fn next_batch(
        &self,
        kinds: &[&str],
        after: u64,
        predicate: impl Fn(&ChangeBatch) -> bool,
    ) -> Result<ChangeBatch, ControlPlaneError> {
        let kinds: String = kinds.iter().map(|kind| format!("&kind={kind}")).collect();
        let request = build_request(
            Method::GET,
            &format!("/torii/watch?after={after}{kinds}"),
            None,
        )?;
        let response = self.http.send_streaming(request).await?;
        if !response.status().is_success() {
            let (head, body) = response.into_parts();
            let body = body
                .collect()
                .await
                .map(|body| body.to_bytes())
                .unwrap_or_default();
            check_status(Response::from_parts(head, body))?;
            return Err(ControlPlaneError::Codec(
                "the response is not a watch stream".to_owned(),
            ));
        }
        let (mut body, mut decoder) = (response.into_body(), WatchDecoder::default());
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| self.http.unreachable(error.to_string()))?;
            let bytes = frame.data_ref().map(Bytes::as_ref).unwrap_or_default();
            for line in decoder
                .push(bytes)
                .map_err(|error| ControlPlaneError::Codec(error.to_owned()))?
            {
                let batch: ChangeBatch = decode(&line)?;
                if predicate(&batch) {
                    return Ok(batch);
                }
            }
        }
        Err(self
            .http
            .unreachable("the server closed the watch stream".to_owned())
            .into())
    }

    /// Fetches a snapshot from which a standby can take over this zone, and its revision.
    pub(crate) async fn standby_snapshot(&self) -> Result<(Bytes, u64), ControlPlaneError> {
        let response = self.send(Method::GET, "/torii/standby", None).await?;
        let revision = revision_header(&response)?;
        Ok((response.into_body(), revision))
    }

    /// Reports that a standby has stored the snapshot of `revision`.
    pub(crate) async fn ack_standby_snapshot(
        &self,
        revision: u64,
    ) -> Result<(), ControlPlaneError> {
        let path = format!("/torii/standby?revision={revision}");
        self.send(Method::PUT, &path, None).await.map(drop)
    }

    /// Asks the control plane to exit because `successor` has taken over its zone. Returns its
    /// final snapshot.
    pub(crate) async fn step_down(&self, successor: &str) -> Result<Bytes, ControlPlaneError> {
        let path = format!("/torii/standby?successor={}", encode_segment(successor));
        let response = self.send(Method::POST, &path, None).await?;
        Ok(response.into_body())
    }

    /// Gets the status of the control plane and its proxies.
    pub(crate) async fn status(&self) -> Result<ControlPlaneStatus, ControlPlaneError> {
        self.call(Method::GET, "/torii/status", None).await
    }

    /// Lists the members of the global control plane.
    pub(crate) async fn members(&self) -> Result<Vec<GlobalMember>, ControlPlaneError> {
        #[derive(Deserialize)]
        struct Members {
            members: Vec<GlobalMember>,
        }
        let list: Members = self.call(Method::GET, "/torii/members", None).await?;
        Ok(list.members)
    }

    /// Issues a join token for a new global node.
    pub(crate) async fn issue_join_token(
        &self,
        node: &str,
        address: &str,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        let valid_for = format!("{}s", valid_for.as_secs());
        let body = json!({ "name": node, "address": address, "validFor": valid_for });
        let response: Value = self
            .call(Method::POST, "/torii/members", Some(&body))
            .await?;
        let token = response["token"].as_str().map(str::to_owned);
        token.ok_or_else(|| ControlPlaneError::Codec("the response contains no token".to_owned()))
    }

    /// Issues a dataplane token for all proxies of one service.
    pub(crate) async fn dataplane_token(
        &self,
        mesh: &str,
        service: &str,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        let tags = json!({ "kuma.io/service": [service] });
        self.issue_token(json!({ "mesh": mesh, "tags": tags }), valid_for)
            .await
    }

    /// Issues a dataplane token for one named proxy, valid for any service.
    pub(crate) async fn proxy_token(
        &self,
        mesh: &str,
        name: &str,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        self.issue_token(json!({ "mesh": mesh, "name": name }), valid_for)
            .await
    }

    async fn issue_token(
        &self,
        mut claims: Value,
        valid_for: Duration,
    ) -> Result<String, ControlPlaneError> {
        claims["validFor"] = format!("{}s", valid_for.as_secs()).into();
        let response = self
            .send(Method::POST, "/tokens/dataplane", Some(&claims))
            .await?;
        let token = String::from_utf8_lossy(response.body()).trim().to_owned();
        if token.split('.').count() == 3 {
            Ok(token)
        } else {
            Err(ControlPlaneError::Codec(
                "the response contains no token".to_owned(),
            ))
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, ControlPlaneError> {
        decode(self.send(method, path, body).await?.body())
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Bytes>, ControlPlaneError> {
        check_status(self.http.send(build_request(method, path, body)?).await?)
    }
}

/// Returns the revision in a response's headers.
fn revision_header(response: &Response<Bytes>) -> Result<u64, ControlPlaneError> {
    let revision = response.headers().get("x-torii-revision");
    let revision = revision.and_then(|value| value.to_str().ok()?.parse().ok());
    revision
        .ok_or_else(|| ControlPlaneError::Codec("the response has no revision header".to_owned()))
}

fn collection_path(kind: &Descriptor, mesh: &str) -> String {
    match kind.scope {
        Scope::Mesh => format!("/meshes/{}/{}", encode_segment(mesh), kind.plural),
        Scope::Global => format!("/{}", kind.plural),
    }
}

fn build_request(
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<Request<Vec<u8>>, ControlPlaneError> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(CONTENT_TYPE, "application/json")
        // Do not wait for a replica. Everything written here also exists in Kubernetes and would be
        // written again.
        .header("prefer", "wait=0");
    let body = body
        .map(|body| body.to_string().into_bytes())
        .unwrap_or_default();
    request
        .body(body)
        .map_err(|error| ControlPlaneError::Codec(error.to_string()))
}

fn check_status(response: Response<Bytes>) -> Result<Response<Bytes>, ControlPlaneError> {
    match response.status() {
        status if status.is_success() => Ok(response),
        status => Err(ControlPlaneError::Status(Box::new(ErrorResponse::parse(
            status,
            response.body(),
        )))),
    }
}

fn decode<T: DeserializeOwned>(response: &[u8]) -> Result<T, ControlPlaneError> {
    serde_json::from_slice(response).map_err(|error| ControlPlaneError::Codec(error.to_string()))
}
