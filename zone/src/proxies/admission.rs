//! Authenticates proxies and registers the Dataplanes, ZoneIngresses and ZoneEgresses that they
//! submit (control-plane-api §12.2, §12.3).

mod register;
mod served_config;
mod stream_authz;
mod takeover;
mod write;

use std::time::Duration;

use axum::http::Extensions;
use axum::http::request::Parts;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use torii_ads::{Admission, FirstRequest, ProxyStatusTable, ProxyStream};
use torii_api::authn::authn_layer::{Authenticator, AuthnRejection};
use torii_api::{Api, ReauthError, TokenKeys};
use torii_api_types::agent::ServedConfig;
use torii_audit::{EventKind, note};
use torii_auth::{ProxyToken, TokenError, TokenKind, bearer_or_raw};
use torii_index::ProxyId;
use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind as ValueKind;
use torii_resource::format::universal;
use torii_resource::{Mode, ParsedResource};
use torii_runtime::{Shutdown, blocking_pool, clock, untrusted};
use torii_store::{Store, View};

use crate::cross_zone::ingress::AdvertisedServices;
use crate::engine::snapshot_cache::{SnapshotCache, SnapshotGuard, SnapshotWatch};
use crate::proxies::attestation::{AttestationGuard, AttestationTokens};
use crate::proxies::authn::{
    AuthenticatedProxy, ProxyAuthError, check_token_subject, mark_if_revoked,
};
use crate::proxies::bootstrap::AgentRedirection;
use crate::proxies::grace_period::{DisconnectTracker, RECONNECT_WINDOW};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::registration::SubmittedDataplane;
use crate::proxies::rejections::RejectedProxies;
use crate::{engine, proxies::unready, storage::replica};

pub(crate) use stream_authz::NAME_RELEASE_TIMEOUT;
use takeover::Batches;
pub use takeover::KUMA_BATCHES_SECRET;
pub(crate) use takeover::RestartedProxies;

/// Maximum size of a submitted resource.
const MAX_RESOURCE_BYTES: usize = 64 << 10;

/// Authenticates and registers the proxies of a zone. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ProxyAdmission {
    /// The write path for submitted Dataplanes.
    pub(crate) api: Api,
    pub(crate) store: Store,
    pub(crate) keys: TokenKeys,
    pub(crate) snapshots: SnapshotCache,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) status_table: ProxyStatusTable,
    pub(crate) grace_period: Duration,
    /// How long a proxy waits for another process to release its name. Defaults to
    /// [`NAME_RELEASE_TIMEOUT`].
    pub(crate) name_release_timeout: Duration,
    /// Whether a proxy may self-register with a token that names no service, as in Kuma.
    pub(crate) allow_name_only_tokens: bool,
    pub(crate) shutdown: Shutdown,
    /// Disconnected proxies, read by the deregistration reconciler.
    pub(crate) disconnects: DisconnectTracker,
    /// Services advertised to other zones, read by the ZoneIngress reconciler.
    pub(crate) advertised_services: AdvertisedServices,
    /// Tokens of connected proxies, which the zone presents to the global control plane to obtain
    /// mesh keys.
    pub(crate) attestation_tokens: AttestationTokens,
    /// Proxies that were rejected and have no row in status.
    pub(crate) rejections: RejectedProxies,
    pub(crate) restarted: RestartedProxies,
}

impl std::fmt::Debug for ProxyAdmission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProxyAdmission")
            .field("api", &self.api)
            .finish_non_exhaustive()
    }
}

/// Held for the lifetime of a proxy's stream. Starts the grace period when dropped.
#[derive(Debug)]
struct StreamGuard {
    admission: ProxyAdmission,
    id: ProxyId,
    snapshot_guard: SnapshotGuard,
    _attestation: Option<AttestationGuard>,
    /// Cancelled when the proxy announces a graceful shutdown.
    graceful_close: CancellationToken,
}

/// Verifies the token before the first ADS message is read.
impl Authenticator for ProxyAdmission {
    type Principal = ProxyToken;

