//! Connects a proxy to the agent that holds its on-demand certificates, or leaves out what needs them.

use std::borrow::Cow;
use std::sync::Arc;

use torii_ir::name::CERTIFICATE_CLUSTER;
use torii_ir::{self as ir, AgentTelemetry, DiagnosticLocation, Diagnostics};
use torii_render::tls::on_demand;
use torii_render::{TypeUrl, XdsSnapshot};

use crate::gateway::SharedResources;

const NO_AGENT: &str = "handshakes fail, because tls.certificateLoading: OnDemand needs a data plane agent that serves certificates: run the proxy with `torii dp run` of the zone's version";

/// Returns the gateway without the filter chains that `agent` cannot serve.
pub(super) fn servable<'a>(
    shared: &'a SharedResources,
    agent: &AgentTelemetry,
) -> Cow<'a, ir::Gateway> {
    let mut gateway = Cow::Borrowed(shared.gateway());
    if !gateway.on_demand_certificates.is_empty() && !agent.serves_certificates {
        for listener in Arc::make_mut(&mut gateway.to_mut().listeners) {
            listener.chains.retain(|chain| !chain.is_on_demand());
        }
    }
    gateway
}

/// Adds the cluster of the agent if there are on-demand certificates. If it cannot serve them, removes
/// them and reports the policy and each affected listener and route.
pub(super) fn connect(
    shared: &SharedResources,
    agent: &AgentTelemetry,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let gateway = shared.gateway();
    if gateway.on_demand_certificates.is_empty() {
        return;
    }
    if agent.serves_certificates {
        // Only the agent that `explain` and `translate` assume has no socket.
        let socket = agent.policy_socket.as_deref().unwrap_or("policy.sock");
        snapshot.upsert(TypeUrl::Cluster, on_demand::cluster(socket));
        return;
    }
    snapshot.copy_type_from(TypeUrl::Certificate, &XdsSnapshot::new());
    let mut sources: Vec<&ir::Source> = Vec::new();
    for chain in gateway.listeners.iter().flat_map(|port| &port.chains) {
        if chain.is_on_demand()
            && let ir::Traffic::Http { route_table } = &chain.traffic
            && let Some(table) = gateway.route_tables.get(route_table)
        {
            sources.extend(chain.client.sources());
            for host in table.all_hosts() {
                sources.push(&host.source);
                sources.extend(host.routes.iter().map(|route| &route.source));
            }
        }
    }
    for source in sources {
        let location = DiagnosticLocation {
            xds_name: CERTIFICATE_CLUSTER,
            resource: &source.resource.key(),
        };
        report.error(location, &*source.field, NO_AGENT);
    }
}
