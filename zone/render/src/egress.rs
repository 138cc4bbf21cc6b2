//! Services outside, for proxies of a mesh that go there through the zone's egress (mesh-traffic §4.4): mutual TLS of the mesh ends
//! here, permissions and limits are those that the mesh has for the service, and what goes out is as the ExternalService says.

use std::sync::Arc;

use torii_mesh::{EgressMesh, OutboundView, Protocol, ZoneProxy};
use torii_proto::envoy::config::listener::v3::FilterChain;
use torii_resource::policy;
use torii_resource::tags::{SERVICE, Tags};

use crate::diagnostics::RenderDiagnostics;
use crate::inbound::listener::filter;
use crate::inbound::model::{ServedInbound, Workload};
use crate::inbound::{rbac, rules};
use crate::ingress::listener::{asks_for, name};
use crate::resource::XdsResource;
use crate::tls::context;
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::{PolicySource, SidecarPolicies};
use crate::wire;

/// A way out of the mesh.
#[derive(Debug)]
pub(crate) struct EgressRoute {
    pub(crate) chain: FilterChain,
    pub(crate) cluster: XdsResource,
    /// Secrets that the chain asks for.
    pub(crate) secrets: Vec<Arc<str>>,
}

/// The way to the ExternalServices with these tags; none when no ExternalService has them, or none can be reached as it wants,
/// which is reported.
pub(crate) fn way_out(
    proxy: &ZoneProxy,
    (mesh, client): (&EgressMesh, &OutboundView),
    destination: &Tags,
    (server_name, cluster): (&str, &str),
    report: &mut RenderDiagnostics,
) -> Option<EgressRoute> {
    let matched = ServiceInfo::of(&client.reach, destination).matched(destination);
    let tags = &Tags::from(&matched.first()?.tags);
    let protocol = backend::spoken_outside(&matched).unwrap_or(Protocol::Tcp);
    let service = destination.get(SERVICE)?;
    let wanted = ClusterSpec {
        name: cluster,
        destination,
        facts: DestinationInfo {
            way: UpstreamKind::External,
            protocol,
        },
        http: protocol.is_http(),
        governing: PolicySource::Outbound {
            policies: SidecarPolicies { client, proxy: &[] },
            service,
            balancer: None,
        },
    };
    let built = cluster::build(&client.reach, wanted, report)?;
    let inbound = ServedInbound {
        listener: name(proxy),
        address: &proxy.address,
        port: proxy.port,
        transparent: false,
        cluster: cluster.to_owned(),
        workload: Workload {
            address: &proxy.address,
            port: proxy.port,
            protocol,
        },
        outside: true,
        service,
        tags,
        probe: None,
    };
    let rules = rules::rules(&mesh.own, None, &inbound, report);
    // All that are behind the name have to let a client through: nobody can tell which of them he gets.
    let mut filters: Vec<_> = matched
        .iter()
        .map(|one| policy::for_inbound(mesh.own.policies(), &one.tags))
        .map(|permission| rbac::filter(&mesh.own.mesh.name, cluster, permission))
        .collect();
    filters.dedup();
    filters.push(filter(&inbound, &rules));
    let tls = context::downstream_mesh(&mesh.own.mesh.name);
    let chain = FilterChain {
        filter_chain_match: asks_for(&[server_name.to_owned()]),
        filters,
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_MILLIS),
        ..FilterChain::default()
    };
    Some(EgressRoute {
        chain,
        cluster: built.cluster,
        secrets: tls.secrets,
    })
}
