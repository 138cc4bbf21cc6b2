//! The control plane, by the door that everybody uses: REST, with a user token.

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
use torii_resource::http_path::segment;
use torii_resource::{Descriptor, Mode, ResourceKey, Scope};

use crate::api::WatchDecoder;
use crate::http::{HttpClientError, HttpsClient};

pub(crate) use context::ConnectedControlPlane;
pub(crate) use keys::{ProxyKey, ProxyKeys};
pub(crate) use problem::ErrorResponse;

/// Resources of a page.
const PAGE: usize = 1_000;

/// Why the plane did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ControlPlaneError {
    /// Refusal by the plane, with its problem document.
    #[error("{0}")]
    Refused(Box<ErrorResponse>),
    /// Missing answer: the plane is not reached, or the token for it cannot be sent.
    #[error(transparent)]
    Peer(#[from] HttpClientError),
    /// Request that cannot be made, or answer that cannot be understood.
    #[error("the control plane's answer cannot be understood: {0}")]
    Strange(String),
}

impl ControlPlaneError {
    /// Returns what the door has against the thing itself; `None`: another try may go better.
    pub(crate) fn refusal(&self) -> Option<&ErrorResponse> {
        match self {
            Self::Refused(problem) if matches!(problem.status, 400 | 404 | 405 | 409 | 413) => {
                Some(problem)
            }
            _ => None,
        }
    }

    /// Whether the plane does not know who asks: the token is worthless.
    pub(crate) fn is_of_token(&self) -> bool {
        matches!(self, Self::Refused(problem) if problem.status == 401)
    }
}

/// Status of a plane: its role, and its zones with their proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ControlPlaneStatus {
    /// `global` or `zone`.
    pub(crate) role: String,
    /// Name of the node or zone.
    pub(crate) name: String,
    /// The zones that it knows; in a zone itself.
    pub(crate) zones: Vec<ZoneStatus>,
}

impl ControlPlaneStatus {
    /// Returns the mode, by whose rules the plane takes what is written.
    pub(crate) fn mode(&self) -> Mode {
        if self.role == "zone" {
            Mode::Zone(self.name.clone())
        } else {
            Mode::Global
        }
    }
}

/// A zone as the plane tells of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ZoneStatus {
    /// Name of the zone.
    pub(crate) name: String,
    /// Proxies of the zone.
    pub(crate) proxies: Vec<ProxyInfo>,
    /// Problems: what is not served, or otherwise than its writer may expect.
    pub(crate) problems: Vec<ProblemInfo>,
}

/// A proxy as its zone tells of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ProxyInfo {
    /// `mesh/name`
    pub(crate) id: String,
    /// `acknowledged`, `pending`, `rejected`, `missing` or `unknown`.
    pub(crate) state: String,
    /// Everything up to this revision is acknowledged.
    pub(crate) acknowledged: u64,
    /// Envoy's words for what it rejected.
    pub(crate) rejections: Vec<EnvoyNack>,
    /// Why it does not serve; empty when there is nothing to say.
    pub(crate) reason: String,
}

/// Envoy's words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct EnvoyNack {
    /// Error message, as Envoy says it.
    pub(crate) message: String,
}

/// Something that is not served.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ProblemInfo {
    /// `notice`, `degraded` or `outage`.
    pub(crate) severity: String,
    /// `MeshGateway default/edge`
    pub(crate) resource: String,
    /// Field path.
    pub(crate) field: String,
    /// Why, and what to do.
    pub(crate) reason: String,
}

#[derive(Deserialize)]
struct Listed {
    #[serde(default)]
    items: Vec<Value>,
    #[serde(default)]
    next: Option<String>,
}

/// Changes that the plane has made at once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct ChangeBatch {
    /// The revision that did it.
    pub(crate) revision: u64,
    /// Too much has happened to tell: anything may have changed up to this revision.
    #[serde(default)]
    pub(crate) resync: bool,
    /// Resources that have changed.
    pub(crate) changes: Vec<ChangedResource>,
}

/// Kind, mesh and name of a resource that has changed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct ChangedResource {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    #[serde(default)]
    pub(crate) mesh: String,
    pub(crate) name: String,
}

/// A node of the global.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct GlobalMember {
    pub(crate) name: String,
    /// Whether it counts for majorities.
    pub(crate) voter: bool,
    /// Whether it answers the others.
    pub(crate) reachable: bool,
}

/// Result of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct AppliedObjects {
    /// The revision that has all of it.
    pub(crate) revision: u64,
    /// Outcomes of the objects, in their order.
    pub(crate) documents: Vec<AppliedObject>,
}

/// Outcome of one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct AppliedObject {
    /// `Created`, `Updated` or `Unchanged`.
    pub(crate) outcome: String,
}