    fn authenticate(&self, head: &Parts) -> Result<ProxyToken, Box<AuthnRejection>> {
        let kind = TokenKind::Dataplane;
        let mut values = head.headers.get_all("authorization").iter();
        let token = match (values.next(), values.next()) {
            (Some(value), None) => value.to_str().map(bearer_or_raw).unwrap_or_default(),
            _ => "",
        };
        let verified = if token.is_empty() {
            Err(TokenError::Missing { kind })
        } else if head.uri.path() == super::token_renewal::PATH {
            self.verify_for_renewal(token)
        } else {
            self.verify(token)
        };
        if verified.is_ok() {
            note::verified_token(token);
            if head.uri.path().ends_with("AggregatedResources") {
                note::kind(EventKind::Connected);
            }
        }
        verified.map_err(|error| {
            note::rejected_token(Some(token), &error);
            self.report_token(token, &error, head);
            let mut response = Status::unauthenticated(error.client_message()).into_http();
            mark_if_revoked(response.headers_mut(), &error);
            Box::new(AuthnRejection {
                label: error.reason(),
                reason: error.to_string(),
                response,
            })
        })
    }
}

impl Admission for ProxyAdmission {
    type Principal = (ProxyToken, Option<ServedConfig>);

    fn authenticate(&self, head: &Parts) -> Result<Self::Principal, Status> {
        Ok((
            verified_token(&head.extensions)?,
            served_config::served_config(head),
        ))
    }

    async fn admit(
        &self,
        (token, served): Self::Principal,
        first: &FirstRequest,
    ) -> Result<ProxyStream, Status> {
        let id = parse_node_id(&first.node_id, first.metadata.as_ref())?;
        let served = if check_token_subject(&token, &id).is_ok() {
            served
        } else {
            None
        };
        let version = served.as_ref().map_or("", |config| &config.version);
        let admitted = match self.check_served(version) {
            Ok(()) => self.admit_stream(id.clone(), token, first).await,
            Err(status) => Err(status),
        };
        match &admitted {
            Ok(_) => self.rejections.record_admission(&id),
            Err(status) => self.report_rejection(&id, status.message(), served.as_ref()),
        }
        admitted
    }

    fn version(&self) -> String {
        served_config::version(&self.view())
    }
}

impl ProxyAdmission {
    /// Returns the name of this zone.
    pub(super) fn zone(&self) -> &str {
        match &*self.api.mode {
            Mode::Zone(name) => name,
            Mode::Global => "",
        }
    }

    /// Verifies a token without reference to any proxy.
    pub(crate) fn verify(&self, token: &str) -> Result<ProxyToken, TokenError> {
        ProxyToken::verify(token, self.zone(), &self.keys.load(), clock::now())
    }

    async fn admit_stream(
        &self,
        id: ProxyId,
        token: ProxyToken,
        first: &FirstRequest,
    ) -> Result<ProxyStream, Status> {
        // Check before any lookup or parsing, so that the response does not reveal whether the
        // proxy exists.
        check_token_subject(&token, &id).map_err(|error| auth_error_status(&id, &error.into()))?;
        self.check_batch(&id)?;
        let submitted = self.parse_submitted(&id, first.metadata.as_ref()).await?;
        let instance = ProxyInstanceId::from_metadata(first.metadata.as_ref());
        if self.snapshots.conflict(&id, &instance).is_some()
            && self.address_conflict(&id, submitted.as_ref()).is_none()
        {
            let proxy = match &submitted {
                Some(resource) => self.authorize_submitted(&token, &id, resource)?,
                None => self.authorize_stored(&token, &id, &self.view())?,
            };
            self.wait_for_name(&proxy, &instance).await?;
        }
        // Block deregistration until the stream holds its cache entry.
        let connecting = self.disconnects.begin_connect(&id).await;
        let proxy = match submitted {
            Some(resource) => {
                let submitted = SubmittedDataplane::new(&resource, instance.replace_unix_ms);
                self.register(&id, &token, &resource, submitted).await?
            }
            None => {
                let view = self.view();
                let proxy = self.authorize_stored(&token, &id, &view)?;
                check_membership(&id, &view)?;
                // The proxy may have self-registered and then been marked not ready when it
                // disconnected.
                if let Some(restore) = unready::mark_ready(&view, &id) {
                    let result = self.write(&id, &view, restore).await;
                    result.map_err(|error| Status::unavailable(error.to_string()))?;
                }
                proxy
            }
        };
        self.wait_for_engine(&id).await?;
        let opened = self
            .snapshots
            .open(&proxy, first.dataplane_features(), &instance);
        let SnapshotWatch {
            desired,
            authorization,
            guard: snapshot_guard,
        } = opened.map_err(|reason| self.reject_name_conflict(&id, &reason))?;
        let revoked = self.watch_authorization(&proxy, authorization)?;
        // The engine closes only the streams that were open when it saw the deletion.
        if self.view().get(&id.key()).is_none() {
            return Err(Status::unavailable(format!(
                "{} was deleted while its proxy connected",
                id.key()
            )));
        }
        drop(connecting);
        if id.is_ingress() {
            self.advertised_services.trigger_reconcile();
        }
        if desired.borrow().is_none() {
            self.engine.render(id.clone());
        } else {
            // An unrelated change has already rendered it, without updating its disconnected state.
            self.engine.sync_disconnected(id.clone());
        }
        let key = id.clone();
        let graceful_close = CancellationToken::new();
        let guard = StreamGuard {
            admission: self.clone(),
            id,
            snapshot_guard,
            _attestation: self.attestation_tokens.add(&token),
            graceful_close: graceful_close.clone(),
        };
        Ok(ProxyStream {
            key,
            desired,
            revoked,
            client_closed: graceful_close,
            guard: Box::new(guard),
        })
    }
}

