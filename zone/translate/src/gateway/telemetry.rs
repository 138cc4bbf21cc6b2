//! Applies a gateway's MeshAccessLogs, MeshTraces and MeshMetrics to one of its proxies
//! (targetref §4.7-§4.9).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{GatewayGroupView, OtlpBackends};
use torii_ir::{self as ir, Diagnostics, DownstreamTls, Traffic};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{MeshAccessLog, MeshMetric, MeshTrace};
use torii_resource::targetref::MatchedPolicies;

use crate::kuma::listener;
use crate::policy::telemetry::TelemetryProxy;
use crate::policy::{access_log, metrics, tracing};

const KINDS: [&str; 3] = [
    MeshAccessLog::DESCRIPTOR.name,
    MeshTrace::DESCRIPTOR.name,
    MeshMetric::DESCRIPTOR.name,
];

/// The telemetry policies of a gateway group.
#[derive(Debug, Default, PartialEq)]
pub(super) struct GatewayTelemetry {
    pub(super) zone: Arc<str>,
    pub(super) backends: OtlpBackends,
    /// The policies that select any listener.
    matched: MatchedPolicies,
    /// Whether each filter chain serves HTTP, and its policies, by [`ir::Chain::log_key`].
    chains: BTreeMap<String, (bool, MatchedPolicies)>,
}

impl GatewayTelemetry {
    pub(super) fn new(view: &GatewayGroupView, listeners: &[ir::Listener]) -> Self {
        let matched = view.matched.filter(|policy| KINDS.contains(&policy.kind));
        let mut chains = BTreeMap::new();
        let ports = if matched.is_empty() { &[] } else { listeners };
        for port in ports {
            for chain in &port.chains {
                // Without SNI, all listeners of the port share the chain and therefore its logs.
                let has_sni = matches!(
                    chain.tls,
                    DownstreamTls::Passthrough | DownstreamTls::Terminate(_)
                );
                let of_chain = view.listeners.iter().filter(|listener| {
                    listener.spec.port == port.port
                        && (!has_sni
                            || listener::source(&chain.source.resource, listener) == chain.source)
                });
                let api = view
                    .api
                    .as_ref()
                    .map(|api| api.policies_of_chain(&chain.source));
                let policies = of_chain.map(|listener| &listener.policies).chain(&api);
                let logs =
                    policies.flat_map(|policies| policies.matched.of_kind::<MeshAccessLog>());
                let logs = matched.filter(|policy| logs.clone().any(|log| log.key == policy.key));
                let is_http = matches!(chain.traffic, Traffic::Http { .. });
                chains.insert(chain.log_key(), (is_http, logs));
            }
        }
        Self {
            zone: view.upstreams.zone.clone(),
            backends: view.otlp_backends.clone(),
            matched,
            chains,
        }
    }

    /// Adds the logs, the tracing, the collectors and the metrics ports to `node`. `trace` is the
    /// backend of the gateway's TrafficTrace.
    pub(super) fn apply(
        &self,
        proxy: &TelemetryProxy<'_>,
        trace: Option<&TracingBackend>,
        node: &mut ir::Proxy,
        report: &mut Diagnostics,
    ) {
        for (field, (is_http, matched)) in &self.chains {
            let logs = access_log::for_gateway_chain(proxy, matched, *is_http, report);
            if !logs.is_empty() {
                node.chain_logs.insert(field.clone(), logs);
            }
        }
        for collector in access_log::mesh::collectors(proxy, &self.matched) {
            let mut used = node
                .chain_logs
                .values()
                .flatten()
                .filter_map(ir::AccessLog::cluster);
            if used.any(|cluster| *cluster == collector.cluster)
                && node
                    .collectors
                    .iter()
                    .all(|other| other.cluster != collector.cluster)
            {
                node.collectors.push(collector);
            }
        }
        let (tracing, collector) = tracing::for_gateway(proxy, &self.matched, trace, report);
        node.tracing = tracing;
        node.collectors.extend(collector);
        node.metrics = metrics::listeners(proxy, &self.matched, &[], report);
    }
}
