//! Admission of proxies, and of the Dataplanes, ZoneIngresses and ZoneEgresses that they bring along (control-plane-api §12.2, §12.3).

mod stream_authz;

use std::time::Duration;

use axum::http::request::Parts;
use axum::http::{Extensions, StatusCode};
use bytes::Bytes;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use torii_ads::{Admission, FirstRequest, ProxyStatusTable, ProxyStream};
use torii_api::authn::authn_layer::{Authenticator, AuthnRejection};
use torii_api::resources::write::{WriteRequest, write};
use torii_api::{Api, Precondition, Problem, ReauthError, TokenKeys};
use torii_auth::{DataplaneClaims, ProxyToken, TokenError, TokenKind, bearer_or_raw, token};
use torii_mesh::ProxyId;
use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind as ValueKind;
use torii_resource::format::universal;
use torii_resource::meta::label;
use torii_resource::{Mode, ParsedResource, Resource};
use torii_runtime::{Shutdown, blocking_pool, clock, foreign};
use torii_store::{Error as StoreError, Store, View};

use crate::cross_zone::ingress::{self, AdvertisedServices};
use crate::engine::snapshot_cache::{SnapshotCache, SnapshotGuard, SnapshotWatch};
use crate::proxies::attestation::{AttestationGuard, AttestationTokens};
use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError, may_be};
use crate::proxies::grace_period::{DisconnectTracker, RETURN};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::name_conflicts::NameConflicts;
use crate::proxies::registration::{RegistrationAction, SubmittedDataplane, address, judge};
use crate::{engine, proxies::unready, storage::replica};

pub(crate) use stream_authz::UNTIL_FREE;

/// Number of times that a registration is tried when others change the same Dataplane.
const ATTEMPTS: usize = 8;
/// Bytes of a Dataplane as text.
const LONGEST: usize = 64 << 10;

/// The zone's door for proxies. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ProxyAdmission {
    /// Through which Dataplanes are written.
    pub(crate) api: Api,
    pub(crate) store: Store,
    pub(crate) keys: TokenKeys,
    pub(crate) slots: SnapshotCache,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) reports: ProxyStatusTable,
    pub(crate) grace: Duration,
    /// Time that a proxy waits for its name while another process has it; [`UNTIL_FREE`].
    pub(crate) patience: Duration,
    /// Whether a token that names no service is enough for a proxy that brings its Dataplane, as in Kuma.
    pub(crate) by_name: bool,
    pub(crate) shutdown: Shutdown,
    /// Absences of proxies, for the keeper of their Dataplanes.
    pub(crate) absences: DisconnectTracker,
    /// Services that the zone has for others, for the keeper of its ingresses.
    pub(crate) offer: AdvertisedServices,
    /// Tokens of connected proxies, which the zone shows its global for their meshes.
    pub(crate) vouchers: AttestationTokens,
    /// Rivals: proxies to whom the names of connected ones were refused.
    pub(crate) rivals: NameConflicts,
}

impl std::fmt::Debug for ProxyAdmission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Door")
            .field("api", &self.api)
            .finish_non_exhaustive()
    }
}

/// Lives as long as a proxy's stream.
#[derive(Debug)]
struct Guard {
    door: ProxyAdmission,
    id: ProxyId,
    hold: SnapshotGuard,
    _voucher: Option<AttestationGuard>,
    /// Cancelled when the proxy has said goodbye.
    left: CancellationToken,
}

/// In front of ADS: a token is genuine before the first message is read.
impl Authenticator for ProxyAdmission {
    type Proof = ProxyToken;

    fn prove(&self, head: &Parts) -> Result<ProxyToken, Box<AuthnRejection>> {
        let kind = TokenKind::Dataplane;
        let mut given = head.headers.get_all("authorization").iter();
        let token = match (given.next(), given.next()) {
            (Some(value), None) => value.to_str().map(bearer_or_raw).unwrap_or_default(),
            _ => "",
        };
        let genuine = if token.is_empty() {
            Err(TokenError::Missing { kind })
        } else {
            self.verify(token)
        };
        genuine.map_err(|error| {
            if let (TokenError::Expired { .. }, Some(id)) = (&error, whose(token)) {
                self.refused(&id, &error.to_string());
            }
            Box::new(AuthnRejection {
                word: error.word(),
                reason: error.to_string(),
                answer: Status::unauthenticated(error.told()).into_http(),
            })
        })
    }
}

impl Admission for ProxyAdmission {
    type Proof = ProxyToken;

    fn prove(&self, head: &Parts) -> Result<ProxyToken, Status> {
        proof(&head.extensions)
    }

