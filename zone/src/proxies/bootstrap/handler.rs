//! The HTTP handler: authenticates and validates a bootstrap request
//! (control-plane-api §11.2-§11.4).

mod rejection;

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request as HttpRequest, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE, HOST};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use serde_json::json;

use torii_audit::note;
use torii_auth::tls::{CertificateFiles, CertificateInfo, certificates_from_pem};
use torii_auth::{DataplaneToken, ProxyToken};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, EnvoyAdmin, ZoneEgress, ZoneIngress};
use torii_resource::kinds::{Dataplane as DataplaneKind, Mesh};
use torii_resource::{ResourceKey, admit, membership, tags};
use torii_runtime::{PeerInfo, PreauthBodyReader, RejectionLog, blocking_pool, clock};

use super::config::{BootstrapProxyType, Settings, build_bootstrap};
use super::request::{BootstrapCaller, BootstrapRequest, proxy_id};
use crate::cluster::forward::ForwardedRequest;
use crate::pki::identity::trust_bundle;
use crate::proxies::admission::{ProxyAdmission, parse_resource};
use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError, check_token_subject};
use crate::proxies::token_exchange::TokenExchange;
use crate::storage::replica;
use rejection::BootstrapRejection;

/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 256 << 10;

/// State of the bootstrap endpoint.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    pub(crate) admission: ProxyAdmission,
    /// The zone's CA certificate as PEM.
    pub(crate) ca_pem: String,
    /// SANs of the zone's serving certificate.
    pub(crate) sans: Vec<String>,
    /// The certificate of a replaced Kuma zone, which is served in place of the zone's.
    pub(crate) kuma_certificate: Option<Arc<CertificateFiles>>,
    /// Set if that zone is on Kubernetes. Both certificates are then served, each for its own names.
    pub(crate) token_exchange: Option<Arc<TokenExchange>>,
    /// ADS port, which is also the port of this endpoint.
    pub(crate) port: u16,
    /// Limits the request bodies that are read before authentication.
    pub(crate) body_reader: PreauthBodyReader,
}

impl Bootstrap {
    /// Creates a body reader that buffers at most 16 MiB in total.
    pub(crate) fn body_reader() -> PreauthBodyReader {
        PreauthBodyReader::new(64, MAX_BODY_BYTES)
    }
}

/// Returns the bootstrap route. As in Kuma, any HTTP method is accepted.
pub(crate) fn router(bootstrap: Arc<Bootstrap>, rejections: RejectionLog) -> Router {
    Router::new()
        .route("/bootstrap", any(handle))
        .with_state((bootstrap, rejections))
}

/// Handles a bootstrap request. The token is in the body, so parsing before authentication is kept
/// to a minimum.
async fn handle(
    State((bootstrap, rejections)): State<(Arc<Bootstrap>, RejectionLog)>,
    request: HttpRequest,
) -> Result<Response, BootstrapRejection> {
    let (head, body) = request.into_parts();
    let peer = head.extensions.get::<PeerInfo>();
    let (body, permit) = bootstrap.body_reader.read(&head, body).await?;
    let mut caller = BootstrapCaller::parse(&body).map_err(|_| BootstrapRejection::Malformed)?;
    if let Some(exchange) = &bootstrap.token_exchange {
        // Envoy's bootstrap gets the token in the body, with which it can also connect to Kuma.
        let exchanged = exchange
            .exchange(&caller.token)
            .await
            .inspect_err(|error| {
                let remote = peer.map(|peer| peer.remote);
                rejections.record("service_account", remote, &error.to_string());
            })?;
        caller.token = exchanged.unwrap_or(caller.token);
    }
    let token = bootstrap.authenticate(&caller).inspect_err(|rejection| {
        if let BootstrapRejection::Unauthenticated(error) = rejection {
            note::rejected_token(Some(&caller.token), error);
            let remote = peer.map(|peer| peer.remote);
            rejections.record(error.reason(), remote, &error.to_string());
        }
    })?;
    note::verified_token(&caller.token);
    drop(permit);
    if let Some(peer) = peer {
        peer.mark_authenticated();
    }
    let size = body.len();
    let result = blocking_pool::run(size, move || {
        bootstrap.handle_authenticated(&head, &body, &token)
    })
    .await;
    result.unwrap_or(Err(BootstrapRejection::Busy))
}

