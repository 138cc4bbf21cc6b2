//! Builds Envoy clusters. There is one per combination of destination and virtual host tags
//! (gateway-xds §4.1-§4.9).

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_mesh::{MissingSecretPolicy, IndexedExternalService, Protocol, UpstreamView, SecretData};
use torii_proto::envoy::config::cluster::v3::{Cluster, UpstreamConnectionOptions};
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, DnsLookupFamily, EdsClusterConfig,
};
use torii_proto::envoy::config::core::v3::{
    Http1ProtocolOptions, Http2ProtocolOptions, HttpProtocolOptions as Common, TcpKeepalive,
    TransportSocket,
};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::kinds::{CircuitBreaker, HealthCheck};
use torii_resource::tags::{EXTERNAL_SERVICE, Tags};
use torii_resource::{ResourceKey, CompactMap, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::last_known_good;
use crate::policy::timeout::Timeouts;
use crate::policy::{circuit_breaker, health_check, load_balancer};
use crate::resource::XdsResource;
use crate::tls::context::{self, ExternalTls, Pem};
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::endpoint::{self, Address};
use crate::upstream::policies::PolicySource;
use crate::upstream::resolve::NoEndpointsReason;
use crate::upstream::{name, resolve};
use crate::{http, wire};

/// Buffer limit of a downstream or upstream connection, in bytes.
pub(crate) const BUFFER_LIMIT: u32 = 32_768;

/// HTTP/2 flow control window of a downstream or upstream stream, in bytes. Allows 10 MB/s at a
/// round-trip time of 100 ms.
pub(crate) const STREAM_WINDOW: u32 = 1_048_576;
/// Maximum concurrent requests on one upstream HTTP/2 connection. Additional requests open another
/// connection.
const MAX_CONCURRENT_STREAMS: u32 = 100;
/// Flow control window of an upstream HTTP/2 connection, in bytes. Many clients share the
/// connection, and each one that stops reading its response holds a full stream window. The
/// connection window covers all streams so that slow clients cannot block the others.
const CONNECTION_WINDOW: u32 = MAX_CONCURRENT_STREAMS * STREAM_WINDOW;

/// Cluster name for a backend that cannot be resolved. No such cluster exists, so Envoy responds
/// with 500.
pub(crate) const UNRESOLVED: &str = "kuma.io/unresolved-backend";

/// Field number of `Cluster.load_assignment`.
const LOAD_ASSIGNMENT: u32 = 33;

/// The inputs for building a cluster that a route references.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSpec<'a> {
    pub(crate) name: &'a str,
    pub(crate) destination: &'a Tags,
    pub(crate) info: DestinationInfo,
    /// Whether any HTTP route references the cluster. If not, only TCP routes do.
    pub(crate) http: bool,
    pub(crate) policy_source: PolicySource<'a>,
}

/// The xDS resources of a cluster.
#[derive(Debug)]
pub(crate) struct ClusterResources {
    pub(crate) cluster: XdsResource,
    /// The EDS resource, or `None` if the endpoints are inlined in the cluster.
    pub(crate) endpoints: Option<XdsResource>,
    /// Why the cluster has no endpoints, if it has none.
    pub(crate) no_endpoints: Option<NoEndpointsReason>,
}

impl ClusterSpec<'_> {
    fn service(&self) -> &str {
        name::service(self.destination).unwrap_or_default()
    }

    fn protocol(&self) -> Protocol {
        if self.http {
            self.info.protocol
        } else {
            Protocol::Tcp
        }
    }
}

/// Builds the resources of a cluster. Reports an error and returns `None` if the cluster cannot be
/// served.
pub(crate) fn build(
    upstream: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    match spec.info.kind {
        UpstreamKind::Mesh | UpstreamKind::Egress => mesh_cluster(upstream, spec, report),
        UpstreamKind::External => external_cluster(upstream, spec, report),
    }
}

/// An endpoint of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterEndpoint<'a> {
    /// `HOST:PORT`.
    pub(crate) address: String,
    /// Tags of the target instances. The address may be that of an ingress or egress in front of
    /// them.
    pub(crate) tags: &'a CompactMap,
}

