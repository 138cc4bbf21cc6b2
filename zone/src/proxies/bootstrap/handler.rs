//! The HTTP side: authenticate, check, answer (control-plane-api §11.2-§11.4).

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request as HttpRequest, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE, HOST};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use serde_json::json;

use torii_auth::tls::{CertificateInfo, certificates_from_pem};
use torii_auth::{DataplaneToken, ProxyToken, TokenError};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, EnvoyAdmin, ZoneEgress, ZoneIngress};
use torii_resource::kinds::{Dataplane as DataplaneKind, Mesh};
use torii_resource::{ResourceKey, admit, tags};
use torii_runtime::{
    BodyReadError, PeerInfo, PreauthBodyReader, RejectionLog, blocking_pool, clock,
};

use super::config::{BootstrapProxyType, Settings, document};
use super::request::{BootstrapCaller, BootstrapRequest, proxy};
use crate::proxies::admission::{ProxyAdmission, parse_resource};
use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError, may_be};
use crate::storage::replica;

/// Bytes of a request.
const LONGEST: usize = 256 << 10;

/// State that the endpoint needs.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    pub(crate) door: ProxyAdmission,
    /// PEM of the zone's CA certificate.
    pub(crate) ca_pem: String,
    /// Names in the zone's certificate.
    pub(crate) names: Vec<String>,
    /// Port of ADS: this very port.
    pub(crate) port: u16,
    /// Requests whose bodies are being read: their callers have proved nothing yet.
    pub(crate) bodies: PreauthBodyReader,
}

impl Bootstrap {
    /// For a new endpoint: 16 MiB of bodies at most.
    pub(crate) fn bodies() -> PreauthBodyReader {
        PreauthBodyReader::new(64, LONGEST)
    }
}

/// The route; the method is not checked, as in Kuma.
pub(crate) fn router(bootstrap: Arc<Bootstrap>, refusals: RejectionLog) -> Router {
    Router::new()
        .route("/bootstrap", any(answer))
        .with_state((bootstrap, refusals))
}

/// Why there is no document, in the statuses that `kuma-dp` knows.
enum BootstrapRefusal {
    /// Token that is not genuine, or of another proxy: the client gives up.
    Stranger(TokenError),
    /// Request that cannot be served: the client gives up and prints the text.
    Invalid(String),
    /// Token that does not fit the Dataplane: the client gives up.
    Forbidden(String),
    /// Dataplane or keys that are not there yet: the client asks again. The body is empty on purpose.
    NotYet,
    /// Too many other requests that are being read: the client asks again.
    Busy,
    /// The request is not JSON, or too long, or too slow.
    Malformed,
    /// Host that the zone's certificate does not name, or trusted certificate that is no CA: the client gives up.
    BadRequest(String),
}

impl From<BodyReadError> for BootstrapRefusal {
    fn from(unread: BodyReadError) -> Self {
        match unread {
            BodyReadError::Busy => Self::Busy,
            BodyReadError::Malformed => Self::Malformed,
        }
    }
}

impl IntoResponse for BootstrapRefusal {
    fn into_response(self) -> Response {
        match self {
            // No instruction helps a proxy that has a token but the wrong one more than this.
            Self::Stranger(error @ TokenError::Missing { .. }) => {
                (StatusCode::UNPROCESSABLE_ENTITY, error.told()).into_response()
            }
            Self::Stranger(error) => (StatusCode::FORBIDDEN, error.told()).into_response(),
            Self::Invalid(text) => (StatusCode::UNPROCESSABLE_ENTITY, text).into_response(),
            Self::Forbidden(text) => (StatusCode::FORBIDDEN, text).into_response(),
            Self::NotYet => StatusCode::NOT_FOUND.into_response(),
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            Self::Malformed => StatusCode::BAD_REQUEST.into_response(),
            Self::BadRequest(text) => (StatusCode::BAD_REQUEST, text).into_response(),
        }
    }
}

/// A caller proves itself by the token in the body: as little as possible is read and done before.
async fn answer(
    State((bootstrap, refusals)): State<(Arc<Bootstrap>, RejectionLog)>,
    request: HttpRequest,
) -> Result<Response, BootstrapRefusal> {
    let (head, body) = request.into_parts();
    let peer = head.extensions.get::<PeerInfo>();
    let (body, place) = bootstrap.bodies.read(&head, body).await?;
    let caller = BootstrapCaller::parse(&body).map_err(|_| BootstrapRefusal::Malformed)?;
    let token = bootstrap.prove(&caller).inspect_err(|refusal| {
        if let BootstrapRefusal::Stranger(error) = refusal {
            let remote = peer.map(|peer| peer.remote);
            refusals.note(error.word(), remote, &error.to_string());
        }
    })?;
    drop(place);
    if let Some(peer) = peer {
        peer.proved();
    }
    let size = body.len();
    let answered = blocking_pool::run(size, move || bootstrap.answer(&head, &body, &token)).await;
    answered.unwrap_or(Err(BootstrapRefusal::Busy))
}

