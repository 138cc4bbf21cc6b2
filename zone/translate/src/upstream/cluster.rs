//! Translates a destination into a cluster. There is one per combination of destination and
//! listener tags (gateway-xds §4.1-§4.9).

use std::net::IpAddr;

use torii_index::{Protocol, UpstreamView};
use torii_ir::name::trim_trailing_dot;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef, Upstream};
use torii_resource::kinds::Mesh;
use torii_resource::tags::{SERVICE, Tags};

use crate::policy::context::{ClusterContext, PolicyTarget};
use crate::policy::load_balancer::locality;
use crate::policy::{circuit_breaker, health_check, load_balancer, timeout, tls};
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::policies::PolicySource;
use crate::upstream::{external, name, resolve, service_backend, sni};

/// Service name in the identity of a zone egress.
const ZONE_EGRESS: &str = "zone-egress";

/// The inputs for translating a cluster that a route references.
#[derive(Clone, Copy, Debug)]
pub struct ClusterSpec<'a> {
    /// Name of the cluster.
    pub name: &'a str,
    /// The tags that select the endpoints, including the service.
    pub destination: &'a Tags,
    /// How the destination is reached.
    pub info: DestinationInfo,
    /// Whether any HTTP route references the cluster. If not, only TCP routes do.
    pub http: bool,
    /// The policies of the traffic's source.
    pub policy_source: PolicySource<'a>,
}

/// Translates a cluster and, if it is in the mesh, its endpoints. Reports an error and returns
/// `None` if the cluster cannot be served.
pub fn translate(
    view: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut Diagnostics,
) -> Option<(ir::Cluster, Option<ir::Endpoints>)> {
    let ClusterSpec {
        name,
        destination,
        info,
        ..
    } = spec;
    let (upstream, endpoints) = match info.kind {
        UpstreamKind::Mesh | UpstreamKind::Egress => (
            mesh_upstream(view, spec, report)?,
            Some(endpoints(
                view,
                name,
                destination,
                info.kind,
                spec.policy_source,
                report,
            )),
        ),
        UpstreamKind::External => (external::upstream(view, name, destination, report)?, None),
    };
    Some((with_policies(view, spec, upstream, report), endpoints))
}

/// Translates the endpoints of a cluster in the mesh, given its name and destination.
pub fn endpoints(
    view: &UpstreamView,
    cluster: &str,
    destination: &Tags,
    kind: UpstreamKind,
    source: PolicySource<'_>,
    report: &mut Diagnostics,
) -> ir::Endpoints {
    let mut endpoints = resolve::endpoints(view, cluster, destination, kind, report);
    locality::apply_localities(&mut endpoints, view, destination, source, report);
    endpoints
}

/// Translates a cluster that connects to the pod that the application addressed. There is no choice
/// of endpoints, so health checks and load balancing do not apply.
pub fn translate_for_pod(
    view: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut Diagnostics,
) -> Option<ir::Cluster> {
    let upstream = mesh_upstream(view, spec, report)?;
    Some(ir::Cluster {
        health_check: None,
        balancer: None,
        weighs_localities: false,
        balancer_sources: Vec::new(),
        ..with_policies(view, spec, upstream, &mut Diagnostics::default())
    })
}