/// Returns the endpoints of the destination's cluster, and the reason if there are none.
pub(crate) fn addresses<'a>(
    upstream: &'a UpstreamView,
    cluster: &str,
    destination: &Tags,
    report: &mut RenderDiagnostics,
) -> (Vec<ClusterEndpoint<'a>>, Option<NoEndpointsReason>) {
    let service_info = ServiceInfo::lookup(upstream, destination);
    let kind = backend::destination_info(upstream, destination).kind;
    let addresses: Vec<_> = match kind {
        UpstreamKind::Mesh | UpstreamKind::Egress => {
            let addresses = resolve::addresses(upstream, (cluster, destination), kind, report);
            let endpoints = addresses.iter().map(|address| ClusterEndpoint {
                address: address.to_string(),
                tags: address.tags,
            });
            endpoints.collect()
        }
        UpstreamKind::External => {
            let matched = service_info.matching_externals(destination).into_iter();
            let endpoints = matched.map(|external| ClusterEndpoint {
                address: external.address.clone(),
                tags: &external.tags,
            });
            endpoints.collect()
        }
    };
    let no_endpoints = addresses
        .is_empty()
        .then(|| resolve::no_endpoints_reason(upstream, service_info));
    (addresses, no_endpoints)
}

fn mesh_cluster(
    upstream: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    let mut cluster = base_cluster(spec);
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32));
    cluster.eds_cluster_config = Some(EdsClusterConfig {
        eds_config: Some(wire::ads()),
        ..EdsClusterConfig::default()
    });
    let mut secrets = Vec::new();
    if upstream.mesh.mtls().is_some() {
        let through_egress = spec.info.kind == UpstreamKind::Egress;
        let (service, destination) = (spec.service(), spec.destination);
        let meshes = (&*upstream.own_mesh, &*upstream.mesh.name);
        match context::upstream_mesh(meshes, service, destination, through_egress) {
            Ok(tls) => {
                cluster.transport_socket = Some(tls.socket);
                secrets = tls.secrets;
            }
            Err(reason) => {
                let mesh = ResourceKey::of::<kinds::Mesh>("", &upstream.mesh.name);
                let location = DiagnosticLocation {
                    xds_name: spec.name,
                    resource: &mesh,
                };
                report.error(location, "mtls", reason);
                return None;
            }
        }
    }
    let cluster_ref = (spec.name, spec.destination);
    let (endpoints, no_endpoints) = assignment(upstream, cluster_ref, spec.info.kind, report);
    Some(ClusterResources {
        cluster: XdsResource::new(spec.name, &cluster).with_secrets(secrets),
        endpoints: Some(endpoints),
        no_endpoints,
    })
}

/// Builds the load assignment of a destination that is reached through the mesh. Also returns the
/// reason if it has no endpoints.
pub(crate) fn assignment(
    upstream: &UpstreamView,
    (cluster, destination): (&str, &Tags),
    kind: UpstreamKind,
    report: &mut RenderDiagnostics,
) -> (XdsResource, Option<NoEndpointsReason>) {
    let addresses = resolve::addresses(upstream, (cluster, destination), kind, report);
    let preferred_zone =
        Some(&*upstream.zone).filter(|zone| upstream.mesh.prefers_local_zone() && !zone.is_empty());
    let no_endpoints =
        || resolve::no_endpoints_reason(upstream, ServiceInfo::lookup(upstream, destination));
    (
        endpoint::load_assignment(cluster, &addresses, preferred_zone),
        addresses.is_empty().then(no_endpoints),
    )
}

/// Builds a cluster of ExternalServices. An ExternalService with invalid address or TLS settings is
/// reported and skipped.
fn external_cluster(
    upstream: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    let mut addresses = Vec::new();
    let mut sockets = Vec::new();
    for service in
        ServiceInfo::lookup(upstream, spec.destination).matching_externals(spec.destination)
    {
        let location = DiagnosticLocation {
            xds_name: spec.name,
            resource: &service.key,
        };
        let mut error_field = None;
        let (served, error) =
            last_known_good::parse_first_valid(versions(service), |(service, secrets)| {
                let resolved = resolve_external(upstream, service, secrets);
                resolved.map_err(|(field, reason)| {
                    error_field.get_or_insert(field);
                    reason
                })
            });
        if let (Some(field), Some(reason)) = (error_field, error) {
            report.error(location, field, reason);
        }
        if let Some((address, socket)) = served {
            addresses.push(address);
            sockets.extend(socket);
        }
    }
    if addresses.is_empty() {
        return None;
    }
    addresses.sort_unstable();
    let all_ip = addresses
        .iter()
        .all(|endpoint| endpoint.host.parse::<IpAddr>().is_ok());
    let mut cluster = base_cluster(spec);
    // STRICT_DNS also accepts IP addresses, so it covers a mix of hostnames and addresses.
    let discovery = if all_ip {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(discovery as i32));
    if !all_ip {
        let family = if upstream.ipv6 {
            DnsLookupFamily::Auto
        } else {
            DnsLookupFamily::V4Only
        };
        cluster.dns_lookup_family = family as i32;
    }
    if let [first, others @ ..] = &addresses[..]
        && others.iter().all(|endpoint| endpoint.host == first.host)
        && first.host.parse::<IpAddr>().is_err()
    {
        health_check::set_default_host(name::trim_trailing_dot(first.host), &mut cluster);
    }
    let mut body = cluster.encode_to_vec();
    let assignment = endpoint::encode_inline(spec.service(), &addresses);
    wire::append(&mut body, LOAD_ASSIGNMENT, &assignment);
    for socket in sockets {
        wire::append(&mut body, context::SOCKET_MATCHES_FIELD, &socket);
    }
    Some(ClusterResources {
        cluster: XdsResource::from_body(spec.name, Bytes::from(body)),
        endpoints: None,
        no_endpoints: None,
    })
}