/// Rejects trusted certificates that are explicitly not CAs.
fn check_ca(pem: &str) -> Result<(), BootstrapRejection> {
    let certificates = certificates_from_pem(pem.as_bytes()).unwrap_or_default();
    for certificate in &certificates {
        if CertificateInfo::parse(certificate).is_ok_and(|info| !info.is_ca) {
            return Err(BootstrapRejection::BadRequest(
                "the certificate in --ca-cert-file is not a CA. Use the zone's ca.crt".to_owned(),
            ));
        }
    }
    Ok(())
}

impl Bootstrap {
    /// Verifies the caller's token and checks that it is valid for the proxy named in the request.
    fn authenticate(&self, caller: &BootstrapCaller) -> Result<ProxyToken, BootstrapRejection> {
        let BootstrapCaller {
            mesh,
            name,
            proxy_type,
            token,
        } = caller;
        // The zone has no signing keys before its initial sync, so the proxy should retry.
        if !replica::has_synced(&self.admission.store.view()) {
            return Err(BootstrapRejection::NotReady);
        }
        let id = proxy_id(proxy_type, mesh, name);
        let verified = if id.is_zone_proxy() {
            self.admission.verify(token)
        } else {
            let keys = self.admission.keys.load();
            DataplaneToken::verify_for_mesh(token, mesh, &keys, clock::now())
                .map(ProxyToken::Dataplane)
        };
        let verified = verified.map_err(BootstrapRejection::Unauthenticated)?;
        check_token_subject(&verified, &id).map_err(BootstrapRejection::Unauthenticated)?;
        Ok(verified)
    }

    fn handle_authenticated(
        &self,
        head: &Parts,
        body: &[u8],
        token: &ProxyToken,
    ) -> Result<Response, BootstrapRejection> {
        let mut request =
            BootstrapRequest::parse(body).map_err(|_| BootstrapRejection::Malformed)?;
        let forwarded = head.extensions.get::<ForwardedRequest>();
        let node_sans = forwarded.map_or(&self.sans, |forwarded| &forwarded.sans);
        let host = self.validated_host(&head.uri, &head.headers, node_sans)?;
        check_ca(&request.ca_cert)?;
        let proxy = self.resolve_proxy(&request, token)?;
        self.apply_redirection(&mut request)
            .map_err(BootstrapRejection::Invalid)?;
        let accept = head.headers.get(ACCEPT);
        let accepts_json = accept.is_some_and(|accept| accept == "application/json");
        Ok(self.respond(&request, &proxy, &host, accepts_json))
    }

    /// Makes the Dataplane agree with `kuma-dp run --transparent-proxy`, or returns why it cannot.
    fn apply_redirection(&self, request: &mut BootstrapRequest) -> Result<(), String> {
        let Some(redirection) = &request.dataplane_config else {
            return Ok(());
        };
        let id = proxy_id(&request.proxy_type, &request.mesh, &request.name);
        if request.dataplane_resource.is_empty() {
            let view = self.admission.store.view();
            let stored = view.get(&id.key());
            return stored.map_or(Ok(()), |stored| redirection.check_stored(&stored.spec, &id));
        }
        request.dataplane_resource =
            redirection.apply_to_submitted(&request.dataplane_resource, &id)?;
        Ok(())
    }

    fn respond(
        &self,
        request: &BootstrapRequest,
        proxy: &ProxyProperties,
        host: &str,
        accepts_json: bool,
    ) -> Response {
        let ca = if request.ca_cert.is_empty() {
            // With both, the proxy keeps working when the zone changes to its own certificate.
            let kuma = self.kuma_certificate.as_ref();
            let bundle = trust_bundle(&self.admission.store.view(), &self.ca_pem);
            kuma.map_or_else(String::new, |files| files.chain_pem()) + &bundle
        } else {
            request.ca_cert.clone()
        };
        let settings = Settings {
            xds_host: host,
            xds_port: self.port,
            service: &proxy.service,
            proxy_type: proxy.proxy_type,
            admin_port: proxy.admin_port,
            has_service_probe: proxy.has_service_probe,
            trusted_ca_base64: &STANDARD.encode(ca),
        };
        // JSON is valid YAML. Using it avoids a second encoder and keeps the output deterministic.
        let text = build_bootstrap(request, &settings).to_string();
        if accepts_json {
            let response = json!({
                "bootstrap": STANDARD.encode(&text),
                "kumaSidecarConfiguration": {
                    "networking": {
                        "isUsingTransparentProxy": false,
                        "corefileTemplate": null,
                        "address": proxy.address,
                    },
                    "metrics": { "aggregate": [] },
                },
            });
            return axum::Json(response).into_response();
        }
        ([(CONTENT_TYPE, "text/x-yaml")], text).into_response()
    }

