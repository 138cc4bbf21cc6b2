//! Corrects an explanation with what is actually in effect. The IR describes what a proxy should
//! do, which is not what happens if the proxy is down, a patch removes a route or a backend fails.

use torii_api_types::explain::{BackendProblem, GatewayRequest, RequestOutcome};
use torii_ir::{self as ir, Diagnostic};
use torii_resource::ResourceKey;

use crate::gateway::Reached;
use crate::{backend, certificate};

/// What a proxy sends traffic to.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    /// The name of the service.
    pub service: &'a str,
    /// The name of one of its clusters, which can have different health checks. `None` stands for any.
    pub cluster: Option<&'a str>,
}

impl<'a> Destination<'a> {
    /// Returns the destination of the cluster with this name.
    pub fn of_cluster(name: &'a str, cluster: &'a ir::Cluster) -> Self {
        Self {
            service: &cluster.service,
            cluster: Some(name),
        }
    }
}

/// Returns why the proxy's traffic to an endpoint fails, if it does.
pub type EndpointFailure<'a> = &'a dyn Fn(Destination<'_>, &ir::Endpoint) -> Option<String>;

/// Takes the stored keys of a gateway and a route, and returns the reason of the route's
/// `RequestsFailing` problem on that gateway, if it has one.
pub type RouteFailure<'a> = &'a dyn Fn(&ResourceKey, &ResourceKey) -> Option<String>;

/// Returns whether failover passes over an endpoint.
pub type PassedOver<'a> = &'a dyn Fn(Destination<'_>, &ir::Endpoint) -> bool;

/// What is known about a proxy beyond its IR. By default, nothing is.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "contains a closure")]
pub struct Observations<'a> {
    /// The current time in seconds since the Unix epoch, for the dates of certificates.
    pub now: Option<i64>,
    /// Whether health endpoints count all backends as healthy, because files rarely list endpoints.
    pub assumes_endpoints: bool,
    /// Why the proxy cannot be relied on at all, such as being disconnected.
    pub proxy_failure: Option<String>,
    /// The errors and warnings from rendering the proxy, which `torii status` lists too.
    pub diagnostics: Vec<Diagnostic>,
    /// The name of each xDS resource that Envoy rejected, and its error.
    pub rejections: Vec<(String, String)>,
    /// Reports failing endpoints.
    pub endpoint_failure: Option<EndpointFailure<'a>>,
    /// Reports routes whose requests mostly fail.
    pub route_failure: Option<RouteFailure<'a>>,
    /// Whether failover passes over an endpoint of a service that fails. `None` means that it always does.
    pub is_passed_over: Option<PassedOver<'a>>,
}

impl Observations<'_> {
    /// Corrects the outcome of a request that reached these nodes of `gateway`.
    pub(crate) fn apply(
        &self,
        gateway: &ir::Gateway,
        reached: &Reached<'_>,
        request: &GatewayRequest,
        outcome: &mut RequestOutcome,
    ) {
        if let Some((health, failure)) = reached.health.zip(self.endpoint_failure) {
            let reply = health.reply(gateway, |to, endpoint| failure(to, endpoint).is_some());
            *outcome = RequestOutcome::Answered(reply);
        }
        if self.assumes_endpoints
            && let Some(health) = reached.health
            && let Some(reply) = health.assumed_reply()
        {
            *outcome = RequestOutcome::Answered(reply);
        }
        if let Some(failure) = self.failure(gateway, reached, request) {
            *outcome = failure;
        }
        for (backend, trace) in reached.backends.iter().zip(outcome.backends_mut()) {
            let name = backend.target.cluster();
            let Some(cluster) = gateway.clusters.get(name) else {
                continue;
            };
            if trace.problem.is_none() {
                let to = Destination::of_cluster(name, cluster);
                let in_mesh = gateway.endpoints.get(name).map(|endpoints| &**endpoints);
                let endpoints = backend::endpoints(cluster, in_mesh);
                let reason = self
                    .error(&backend.source)
                    .or_else(|| self.backend_failure(to, endpoints));
                trace.problem = reason.map(BackendProblem::new);
                if let Some(failure) = self.endpoint_failure {
                    let fails = |endpoint: &ir::Endpoint| {
                        failure(to, endpoint).is_some()
                            && self
                                .is_passed_over
                                .is_none_or(|is_passed_over| is_passed_over(to, endpoint))
                    };
                    trace.zone = backend::failover_zone(cluster, in_mesh, fails);
                }
            }
        }
        self.add_route_failure(gateway, reached, outcome);
    }

    /// Adds the problem that status reports if most requests of the chosen route fail.
    fn add_route_failure(
        &self,
        gateway: &ir::Gateway,
        reached: &Reached<'_>,
        outcome: &mut RequestOutcome,
    ) {
        let failure = |route: &ir::ResourceRef| {
            let find = self.route_failure?;
            let gateway = gateway.source.as_ref()?;
            let reason = find(&gateway.resource.key(), &route.key())?;
            Some(format!("{route}: {reason}"))
        };
        let http_route = reached.route.map(|route| &route.id.resource);
        for (backend, trace) in reached.backends.iter().zip(outcome.backends_mut()) {
            // A TCP or TLS route is known only as the source of its backends.
            let Some(reason) = failure(http_route.unwrap_or(&backend.source.resource)) else {
                continue;
            };
            match &mut trace.problem {
                Some(problem) => problem.reason = format!("{}; {reason}", problem.reason),
                None => trace.problem = Some(BackendProblem::new(reason)),
            }
        }
        // The problem is that of the whole resource, including its rules without backends.
        if outcome.is_served()
            && let Some(reason) = http_route.and_then(failure)
        {
            *outcome = RequestOutcome::NotServed { reason };
        }
    }

    /// Returns the first failure on the way to the backends.
    fn failure(
        &self,
        gateway: &ir::Gateway,
        reached: &Reached<'_>,
        request: &GatewayRequest,
    ) -> Option<RequestOutcome> {
        let not_served = |reason| Some(RequestOutcome::NotServed { reason });
        if let Some(reason) = &self.proxy_failure {
            return not_served(reason.clone());
        }
        let mut rejections = self.rejections.iter();
        if let Some((name, error)) = rejections.find(|(name, _)| reached.includes(name)) {
            return not_served(format!(
                "Envoy rejected the current version of {name}: {error}"
            ));
        }
        let chain = reached.chain?;
        if let Some(reason) = self.error(&chain.source) {
            return not_served(reason);
        }
        let server_name = request.server_name.as_deref();
        if let Some(reason) = certificate::rejection(gateway, chain, server_name, self.now) {
            return Some(RequestOutcome::Closed { reason });
        }
        not_served(self.error(&reached.route?.source)?)
    }

    /// Returns why the listener, route or backend from `source` serves no traffic.
    fn error(&self, source: &ir::Source) -> Option<String> {
        let resource = source.resource.key();
        let found = self.diagnostics.iter().find(|diagnostic| {
            let rest = diagnostic.field.strip_prefix(&*source.field);
            diagnostic.is_error()
                && diagnostic.resource == resource
                && matches!(rest, Some("" | ".destination"))
        });
        found.map(|diagnostic| diagnostic.reason.clone())
    }

    /// Returns why the last of these endpoints fails, if all of them do.
    pub(crate) fn backend_failure<'a>(
        &self,
        to: Destination<'_>,
        endpoints: impl Iterator<Item = &'a ir::Endpoint>,
    ) -> Option<String> {
        let failure = self.endpoint_failure?;
        let failures = endpoints.map(|endpoint| failure(to, endpoint));
        failures.collect::<Option<Vec<_>>>()?.pop()
    }
}

#[cfg(test)]
mod tests;