type FieldError = (String, String);

/// The contents of a data source, or `None` for a Secret that is unavailable in offline rendering.
type SourceContents = Option<Bytes>;

/// Selects the current or the last known good contents of a Secret.
type SecretVersion = fn(&SecretData) -> &Bytes;

/// Returns the versions of an ExternalService to try, in order: the current one, the current one
/// with last known good Secrets, and its last known good version.
fn versions(
    service: &Arc<IndexedExternalService>,
) -> impl Iterator<Item = (&Arc<IndexedExternalService>, SecretVersion)> {
    let current: SecretVersion = SecretData::bytes;
    let last_good: SecretVersion = SecretData::last_valid_bytes;
    let previous = service
        .last_known_good
        .iter()
        .map(move |previous| (previous, current));
    [(service, current), (service, last_good)]
        .into_iter()
        .chain(previous)
}

/// Returns the endpoint of an ExternalService and, if it uses TLS, its encoded transport socket
/// match. `version` selects the contents of its Secrets.
fn resolve_external<'a>(
    upstream: &UpstreamView,
    service: &'a Arc<IndexedExternalService>,
    version: SecretVersion,
) -> Result<(Address<'a>, Option<Vec<u8>>), FieldError> {
    let (host, port) = service.host_and_port().ok_or_else(|| {
        let reason = format!("invalid address '{}': must be HOST:PORT", service.address);
        ("networking.address".to_owned(), reason)
    })?;
    // `hosts` contains the hostnames that resolve to the proxy's own host.
    let resolved = upstream.hosts.get(host).map_or(host, |address| address);
    if let Some(loop_reason) = upstream.local_addresses.loop_reason(resolved, port) {
        let reason = format!("'{}' {}", service.address, loop_reason.reason());
        return Err(("networking.address".to_owned(), reason));
    }
    let mut address = Address {
        host,
        port,
        weight: 1,
        tags: &service.tags,
        extra_metadata: None,
    };
    let Some(tls) = &service.tls else {
        return Ok((address, None));
    };
    // Match by name, because two ExternalServices with the same tags may have different TLS
    // settings.
    address.extra_metadata = Some((EXTERNAL_SERVICE, &service.key.name));
    let mut tags = backend::other_tags(&(&service.tags).into());
    tags.insert(EXTERNAL_SERVICE.to_owned(), service.key.name.clone());
    let secret = |name: &str| match upstream.secrets.get(name) {
        Some(data) => Ok(Some(version(data).clone())),
        None if upstream.missing_secrets == MissingSecretPolicy::Placeholder => Ok(None),
        None => Err(format!(
            "Secret {}/{name} not found: create it",
            upstream.mesh.name
        )),
    };
    let socket = tls_socket(host, tls, &secret)
        .map_err(|(field, reason)| (format!("networking.tls.{field}"), reason))?;
    Ok((address, Some(context::socket_match(host, &tags, &socket))))
}

/// Returns whether a valid TLS context can be built for this host. `contents` looks up a Secret by
/// name.
pub(crate) fn has_usable_tls(
    host: &str,
    tls: &Tls,
    contents: &dyn Fn(&str) -> Option<Bytes>,
) -> bool {
    let secret = |name: &str| contents(name).map(Some).ok_or_else(String::new);
    tls_socket(host, tls, &secret).is_ok()
}

