//! Clusters: one for each destination of each host's tags (gateway-xds §4.1-§4.9).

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

/// Bytes that a connection may buffer, towards clients and towards services.
pub(crate) const BUFFER_LIMIT: u32 = 32_768;

/// Bytes of a stream of HTTP/2 that may be on their way, towards clients and towards services: 10 MB/s over a line that takes
/// 100 ms.
pub(crate) const STREAM_WINDOW: u32 = 1_048_576;
/// Requests on one HTTP/2 connection to a service; more open another one.
const STREAMS: u32 = 100;
/// The window of such a connection, which many clients share. Each that does not read its answer takes the window of a stream;
/// when nothing is left, all others wait. So there is room for all of them.
const CONNECTION_WINDOW: u32 = STREAMS * STREAM_WINDOW;

/// Cluster that a route names when its backend cannot be resolved; there is no such cluster, so Envoy answers 500.
pub(crate) const UNRESOLVED: &str = "kuma.io/unresolved-backend";

/// `Cluster.load_assignment`
const LOAD_ASSIGNMENT: u32 = 33;

/// A cluster that some route sends to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSpec<'a> {
    pub(crate) name: &'a str,
    pub(crate) destination: &'a Tags,
    pub(crate) facts: DestinationInfo,
    /// Whether an HTTP route sends to it; else only TCP routes do.
    pub(crate) http: bool,
    pub(crate) governing: PolicySource<'a>,
}

/// The parts of a cluster.
#[derive(Debug)]
pub(crate) struct ClusterResources {
    pub(crate) cluster: XdsResource,
    /// None when its addresses are in the cluster.
    pub(crate) endpoints: Option<XdsResource>,
    /// Why there are no endpoints.
    pub(crate) nobody: Option<NoEndpointsReason>,
}

impl ClusterSpec<'_> {
    fn service(&self) -> &str {
        name::service(self.destination).unwrap_or_default()
    }

    fn protocol(&self) -> Protocol {
        if self.http {
            self.facts.protocol
        } else {
            Protocol::Tcp
        }
    }
}

/// The parts of a cluster; none when it cannot be served at all, which is reported.
pub(crate) fn build(
    reach: &UpstreamView,
    wanted: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    match wanted.facts.way {
        UpstreamKind::Mesh | UpstreamKind::Egress => of_mesh(reach, wanted, report),
        UpstreamKind::External => external(reach, wanted, report),
    }
}

/// An address behind a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterEndpoint<'a> {
    /// `HOST:PORT`.
    pub(crate) address: String,
    /// Of the instances that are meant, which may be behind it.
    pub(crate) tags: &'a CompactMap,
}

/// The addresses behind the cluster of this name, which is the destination's; and why there are none.
pub(crate) fn addresses<'a>(
    reach: &'a UpstreamView,
    cluster: &str,
    destination: &Tags,
    report: &mut RenderDiagnostics,
) -> (Vec<ClusterEndpoint<'a>>, Option<NoEndpointsReason>) {
    let known = ServiceInfo::of(reach, destination);
    let way = backend::facts(reach, destination).way;
    let addresses: Vec<_> = match way {
        UpstreamKind::Mesh | UpstreamKind::Egress => {
            let addresses = resolve::addresses(reach, (cluster, destination), way, report);
            let stops = addresses.iter().map(|address| ClusterEndpoint {
                address: address.to_string(),
                tags: address.tags,
            });
            stops.collect()
        }
        UpstreamKind::External => {
            let matched = known.matched(destination).into_iter();
            let stops = matched.map(|external| ClusterEndpoint {
                address: external.address.clone(),
                tags: &external.tags,
            });
            stops.collect()
        }
    };
    let nobody = addresses.is_empty().then(|| resolve::nobody(reach, known));
    (addresses, nobody)
}

