//! Renders zone egress routes to external services (mesh-traffic §4.4). The egress terminates mesh
//! mTLS, applies the mesh's permissions and rate limits for the service, and connects upstream as
//! the ExternalService specifies.

use std::sync::Arc;

use torii_index::{EgressMesh, OutboundView, Protocol, ZoneProxy};
use torii_ir::Diagnostics;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::MatchedPolicies;
use torii_translate::policy::enforcement::select_for_external;
use torii_translate::policy::inbound::InboundTraffic;
use torii_translate::policy::permission::{Authorization, Authorizer};
use torii_translate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use torii_translate::upstream::cluster::{ClusterSpec, translate};
use torii_translate::upstream::policies::PolicySource;

use crate::ingress::listener::{name, sni_match};
use crate::sidecar::inbound::listener::filter;
use crate::sidecar::inbound::model::{InboundWorkload, ServedInbound};
use crate::sidecar::inbound::rules::InboundPolicies;
use crate::sidecar::inbound::{rbac, rules};
use torii_render::XdsResource;
use torii_render::tls::context;
use torii_render::wire;

/// The filter chain and cluster for one external destination.
#[derive(Debug)]
pub(crate) struct EgressRoute {
    pub(crate) chain: FilterChain,
    pub(crate) cluster: XdsResource,
    /// Names of the SDS secrets that the chain references.
    pub(crate) secrets: Vec<Arc<str>>,
}

/// An external destination, and its names at the egress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EgressDestination<'a> {
    pub(crate) tags: &'a Tags,
    /// The SNI that sidecars send for it.
    pub(crate) server_name: &'a str,
    pub(crate) cluster: &'a str,
}

/// Builds the route to the ExternalServices with the tags of `target`. Returns `None` if none has
/// these tags, or if none can be reached as configured, which is reported in the diagnostics.
pub(crate) fn build_egress_route(
    proxy: &ZoneProxy,
    system_ca: Option<&str>,
    mesh: &EgressMesh,
    client: &OutboundView,
    target: EgressDestination<'_>,
    report: &mut Diagnostics,
) -> Option<EgressRoute> {
    let EgressDestination {
        tags: destination,
        server_name,
        cluster,
    } = target;
    let matched =
        ServiceInfo::lookup(&client.upstreams, destination).matching_externals(destination);
    let tags = &Tags::from(&matched.first()?.tags);
    let protocol = backend::external_protocol(&matched).unwrap_or(Protocol::Tcp);
    let service = destination.get(SERVICE)?;
    let spec = ClusterSpec {
        name: cluster,
        destination,
        info: DestinationInfo {
            kind: UpstreamKind::External,
            protocol,
        },
        http: protocol.is_http(),
        policy_source: PolicySource::Egress(client),
    };
    let (translated, _) = translate(&client.upstreams, spec, report)?;
    let inbound = ServedInbound {
        listener: name(proxy),
        address: &proxy.address,
        port: proxy.port,
        transparent: false,
        cluster: cluster.to_owned(),
        workload: InboundWorkload {
            address: &proxy.address,
            port: proxy.port,
            protocol,
        },
        external: true,
        service,
        tags,
        probe: None,
    };
    let view = &mesh.sidecar;
    // As in Kuma, MeshRateLimits and MeshFaultInjections do not select a MeshExternalService.
    let selected = if client.upstreams.backends.contains_key(service.as_str()) {
        MatchedPolicies::default()
    } else {
        select_for_external(&view.matched, tags)
    };
    let mut rules = rules::rules(view, &inbound, &selected, report);
    rules.traffic = InboundTraffic::for_egress(client, destination);
    // Every matching ExternalService must allow the client, because the load balancer may pick any
    // of them.
    let authorizer = Authorizer::new(&view.mesh, &view.access, view.policies());
    let mut problems = Vec::new();
    let authorizations = matched.iter().map(|external| {
        authorizer.external(
            &client.upstreams,
            &Tags::from(&external.tags),
            &view.matched,
            &mut problems,
        )
    });
    let filters = authorized_filters(&view.mesh.name, authorizations, &inbound, rules);
    for problem in problems {
        problem.report(&inbound.listener, report);
    }
    let tls = context::downstream_mesh(&view.mesh.name, None);
    let chain = FilterChain {
        filter_chain_match: sni_match(&[server_name.to_owned()]),
        filters,
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS),
        ..FilterChain::default()
    };
    Some(EgressRoute {
        chain,
        cluster: crate::system_ca::render_cluster(cluster, &translated, system_ca, report)?,
        secrets: tls.secrets,
    })
}

/// Builds the network filters of a chain whose clients must pass all `authorizations`. Only the
/// first one can answer with 403; the others close the connection.
fn authorized_filters<'a>(
    mesh: &str,
    authorizations: impl Iterator<Item = Authorization<'a>>,
    inbound: &ServedInbound<'_>,
    mut rules: InboundPolicies,
) -> Vec<Filter> {
    let mut filters = Vec::new();
    for authorization in authorizations {
        if matches!(authorization, Authorization::Rules(_)) && inbound.workload.protocol.is_http() {
            let config = rbac::route_config(mesh, &authorization, false);
            rules.authorizes_requests = true;
            if *rules.access.get_or_insert_with(|| config.clone()) == config {
                continue;
            }
        }
        filters.extend(rbac::filter(mesh, &inbound.cluster, &authorization));
    }
    filters.dedup();
    filters.extend(rules.connection_rate.clone());
    filters.push(filter(inbound, &rules));
    filters
}