/// Checks the certificates that the client trusts: one may be the zone's own, but not one that is explicitly no CA.
fn check_ca(pem: &str) -> Result<(), BootstrapRefusal> {
    let certificates = certificates_from_pem(pem.as_bytes()).unwrap_or_default();
    for certificate in &certificates {
        if CertificateInfo::read(certificate).is_ok_and(|info| !info.is_ca) {
            return Err(BootstrapRefusal::BadRequest(
                "the certificate of --ca-cert-file is not a CA: give the zone's ca.crt".to_owned(),
            ));
        }
    }
    Ok(())
}

impl Bootstrap {
    /// Whether the caller has a genuine token that may be that of the proxy it names.
    fn prove(&self, caller: &BootstrapCaller) -> Result<ProxyToken, BootstrapRefusal> {
        let BootstrapCaller {
            mesh,
            name,
            proxy_type,
            token,
        } = caller;
        // A zone that has not followed its global yet has no keys: the proxy shall ask again.
        if !replica::followed(&self.door.store.view()) {
            return Err(BootstrapRefusal::NotYet);
        }
        let id = proxy(proxy_type, mesh, name);
        let genuine = if id.is_of_zone() {
            self.door.verify(token)
        } else {
            let keys = self.door.keys.load();
            DataplaneToken::of_mesh(token, mesh, &keys, clock::now()).map(ProxyToken::Dataplane)
        };
        let genuine = genuine.map_err(BootstrapRefusal::Stranger)?;
        may_be(&genuine, &id).map_err(BootstrapRefusal::Stranger)?;
        Ok(genuine)
    }

    fn answer(
        &self,
        head: &Parts,
        body: &[u8],
        token: &ProxyToken,
    ) -> Result<Response, BootstrapRefusal> {
        let request = BootstrapRequest::parse(body).map_err(|_| BootstrapRefusal::Malformed)?;
        let host = self.host(&head.uri, &head.headers)?;
        check_ca(&request.ca_cert)?;
        let proxy = self.proxy(&request, token)?;
        let accept = head.headers.get(ACCEPT);
        let accepts_json = accept.is_some_and(|accept| accept == "application/json");
        Ok(self.respond(&request, &proxy, &host, accepts_json))
    }