    async fn admit(&self, token: ProxyToken, first: &FirstRequest) -> Result<ProxyStream, Status> {
        let id = who(&first.node_id, first.metadata.as_ref())?;
        let admitted = self.let_in(id.clone(), token, first).await;
        admitted.inspect_err(|status| self.refused(&id, status.message()))
    }
}

impl ProxyAdmission {
    /// The zone's own name.
    fn zone(&self) -> &str {
        match &*self.api.mode {
            Mode::Zone(name) => name,
            Mode::Global => "",
        }
    }

    /// Verifies a token before anything is known of the proxy.
    pub(crate) fn verify(&self, token: &str) -> Result<ProxyToken, TokenError> {
        ProxyToken::verify(token, self.zone(), &self.keys.load(), clock::now())
    }

    async fn let_in(
        &self,
        id: ProxyId,
        token: ProxyToken,
        first: &FirstRequest,
    ) -> Result<ProxyStream, Status> {
        // Before anything is looked up or read: the answer must not tell whether there is such a proxy.
        may_be(&token, &id).map_err(|error| refused(&id, &error.into()))?;
        let brought = self.brought(&id, first.metadata.as_ref()).await?;
        let process = ProxyInstanceId::of(first.metadata.as_ref());
        if self.slots.rival(&id, &process).is_some()
            && self.elsewhere(&id, brought.as_ref()).is_none()
        {
            let proxy = match &brought {
                Some(resource) => self.prove_brought(&token, &id, resource)?,
                None => self.prove_stored(&token, &id, &self.store.view())?,
            };
            self.until_free(&proxy, &process).await?;
        }
        // Until the stream holds the slot nobody deletes the Dataplane for want of one.
        let coming = self.absences.come(&id).await;
        let proxy = match brought {
            Some(resource) => {
                let brought = SubmittedDataplane::new(&resource, process.replaces);
                self.register(&id, &token, &resource, brought).await?
            }
            None => {
                let view = self.store.view();
                let proxy = self.prove_stored(&token, &id, &view)?;
                // It may have brought its resource before it was lost.
                if let Some(back) = unready::found(&view, &id) {
                    let done = self.store.propose(back).await;
                    done.map_err(|error| Status::unavailable(error.to_string()))?;
                }
                proxy
            }
        };
        let opened = self.slots.open(&proxy, first.program(), &process);
        let SnapshotWatch {
            desired,
            entitlement,
            hold,
        } = opened.map_err(|why| self.taken(&id, &why))?;
        let ended = self.lasting(&proxy, entitlement)?;
        drop(coming);
        if id.is_ingress() {
            self.offer.look_again();
        }
        if desired.borrow().is_none() {
            self.engine.render(id.clone());
        } else {
            // Somebody else's change has rendered it meanwhile, which did not look whether it is still lost.
            self.engine.lost(id.clone());
        }
        let key = id.clone();
        let left = CancellationToken::new();
        let guard = Guard {
            door: self.clone(),
            id,
            hold,
            _voucher: self.vouchers.add(&token),
            left: left.clone(),
        };
        Ok(ProxyStream {
            key,
            desired,
            ended,
            left,
            guard: Box::new(guard),
        })
    }
}

/// The token that the door has found genuine; every service of this port asks for it here.
///
/// # Errors
/// When the call came past the door.
pub(crate) fn proof(found: &Extensions) -> Result<ProxyToken, Status> {
    let proof = found.get::<ProxyToken>().cloned();
    proof.ok_or_else(|| Status::unauthenticated("no proof"))
}

/// Status for a proxy whose token is good no more.
pub(crate) fn told(ended: ReauthError) -> Status {
    match ended {
        ReauthError::Token(error) => Status::unauthenticated(error.told()),
        ReauthError::Stopped => Status::unavailable(ended.to_string()),
    }
}

/// The Dataplane in a node's metadata, if there is one.
fn brought_text(metadata: Option<&Struct>) -> Result<Option<&str>, Status> {
    let Some(text) = metadata.and_then(|metadata| metadata.fields.get("dataplane.resource")) else {
        return Ok(None);
    };
    match &text.kind {
        Some(ValueKind::StringValue(text)) => Ok(Some(text)),
        _ => Err(Status::invalid_argument(
            "metadata dataplane.resource: not a text",
        )),
    }
}

/// Proxy whose a token was that is genuine and has expired.
fn whose(token: &str) -> Option<ProxyId> {
    let claims = token::read::<DataplaneClaims>(token)?;
    (!claims.mesh.is_empty() && !claims.name.is_empty()).then_some(ProxyId {
        mesh: claims.mesh,
        name: claims.name,
    })
}