/// A control plane. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ControlPlaneClient {
    peer: HttpsClient,
}

impl ControlPlaneClient {
    pub(crate) fn new(peer: HttpsClient) -> Self {
        Self { peer }
    }

    /// Writes Kubernetes objects as the resources that they are: all, or none.
    pub(crate) async fn write(
        &self,
        objects: &[Value],
    ) -> Result<AppliedObjects, ControlPlaneError> {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        self.call(Method::PUT, "/torii/resources", Some(&list))
            .await
    }

    /// Deletes a resource; that there is none is as good.
    pub(crate) async fn delete(
        &self,
        kind: &Descriptor,
        key: &ResourceKey,
    ) -> Result<(), ControlPlaneError> {
        let path = format!("{}/{}", collection(kind, &key.mesh), segment(&key.name));
        match self.call::<Value>(Method::DELETE, &path, None).await {
            Err(ControlPlaneError::Refused(problem)) if problem.status == 404 => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// A resource; `None` when there is none.
    pub(crate) async fn get(
        &self,
        kind: &Descriptor,
        key: &ResourceKey,
    ) -> Result<Option<Value>, ControlPlaneError> {
        let path = format!("{}/{}", collection(kind, &key.mesh), segment(&key.name));
        match self.call(Method::GET, &path, None).await {
            Err(ControlPlaneError::Refused(problem)) if problem.status == 404 => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// All resources of a kind, and a revision from which their changes can be watched.
    pub(crate) async fn list(
        &self,
        kind: &Descriptor,
    ) -> Result<(Vec<Value>, u64), ControlPlaneError> {
        let (mut items, mut offset, mut at) = (Vec::new(), String::new(), None);
        loop {
            let path = format!("/{}?size={PAGE}{offset}", kind.plural);
            let answer = self.answer(Method::GET, &path, None).await?;
            // That of the first page: what changes while the others are read is told again.
            let at = at.get_or_insert(revision(&answer)?);
            let page: Listed = read(answer.body())?;
            items.extend(page.items);
            let next = page.next.as_deref().and_then(|next| {
                next.split(['?', '&'])
                    .find(|pair| pair.starts_with("offset="))
            });
            let Some(next) = next.filter(|next| *next != "offset=") else {
                return Ok((items, *at));
            };
            offset = format!("&{next}");
        }
    }

    /// Waits for the next changes of these kinds (none: of all) after a revision.
    pub(crate) async fn changes(
        &self,
        kinds: &[&str],
        after: u64,
    ) -> Result<ChangeBatch, ControlPlaneError> {
        // Without changes it only says how far it is.
        let tells = |line: &ChangeBatch| line.resync || !line.changes.is_empty();
        self.line(kinds, after, tells).await
    }

    /// Waits until the plane is further than a revision, also with what nobody may read: whom to trust as the global, and whose each
    /// address is.
    pub(crate) async fn moves_beyond(&self, after: u64) -> Result<(), ControlPlaneError> {
        let tells = |line: &ChangeBatch| line.resync || line.revision > after;
        self.line(&[], after, tells).await.map(drop)
    }

    /// The first line of the feed after a revision that `tells` something.
    async fn line(
        &self,
        kinds: &[&str],
        after: u64,
        tells: impl Fn(&ChangeBatch) -> bool,
    ) -> Result<ChangeBatch, ControlPlaneError> {
        let kinds: String = kinds.iter().map(|kind| format!("&kind={kind}")).collect();
        let request = request(
            Method::GET,
            &format!("/torii/watch?after={after}{kinds}"),
            None,
        )?;
        let answer = self.peer.open(request).await?;
        if !answer.status().is_success() {
            let (head, body) = answer.into_parts();
            let body = body
                .collect()
                .await
                .map(|body| body.to_bytes())
                .unwrap_or_default();
            good(Response::from_parts(head, body))?;
            return Err(ControlPlaneError::Strange(
                "an answer without a feed".to_owned(),
            ));
        }
        let (mut body, mut lines) = (answer.into_body(), WatchDecoder::default());
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| self.peer.unreachable(error.to_string()))?;
            let bytes = frame.data_ref().map(Bytes::as_ref).unwrap_or_default();
            for line in lines
                .push(bytes)
                .map_err(|error| ControlPlaneError::Strange(error.to_owned()))?
            {
                let changes: ChangeBatch = read(&line)?;
                if tells(&changes) {
                    return Ok(changes);
                }
            }
        }
        Err(self.peer.unreachable("it ended the feed".to_owned()).into())
    }

    /// Asks for what another process needs to go on as this zone; with the revision that it shows.
    pub(crate) async fn for_standby(&self) -> Result<(Bytes, u64), ControlPlaneError> {
        let answer = self.answer(Method::GET, "/torii/standby", None).await?;
        let revision = revision(&answer)?;
        Ok((answer.into_body(), revision))
    }

    /// Tells the plane that a copy of what it had at a revision is on another machine.
    pub(crate) async fn standby_has(&self, revision: u64) -> Result<(), ControlPlaneError> {
        let path = format!("/torii/standby?revision={revision}");
        self.answer(Method::PUT, &path, None).await.map(drop)
    }

    /// Ends the plane, because another process goes on as its zone. Returns what that one needs to have everything.
    pub(crate) async fn succeed(&self, successor: &str) -> Result<Bytes, ControlPlaneError> {
        let path = format!("/torii/standby?successor={}", segment(successor));
        let answer = self.answer(Method::POST, &path, None).await?;
        Ok(answer.into_body())
    }

    /// Asks for the status of the plane and its proxies.
    pub(crate) async fn status(&self) -> Result<ControlPlaneStatus, ControlPlaneError> {
        self.call(Method::GET, "/torii/status", None).await
    }

    /// The nodes of the global.
    pub(crate) async fn members(&self) -> Result<Vec<GlobalMember>, ControlPlaneError> {
        #[derive(Deserialize)]
        struct Members {
            members: Vec<GlobalMember>,
        }
        let list: Members = self.call(Method::GET, "/torii/members", None).await?;
        Ok(list.members)
    }

    /// A token with which a machine becomes a node of the global.
    pub(crate) async fn invite(
        &self,
        node: &str,
        address: &str,
        valid: Duration,
    ) -> Result<String, ControlPlaneError> {
        let valid = format!("{}s", valid.as_secs());
        let invite = json!({ "name": node, "address": address, "validFor": valid });
        let invitation: Value = self
            .call(Method::POST, "/torii/members", Some(&invite))
            .await?;
        let token = invitation["token"].as_str().map(str::to_owned);
        token.ok_or_else(|| ControlPlaneError::Strange("no token in it".to_owned()))
    }

    /// A token for the proxies of one service.
    pub(crate) async fn dataplane_token(
        &self,
        mesh: &str,
        service: &str,
        valid: Duration,
    ) -> Result<String, ControlPlaneError> {
        let tags = json!({ "kuma.io/service": [service] });
        self.token(json!({ "mesh": mesh, "tags": tags }), valid)
            .await
    }

    /// A token for one proxy, whatever it serves.
    pub(crate) async fn proxy_token(
        &self,
        mesh: &str,
        name: &str,
        valid: Duration,
    ) -> Result<String, ControlPlaneError> {
        self.token(json!({ "mesh": mesh, "name": name }), valid)
            .await
    }

    async fn token(&self, mut claims: Value, valid: Duration) -> Result<String, ControlPlaneError> {
        claims["validFor"] = format!("{}s", valid.as_secs()).into();
        let answer = self
            .answer(Method::POST, "/tokens/dataplane", Some(&claims))
            .await?;
        let token = String::from_utf8_lossy(answer.body()).trim().to_owned();
        if token.split('.').count() == 3 {
            Ok(token)
        } else {
            Err(ControlPlaneError::Strange("no token in it".to_owned()))
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, ControlPlaneError> {
        read(self.answer(method, path, body).await?.body())
    }

    async fn answer(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Bytes>, ControlPlaneError> {
        good(self.peer.ask(request(method, path, body)?).await?)
    }
}

/// The revision that an answer shows.
fn revision(answer: &Response<Bytes>) -> Result<u64, ControlPlaneError> {
    let revision = answer.headers().get("x-torii-revision");
    let revision = revision.and_then(|value| value.to_str().ok()?.parse().ok());
    revision.ok_or_else(|| ControlPlaneError::Strange("it does not say its revision".to_owned()))
}

fn collection(kind: &Descriptor, mesh: &str) -> String {
    match kind.scope {
        Scope::Mesh => format!("/meshes/{}/{}", segment(mesh), kind.plural),
        Scope::Global => format!("/{}", kind.plural),
    }
}

fn request(
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<Request<Vec<u8>>, ControlPlaneError> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(CONTENT_TYPE, "application/json")
        // Everything that is written from here is in the cluster, and would be written again.
        .header("prefer", "wait=0");
    let body = body
        .map(|body| body.to_string().into_bytes())
        .unwrap_or_default();
    request
        .body(body)
        .map_err(|error| ControlPlaneError::Strange(error.to_string()))
}

fn good(answer: Response<Bytes>) -> Result<Response<Bytes>, ControlPlaneError> {
    match answer.status() {
        status if status.is_success() => Ok(answer),
        status => Err(ControlPlaneError::Refused(Box::new(ErrorResponse::read(
            status,
            answer.body(),
        )))),
    }
}

fn read<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ControlPlaneError> {
    serde_json::from_slice(answer).map_err(|error| ControlPlaneError::Strange(error.to_string()))
}
