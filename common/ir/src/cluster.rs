//! Clusters: how a proxy connects to a destination.

use std::sync::Arc;

use serde::Serialize;

use torii_core::CompactMap;

use crate::{
    Certificate, CircuitBreaker, Endpoint, HealthCheck, Probe, SecretName, SecretString, Source,
    Timeouts, is_default,
};

/// A destination and the settings of connections to it.
///
/// A cluster has no source of its own, because many backends share it. Those backends, and the
/// cluster's endpoints and settings, each have theirs.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// Name of the service.
    pub service: String,
    /// The tags that select a subset of the service's endpoints.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: CompactMap,
    /// The protocol of upstream connections.
    pub protocol: Protocol,
    /// How the endpoints are reached.
    pub upstream: Upstream,
    /// Timeouts of upstream connections.
    pub timeouts: Timeouts,
    /// Whether a connection is closed within 30 s after its peer stops acknowledging packets.
    #[serde(skip_serializing_if = "is_default")]
    pub detects_dead_peers: bool,
    /// Whether trailers are also sent and received over HTTP/1.1.
    #[serde(skip_serializing_if = "is_default")]
    pub passes_trailers: bool,
    /// Connection limits and passive health checking.
    pub circuit_breaker: CircuitBreaker,
    /// Active health checking.
    #[serde(skip_serializing_if = "is_default")]
    pub health_check: Option<Box<HealthCheck>>,
    /// `None` means round robin.
    #[serde(skip_serializing_if = "is_default")]
    pub balancer: Option<Balancer>,
    /// Whether a locality is selected by its weight before an endpoint is.
    #[serde(skip_serializing_if = "is_default")]
    pub weighs_localities: bool,
    /// The targetRef policy fields that set `balancer` and `weighs_localities`.
    #[serde(skip_serializing_if = "is_default")]
    pub balancer_sources: Vec<Source>,
}

impl Cluster {
    /// Returns whether the failover ports of other zones may serve its traffic.
    pub const fn can_fail_over(&self) -> bool {
        match &self.upstream {
            Upstream::Service { failover_tls, .. } | Upstream::External { failover_tls, .. } => {
                failover_tls.is_some()
            }
            Upstream::Mesh { .. } => false,
        }
    }

    /// Returns its active health check.
    pub fn probe(&self) -> Option<&Probe> {
        self.health_check.as_ref()?.probe.as_ref()
    }

    /// Returns the endpoints that are verified against the trust store of the proxy's host.
    pub fn system_verified_endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        let endpoints = match &self.upstream {
            Upstream::External { endpoints, .. } => &endpoints[..],
            Upstream::Mesh { .. } | Upstream::Service { .. } => &[],
        };
        endpoints.iter().filter_map(|external| {
            let validation = external.tls.as_ref()?.validation.as_ref()?;
            validation.ca.is_none().then_some(&external.endpoint)
        })
    }

    /// Returns the TLS settings of a Service that is verified against the trust store of the proxy's
    /// host.
    pub fn system_verified_service(&self) -> Option<&ServiceTls> {
        match &self.upstream {
            Upstream::Service { tls, .. }
            | Upstream::External {
                service_tls: tls, ..
            } => tls
                .as_deref()
                .filter(|tls| tls.ca.is_none() && !tls.skips_verification),
            Upstream::Mesh { .. } => None,
        }
    }

    /// Returns whether the cluster needs the trust store of the proxy's host.
    pub fn needs_system_ca(&self) -> bool {
        self.system_verified_endpoints().next().is_some()
            || self.system_verified_service().is_some()
    }
}

/// The protocol of upstream connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2 with prior knowledge, including gRPC.
    Http2,
    /// Opaque bytes.
    Tcp,
    /// Datagrams.
    Udp,
}

/// How the endpoints of a cluster are reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Upstream {
    /// Through other proxies. The endpoints are a separate node, because they change often.
    Mesh {
        /// `None` if the mesh has no mTLS.
        #[serde(skip_serializing_if = "is_default")]
        tls: Option<MeshTls>,
        /// The Host header that the zone egress sets on requests to an external service.
        #[serde(skip_serializing_if = "is_default")]
        egress_host: Option<String>,
    },
    /// Directly, at addresses outside the mesh.
    External {
        /// Never empty.
        endpoints: Vec<ExternalEndpoint>,
        /// Whether hostnames may resolve to IPv6 addresses.
        #[serde(skip_serializing_if = "is_default")]
        ipv6: bool,
        /// Whether the operating system resolves hostnames, to both IP families, instead of Envoy's DNS client.
        #[serde(skip_serializing_if = "is_default")]
        system_resolver: bool,
        /// TLS to an `ExternalName` Service.
        #[serde(skip_serializing_if = "is_default")]
        service_tls: Option<Arc<ServiceTls>>,
        /// As in [`Self::Service`].
        #[serde(skip_serializing_if = "is_default")]
        failover_tls: Option<Box<MeshTls>>,
    },
    /// Directly, at the endpoints of a Kubernetes Service, which are a separate node.
    Service {
        /// TLS to all endpoints. `None` means plaintext.
        #[serde(skip_serializing_if = "is_default")]
        tls: Option<Arc<ServiceTls>>,
        /// mTLS to the endpoints that have the tag [`Endpoint::SIDECAR_TAG`].
        #[serde(skip_serializing_if = "is_default")]
        sidecar_tls: Option<MeshTls>,
        /// mTLS to the endpoints that have the tag [`Endpoint::FAILOVER_TAG`]. Set if other zones may
        /// serve the traffic.
        #[serde(skip_serializing_if = "is_default")]
        failover_tls: Option<Box<MeshTls>>,
    },
}

