//! Sends real requests through a route of a gateway, and describes what a client gets.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::future::join_all;
use reqwest::tls::TlsInfo;
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

use crate::documents::{VERSION_HEADER, url};
use crate::model::{HOSTNAME, Protocol, Proxy, Route, RouteId, Service};

/// Longer than the gateway's request timeout, so that the gateway sees a hanging backend fail.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of requests for one route through one proxy.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) route: RouteId,
    /// `None` if all proxies of the gateway were stopped.
    pub(crate) proxy: Option<Proxy>,
    pub(crate) outcome: Outcome,
    /// The distinct reasons why requests failed.
    pub(crate) failures: BTreeSet<String>,
}

impl Probe {
    /// Returns whether a timeout may explain the outcome. A busy host causes timeouts too.
    pub(crate) fn timed_out(&self) -> bool {
        let is_timeout = |text: &String| text.contains("timeout") || text.contains("timed out");
        matches!(self.outcome, Outcome::Failed | Outcome::PartlyServed)
            && self.failures.iter().any(is_timeout)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Every backend responded at least once, through the route and certificate as last written.
    Served,
    /// A backend responded, but another one never did.
    PartlyServed,
    /// A backend responded, with another certificate than the last one written.
    OldCertificate,
    /// A backend responded, through an earlier version of the route.
    OldRoute,
    /// No backend responded.
    Failed,
}

/// A successful response.
struct Reply {
    service: String,
    version: Option<String>,
    certificate: Option<Vec<u8>>,
}

/// A client of one gateway proxy. Each request has a new connection and a full TLS handshake.
#[derive(Clone)]
pub(crate) struct Client(reqwest::Client);

impl Client {
    pub(crate) fn new(address: Ipv4Addr, ca: CertificateDer<'static>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(ca).unwrap();
        let mut tls = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        tls.resumption = Resumption::disabled();
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .tls_info(true)
            .resolve(HOSTNAME, (address, 0).into())
            .no_proxy()
            .pool_max_idle_per_host(0)
            .timeout(TIMEOUT);
        Self(builder.build().unwrap())
    }

    /// Returns the outcome of requests for a route, and why requests failed.
    pub(crate) async fn probe(
        &self,
        id: RouteId,
        route: &Route,
        certificate: Option<&[u8]>,
    ) -> (Outcome, BTreeSet<String>) {
        let (mut replies, mut failures) = (Vec::new(), BTreeSet::new());
        // Envoy picks backends and endpoints at random, so a working one can need many attempts.
        let attempts = if route.backends.len() > 1 { 32 } else { 8 };
        for count in [2, attempts] {
            for result in join_all((0..count).map(|_| self.get(id))).await {
                match result {
                    Ok(reply) => replies.push(reply),
                    Err(failure) => failures.extend([failure]),
                }
            }
            if all_responded(route, &replies) {
                break;
            }
        }
        let has_old_route = |reply: &Reply| {
            let version = (id.protocol != Protocol::Tcp).then(|| route.version.to_string());
            let mut backends = route.backends.iter();
            reply.version != version || !backends.any(|service| service.name() == reply.service)
        };
        let has_old_certificate = |reply: &Reply| {
            id.protocol == Protocol::Https && reply.certificate.as_deref() != certificate
        };
        let outcome = if replies.is_empty() {
            Outcome::Failed
        } else if replies.iter().any(has_old_route) {
            Outcome::OldRoute
        } else if replies.iter().any(has_old_certificate) {
            Outcome::OldCertificate
        } else if all_responded(route, &replies) {
            Outcome::Served
        } else {
            Outcome::PartlyServed
        };
        (outcome, failures)
    }

    /// Sends one request, and returns its status code.
    pub(crate) async fn status(&self, url: &str) -> Result<u16, String> {
        let response = self.0.get(url).send().await.map_err(root_cause)?;
        let status = response.status().as_u16();
        response.bytes().await.map_err(root_cause)?;
        Ok(status)
    }

    async fn get(&self, route: RouteId) -> Result<Reply, String> {
        let response = self.0.get(url(route)).send().await.map_err(root_cause)?;
        let status = response.status();
        let version = response.headers().get(VERSION_HEADER);
        let version = version.map(|value| value.to_str().unwrap().to_owned());
        let tls = response.extensions().get::<TlsInfo>();
        let certificate = tls.and_then(TlsInfo::peer_certificate).map(<[u8]>::to_vec);
        let body = response.text().await.map_err(root_cause)?;
        if !status.is_success() {
            return Err(format!("{status} {body}"));
        }
        Ok(Reply {
            service: body,
            version,
            certificate,
        })
    }
}

fn all_responded(route: &Route, replies: &[Reply]) -> bool {
    let responded = |service: &Service| replies.iter().any(|reply| reply.service == service.name());
    route.backends.iter().all(responded)
}

fn root_cause(error: reqwest::Error) -> String {
    let chain = std::iter::successors(Some(&error as &dyn std::error::Error), |error| {
        error.source()
    });
    chain.last().unwrap().to_string()
}
