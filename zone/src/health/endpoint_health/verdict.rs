//! The one verdict for each endpoint, backend and rule, from all that proxies report (decision 008). Status,
//! `--wait`, `explain`, the table of hostnames and the console read it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::explain::{BackendProblem, BackendTrace};
use torii_api_types::status::{ProblemCode, wire_name};
use torii_explain::Destination;
use torii_index::{FaultScope, ProxyId};
use torii_ir::{self as ir, Endpoint};
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::{Problem, Severity};

use super::dns::{DnsFindings, Lookup, Resolution, is_egress};
use super::service::{DegradedService, traffic_problem};
use crate::problem::problem;

/// Why most requests of rules fail: by gateway and route as in the store, and then by the rule's index.
pub(crate) type FailingRules = BTreeMap<(ResourceKey, ResourceKey), BTreeMap<usize, String>>;

/// Everything that the reports hold against the backends of a zone.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BackendHealth {
    pub(crate) lookups: DnsFindings,
    /// Sorted by mesh and service.
    pub(crate) services: Vec<DegradedService>,
    pub(crate) rules: FailingRules,
}

/// Whether the requests of one proxy to an endpoint or backend succeed.
#[derive(Clone, Copy, Debug)]
enum Verdict<'a> {
    /// Nothing shows that they fail. The lookup may, if other addresses serve.
    Working(Option<&'a Lookup>),
    Unverified(&'a Lookup),
    Failing(Cause<'a>),
}

#[derive(Clone, Copy, Debug)]
enum Cause<'a> {
    Lookup(&'a Lookup),
    Endpoints(&'a DegradedService),
}

impl Cause<'_> {
    fn reason(self) -> String {
        match self {
            Self::Lookup(lookup) => lookup.describe().1,
            Self::Endpoints(degraded) => degraded.problem().reason,
        }
    }
}

impl BackendHealth {
    /// Returns whether any endpoint may fail.
    pub(crate) fn has_findings(&self) -> bool {
        !self.services.is_empty() || !self.lookups.proxies.is_empty()
    }

    fn endpoint(&self, proxy: &ProxyId, to: Destination<'_>, endpoint: &Endpoint) -> Verdict<'_> {
        let Destination { service, cluster } = to;
        let degraded = self.service(&proxy.mesh, service);
        let failing = degraded.filter(|degraded| degraded.fails(proxy, cluster, endpoint));
        match (self.lookups.find(proxy, service, endpoint), failing) {
            (Some(lookup), _) if lookup.resolution == Resolution::Unresolved => {
                Verdict::Failing(Cause::Lookup(lookup))
            }
            (_, Some(degraded)) => Verdict::Failing(Cause::Endpoints(degraded)),
            (Some(lookup), None) if lookup.resolution == Resolution::Unverified => {
                Verdict::Unverified(lookup)
            }
            (lookup, None) => Verdict::Working(lookup),
        }
    }

    /// A backend is as good as its best endpoint. It can fail while its service does not, because it may
    /// select a subset.
    fn backend(
        &self,
        proxy: &ProxyId,
        to: Destination<'_>,
        endpoints: &[&Endpoint],
    ) -> Verdict<'_> {
        let mut works = endpoints.is_empty();
        let mut unverified = None;
        let mut failed_lookup = None;
        let mut cause = None;
        for endpoint in endpoints {
            match self.endpoint(proxy, to, endpoint) {
                Verdict::Working(stale) => {
                    works = true;
                    failed_lookup = failed_lookup.or(stale);
                }
                Verdict::Unverified(lookup) => unverified = Some(lookup),
                Verdict::Failing(found) => {
                    if let Cause::Lookup(lookup) = found {
                        failed_lookup = Some(lookup);
                    }
                    cause = cause.or(Some(found));
                }
            }
        }
        match (unverified, cause) {
            (Some(lookup), _) if !works => Verdict::Unverified(lookup),
            (None, Some(cause)) if !works => Verdict::Failing(cause),
            _ => Verdict::Working(failed_lookup),
        }
    }

    /// Returns why the traffic from `proxy` to an endpoint fails, if it does.
    pub(crate) fn endpoint_failure(
        &self,
        proxy: &ProxyId,
        to: Destination<'_>,
        endpoint: &Endpoint,
    ) -> Option<String> {
        match self.endpoint(proxy, to, endpoint) {
            Verdict::Failing(cause) => Some(cause.reason()),
            Verdict::Working(_) | Verdict::Unverified(_) => None,
        }
    }

    /// Returns whether failover passes over an endpoint. A local one keeps its requests if only those fail.
    pub(crate) fn is_passed_over(
        &self,
        proxy: &ProxyId,
        to: Destination<'_>,
        endpoint: &Endpoint,
    ) -> bool {
        match self.endpoint(proxy, to, endpoint) {
            Verdict::Failing(Cause::Endpoints(degraded)) => {
                endpoint.is_failover() || degraded.is_avoided(endpoint)
            }
            Verdict::Failing(Cause::Lookup(_)) => true,
            Verdict::Working(_) | Verdict::Unverified(_) => false,
        }
    }

    /// Adds the verdict on a backend of `proxy` to its description, and the zone that serves it instead.
    pub(crate) fn describe(
        &self,
        proxy: &ProxyId,
        gateway: &ir::Gateway,
        trace: &mut BackendTrace,
    ) {
        let Some(cluster) = gateway.clusters.get(trace.cluster.as_str()) else {
            return;
        };
        let endpoints = gateway.endpoints_of(&trace.cluster);
        let to = Destination::of_cluster(&trace.cluster, cluster);
        if let Verdict::Failing(cause) = self.backend(proxy, to, &endpoints) {
            trace
                .problem
                .get_or_insert_with(|| BackendProblem::new(cause.reason()));
        }
        let listed = gateway
            .endpoints
            .get(trace.cluster.as_str())
            .map(|listed| &**listed);
        trace.zone = torii_explain::failover_zone(cluster, listed, |endpoint| {
            self.is_passed_over(proxy, to, endpoint)
        });
    }

    /// Returns why most requests of a rule fail on a gateway, if they do. Without an index, any rule counts.
    pub(crate) fn rule_failure(
        &self,
        gateway: &ResourceKey,
        route: &ResourceKey,
        rule: Option<usize>,
    ) -> Option<String> {
        let rules = self.rules.get(&(gateway.clone(), route.clone()))?;
        rule.map_or_else(|| rules.values().next(), |rule| rules.get(&rule))
            .cloned()
    }

    /// Returns a problem for each backend of these gateways that is not known to work, and a warning for
    /// each proxy that does not report its lookups.
    pub(crate) fn problems<'a>(
        &self,
        gateways: impl Iterator<Item = (&'a ProxyId, &'a ir::Gateway)>,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        for proxy in &self.lookups.unknown {
            let reason = "cannot verify that the hostnames of its backends resolve: check that the proxy runs under `torii dp run` and has accepted its clusters";
            let warning = problem(
                ProblemCode::DnsStatusUnavailable,
                &proxy.key(),
                Severity::Warning,
                "",
                reason,
            );
            problems.push(traffic_problem(std::iter::once(proxy), warning));
        }
        if !self.has_findings() {
            return problems;
        }
        let mut backends = BTreeMap::new();
        for (proxy, gateway) in gateways {
            let mut verdicts = BTreeMap::new();
            for (name, cluster) in &gateway.clusters {
                let to = Destination::of_cluster(name, cluster);
                match self.backend(proxy, to, &gateway.endpoints_of(name)) {
                    Verdict::Working(None) => {}
                    verdict => drop(verdicts.insert(&**name, verdict)),
                }
            }
            if verdicts.is_empty() {
                continue;
            }
            for backend in gateway.backends() {
                if let Some(verdict) = verdicts.get(backend.target.cluster())
                    && let Some(found) = backend_problem(gateway, backend, *verdict)
                {
                    let entry =
                        backends.entry((&backend.source, found.code.clone(), found.severity));
                    entry
                        .or_insert_with(|| (found, BTreeSet::new()))
                        .1
                        .insert(proxy);
                }
            }
        }
        for (found, proxies) in backends.into_values() {
            problems.push(traffic_problem(proxies.into_iter(), found));
        }
        problems
    }

    /// Returns whether the proxies avoid all local endpoints of a cluster, or it has none. Failed requests
    /// alone do not make them.
    pub(crate) fn avoids_local_endpoints(&self, gateway: &ir::Gateway, cluster: &str) -> bool {
        let mut endpoints = gateway.endpoints_of(cluster).into_iter();
        endpoints
            .all(|endpoint| endpoint.is_failover() || self.is_avoided(gateway, cluster, endpoint))
    }

    /// Returns whether the proxies send the traffic of an endpoint elsewhere if they can.
    pub(crate) fn is_avoided(
        &self,
        gateway: &ir::Gateway,
        cluster: &str,
        endpoint: &Endpoint,
    ) -> bool {
        let service = gateway
            .clusters
            .get(cluster)
            .and_then(|cluster| self.service(&gateway.mesh, &cluster.service));
        service.is_some_and(|service| service.is_avoided(endpoint))
            || self.lookups.is_unresolved(endpoint)
    }

    /// Returns where a cluster is unhealthy. `None` if a local endpoint works, or it has no other zone.
    pub(crate) fn fault_scope(&self, gateway: &ir::Gateway, cluster: &str) -> Option<FaultScope> {
        self.service(&gateway.mesh, &gateway.clusters.get(cluster)?.service)?;
        if !self.avoids_local_endpoints(gateway, cluster) {
            return None;
        }
        let mut scope = None;
        for endpoint in gateway.endpoints_of(cluster) {
            if !self.is_avoided(gateway, cluster, endpoint) {
                return Some(FaultScope::ThisZone);
            }
            if endpoint.is_failover() {
                scope = Some(FaultScope::AllZones);
            }
        }
        scope
    }

    fn service(&self, mesh: &str, name: &str) -> Option<&DegradedService> {
        let position = self
            .services
            .binary_search_by(|item| (&*item.mesh, &*item.service).cmp(&(mesh, name)));
        self.services.get(position.ok()?)
    }
}

fn backend_problem(
    gateway: &ir::Gateway,
    backend: &ir::Backend,
    verdict: Verdict<'_>,
) -> Option<Problem> {
    let route = backend.source.resource.key();
    let field = &backend.source.field;
    let (lookup, severity) = match verdict {
        Verdict::Working(lookup) => (lookup?, Severity::Warning),
        Verdict::Unverified(lookup) => (lookup, Severity::Warning),
        Verdict::Failing(Cause::Lookup(lookup)) => (lookup, Severity::Error),
        Verdict::Failing(Cause::Endpoints(service)) => {
            let reason = format!(
                "all endpoints of this backend fail: see the problem of {} (service {})",
                service.resource(),
                service.service
            );
            return Some(problem(
                ProblemCode::EndpointsFailing,
                &route,
                Severity::Error,
                field,
                reason,
            ));
        }
    };
    let mut services = BTreeSet::new();
    for endpoint in gateway.endpoints_of(backend.target.cluster()) {
        if !is_egress(endpoint) && !endpoint.is_failover() {
            services.insert(endpoint.source.resource.key());
        }
    }
    let (code, reason) = lookup.describe();
    Some(Problem {
        related: services.iter().map(wire_name).collect(),
        ..problem(code, &route, severity, field, reason)
    })
}