/// TLS to the endpoints of a Service. Certificates are referenced by name, so that their rotation
/// leaves the cluster and its connections intact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTls {
    /// The BackendTLSPolicy.
    pub source: Source,
    /// At most 255 bytes.
    pub sni: String,
    /// The trusted CAs. `None` selects the trust store of the proxy's host.
    pub ca: Option<SecretName>,
    /// Whether any certificate is accepted. There is then no CA and no name.
    #[serde(skip_serializing_if = "is_default")]
    pub skips_verification: bool,
    /// The server's certificate must have one of these names or of `uris`.
    #[serde(skip_serializing_if = "is_default")]
    pub dns_names: Vec<String>,
    /// Accepted URI subject alternative names.
    #[serde(skip_serializing_if = "is_default")]
    pub uris: Vec<String>,
    /// The certificate that the proxy presents.
    #[serde(skip_serializing_if = "is_default")]
    pub client_certificate: Option<SecretName>,
    /// Whether ALPN names HTTP/2 on every connection. Envoy does that by itself only for its own requests.
    #[serde(skip_serializing_if = "is_default")]
    pub offers_http2: bool,
}

/// mTLS to another proxy (gateway-xds §4.6).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MeshTls {
    /// The Mesh that enables mTLS.
    pub source: Source,
    /// The mesh whose identity the proxy presents (mesh-traffic §5.5).
    pub own_mesh: Arc<str>,
    /// The mesh whose CA signs the peer's certificate.
    pub peer_mesh: Arc<str>,
    /// The peer's SPIFFE ID must match one of these. Never empty.
    pub peer_ids: Vec<SanMatch>,
    /// At most 255 bytes.
    pub sni: String,
    /// `None` selects Envoy's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub limits: Option<TlsLimits>,
}

/// The TLS versions and ciphers of mTLS between proxies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TlsLimits {
    /// The policy.
    pub source: Source,
    /// The lowest version.
    pub min: MeshTlsVersion,
    /// The highest version.
    pub max: MeshTlsVersion,
    /// The cipher suites of TLS 1.2. Empty selects Envoy's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub ciphers: Vec<String>,
}

/// A range of TLS versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MeshTlsVersions {
    /// The lowest version.
    pub min: MeshTlsVersion,
    /// The highest version.
    pub max: MeshTlsVersion,
}

/// A TLS version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum MeshTlsVersion {
    /// Envoy's default.
    #[default]
    #[serde(rename = "TLSAuto")]
    Auto,
    /// TLS 1.0.
    #[serde(rename = "TLS10")]
    Tls10,
    /// TLS 1.1.
    #[serde(rename = "TLS11")]
    Tls11,
    /// TLS 1.2.
    #[serde(rename = "TLS12")]
    Tls12,
    /// TLS 1.3.
    #[serde(rename = "TLS13")]
    Tls13,
}

/// Matches a subject alternative name in a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SanMatch {
    /// The whole name.
    Exact(String),
    /// The start of the name. Not empty.
    Prefix(String),
}

/// An endpoint outside the mesh. Its host may be a DNS name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ExternalEndpoint {
    /// With TLS, its tags are unique in the cluster.
    #[serde(flatten)]
    pub endpoint: Endpoint,
    /// The endpoint gets traffic when those with lower values are unhealthy. Starts at 0 and has no
    /// gaps within a cluster.
    #[serde(skip_serializing_if = "is_default")]
    pub failover_order: u32,
    /// `None` means plaintext.
    #[serde(skip_serializing_if = "is_default")]
    pub tls: Option<OriginateTls>,
}

/// TLS to an endpoint outside the mesh (gateway-xds §4.7).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OriginateTls {
    /// At most 255 bytes. If empty, no SNI is sent.
    pub sni: String,
    /// Whether the server may renegotiate the session.
    #[serde(skip_serializing_if = "is_default")]
    pub allow_renegotiation: bool,
    /// The allowed protocol versions.
    #[serde(skip_serializing_if = "is_default")]
    pub versions: MeshTlsVersions,
    /// If `None`, the server is not verified.
    pub validation: Option<ServerValidation>,
    /// The certificate that the proxy presents.
    #[serde(skip_serializing_if = "is_default")]
    pub client_certificate: Option<Certificate>,
}

/// The requirements for a server's certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerValidation {
    /// The trusted CA certificates in PEM format. Other blocks, such as a private key, may be among
    /// them. `None` selects the trust store of the proxy's host.
    pub ca: Option<SecretString>,
    /// The DNS name or IP address that the certificate must have. If `None`, any is accepted.
    pub subject_name: Option<String>,
    /// Names that are accepted in place of `subject_name`.
    #[serde(skip_serializing_if = "is_default")]
    pub alt_names: Vec<SanMatch>,
}

/// A load balancing algorithm other than round robin.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Balancer {
    /// A random endpoint.
    Random,
    /// Maglev consistent hashing.
    Maglev {
        /// A prime number up to 5,000,011. `None` means 65,537.
        table_size: Option<u32>,
    },
    /// The least busy of several random endpoints.
    LeastRequest {
        /// At least 2. `None` means 2.
        choice_count: Option<u32>,
        /// How much active requests reduce the weight of an endpoint, at least 0. `None` means 1.
        active_request_bias: Option<f64>,
    },
    /// Consistent hashing on a ring. `None` selects Envoy's default size.
    RingHash {
        /// The function that places endpoints on the ring.
        hash_function: HashFunction,
        /// From 1 to 8,388,608.
        min_size: Option<u64>,
        /// From `min_size` to 8,388,608.
        max_size: Option<u64>,
    },
}

/// The hash function of [`Balancer::RingHash`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HashFunction {
    /// xxHash.
    XxHash,
    /// MurmurHash2.
    MurmurHash2,
}