/// Builds a cluster with the timeouts, limits, health check and load balancer of its policies.
pub(crate) fn with_policies(
    view: &UpstreamView,
    spec: ClusterSpec<'_>,
    upstream: Upstream,
    report: &mut Diagnostics,
) -> ir::Cluster {
    let ClusterSpec {
        destination,
        info,
        policy_source,
        ..
    } = spec;
    let protocol = if spec.http {
        info.protocol
    } else {
        Protocol::Tcp
    };
    let hostname = common_hostname(&upstream).map(str::to_owned);
    let context = ClusterContext {
        source: policy_source,
        target: PolicyTarget {
            destination,
            protocol,
            service: view.destination(destination),
        },
        http: spec.http,
        hostname: hostname.as_deref(),
    };
    let mut cluster = ir::Cluster {
        service: name::service(destination).unwrap_or_default().to_owned(),
        tags: destination
            .iter()
            .filter(|(key, _)| *key != SERVICE)
            .collect(),
        protocol: ir_protocol(protocol),
        timeouts: timeout::for_cluster(&context),
        detects_dead_peers: false,
        passes_trailers: false,
        circuit_breaker: circuit_breaker::for_cluster(&context),
        health_check: health_check::for_cluster(&context, spec.name, report).map(Box::new),
        balancer: None,
        weighs_localities: false,
        balancer_sources: Vec::new(),
        upstream,
    };
    load_balancer::apply_to_cluster(&context, &mut cluster);
    cluster
}

/// Kafka is proxied as plain TCP, because its filter exists only in Envoy's contrib builds and other
/// builds would reject the listener (DEVIATE, mesh-traffic §2.1).
pub(crate) fn ir_protocol(protocol: Protocol) -> ir::Protocol {
    match protocol {
        Protocol::Http => ir::Protocol::Http1,
        Protocol::Http2 | Protocol::Grpc => ir::Protocol::Http2,
        Protocol::Tcp | Protocol::Kafka => ir::Protocol::Tcp,
    }
}

/// Returns how to connect to the proxies of a destination, or reports why that is impossible.
pub(crate) fn mesh_upstream(
    view: &UpstreamView,
    spec: ClusterSpec<'_>,
    report: &mut Diagnostics,
) -> Option<Upstream> {
    let through_egress = spec.info.kind == UpstreamKind::Egress;
    let mut tls = None;
    if view.mesh.mtls().is_some() {
        let mesh = &view.mesh.name;
        let source = ResourceRef::of::<Mesh>("", mesh.clone()).field("mtls");
        let service = name::service(spec.destination).unwrap_or_default();
        let backend = view.backends.get(service);
        let sni = match backend {
            Some(backend) => Ok(sni::backend_sni(mesh, &backend.port)),
            None => sni::sni(service, spec.destination, mesh),
        };
        let sni = sni.inspect_err(|reason| {
            let location = DiagnosticLocation {
                xds_name: spec.name,
                resource: &source.resource.key(),
            };
            report.error(location, "mtls", reason);
        });
        let exact = |peer| vec![ir::SanMatch::Exact(format!("spiffe://{mesh}/{peer}"))];
        let peer_ids = match backend {
            _ if through_egress => exact(ZONE_EGRESS),
            Some(backend) => service_backend::peer_ids(mesh, backend),
            None => exact(service),
        };
        tls = Some(ir::MeshTls {
            sni: sni.ok()?,
            source,
            own_mesh: view.own_mesh.clone(),
            peer_mesh: mesh.clone(),
            peer_ids,
            // MeshTLS does not apply to zone egresses.
            limits: if through_egress {
                None
            } else {
                tls::limits(spec.policy_source.matched())
            },
        });
    }
    let egress_host = through_egress.then(|| egress_host(view, spec.destination));
    Some(Upstream::Mesh {
        tls,
        egress_host: egress_host.flatten(),
    })
}

/// Returns the hostname that the egress sets as the Host header, which it does for an
/// ExternalService that uses HTTP and has a DNS name (gateway-xds §3.5).
fn egress_host(view: &UpstreamView, destination: &Tags) -> Option<String> {
    let matched = ServiceInfo::lookup(view, destination).matching_externals(destination);
    backend::external_protocol(&matched).filter(|protocol| protocol.is_http())?;
    let (host, _) = matched.first()?.host_and_port()?;
    dns_name(host).map(str::to_owned)
}

/// Returns the DNS name that all endpoints of an external cluster share. Its health checks send
/// that name, because external services recognize only their own hostnames.
fn common_hostname(upstream: &Upstream) -> Option<&str> {
    let Upstream::External { endpoints, .. } = upstream else {
        return None;
    };
    if endpoints.first()?.endpoint.is_unix_socket() {
        return Some("localhost");
    }
    let mut hosts = endpoints.iter().map(|external| &external.endpoint.host);
    let first = hosts.next()?;
    if hosts.any(|host| host != first) {
        return None;
    }
    dns_name(first)
}