/// Returns the token that the authentication middleware verified. Every service on this port must
/// use this.
///
/// # Errors
/// Returns `Unauthenticated` if the request did not pass through the middleware.
pub(crate) fn verified_token(extensions: &Extensions) -> Result<ProxyToken, Status> {
    let token = extensions.get::<ProxyToken>().cloned();
    token.ok_or_else(|| Status::unauthenticated("request is not authenticated"))
}

/// Converts a re-authentication failure to the status that ends the proxy's stream.
pub(crate) fn reauth_status(failure: ReauthError) -> Status {
    match failure {
        // The token was verified before, so the proxy and its status may name a missing key.
        ReauthError::Token(error) => Status::unauthenticated(error.to_string()),
        ReauthError::Stopped => Status::unavailable(failure.to_string()),
    }
}

/// Returns the resource submitted in the node metadata, if any.
fn submitted_text(metadata: Option<&Struct>) -> Result<Option<&str>, Status> {
    let Some(text) = metadata.and_then(|metadata| metadata.fields.get("dataplane.resource")) else {
        return Ok(None);
    };
    match &text.kind {
        Some(ValueKind::StringValue(text)) => Ok(Some(text)),
        _ => Err(Status::invalid_argument(
            "invalid metadata dataplane.resource: must be a string",
        )),
    }
}

/// Returns the status for a proxy whose token is valid but does not authorize it.
fn auth_error_status(id: &ProxyId, reason: &ProxyAuthError) -> Status {
    let message = format!("{}: {reason}", id.key());
    match reason {
        ProxyAuthError::Token(_) => Status::unauthenticated(message),
        ProxyAuthError::Denied(_) => Status::permission_denied(message),
        ProxyAuthError::Dataplane(_) => Status::invalid_argument(message),
    }
}

impl ProxyAdmission {
    /// Records why a proxy was rejected, for status. Unknown proxies are not recorded, so clients
    /// cannot grow the table.
    pub(crate) fn record_rejection(&self, id: &ProxyId, reason: &str) {
        if self.view().get(&id.key()).is_some() {
            self.status_table.record_connection_rejected(id, reason);
        }
    }

    /// Parses the resource in the node metadata, with the same strict validation as any other
    /// write.
    pub(crate) async fn parse_submitted(
        &self,
        id: &ProxyId,
        metadata: Option<&Struct>,
    ) -> Result<Option<ParsedResource>, Status> {
        let Some(text) = submitted_text(metadata)? else {
            return Ok(None);
        };
        let text = text.to_owned();
        let id = id.clone();
        let redirection = metadata.and_then(AgentRedirection::from_metadata);
        let parsed = blocking_pool::run(text.len(), move || match redirection {
            Some(redirection) => parse_resource(&redirection.apply_to_submitted(&text, &id)?, &id),
            None => parse_resource(&text, &id),
        })
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
        parsed.map(Some).map_err(Status::invalid_argument)
    }