fn tls_socket(
    host: &str,
    tls: &Tls,
    secret: &dyn Fn(&str) -> Result<SourceContents, String>,
) -> Result<TransportSocket, (&'static str, String)> {
    let load = |field: &'static str, source: &Option<DataSource>| {
        let loaded = source
            .as_ref()
            .map(|source| load_data_source(source, secret));
        loaded.transpose().map_err(|reason| (field, reason))
    };
    let ca = load("caCert", &tls.ca_cert)?;
    let certificate = load("clientCert", &tls.client_cert)?;
    let key = load("clientKey", &tls.client_key)?;
    context::upstream_external(&ExternalTls {
        host: name::trim_trailing_dot(host),
        server_name: tls.server_name.as_deref(),
        allow_renegotiation: tls.allow_renegotiation.unwrap_or_default(),
        ca: ca.as_ref().map(to_pem),
        client: certificate
            .as_ref()
            .zip(key.as_ref())
            .map(|(certificate, key)| (to_pem(certificate), to_pem(key))),
        skip_hostname_verification: tls.skip_hostname_verification,
    })
}

fn to_pem(loaded: &SourceContents) -> Pem<'_> {
    loaded.as_deref().map_or(Pem::Unavailable, Pem::Data)
}

fn load_data_source(
    source: &DataSource,
    secret: &dyn Fn(&str) -> Result<SourceContents, String>,
) -> Result<SourceContents, String> {
    match &source.r#type {
        Some(Type::Secret(name)) => secret(name),
        Some(Type::Inline(bytes)) => Ok(Some(bytes.clone().into())),
        Some(Type::InlineString(text)) => Ok(Some(text.clone().into_bytes().into())),
        Some(Type::File(path)) => Err(format!(
            "file data source '{path}' is not supported because it would be read on the zone control plane's host: use 'secret'"
        )),
        None => Err("data source has to be chosen: use 'secret'".to_owned()),
    }
}

/// Builds the settings that all clusters share: stats name, protocol options and policies.
fn base_cluster(spec: ClusterSpec<'_>) -> Cluster {
    let service = spec.service();
    let protocol = spec.protocol();
    let (policy_source, destination) = (spec.policy_source, spec.destination);
    let timeouts = policy_source.timeouts(destination, protocol);
    let stats_name = name::stats_name(service);
    let mut cluster = Cluster {
        name: spec.name.to_owned(),
        connect_timeout: Some(timeouts.connect),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        upstream_connection_options: Some(tcp_keepalive()),
        alt_stat_name: if stats_name == service {
            String::new()
        } else {
            stats_name
        },
        ..Cluster::default()
    };
    if let Some(options) = protocol_options(protocol, timeouts) {
        // This map must have only one key. With more, `wire` would have to encode it to keep the
        // order deterministic.
        cluster.typed_extension_protocol_options.insert(
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
            wire::any(&options),
        );
    }
    let breakers = policy_source.layers::<CircuitBreaker>(destination);
    circuit_breaker::apply(&breakers, &mut cluster);
    if let Some(policy) = policy_source.select::<HealthCheck>(destination) {
        health_check::apply(policy, protocol, &mut cluster);
    }
    if let Some(balancer) = policy_source.balancer() {
        load_balancer::apply(balancer, &mut cluster);
    }
    cluster
}

/// Returns the TCP keepalive options of upstream connections.
///
/// Firewalls and NAT gateways between zones silently drop idle connections, typically after 4 to 10
/// minutes, and the next request would hang. The same happens if the upstream host has disappeared.
pub(crate) fn tcp_keepalive() -> UpstreamConnectionOptions {
    UpstreamConnectionOptions {
        tcp_keepalive: Some(TcpKeepalive {
            keepalive_time: wire::uint32(60),
            keepalive_interval: wire::uint32(10),
            keepalive_probes: wire::uint32(3),
        }),
        ..UpstreamConnectionOptions::default()
    }
}

/// Returns the upstream HTTP options, or `None` if the protocol is not HTTP-based
/// (gateway-xds §4.5).
fn protocol_options(protocol: Protocol, timeouts: Timeouts) -> Option<HttpProtocolOptions> {
    let config = match protocol {
        Protocol::Http => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions::default()),
        Protocol::Http2 | Protocol::Grpc => {
            ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions {
                max_concurrent_streams: wire::uint32(MAX_CONCURRENT_STREAMS),
                initial_stream_window_size: wire::uint32(STREAM_WINDOW),
                initial_connection_window_size: wire::uint32(CONNECTION_WINDOW),
                ..Http2ProtocolOptions::default()
            })
        }
        Protocol::Tcp | Protocol::Kafka => return None,
    };
    Some(HttpProtocolOptions {
        common_http_protocol_options: Some(Common {
            max_stream_duration: Some(timeouts.max_stream)
                .filter(|time| *time != Duration::default()),
            ..http::upstream_options(Some(timeouts.idle))
        }),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(config),
            },
        )),
        ..HttpProtocolOptions::default()
    })
}
