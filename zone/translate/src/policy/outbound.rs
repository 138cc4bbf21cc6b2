//! Resolves the timeouts, retries and hash policies of a sidecar's outbound and of its rules.

use std::sync::Arc;

use torii_index::Protocol;
use torii_ir::{self as ir, Diagnostics, Duration, Sourced};
use torii_resource::kinds::MeshLoadBalancingStrategy;

use crate::outbound::{OutboundResolver, OutboundTarget, ServedOutbound};
use crate::policy::context::{PolicyContext, PolicyScope, PolicyTarget};
use crate::policy::load_balancer::locality;
use crate::policy::{retry, route, timeout};

/// The settings of an outbound's listener, which its own service selects.
pub(crate) struct OutboundTraffic {
    /// The settings of the requests that match no rule.
    pub(crate) requests: Arc<ir::TrafficPolicy>,
    /// The settings of each rule.
    pub(crate) rules: Vec<Arc<ir::TrafficPolicy>>,
    /// Idle timeout of the application's HTTP connections. A MeshTimeout does not change it, because
    /// that would drain the listener.
    pub(crate) http_idle: Sourced<Duration>,
    /// Timeout from the first byte of a request to the end of its headers. Never zero.
    pub(crate) request_headers: Option<Sourced<Duration>>,
    /// Idle timeout of a TCP connection.
    pub(crate) tcp_idle: Sourced<Duration>,
    /// Maximum number of attempts to open a TCP connection.
    pub(crate) max_connect_attempts: Option<Sourced<u32>>,
}

impl OutboundTraffic {
    /// Resolves the settings of an outbound that uses `protocol`.
    pub(crate) fn resolve(
        resolver: &OutboundResolver<'_>,
        outbound: ServedOutbound<'_>,
        target: &OutboundTarget,
        protocol: Protocol,
        report: &mut Diagnostics,
    ) -> Self {
        let policies = resolver.policies;
        let client = resolver.policies.client;
        let zone_failover = target.destinations().any(|weighted| {
            let Some((upstream, _)) = resolver.destination_info(weighted) else {
                return false;
            };
            let destination = upstream.destination(&weighted.destination);
            let strategy = client
                .matched
                .to::<MeshLoadBalancingStrategy>(destination, &[]);
            locality::needs_zone_failover(
                strategy.as_ref(),
                destination,
                upstream.prefers_local_zone(),
            )
        });
        let context = PolicyContext {
            scope: PolicyScope::Outbound {
                policies,
                service: outbound.service,
                zone_failover,
            },
            backends: &[PolicyTarget {
                destination: outbound.tags,
                protocol,
                service: client.upstreams.destination(outbound.tags),
            }],
            routes: &[],
            rule: None,
            xds_name: &outbound.listener_name(),
        };
        let requests = Arc::new(route::translate(&context, report));
        let rules = target
            .rules
            .iter()
            .map(|rule| match &rule.routes[..] {
                [] => requests.clone(),
                routes => Arc::new(route::translate(
                    &PolicyContext { routes, ..context },
                    report,
                )),
            })
            .collect();
        let timeouts = timeout::for_outbound(&context, report);
        Self {
            requests,
            rules,
            http_idle: timeouts.http_idle,
            request_headers: timeouts.request_headers,
            tcp_idle: timeouts.tcp_idle,
            max_connect_attempts: retry::for_outbound(&context, report),
        }
    }
}
