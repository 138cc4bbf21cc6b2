//! Resolves the timeouts, retries and hash policies of a sidecar's outbound and of its rules.

use std::sync::Arc;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Sourced};
use torii_mesh::Protocol;
use torii_resource::kinds::{MeshLoadBalancingStrategy, MeshRetry, MeshTimeout, Retry, Timeout};
use torii_resource::targetref::{
    Destination, MatchedPolicies, Merged, TargetKind, TargetRefKind, TargetRefPolicy,
};

use crate::outbound::{OutboundResolver, OutboundTarget, ServedOutbound};
use crate::policy::load_balancer::locality;
use crate::policy::timeout::legacy::Timeouts;
use crate::policy::{load_balancer, retry, timeout};

/// The settings of an outbound's listener, which its own service selects.
#[derive(Clone, Debug, PartialEq)]
pub struct OutboundTraffic {
    /// The settings of the requests whose rule has none of its own.
    pub requests: ir::TrafficPolicy,
    /// Idle timeout of the application's HTTP connections. A MeshTimeout does not change it, because
    /// that would drain the listener.
    pub http_idle: Sourced<Duration>,
    /// Timeout from the first byte of a request to the end of its headers. Never zero.
    pub request_headers: Option<Sourced<Duration>>,
    /// Idle timeout of a TCP connection.
    pub tcp_idle: Sourced<Duration>,
    /// Maximum number of attempts to open a TCP connection.
    pub max_connect_attempts: Option<Sourced<u32>>,
}

impl OutboundTraffic {
    /// Resolves the settings of an outbound that uses `protocol`, and stores those of each rule in
    /// `target` where they differ.
    pub fn resolve(
        resolver: &OutboundResolver<'_>,
        outbound: ServedOutbound<'_>,
        target: &mut OutboundTarget<'_>,
        protocol: Protocol,
        report: &mut Diagnostics,
    ) -> Self {
        let (policies, client) = (resolver.policies, resolver.policies.client);
        let (matched, destination) = (&client.matched, client.upstreams.destination(outbound.tags));
        let timeouts =
            Timeouts::for_sidecar(&policies.layers::<Timeout>(outbound.service), protocol);
        let retries = policies.layers::<Retry>(outbound.service);
        let zone_failover = target.destinations().any(|weighted| {
            let Some((upstream, _)) = resolver.destination_info(weighted) else {
                return false;
            };
            let destination = upstream.destination(&weighted.destination);
            let strategy = matched.to::<MeshLoadBalancingStrategy>(destination, &[]);
            locality::needs_zone_failover(
                strategy.as_ref(),
                destination,
                upstream.prefers_local_zone(),
            )
        });
        let mut for_rule = |routes: &[Arc<TargetRefPolicy>]| {
            let rule = RulePolicies {
                matched,
                outbound,
                destination,
                routes,
            };
            let strategy = rule.merge::<MeshLoadBalancingStrategy>(report);
            let mut traffic = ir::TrafficPolicy {
                request_timeout: Some(timeouts.request.clone()),
                stream_idle_timeout: Some(timeouts.stream_idle.clone()),
                retry: retry::legacy::for_route(&retries, protocol, zone_failover),
                hash: strategy
                    .as_ref()
                    .and_then(load_balancer::mesh::request_hash),
                ..ir::TrafficPolicy::default()
            };
            if let Some(merged) = rule.merge::<MeshTimeout>(report) {
                timeout::mesh::apply_to_route(&merged, &mut traffic);
            }
            let merged = rule.merge::<MeshRetry>(report);
            retry::mesh::apply(merged.as_ref(), protocol, zone_failover, &mut traffic.retry);
            timeout::report_shorter_idle_timeout(&traffic, &outbound.listener_name(), report);
            traffic
        };
        let requests = for_rule(&[]);
        for rule in target
            .rules
            .iter_mut()
            .filter(|rule| !rule.routes.is_empty())
        {
            rule.traffic = Some(for_rule(&rule.routes)).filter(|traffic| *traffic != requests);
        }
        let (tcp_idle, request_headers) = match matched.to::<MeshTimeout>(destination, &[]) {
            Some(merged) => timeout::mesh::for_sidecar_listener(&merged),
            None => (None, None),
        };
        let mut max_connect_attempts = retry::legacy::max_connect_attempts(&retries);
        retry::mesh::apply_to_tcp(
            matched.to::<MeshRetry>(destination, &[]).as_ref(),
            &mut max_connect_attempts,
        );
        Self {
            requests,
            http_idle: timeouts.upstream.idle,
            request_headers,
            tcp_idle: tcp_idle.unwrap_or(timeouts.tcp_idle),
            max_connect_attempts,
        }
    }
}

/// The policies for the requests that match one rule of an outbound.
struct RulePolicies<'a> {
    matched: &'a MatchedPolicies,
    outbound: ServedOutbound<'a>,
    destination: Destination<'a>,
    /// The MeshHTTPRoutes that the rule was merged from.
    routes: &'a [Arc<TargetRefPolicy>],
}

impl<'a> RulePolicies<'a> {
    /// Merges the items of kind `K`, and warns about those that name the route in the wrong place.
    /// Kuma looks for it in `to` for a stored service, and at the top level for a service tag.
    fn merge<K: TargetRefKind>(&self, report: &mut Diagnostics) -> Option<Merged<'a, K::Conf>> {
        let mut layers = self
            .matched
            .to_layers(K::DESCRIPTOR.name, self.destination, self.routes);
        layers.retain(|layer| {
            let (ignored, parent, fix) = match self.destination {
                Destination::Resource { .. } => (&layer.policy.target, "spec", "a stored service: name the MeshHTTPRoute in spec.to[].targetRef"),
                _ => (&layer.item.target_ref, &*layer.item.field, "a service tag: name the MeshHTTPRoute in spec.targetRef of a MeshTimeout or MeshRetry, or use MeshServices"),
            };
            if ignored.kind != TargetKind::MeshHTTPRoute {
                return true;
            }
            let location = DiagnosticLocation {
                xds_name: &self.outbound.listener_name(),
                resource: &layer.policy.key,
            };
            let reason = format!("has no effect on requests to '{}', which is {fix}", self.outbound.service);
            report.note(location, format!("{parent}.targetRef"), reason);
            false
        });
        Merged::new(layers)
    }
}