/// Status for a proxy with a genuine token that is not its own.
fn refused(id: &ProxyId, why: &ProxyAuthError) -> Status {
    let words = format!("{}: {why}", id.key());
    match why {
        ProxyAuthError::Token(_) => Status::unauthenticated(words),
        ProxyAuthError::Denied(_) => Status::permission_denied(words),
        ProxyAuthError::Dataplane(_) => Status::invalid_argument(words),
    }
}

impl ProxyAdmission {
    /// Remembers why a proxy that should serve is not let in, for status. What strangers ask for leaves nothing behind.
    pub(crate) fn refused(&self, id: &ProxyId, why: &str) {
        if self.store.view().get(&id.key()).is_some() {
            self.reports.refused(id, why);
        }
    }

    /// The Dataplane in the node's metadata, as strict as any written one.
    pub(crate) async fn brought(
        &self,
        id: &ProxyId,
        metadata: Option<&Struct>,
    ) -> Result<Option<ParsedResource>, Status> {
        let Some(text) = brought_text(metadata)? else {
            return Ok(None);
        };
        let (text, id) = (text.to_owned(), id.clone());
        let parsed = blocking_pool::run(text.len(), move || parse_resource(&text, &id)).await;
        let parsed = parsed.map_err(|busy| Status::unavailable(busy.to_string()))?;
        parsed.map(Some).map_err(Status::invalid_argument)
    }

    /// The proxy of the stored Dataplane, if the token fits that.
    pub(crate) fn prove_stored(
        &self,
        token: &ProxyToken,
        id: &ProxyId,
        view: &View,
    ) -> Result<AuthenticatedProxy, Status> {
        let stored = view.get(&id.key()).ok_or_else(|| {
            Status::not_found(format!(
                "{} does not exist in this zone: apply it here, or start the proxy with a file that has it",
                id.key()
            ))
        })?;
        AuthenticatedProxy::prove(token, id, &stored.spec, &stored.labels)
            .map_err(|why| refused(id, &why))
    }

    /// The proxy of the Dataplane that it brings, if the token fits that.
    fn prove_brought(
        &self,
        token: &ProxyToken,
        id: &ProxyId,
        resource: &ParsedResource,
    ) -> Result<AuthenticatedProxy, Status> {
        AuthenticatedProxy::bring(token, id, resource, (&self.api.mode, self.by_name))
            .map_err(|why| refused(id, &why))
    }

    /// Stores the Dataplane that a proxy brings, with a mark that it did.
    async fn register(
        &self,
        id: &ProxyId,
        token: &ProxyToken,
        resource: &ParsedResource,
        brought: SubmittedDataplane,
    ) -> Result<AuthenticatedProxy, Status> {
        let proxy = self.prove_brought(token, id, resource)?;
        let mark = replica::registration(id);
        for _ in 0..ATTEMPTS {
            let view = self.store.view();
            let existing = view.get(&resource.key);
            // A proxy that would replace a stored Dataplane must be allowed to be that one, not only the one it brings.
            if let Some(stored) = existing {
                let stored_proxy = self.prove_stored(token, id, &view)?;
                match self.judge(id, (&brought, resource), stored, &view)? {
                    RegistrationAction::Keep => match unready::found(&view, id) {
                        None => return Ok(stored_proxy),
                        Some(back) => match self.store.propose(back).await {
                            Ok(_) => {
                                self.offer.look_again();
                                return Ok(stored_proxy);
                            }
                            Err(StoreError::Conflict { .. }) => continue,
                            Err(error) => return Err(Status::unavailable(error.to_string())),
                        },
                    },
                    RegistrationAction::Write => {}
                    RegistrationAction::TakeOver => self.slots.give_way(id),
                    RegistrationAction::Taken(why) => return Err(self.taken(id, &why)),
                }
            }
            // A Dataplane that somebody wrote stays when the proxy goes; one that a proxy brought does not.
            let ours = existing.is_none() || view.mark(&mark).is_some();
            let mark = match ours {
                true => mark.clone(),
                false => replica::overwritten(id),
            };
            let mut resource = resource.clone();
            if id.is_ingress() {
                ingress::keep_announced(&mut resource, existing.map(AsRef::as_ref));
            }
            if ours {
                // For the global: it gives the Dataplane back to a zone that lost its disk, and the mark with it.
                resource.labels.insert(label::REGISTERED, "true");
            }
            let request = WriteRequest {
                resource,
                precondition: existing.map_or(Precondition::Absent, |stored| {
                    Precondition::Modified(stored.modified.revision)
                }),
                once: None,
                marks: [(mark, Some(brought.to_mark()))].into(),
            };
            match write(&self.api, proxy.proof(), request).await {
                Ok(_) => return Ok(proxy),
                Err(problem) if problem.status == StatusCode::PRECONDITION_FAILED => {}
                Err(problem) => return Err(unregistered(id, &problem)),
            }
        }
        Err(Status::unavailable(format!(
            "{}: others keep changing it",
            id.key()
        )))
    }