    fn respond(
        &self,
        request: &BootstrapRequest,
        proxy: &StartedProxy,
        host: &str,
        accepts_json: bool,
    ) -> Response {
        let ca = if request.ca_cert.is_empty() {
            &self.ca_pem
        } else {
            &request.ca_cert
        };
        let settings = Settings {
            xds_host: host,
            xds_port: self.port,
            service: &proxy.service,
            sort: proxy.sort,
            admin_port: proxy.admin_port,
            probed: proxy.probed,
            trusted_ca_base64: &STANDARD.encode(ca),
        };
        // JSON is YAML: one encoder less, and the same bytes for the same request.
        let text = document(request, &settings).to_string();
        if accepts_json {
            let answer = json!({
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
            return axum::Json(answer).into_response();
        }
        ([(CONTENT_TYPE, "text/x-yaml")], text).into_response()
    }

    /// The host by which the proxy reached the zone, without its port; it must be in the certificate, or the proxy's
    /// Envoy would refuse the connection later.
    fn host(&self, uri: &Uri, headers: &HeaderMap) -> Result<String, BootstrapRefusal> {
        // HTTP/2 has it in the URI.
        let host = match headers.get(HOST) {
            Some(host) => host.to_str().unwrap_or_default(),
            None => uri.authority().map_or("", |authority| authority.as_str()),
        };
        let bare = match host.rsplit_once(':') {
            Some((bare, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => bare,
            _ => host,
        };
        let bare = bare.trim_start_matches('[').trim_end_matches(']');
        if self.names.iter().any(|name| is_good_for(name, bare)) {
            // Envoy compares an address with the certificate's as a text.
            let address = bare.parse::<IpAddr>();
            return Ok(address.map_or_else(|_| bare.to_owned(), |address| address.to_string()));
        }
        Err(BootstrapRefusal::BadRequest(format!(
            "the zone's certificate does not name {bare:?} but {}: use one of those, or start the zone with --san {bare}",
            self.names.join(", ")
        )))
    }

    /// The proxy that is asked for, from what it brings, or from what is stored; and its token fits.
    fn proxy(
        &self,
        request: &BootstrapRequest,
        token: &ProxyToken,
    ) -> Result<StartedProxy, BootstrapRefusal> {
        if !matches!(
            request.proxy_type.as_str(),
            "" | "dataplane" | "ingress" | "egress"
        ) {
            return Err(BootstrapRefusal::Invalid(format!(
                "proxy type {:?} is not served by this zone: \"dataplane\", \"ingress\" and \"egress\" are",
                request.proxy_type
            )));
        }
        let id = proxy(&request.proxy_type, &request.mesh, &request.name);
        let view = self.door.store.view();
        if !id.is_of_zone() && view.get(&ResourceKey::of::<Mesh>("", &id.mesh)).is_none() {
            let reason = format!("mesh: mesh {:?} does not exist", id.mesh);
            return Err(BootstrapRefusal::Invalid(reason));
        }
        let (spec, proven) = if request.dataplane_resource.is_empty() {
            let stored = view.get(&id.key()).ok_or(BootstrapRefusal::NotYet)?;
            let proven = AuthenticatedProxy::prove(token, &id, &stored.spec, &stored.labels);
            (stored.spec.clone(), proven)
        } else {
            let resource = parse_resource(&request.dataplane_resource, &id)
                .map_err(BootstrapRefusal::Invalid)?;
            // ADS would refuse it as well, where only Envoy hears it.
            admit(
                &resource,
                view.get(&resource.key).map(Arc::as_ref),
                &self.door.api.mode,
            )
            .map_err(|wrong| BootstrapRefusal::Invalid(format!("{}: {wrong}", id.key())))?;
            let here = (&*self.door.api.mode, self.door.by_name);
            let proven = AuthenticatedProxy::bring(token, &id, &resource, here);
            (resource.spec, proven)
        };
        proven.map_err(|why| {
            self.door.refused(&id, &why.to_string());
            match why {
                ProxyAuthError::Token(_) | ProxyAuthError::Denied(_) => {
                    BootstrapRefusal::Forbidden(format!("{}: {why}", id.key()))
                }
                ProxyAuthError::Dataplane(_) => {
                    BootstrapRefusal::Invalid(format!("{}: {why}", id.key()))
                }
            }
        })?;
        let started = if id.is_ingress() {
            ZoneIngress::decode(spec).map(StartedProxy::from)
        } else if id.is_egress() {
            ZoneEgress::decode(spec).map(StartedProxy::from)
        } else {
            Dataplane::decode(spec).map(StartedProxy::from)
        };
        started.map_err(|error| BootstrapRefusal::Invalid(format!("{}: {error}", id.key())))
    }
}

/// Whether a certificate's name is good for a host, as TLS has it: in letters of any case, with `*` for one label, and for an
/// address however it is written (RFC 9525 §6.3).
fn is_good_for(name: &str, host: &str) -> bool {
    if let (Ok(name), Ok(host)) = (name.parse::<IpAddr>(), host.parse::<IpAddr>()) {
        return name == host;
    }
    let any = name.strip_prefix("*.").zip(host.split_once('.'));
    let (name, host) = any.map_or((name, host), |(domain, (_, rest))| (domain, rest));
    name.eq_ignore_ascii_case(host)
}

/// Facts of a proxy that a bootstrap document needs.
struct StartedProxy {
    sort: BootstrapProxyType,
    service: String,
    address: String,
    admin_port: u32,
    /// Whether an inbound has a `serviceProbe`.
    probed: bool,
}

impl From<Dataplane> for StartedProxy {
    fn from(dataplane: Dataplane) -> Self {
        let networking = dataplane.networking.unwrap_or_default();
        let gateway = networking.gateway.as_ref();
        let tags = gateway.map(|gateway| &gateway.tags);
        let tags = tags.or_else(|| networking.inbound.first().map(|inbound| &inbound.tags));
        let service = tags.and_then(|tags| tags.get(tags::SERVICE)).cloned();
        let mut inbounds = networking.inbound.iter();
        let probed = inbounds.any(|inbound| inbound.service_probe.is_some());
        let builtin = gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin);
        Self {
            sort: if builtin {
                BootstrapProxyType::Gateway
            } else {
                BootstrapProxyType::Sidecar
            },
            service: service.unwrap_or_else(|| "unknown".to_owned()),
            admin_port: admin_port(networking.admin.as_ref()),
            probed,
            address: networking.address,
        }
    }
}

impl From<ZoneIngress> for StartedProxy {
    fn from(ingress: ZoneIngress) -> Self {
        let networking = ingress.networking.unwrap_or_default();
        Self {
            sort: BootstrapProxyType::Ingress,
            service: "ingress".to_owned(),
            admin_port: admin_port(networking.admin.as_ref()),
            probed: false,
            address: networking.address,
        }
    }
}

impl From<ZoneEgress> for StartedProxy {
    fn from(egress: ZoneEgress) -> Self {
        let networking = egress.networking.unwrap_or_default();
        Self {
            sort: BootstrapProxyType::Egress,
            service: "egress".to_owned(),
            admin_port: admin_port(networking.admin.as_ref()),
            probed: false,
            address: networking.address,
        }
    }
}

fn admin_port(admin: Option<&EnvoyAdmin>) -> u32 {
    admin.map_or(DataplaneKind::ADMIN_PORT, |admin| admin.port)
}

#[cfg(test)]
mod tests;
