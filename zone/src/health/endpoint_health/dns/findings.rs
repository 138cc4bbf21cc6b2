//! Attributes failed and unverified DNS lookups to the backends of routes.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::status::{ProblemCode, wire_name};
use torii_index::ProxyId;
use torii_ir::name::service_of_cluster;
use torii_ir::{self as ir, Endpoint};
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneEgress;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_translate::upstream::name::in_zone_proxy;

use super::{DnsTracker, Resolution};
use crate::health::endpoint_health::service::traffic_problem;
use crate::problem::problem;

/// A hostname that is unverified or unresolved on a proxy.
#[derive(Debug)]
struct Finding {
    resolution: Resolution,
    hostname: String,
    proxy: ProxyId,
}

impl Finding {
    fn describe(&self) -> (ProblemCode, Severity, String) {
        let Self {
            hostname, proxy, ..
        } = self;
        if self.resolution == Resolution::Unverified {
            let reason = format!("waiting for {proxy} to resolve {hostname}");
            return (ProblemCode::BackendUnverified, Severity::Warning, reason);
        }
        let reason = format!(
            "{hostname} does not resolve on {proxy}: correct the address, or check the proxy's DNS server"
        );
        (ProblemCode::BackendUnresolved, Severity::Error, reason)
    }
}

/// The lookups that are not known to succeed.
#[derive(Debug, Default)]
pub(crate) struct DnsFindings {
    /// By hostname for a gateway. By cluster for an egress, whose clients have no hostname.
    proxies: BTreeMap<ProxyId, BTreeMap<String, Finding>>,
    unknown: BTreeSet<ProxyId>,
}

impl DnsTracker {
    /// Returns the lookups that are not known to succeed.
    pub(crate) fn findings(&self) -> DnsFindings {
        let mut findings = DnsFindings::default();
        for (id, proxy) in &self.lock().proxies {
            for (cluster, lookup) in &proxy.by_cluster {
                let resolution = lookup.resolution;
                if resolution == Resolution::Unknown {
                    findings.unknown.insert(id.clone());
                }
                if resolution < Resolution::Unverified {
                    continue;
                }
                let found = findings.proxies.entry(id.clone()).or_default();
                for hostname in &lookup.hostnames {
                    let key = if id.is_egress() {
                        service_of_cluster(cluster)
                    } else {
                        hostname.as_str()
                    };
                    if found
                        .get(key)
                        .is_none_or(|other| other.resolution < resolution)
                    {
                        found.insert(
                            key.to_owned(),
                            Finding {
                                resolution,
                                hostname: hostname.clone(),
                                proxy: id.clone(),
                            },
                        );
                    }
                }
            }
        }
        findings
    }
}

impl DnsFindings {
    /// Returns why `proxy` cannot reach an endpoint of `service`, if a lookup is the cause.
    pub(crate) fn failure(
        &self,
        proxy: &ProxyId,
        service: &str,
        endpoint: &Endpoint,
    ) -> Option<String> {
        let (_, severity, reason) = self.find(proxy, service, endpoint)?.describe();
        (severity == Severity::Error).then_some(reason)
    }

    fn find(&self, proxy: &ProxyId, service: &str, endpoint: &Endpoint) -> Option<&Finding> {
        if is_egress(endpoint) {
            let egress = ProxyId::egress(&endpoint.source.resource.name);
            let found = self.proxies.get(&egress)?;
            let cluster = |is_generated| in_zone_proxy(&proxy.mesh, service, is_generated);
            return [false, true]
                .into_iter()
                .find_map(|is_generated| found.get(&cluster(is_generated)));
        }
        self.proxies.get(proxy)?.get(&endpoint.host)
    }

    /// Returns a problem for each backend of these gateways that has no resolved endpoint, and a
    /// warning if some proxies cannot be checked.
    pub(crate) fn problems<'a>(
        &self,
        gateways: impl Iterator<Item = (&'a ProxyId, &'a ir::Gateway)>,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        for proxy in &self.unknown {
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
        if self.proxies.is_empty() {
            return problems;
        }
        let has_egress = self.proxies.keys().any(ProxyId::is_egress);
        let mut backends = BTreeMap::new();
        for (proxy, gateway) in
            gateways.filter(|(id, _)| has_egress || self.proxies.contains_key(*id))
        {
            let clusters: BTreeMap<&str, &Finding> = gateway
                .clusters
                .iter()
                .filter_map(|(name, cluster)| {
                    let endpoints = gateway.endpoints_of(name).into_iter();
                    let findings =
                        endpoints.map(|endpoint| self.find(proxy, &cluster.service, endpoint));
                    let best = findings
                        .min_by_key(|finding| finding.map(|finding| finding.resolution))??;
                    Some((&**name, best))
                })
                .collect();
            if clusters.is_empty() {
                continue;
            }
            for backend in gateway.backends() {
                if let Some(finding) = clusters.get(backend.target.cluster()) {
                    let entry = backends.entry((&backend.source, finding.resolution));
                    let (_, proxies) = entry.or_insert_with(|| {
                        (backend_problem(gateway, backend, finding), BTreeSet::new())
                    });
                    proxies.insert(proxy);
                }
            }
        }
        problems.extend(
            backends
                .into_values()
                .map(|(problem, proxies)| traffic_problem(proxies.into_iter(), problem)),
        );
        problems
    }
}

fn is_egress(endpoint: &Endpoint) -> bool {
    endpoint.source.resource.kind == ZoneEgress::DESCRIPTOR.name
}

fn backend_problem(gateway: &ir::Gateway, backend: &ir::Backend, finding: &Finding) -> Problem {
    let (code, severity, reason) = finding.describe();
    let endpoints = gateway.endpoints_of(backend.target.cluster()).into_iter();
    let services: BTreeSet<_> = endpoints
        .filter(|endpoint| !is_egress(endpoint))
        .map(|endpoint| endpoint.source.resource.key())
        .collect();
    let source = &backend.source;
    Problem {
        related: services.iter().map(wire_name).collect(),
        ..problem(
            code,
            &source.resource.key(),
            severity,
            &source.field,
            reason,
        )
    }
}