    fn judge(
        &self,
        id: &ProxyId,
        (brought, resource): (&SubmittedDataplane, &ParsedResource),
        stored: &Resource,
        view: &View,
    ) -> Result<RegistrationAction, Status> {
        let read = |spec: &Bytes| address(id, spec).map_err(|error| refused(id, &error.into()));
        let last = replica::brought(view, id);
        let (new, known) = (read(&resource.spec)?, read(&stored.spec)?);
        let connected = self.slots.wanted(id);
        Ok(judge((brought, &new), (&last, &known), connected))
    }

    /// After a start: proxies that registered before and do not come back are missed as well.
    pub(crate) fn miss_those_who_registered_before(&self) {
        for id in replica::registered(&self.store.view()) {
            self.absences.begin(id, RETURN.max(self.grace));
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // The hold first: whether another stream holds the slot is what the grace period looks at.
        if self.hold.leave() {
            self.door.engine.render(self.id.clone());
        }
        if !self.door.slots.wanted(&self.id) {
            self.door.engine.look_at_problems();
        }
        // One that has said goodbye does not come back, and others are to stop sending to it now.
        let said_goodbye = self.left.is_cancelled();
        let grace = if said_goodbye {
            Duration::ZERO
        } else {
            self.door.grace
        };
        // A zone that stops keeps the Dataplanes of its proxies: they are there when it starts again.
        if !self.door.shutdown.is_stopping() {
            self.door.absences.begin(self.id.clone(), grace);
        }
    }
}

/// Why a Dataplane is not taken, in words for the proxy's log.
fn unregistered(id: &ProxyId, problem: &Problem) -> Status {
    let fields = problem.parameters.iter();
    let mut why: Vec<_> = fields
        .map(|wrong| format!("{}: {}", wrong.field, wrong.reason))
        .collect();
    if why.is_empty() {
        why.push(problem.to_string());
    }
    let words = format!("{}: {}", id.key(), why.join("; "));
    if problem.status.is_server_error() {
        Status::unavailable(words)
    } else {
        Status::invalid_argument(words)
    }
}

/// The proxy that a node says it is: `<mesh>.<name>`, split at the first dot, or `.<name>` when it belongs to no mesh; then its
/// metadata say what it is (control-plane-api §11.6).
pub(crate) fn who(text: &str, metadata: Option<&Struct>) -> Result<ProxyId, Status> {
    let sort = metadata.and_then(|metadata| metadata.fields.get("dataplane.proxyType"));
    let sort = match sort.and_then(|sort| sort.kind.as_ref()) {
        Some(ValueKind::StringValue(sort)) => sort.as_str(),
        _ => "",
    };
    match (sort, text.split_once('.')) {
        ("ingress", Some(("", name))) if !name.is_empty() => Ok(ProxyId::ingress(name)),
        ("egress", Some(("", name))) if !name.is_empty() => Ok(ProxyId::egress(name)),
        ("" | "dataplane", Some((mesh, name))) if !mesh.is_empty() && !name.is_empty() => {
            Ok(ProxyId {
                mesh: mesh.to_owned(),
                name: name.to_owned(),
            })
        }
        _ => Err(Status::invalid_argument(format!(
            "the node id \"{}\" is neither <mesh>.<name> of a Dataplane nor .<name> of a ZoneIngress or ZoneEgress",
            foreign(text)
        ))),
    }
}

/// Reads the resource that a proxy brings in its metadata: a Dataplane, ZoneIngress or ZoneEgress.
///
/// # Errors
/// What is wrong with it, in words for the proxy's log.
pub(crate) fn parse_resource(text: &str, id: &ProxyId) -> Result<ParsedResource, String> {
    if text.len() > LONGEST {
        return Err(format!("{}: it is longer than 64 KiB", id.key()));
    }
    let documents = universal::parse(text, "dataplane").map_err(|error| error.to_string())?;
    let mut documents = documents.into_iter();
    let resource = match (documents.next(), documents.next()) {
        (Some(one), None) => one.resource,
        _ => return Err(format!("{}: exactly one resource is expected", id.key())),
    };
    if resource.key != id.key() {
        return Err(format!(
            "the resource is {}, the proxy is {}: they must be the same",
            resource.key,
            id.key()
        ));
    }
    Ok(resource)
}

#[cfg(test)]
mod complexity_tests;
#[cfg(test)]
mod tests;
