//! Describes a sidecar's inbound to the policies that apply to it, and applies the `rules` and `from`
//! of MeshTimeout and MeshCircuitBreaker.

use std::cmp::Reverse;

use torii_index::{OutboundView, Protocol, SidecarView};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Sourced};
use torii_proto::kuma::mesh::v1alpha1::Selector;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{MeshLoadBalancingStrategy, MeshTimeout};
use torii_resource::policy::{ConnectionPolicy, Policy, all_for_inbound};
use torii_resource::tags::Tags;
use torii_resource::targetref::{
    Destination, MatchedPolicies, Merged, SpiffeIdMatch, SpiffeIdMatchType,
};

use crate::policy::{InvalidField, circuit_breaker, load_balancer, timeout};

/// An inbound of a sidecar, or the filter chain of an external service at a zone egress.
#[derive(Clone, Copy, Debug)]
pub struct InboundContext<'a> {
    /// The proxy, with the source/destination policies of its mesh.
    pub view: &'a SidecarView,
    /// The tags of the inbound or the external service.
    pub tags: &'a Tags,
    /// The targetRef policies that select it.
    pub matched: &'a MatchedPolicies,
    /// Whether it belongs to a zone egress.
    pub is_external: bool,
    /// The name of the listener, for diagnostics.
    pub xds_name: &'a str,
}

/// The value of a source/destination policy, which applies only to the requests of its sources.
#[derive(Debug)]
pub struct ForSources<'a, T> {
    /// The clients, any of which may match. Never empty.
    pub sources: &'a [Selector],
    /// The translated policy.
    pub value: T,
}

impl<'a> InboundContext<'a> {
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
    ) -> Vec<ForSources<'a, T>> {
        let mut translated = Vec::new();
        for &policy in policies {
            let sources = K::sources(&policy.spec);
            if sources.is_empty() {
                continue;
            }
            match translate(policy) {
                Ok(value) => translated.extend(value.map(|value| ForSources { sources, value })),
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

/// The settings of an inbound. Whatever is `None` keeps its default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InboundTraffic {
    /// Timeouts of the connections to the application.
    pub upstream: Option<ir::Timeouts>,
    /// Idle timeout of a TCP connection.
    pub tcp_idle: Option<Sourced<Duration>>,
    /// Timeout from the first byte of a request to the end of its headers. Never zero.
    pub request_headers: Option<Sourced<Duration>>,
    /// The timeouts and the hash of requests.
    pub requests: ir::TrafficPolicy,
    /// Overrides of the timeouts in `requests`. The first entry that matches a client applies.
    pub by_client: Vec<ClientRequestTimeouts>,
    /// Limits and outlier detection toward the application.
    pub circuit_breaker: Option<ir::CircuitBreaker>,
}

/// The timeouts of the requests from some clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRequestTimeouts {
    /// The identity of the clients.
    pub client: SpiffeIdMatch,
    /// Timeout from the end of a request to the end of its response.
    pub request: Option<Sourced<Duration>>,
    /// Idle timeout of a request.
    pub stream_idle: Option<Sourced<Duration>>,
}

impl InboundTraffic {
    /// Resolves the policies that select an inbound with this protocol. `defaults` are the timeouts
    /// of its cluster without a policy.
    pub fn for_sidecar(
        matched: &MatchedPolicies,
        protocol: Protocol,
        defaults: ir::Timeouts,
    ) -> Self {
        let mut traffic = Self {
            by_client: by_client(matched),
            circuit_breaker: circuit_breaker::for_inbound(matched),
            ..Self::default()
        };
        if let Some(merged) = matched.inbound::<MeshTimeout>() {
            let timeouts = timeout::for_inbound(merged, protocol, defaults);
            traffic.upstream = Some(timeouts.upstream);
            traffic.tcp_idle = timeouts.tcp_idle;
            traffic.request_headers = timeouts.request_headers;
            traffic.requests.request_timeout = timeouts.requests.request;
            traffic.requests.stream_idle_timeout = timeouts.requests.stream_idle;
        }
        traffic
    }

    /// Resolves the policies of a zone egress's filter chain for an external destination. Only the
    /// hash policies of a MeshExternalService apply there.
    pub fn for_egress(client: &OutboundView, destination: &Tags) -> Self {
        let mut traffic = Self::default();
        if let destination @ Destination::Resource { .. } =
            client.upstreams.destination(destination)
        {
            let strategy = client
                .matched
                .to::<MeshLoadBalancingStrategy>(destination, &[]);
            traffic.requests.hash = strategy
                .as_ref()
                .and_then(load_balancer::mesh::request_hash);
        }
        traffic
    }
}

/// Returns one entry per SPIFFE ID condition, most specific first. Each also has the values of the
/// prefixes that cover it.
fn by_client(matched: &MatchedPolicies) -> Vec<ClientRequestTimeouts> {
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
            client: client.clone(),
            request: timeouts.request,
            stream_idle: timeouts.stream_idle,
        })
    });
    entries.collect()
}