fn of_mesh(
    reach: &UpstreamView,
    wanted: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    let mut cluster = common(wanted);
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32));
    cluster.eds_cluster_config = Some(EdsClusterConfig {
        eds_config: Some(wire::ads()),
        ..EdsClusterConfig::default()
    });
    let mut secrets = Vec::new();
    if reach.mesh.mtls().is_some() {
        let through_egress = wanted.facts.way == UpstreamKind::Egress;
        let (service, destination) = (wanted.service(), wanted.destination);
        let meshes = (&*reach.own_mesh, &*reach.mesh.name);
        match context::upstream_mesh(meshes, service, destination, through_egress) {
            Ok(tls) => {
                cluster.transport_socket = Some(tls.socket);
                secrets = tls.secrets;
            }
            Err(reason) => {
                let mesh = ResourceKey::of::<kinds::Mesh>("", &reach.mesh.name);
                let place = DiagnosticLocation {
                    part: wanted.name,
                    resource: &mesh,
                };
                report.error(place, "mtls", reason);
                return None;
            }
        }
    }
    let place = (wanted.name, wanted.destination);
    let (endpoints, nobody) = assignment(reach, place, wanted.facts.way, report);
    Some(ClusterResources {
        cluster: XdsResource::new(wanted.name, &cluster).with_secrets(secrets),
        endpoints: Some(endpoints),
        nobody,
    })
}

/// The endpoints of the cluster of this name, which is the destination's and reached as a part of the mesh; and why there are none.
pub(crate) fn assignment(
    reach: &UpstreamView,
    (cluster, destination): (&str, &Tags),
    way: UpstreamKind,
    report: &mut RenderDiagnostics,
) -> (XdsResource, Option<NoEndpointsReason>) {
    let addresses = resolve::addresses(reach, (cluster, destination), way, report);
    let near = Some(&*reach.zone).filter(|zone| reach.mesh.prefers_own_zone() && !zone.is_empty());
    let nobody = || resolve::nobody(reach, ServiceInfo::of(reach, destination));
    (
        endpoint::part(cluster, &addresses, near),
        addresses.is_empty().then(nobody),
    )
}

