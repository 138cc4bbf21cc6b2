//! Describes an inbound to the policies that apply to it.

use std::cmp::Reverse;

use torii_index::{Protocol, SidecarView};
use torii_ir::{
    self as ir, ClientRequestTimeouts, DiagnosticLocation, Diagnostics, Duration, Sourced,
    SpiffeIdPattern,
};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshTimeout;
use torii_resource::policy::{ConnectionPolicy, Policy, all_for_inbound};
use torii_resource::tags::Tags;
use torii_resource::targetref::{MatchedPolicies, Merged, SpiffeIdMatchType};

use crate::policy::{InvalidField, fault_injection, rate_limit, timeout};
use crate::upstream::cluster::ir_protocol;

/// Timeout for connecting to the application without a MeshTimeout (policies §7.2).
const CONNECT_TIMEOUT: Duration = Duration::from_millis(10_000);

/// An inbound of a sidecar, or the filter chain of an external service at a zone egress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InboundContext<'a> {
    /// The proxy, with the source/destination policies of its mesh.
    pub(crate) view: &'a SidecarView,
    /// The tags of the inbound or the external service.
    pub(crate) tags: &'a Tags,
    /// The targetRef policies that select it.
    pub(crate) matched: &'a MatchedPolicies,
    /// Whether it belongs to a zone egress.
    pub(crate) is_external: bool,
    /// The name of the listener, for diagnostics.
    pub(crate) xds_name: &'a str,
}

impl<'a> InboundContext<'a> {
    /// Returns a chain with the rate limits and faults, which accepts every client and has default
    /// timeouts. A policy that Envoy would reject is reported and omitted.
    pub(crate) fn chain(
        &self,
        service: &str,
        cluster: &str,
        protocol: Protocol,
        report: &mut Diagnostics,
    ) -> ir::InboundChain {
        let (rate_limits, connection_rate) = rate_limit::for_inbound(self, report);
        ir::InboundChain {
            mesh: self.view.mesh.name.clone(),
            service: service.to_owned(),
            cluster: cluster.to_owned(),
            protocol: ir_protocol(protocol),
            grpc: protocol == Protocol::Grpc,
            external: self.is_external,
            connection_permissions: Vec::new(),
            request_permission: None,
            authorizes_requests: false,
            connection_rate,
            rate_limits,
            faults: fault_injection::for_inbound(self, report),
            tcp_idle_timeout: Sourced {
                value: ir::InboundChain::IDLE_TIMEOUT,
                source: None,
            },
            request_headers_timeout: None,
            requests: ir::TrafficPolicy::default(),
            client_timeouts: Vec::new(),
            logs: Vec::new(),
            tracing: None,
        }
    }

    /// Returns the source/destination policies of kind `K` for the inbound, strongest first.
    pub(super) fn select<K: ConnectionPolicy>(&self) -> Vec<&'a Policy<K>> {
        all_for_inbound(self.view.policies(), self.tags)
    }

    /// Translates source/destination policies. One that Envoy would reject is reported and omitted.
    pub(super) fn translate_all<K: ConnectionPolicy, T>(
        &self,
        policies: &[&'a Policy<K>],
        translate: fn(&Policy<K>) -> Result<Option<T>, InvalidField>,
        report: &mut Diagnostics,
    ) -> Vec<ir::ForClients<T>> {
        let mut translated = Vec::new();
        for &policy in policies {
            let sources = K::sources(&policy.spec);
            if sources.is_empty() {
                continue;
            }
            match translate(policy) {
                Ok(value) => translated.extend(value.map(|value| {
                    let selectors = sources.iter().map(|source| source.r#match.clone());
                    let clients = ir::Clients::Selectors(selectors.collect());
                    ir::ForClients { clients, value }
                })),
                Err(InvalidField { field, reason }) => {
                    let location = DiagnosticLocation {
                        xds_name: self.xds_name,
                        resource: &policy.key,
                    };
                    report.error(location, field, reason);
                }
            }
        }
        translated
    }
}

/// Sets the timeouts of `chain`, and returns those of the connections to the application.
pub(crate) fn apply_timeouts(
    matched: &MatchedPolicies,
    protocol: Protocol,
    chain: &mut ir::InboundChain,
) -> ir::Timeouts {
    let default = |value| Sourced {
        value,
        source: None,
    };
    let defaults = ir::Timeouts {
        connect: default(CONNECT_TIMEOUT),
        idle: default(ir::InboundChain::IDLE_TIMEOUT),
        max_stream: default(Duration::ZERO),
        max_connection: None,
    };
    chain.client_timeouts = client_timeouts(matched);
    let Some(merged) = matched.inbound::<MeshTimeout>() else {
        return defaults;
    };
    let timeouts = timeout::for_inbound(merged, protocol, defaults);
    if let Some(idle) = timeouts.tcp_idle {
        chain.tcp_idle_timeout = idle;
    }
    chain.request_headers_timeout = timeouts.request_headers;
    chain.requests.request_timeout = timeouts.requests.request;
    chain.requests.stream_idle_timeout = timeouts.requests.stream_idle;
    timeouts.upstream
}

/// Returns one entry per SPIFFE ID condition, most specific first. Each also has the values of the
/// prefixes that cover it.
fn client_timeouts(matched: &MatchedPolicies) -> Vec<ClientRequestTimeouts> {
    let layers = matched
        .inbound_layers(MeshTimeout::DESCRIPTOR.name)
        .into_iter();
    let conditional = layers.flat_map(|layer| {
        let conditions = layer
            .item
            .matches
            .iter()
            .filter(|conditions| conditions.sni.is_none());
        conditions.filter_map(move |conditions| Some((conditions.spiffe_id.as_ref()?, layer)))
    });
    let mut rules: Vec<_> = conditional.collect();
    rules.sort_by_key(|(id, _)| (Reverse(id.match_type), id.value.len(), &id.value));
    let mut clients: Vec<_> = rules.iter().rev().map(|(id, _)| *id).collect();
    clients.dedup();
    let entries = clients.into_iter().filter_map(|client| {
        let covering = rules.iter().filter(|(id, _)| match id.match_type {
            SpiffeIdMatchType::Exact => *id == client,
            SpiffeIdMatchType::Prefix => client.value.starts_with(&id.value),
        });
        let merged = Merged::new(covering.map(|(_, layer)| *layer).collect())?;
        let timeouts = timeout::for_inbound_clients(merged);
        Some(ClientRequestTimeouts {
            client: match client.match_type {
                SpiffeIdMatchType::Exact => SpiffeIdPattern::Exact(client.value.clone()),
                SpiffeIdMatchType::Prefix => SpiffeIdPattern::Prefix(client.value.clone()),
            },
            request: timeouts.request,
            stream_idle: timeouts.stream_idle,
        })
    });
    entries.collect()
}