    /// Returns the host by which the proxy reached the zone, without the port. It must match a SAN
    /// of the zone's certificate, or Envoy would later reject the connection.
    fn validated_host(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        node_sans: &[String],
    ) -> Result<String, BootstrapRejection> {
        // HTTP/2 carries the host in the URI.
        let host = match headers.get(HOST) {
            Some(host) => host.to_str().unwrap_or_default(),
            None => uri.authority().map_or("", |authority| authority.as_str()),
        };
        let bare = match host.rsplit_once(':') {
            Some((bare, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => bare,
            _ => host,
        };
        let bare = bare.trim_start_matches('[').trim_end_matches(']');
        let sans: Vec<_> = match self.kuma_certificate.as_ref().map(|files| files.info()) {
            Some(info) => {
                let addresses = info.ip_addresses.iter().map(ToString::to_string);
                let mut sans: Vec<_> = addresses.chain(info.dns_names.iter().cloned()).collect();
                if self.token_exchange.is_some() {
                    sans.extend(node_sans.iter().cloned());
                }
                sans
            }
            None => node_sans.to_vec(),
        };
        if sans.iter().any(|name| san_matches(name, bare)) {
            // Envoy compares IP addresses with SANs as strings, so normalize them.
            let address = bare.parse::<IpAddr>();
            return Ok(address.map_or_else(|_| bare.to_owned(), |address| address.to_string()));
        }
        Err(BootstrapRejection::BadRequest(format!(
            "the zone's certificate has no SAN for {bare:?}. Connect to one of {}, or restart the zone with --san {bare}",
            sans.join(", ")
        )))
    }

    /// Resolves the requested proxy from the submitted or stored resource, and authorizes the token
    /// against it.
    fn resolve_proxy(
        &self,
        request: &BootstrapRequest,
        token: &ProxyToken,
    ) -> Result<ProxyProperties, BootstrapRejection> {
        if !matches!(
            request.proxy_type.as_str(),
            "" | "dataplane" | "ingress" | "egress"
        ) {
            return Err(BootstrapRejection::Invalid(format!(
                "unsupported proxy type {:?}: must be \"dataplane\", \"ingress\" or \"egress\"",
                request.proxy_type
            )));
        }
        let id = proxy_id(&request.proxy_type, &request.mesh, &request.name);
        let view = self.admission.store.view();
        let mesh = view.get(&ResourceKey::of::<Mesh>("", &id.mesh));
        if !id.is_zone_proxy() && mesh.is_none() {
            let reason = format!("mesh: mesh {:?} does not exist", id.mesh);
            return Err(BootstrapRejection::Invalid(reason));
        }
        let (spec, labels, authorized) = if request.dataplane_resource.is_empty() {
            let stored = view.get(&id.key()).ok_or(BootstrapRejection::NotReady)?;
            let authorized = AuthenticatedProxy::authorize_stored(
                token,
                &id,
                stored,
                &view,
                self.admission.token_rules(token),
            );
            (stored.spec.clone(), stored.labels.clone(), authorized)
        } else {
            let resource = parse_resource(&request.dataplane_resource, &id)
                .map_err(BootstrapRejection::Invalid)?;
            // ADS would reject it too, but that error would only appear in Envoy's log.
            let admitted = admit(
                &resource,
                view.get(&resource.key).map(Arc::as_ref),
                &self.admission.api.mode,
            )
            .map_err(|violations| {
                BootstrapRejection::Invalid(format!("{}: {violations}", id.key()))
            })?;
            let authorized = AuthenticatedProxy::authorize_submitted(
                token,
                &id,
                &resource,
                &self.admission.api.mode,
                &view,
                self.admission.token_rules(token),
            );
            (admitted.spec, admitted.labels, authorized)
        };
        authorized.map_err(|reason| {
            self.admission.record_rejection(&id, &reason.to_string());
            match reason {
                ProxyAuthError::Token(_) | ProxyAuthError::Denied(_) => {
                    BootstrapRejection::Forbidden(format!("{}: {reason}", id.key()))
                }
                ProxyAuthError::Dataplane(_) => {
                    BootstrapRejection::Invalid(format!("{}: {reason}", id.key()))
                }
            }
        })?;
        self.admission.record_bootstrap(&id);
        if let Some(mesh) = mesh {
            membership::check(&id.key(), &labels, &spec, &mesh.spec).map_err(|violations| {
                let reason = format!("{}: {violations}", id.key());
                self.admission.record_rejection(&id, &reason);
                BootstrapRejection::Invalid(reason)
            })?;
        }
        let info = if id.is_ingress() {
            ZoneIngress::decode(spec).map(ProxyProperties::from)
        } else if id.is_egress() {
            ZoneEgress::decode(spec).map(ProxyProperties::from)
        } else {
            Dataplane::decode(spec).map(ProxyProperties::from)
        };
        info.map_err(|error| BootstrapRejection::Invalid(format!("{}: {error}", id.key())))
    }
}

/// Returns whether a SAN matches a host (RFC 9525 §6.3). DNS names are case-insensitive, `*`
/// matches one label, and IP addresses are compared by value.
fn san_matches(name: &str, host: &str) -> bool {
    if let (Ok(name), Ok(host)) = (name.parse::<IpAddr>(), host.parse::<IpAddr>()) {
        return name == host;
    }
    let wildcard = name.strip_prefix("*.").zip(host.split_once('.'));
    let (name, host) = wildcard.map_or((name, host), |(domain, (_, rest))| (domain, rest));
    name.eq_ignore_ascii_case(host)
}

/// The properties of a proxy that its bootstrap configuration depends on.
struct ProxyProperties {
    proxy_type: BootstrapProxyType,
    service: String,
    address: String,
    admin_port: u32,
    /// Whether an inbound has a `serviceProbe`.
    has_service_probe: bool,
}

impl From<Dataplane> for ProxyProperties {
    fn from(dataplane: Dataplane) -> Self {
        let networking = dataplane.networking.unwrap_or_default();
        let gateway = networking.gateway.as_ref();
        let tags = gateway
            .map(|gateway| &gateway.tags)
            .or_else(|| networking.inbound.first().map(|inbound| &inbound.tags));
        let service = tags.and_then(|tags| tags.get(tags::SERVICE)).cloned();
        let has_service_probe = networking
            .inbound
            .iter()
            .any(|inbound| inbound.service_probe.is_some());
        let builtin = gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin);
        Self {
            proxy_type: if builtin {
                BootstrapProxyType::Gateway
            } else {
                BootstrapProxyType::Sidecar
            },
            service: service.unwrap_or_else(|| "unknown".to_owned()),
            admin_port: admin_port(networking.admin.as_ref()),
            has_service_probe,
            address: networking.address,
        }
    }
}

impl From<ZoneIngress> for ProxyProperties {
    fn from(ingress: ZoneIngress) -> Self {
        let networking = ingress.networking.unwrap_or_default();
        Self {
            proxy_type: BootstrapProxyType::Ingress,
            service: "ingress".to_owned(),
            admin_port: admin_port(networking.admin.as_ref()),
            has_service_probe: false,
            address: networking.address,
        }
    }
}

impl From<ZoneEgress> for ProxyProperties {
    fn from(egress: ZoneEgress) -> Self {
        let networking = egress.networking.unwrap_or_default();
        Self {
            proxy_type: BootstrapProxyType::Egress,
            service: "egress".to_owned(),
            admin_port: admin_port(networking.admin.as_ref()),
            has_service_probe: false,
            address: networking.address,
        }
    }
}

fn admin_port(admin: Option<&EnvoyAdmin>) -> u32 {
    admin.map_or(DataplaneKind::DEFAULT_ADMIN_PORT, |admin| admin.port)
}

#[cfg(test)]
mod tests;