/// A cluster of external services. One that cannot be reached as it wants is reported and left out.
fn external(
    reach: &UpstreamView,
    wanted: ClusterSpec<'_>,
    report: &mut RenderDiagnostics,
) -> Option<ClusterResources> {
    let mut addresses = Vec::new();
    let mut sockets = Vec::new();
    for service in ServiceInfo::of(reach, wanted.destination).matched(wanted.destination) {
        let place = DiagnosticLocation {
            part: wanted.name,
            resource: &service.key,
        };
        let mut at = None;
        let (served, fault) =
            last_known_good::of_versions(versions(service), |(service, secrets)| {
                let read = read(reach, service, secrets);
                read.map_err(|(field, reason)| {
                    at.get_or_insert(field);
                    reason
                })
            });
        if let (Some(field), Some(reason)) = (at, fault) {
            report.error(place, field, reason);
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
        .all(|one| one.host.parse::<IpAddr>().is_ok());
    let mut cluster = common(wanted);
    // A name among addresses is resolved like any other: Envoy takes an address where a name is asked for.
    let discovery = if all_ip {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(discovery as i32));
    if !all_ip {
        let family = if reach.ipv6 {
            DnsLookupFamily::Auto
        } else {
            DnsLookupFamily::V4Only
        };
        cluster.dns_lookup_family = family as i32;
    }
    if let [first, others @ ..] = &addresses[..]
        && others.iter().all(|one| one.host == first.host)
        && first.host.parse::<IpAddr>().is_err()
    {
        health_check::ask_for(name::told(first.host), &mut cluster);
    }
    let mut body = cluster.encode_to_vec();
    let assignment = endpoint::inline(wanted.service(), &addresses);
    wire::append(&mut body, LOAD_ASSIGNMENT, &assignment);
    for socket in sockets {
        wire::append(&mut body, context::SOCKET_MATCHES, &socket);
    }
    Some(ClusterResources {
        cluster: XdsResource::from_body(wanted.name, Bytes::from(body)),
        endpoints: None,
        nobody: None,
    })
}

type Fault = (String, String);

/// Contents of a data source; nothing: a secret that nobody has offline.
type Loaded = Option<Bytes>;

/// Choice of a secret's version.
type SecretVersion = fn(&SecretData) -> &Bytes;

/// An external service as it is written, then with what was last good: of its secrets, and of itself.
fn versions(
    service: &Arc<IndexedExternalService>,
) -> impl Iterator<Item = (&Arc<IndexedExternalService>, SecretVersion)> {
    let present: SecretVersion = SecretData::bytes;
    let last_good: SecretVersion = SecretData::last_good;
    let former = service.stand_in.iter().map(move |former| (former, present));
    [(service, present), (service, last_good)]
        .into_iter()
        .chain(former)
}

/// The address of an external service and, when it wants TLS, the socket for it, made of this version of its secrets.
fn read<'a>(
    reach: &UpstreamView,
    service: &'a Arc<IndexedExternalService>,
    version: SecretVersion,
) -> Result<(Address<'a>, Option<Vec<u8>>), Fault> {
    let (host, port) = service.host_and_port().ok_or_else(|| {
        let reason = format!("'{}' is not HOST:PORT", service.address);
        ("networking.address".to_owned(), reason)
    })?;
    // A name that DNS tells to be of the proxy's own machine is in the list of hosts.
    let known = reach.hosts.get(host).map_or(host, |address| address);
    if let Some(back) = reach.home.leads_back(known, port) {
        let reason = format!("'{}' {}", service.address, back.reason());
        return Err(("networking.address".to_owned(), reason));
    }
    let mut address = Address {
        host,
        port,
        weight: 1,
        tags: &service.tags,
        mark: None,
    };
    let Some(tls) = &service.tls else {
        return Ok((address, None));
    };
    // Told apart by name: two with the same tags may want different TLS.
    address.mark = Some((EXTERNAL_SERVICE, &service.key.name));
    let mut tags = backend::other_tags(&(&service.tags).into());
    tags.insert(EXTERNAL_SERVICE.to_owned(), service.key.name.clone());
    let secret = |name: &str| match reach.secrets.get(name) {
        Some(data) => Ok(Some(version(data).clone())),
        None if reach.absent == MissingSecretPolicy::Placeholder => Ok(None),
        None => Err(format!(
            "Secret {}/{name} is not there: write it",
            reach.mesh.name
        )),
    };
    let socket = socket(host, tls, &secret)
        .map_err(|(field, reason)| (format!("networking.tls.{field}"), reason))?;
    Ok((address, Some(context::socket_match(host, &tags, &socket))))
}

/// Whether TLS with this host can be what is wanted, with these contents of secrets.
pub(crate) fn has_usable_tls(
    host: &str,
    tls: &Tls,
    contents: &dyn Fn(&str) -> Option<Bytes>,
) -> bool {
    let secret = |name: &str| contents(name).map(Some).ok_or_else(String::new);
    socket(host, tls, &secret).is_ok()
}

fn socket(
    host: &str,
    tls: &Tls,
    secret: &dyn Fn(&str) -> Result<Loaded, String>,
) -> Result<TransportSocket, (&'static str, String)> {
    let load = |field: &'static str, source: &Option<DataSource>| {
        let loaded = source.as_ref().map(|source| load(source, secret));
        loaded.transpose().map_err(|reason| (field, reason))
    };
    let ca = load("caCert", &tls.ca_cert)?;
    let certificate = load("clientCert", &tls.client_cert)?;
    let key = load("clientKey", &tls.client_key)?;
    context::upstream_external(&ExternalTls {
        host: name::told(host),
        server_name: tls.server_name.as_deref(),
        allow_renegotiation: tls.allow_renegotiation.unwrap_or_default(),
        ca: ca.as_ref().map(pem),
        client: certificate
            .as_ref()
            .zip(key.as_ref())
            .map(|(certificate, key)| (pem(certificate), pem(key))),
        skip_hostname_verification: tls.skip_hostname_verification,
    })
}