    /// Authorizes the token against the stored Dataplane.
    pub(crate) fn authorize_stored(
        &self,
        token: &ProxyToken,
        id: &ProxyId,
        view: &View,
    ) -> Result<AuthenticatedProxy, Status> {
        let stored = view.get(&id.key()).ok_or_else(|| {
            Status::not_found(format!(
                "{} not found in this zone. Apply it to the zone, or start the proxy with --dataplane-file",
                id.key()
            ))
        })?;
        AuthenticatedProxy::authorize_stored(token, id, stored, view, self.token_rules(token))
            .map_err(|reason| auth_error_status(id, &reason))
    }

    /// Starts a grace period for every self-registered proxy at startup, so that those that never
    /// reconnect are deregistered.
    pub(crate) fn start_grace_periods(&self) {
        let batches = Batches::load(&self.view());
        for id in replica::registered(&self.view()) {
            let grace = RECONNECT_WINDOW.max(self.grace_period) + batches.wait(&id);
            self.disconnects.begin(id, grace);
        }
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        // Release the cache entry first, because the grace period logic checks whether another
        // stream holds it.
        if self.snapshot_guard.release() {
            self.admission.engine.render(self.id.clone());
        }
        if !self.admission.snapshots.is_connected(&self.id) {
            self.admission.engine.refresh_problems();
            self.admission.discard_write_if_gone(&self.id);
        }
        // A proxy that shut down gracefully will not reconnect, so stop routing to it immediately.
        let graceful = self.graceful_close.is_cancelled();
        let grace = if graceful {
            Duration::ZERO
        } else {
            self.admission.grace_period
        };
        // Keep Dataplanes when the zone shuts down, so that they are present after a restart.
        if !self.admission.shutdown.is_stopping() {
            self.admission.disconnects.begin(self.id.clone(), grace);
        }
    }
}

/// Rejects a proxy whose stored Dataplane was written before the Mesh's constraints excluded it.
fn check_membership(id: &ProxyId, view: &View) -> Result<(), Status> {
    let stored = view.get(&id.key());
    stored
        .map_or(Ok(()), |stored| {
            engine::membership::check_stored(stored, view)
        })
        .map_err(|violations| Status::invalid_argument(format!("{}: {violations}", id.key())))
}

/// Parses a node id: `<mesh>.<name>`, split at the first dot, or `.<name>` for a zone proxy, whose
/// type is given by the metadata (control-plane-api §11.6).
pub(crate) fn parse_node_id(text: &str, metadata: Option<&Struct>) -> Result<ProxyId, Status> {
    let proxy_type = metadata.and_then(|metadata| metadata.fields.get("dataplane.proxyType"));
    let proxy_type = match proxy_type.and_then(|proxy_type| proxy_type.kind.as_ref()) {
        Some(ValueKind::StringValue(proxy_type)) => proxy_type.as_str(),
        _ => "",
    };
    match (proxy_type, text.split_once('.')) {
        ("ingress", Some(("", name))) if !name.is_empty() => Ok(ProxyId::ingress(name)),
        ("egress", Some(("", name))) if !name.is_empty() => Ok(ProxyId::egress(name)),
        ("" | "dataplane", Some((mesh, name))) if !mesh.is_empty() && !name.is_empty() => {
            Ok(ProxyId {
                mesh: mesh.to_owned(),
                name: name.to_owned(),
            })
        }
        _ => Err(Status::invalid_argument(format!(
            "invalid node id \"{}\": must be <mesh>.<name> for a Dataplane, or .<name> for a ZoneIngress or ZoneEgress",
            untrusted(text)
        ))),
    }
}

/// Parses the Dataplane, ZoneIngress or ZoneEgress that a proxy submits in its metadata.
///
/// # Errors
/// Returns a message for the proxy's log if the resource is too large, is invalid, or does not
/// match `id`.
pub(crate) fn parse_resource(text: &str, id: &ProxyId) -> Result<ParsedResource, String> {
    if text.len() > MAX_RESOURCE_BYTES {
        return Err(format!("{}: resource is larger than 64 KiB", id.key()));
    }
    let mut documents = universal::parse(text, "dataplane")
        .map_err(|error| error.to_string())?
        .into_iter();
    let resource = match (documents.next(), documents.next()) {
        (Some(document), None) => document.resource,
        _ => return Err(format!("{}: expected exactly one resource", id.key())),
    };
    if resource.key != id.key() {
        return Err(format!(
            "submitted resource {} does not match proxy {}",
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