/// Returns `host` without a trailing dot, unless it is an IP address.
fn dns_name(host: &str) -> Option<&str> {
    host.parse::<IpAddr>()
        .is_err()
        .then(|| trim_trailing_dot(host))
}

/// Returns a cluster that no policy applies to.
pub(crate) fn without_policies(
    name: &str,
    protocol: ir::Protocol,
    upstream: Upstream,
) -> ir::Cluster {
    let is_http = matches!(protocol, ir::Protocol::Http1 | ir::Protocol::Http2);
    ir::Cluster {
        service: name.to_owned(),
        tags: torii_resource::CompactMap::default(),
        protocol,
        upstream,
        timeouts: timeout::legacy::Timeouts::for_gateway(
            &[],
            if is_http {
                Protocol::Http
            } else {
                Protocol::Tcp
            },
        )
        .upstream,
        detects_dead_peers: false,
        passes_trailers: false,
        circuit_breaker: circuit_breaker::legacy::translate(&[]),
        health_check: None,
        balancer: None,
        weighs_localities: false,
        balancer_sources: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use torii_index::ListenerPolicies;

    use super::*;
    use crate::testing::{gateway_view, mtls_mesh};

    /// Translates version 1 of a service in a mesh with mTLS, for an HTTP route.
    fn translated(service: &str, kind: UpstreamKind, protocol: Protocol) -> Option<ir::Cluster> {
        let view = gateway_view("{port: 80, protocol: HTTP}", [mtls_mesh("m")]);
        let spec = ClusterSpec {
            name: "cluster",
            destination: &Tags::from([
                (SERVICE.to_owned(), service.to_owned()),
                ("version".to_owned(), "1".to_owned()),
            ]),
            info: DestinationInfo { kind, protocol },
            http: true,
            policy_source: PolicySource::Listener(&ListenerPolicies::default(), &view.tags),
        };
        let mut report = Diagnostics::default();
        let cluster = translate(&view.upstreams, spec, &mut report);
        assert_eq!(report.is_clean(), cluster.is_some());
        cluster.map(|(cluster, _)| cluster)
    }

    #[test]
    fn peer_is_service_or_zone_egress() {
        for (kind, peer) in [
            (UpstreamKind::Mesh, "spiffe://m/echo"),
            (UpstreamKind::Egress, "spiffe://m/zone-egress"),
        ] {
            let cluster = translated("echo", kind, Protocol::Http).unwrap();
            let Upstream::Mesh { tls: Some(tls), .. } = &cluster.upstream else {
                panic!("{cluster:?}");
            };
            assert_eq!(tls.peer_ids, [ir::SanMatch::Exact(peer.to_owned())]);
            assert_eq!(tls.sni, "echo{mesh=m,version=1}");
            assert_eq!((&*tls.own_mesh, &*tls.peer_mesh), ("m", "m"));
        }
    }

    #[test]
    fn cluster_with_overlong_sni_is_not_served() {
        assert_eq!(
            translated(&"a".repeat(250), UpstreamKind::Mesh, Protocol::Http),
            None
        );
    }

    #[test]
    fn grpc_uses_http2_and_kafka_uses_tcp() {
        for (protocol, expected) in [
            (Protocol::Http, ir::Protocol::Http1),
            (Protocol::Http2, ir::Protocol::Http2),
            (Protocol::Grpc, ir::Protocol::Http2),
            (Protocol::Tcp, ir::Protocol::Tcp),
            (Protocol::Kafka, ir::Protocol::Tcp),
        ] {
            let cluster = translated("echo", UpstreamKind::Mesh, protocol).unwrap();
            assert_eq!(cluster.protocol, expected, "{protocol:?}");
        }
    }
}