fn pem(loaded: &Loaded) -> Pem<'_> {
    loaded.as_deref().map_or(Pem::Absent, Pem::Given)
}

fn load(
    source: &DataSource,
    secret: &dyn Fn(&str) -> Result<Loaded, String>,
) -> Result<Loaded, String> {
    match &source.r#type {
        Some(Type::Secret(name)) => secret(name),
        Some(Type::Inline(bytes)) => Ok(Some(bytes.clone().into())),
        Some(Type::InlineString(text)) => Ok(Some(text.clone().into_bytes().into())),
        Some(Type::File(path)) => Err(format!(
            "the file '{path}' would be read where the zone runs, which is not supported: use 'secret'"
        )),
        None => Err("data source has to be chosen: use 'secret'".to_owned()),
    }
}

/// Makes what clusters of all kinds have: statistics, protocol, and what policies make of them.
fn common(wanted: ClusterSpec<'_>) -> Cluster {
    let service = wanted.service();
    let protocol = wanted.protocol();
    let (governing, destination) = (wanted.governing, wanted.destination);
    let times = governing.times(destination, protocol);
    let statistics = name::statistics(service);
    let mut cluster = Cluster {
        name: wanted.name.to_owned(),
        connect_timeout: Some(times.connect),
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        upstream_connection_options: Some(kept_alive()),
        alt_stat_name: if statistics == service {
            String::new()
        } else {
            statistics
        },
        ..Cluster::default()
    };
    if let Some(options) = protocol_options(protocol, times) {
        // One key only: with a second one the map has to be written by `wire`.
        cluster.typed_extension_protocol_options.insert(
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
            wire::any(&options),
        );
    }
    let breakers = governing.layers::<CircuitBreaker>(destination);
    circuit_breaker::apply(&breakers, &mut cluster);
    if let Some(policy) = governing.by::<HealthCheck>(destination) {
        health_check::apply(policy, protocol, &mut cluster);
    }
    if let Some(balancer) = governing.balancer() {
        load_balancer::apply(balancer, &mut cluster);
    }
    cluster
}

/// Firewalls and address translation between sites forget connections that are silent, mostly after 4 to 10 minutes, and tell
/// neither end: the next request would wait in vain. So would one on a connection to a machine that has vanished meanwhile.
pub(crate) fn kept_alive() -> UpstreamConnectionOptions {
    UpstreamConnectionOptions {
        tcp_keepalive: Some(TcpKeepalive {
            keepalive_time: wire::number(60),
            keepalive_interval: wire::number(10),
            keepalive_probes: wire::number(3),
        }),
        ..UpstreamConnectionOptions::default()
    }
}

/// HTTP options of a protocol of the HTTP family (gateway-xds §4.5).
fn protocol_options(protocol: Protocol, times: Timeouts) -> Option<HttpProtocolOptions> {
    let config = match protocol {
        Protocol::Http => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions::default()),
        Protocol::Http2 | Protocol::Grpc => {
            ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions {
                max_concurrent_streams: wire::number(STREAMS),
                initial_stream_window_size: wire::number(STREAM_WINDOW),
                initial_connection_window_size: wire::number(CONNECTION_WINDOW),
                ..Http2ProtocolOptions::default()
            })
        }
        Protocol::Tcp | Protocol::Kafka => return None,
    };
    Some(HttpProtocolOptions {
        common_http_protocol_options: Some(Common {
            max_stream_duration: Some(times.max_stream).filter(|time| *time != Duration::default()),
            ..http::to_service(Some(times.idle))
        }),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(config),
            },
        )),
        ..HttpProtocolOptions::default()
    })
}
