//! Aggregates unhealthy endpoints by service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_api_types::status::ProblemCode;
use torii_index::{Index, Instance, ProxyId};
use torii_ir::Endpoint;
use torii_resource::edge::GlobalTrafficPolicy;
use torii_resource::gateway_api::BackendService;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::{Kind as _, ResourceKey, kinds};
use torii_status_proto::status::v1::{Problem, Severity};
use torii_translate::upstream::name::split_zone_proxy_cluster;

use super::endpoint::UnhealthyReason;
use super::tracker::UnhealthyEndpoint;
use crate::problem::problem;

/// Number of further addresses that a problem names.
const MAX_OTHER_ADDRESSES: usize = 5;

/// An instance of a service: the resource that has its address, the address if that resource
/// has many, and the port.
type InstanceId = (ResourceKey, Option<IpAddr>, u32);

fn instance_id(resource: ResourceKey, address: Option<IpAddr>, port: u32) -> InstanceId {
    if is_kubernetes_service(&resource) || is_failover(&resource) {
        (resource, address, port)
    } else {
        (resource, None, port)
    }
}

fn is_failover(resource: &ResourceKey) -> bool {
    resource.kind.as_str() == GlobalTrafficPolicy::DESCRIPTOR.name
}

fn is_kubernetes_service(resource: &ResourceKey) -> bool {
    resource.kind.as_str() == BackendService::DESCRIPTOR.name
}

/// A service with at least one unhealthy endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DegradedService {
    pub(super) mesh: String,
    pub(super) service: Arc<str>,
    /// Reason, address and owning resource of the endpoint that has been unhealthy the longest,
    /// preferring those whose failures are not outdated.
    oldest: (UnhealthyReason, SocketAddr, ResourceKey),
    /// Some of the other unhealthy addresses.
    others: Vec<SocketAddr>,
    /// Number of unhealthy endpoints.
    unhealthy: usize,
    total: usize,
    /// The proxies that report an unhealthy endpoint, each with the instances that fail now.
    failing: BTreeMap<ProxyId, BTreeSet<InstanceId>>,
    /// For those of them that fail only health checks, the clusters that have these checks.
    checking_clusters: BTreeMap<(ProxyId, InstanceId), BTreeSet<String>>,
    /// Instances that fail for every client, because their own sidecars report it.
    down_for_all: BTreeSet<InstanceId>,
    /// Instances that a proxy avoids, because they fail its checks or connections.
    avoided: BTreeSet<InstanceId>,
}

/// Returns the services with unhealthy endpoints, sorted, and the reported endpoints that no longer
/// exist.
pub(crate) fn degraded_services(
    unhealthy: Vec<UnhealthyEndpoint>,
    index: &Index,
) -> (Vec<DegradedService>, Vec<UnhealthyEndpoint>) {
    let mut services: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut stale = Vec::new();
    for endpoint in unhealthy {
        match find_instance(&endpoint, index) {
            Some(instance) => {
                let mesh = mesh_and_service(&endpoint)
                    .map_or("", |(mesh, _)| mesh)
                    .to_owned();
                let service = (mesh, instance.service.clone());
                services
                    .entry(service)
                    .or_default()
                    .push((endpoint, instance));
            }
            None => stale.push(endpoint),
        }
    }
    let degraded = services
        .into_iter()
        .filter_map(|(service, unhealthy)| summarize_service(service, &unhealthy));
    (degraded.collect(), stale)
}

/// Logs each service that has become degraded or no longer is. Both lists are sorted, as
/// [`degraded_services`] returns them.
pub(crate) fn log_degraded_changes(before: &[DegradedService], after: &[DegradedService]) {
    let contains = |list: &[DegradedService], wanted: &DegradedService| {
        list.binary_search_by(|item| {
            (&item.mesh, &item.service).cmp(&(&wanted.mesh, &wanted.service))
        })
        .is_ok()
    };
    for degraded in after {
        if !contains(before, degraded) {
            let reason = degraded.problem().reason;
            tracing::warn!(mesh = %degraded.mesh, reason, "a service has failing endpoints");
        }
    }
    for degraded in before {
        if !contains(after, degraded) {
            let DegradedService { mesh, service, .. } = degraded;
            tracing::info!(%mesh, %service, "a service no longer has failing endpoints");
        }
    }
}

fn find_instance(unhealthy: &UnhealthyEndpoint, index: &Index) -> Option<Instance> {
    let UnhealthyEndpoint { proxy, key, .. } = unhealthy;
    let (mesh, service) = mesh_and_service(unhealthy)?;
    if key.service.starts_with("localhost:") {
        return index.application_instance(proxy, key.address.port().into());
    }
    let find = |address| {
        let of_service = index.service_instance(proxy, service, address);
        of_service.or_else(|| index.instance(mesh, service, address))
    };
    let instance = find(key.address)?;
    // Only Envoy knows the addresses of an external hostname, so every address matches it. One
    // that was removed from DNS gets no more requests that could clear its failures.
    let matches = |address| find(address).as_ref() == Some(&instance);
    let any_address = SocketAddr::from(([0_u8; 4], key.address.port()));
    let is_replaced = unhealthy.successor.is_some_and(|successor| {
        // Nor does the address of `localhost` on which the application does not listen.
        let is_other_loopback =
            successor.ip().is_loopback() && successor.is_ipv6() != key.address.is_ipv6();
        matches(successor) && (is_other_loopback || matches(any_address))
    });
    (!is_replaced).then_some(instance)
}

/// An ingress or egress serves all meshes, so its cluster names include the mesh.
fn mesh_and_service(unhealthy: &UnhealthyEndpoint) -> Option<(&str, &str)> {
    let UnhealthyEndpoint { proxy, key, .. } = unhealthy;
    if proxy.is_zone_proxy() {
        split_zone_proxy_cluster(&key.service)
    } else {
        Some((&proxy.mesh, &key.service))
    }
}

fn summarize_service(
    (mesh, service): (String, Arc<str>),
    all: &[(UnhealthyEndpoint, Instance)],
) -> Option<DegradedService> {
    let mut unhealthy = BTreeSet::new();
    let mut down_for_all = BTreeSet::new();
    let mut failing: BTreeMap<ProxyId, BTreeSet<InstanceId>> = BTreeMap::new();
    let mut checking_clusters: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let mut avoided = BTreeSet::new();
    for (endpoint, instance) in all {
        let id = instance_id(
            instance.resource.clone(),
            Some(endpoint.key.address.ip()),
            instance.port,
        );
        let instances = failing.entry(endpoint.proxy.clone()).or_default();
        if !endpoint.reason.is_outdated {
            instances.insert(id.clone());
            if !endpoint.clusters.is_empty() {
                let clusters = checking_clusters.entry((endpoint.proxy.clone(), id.clone()));
                clusters.or_default().extend(endpoint.clusters.clone());
            }
            if !endpoint.reason.fails_requests() {
                avoided.insert(id.clone());
            }
            if endpoint.proxy.key() == instance.resource {
                down_for_all.insert(id.clone());
            }
        }
        unhealthy.insert(id);
    }
    // Another zone's failover port fails only after the local endpoints. A failed connection says more about
    // the cause than the requests that fail because of it.
    let (oldest, instance) =
        all.iter()
            .min_by_key(|(UnhealthyEndpoint { reason, key, .. }, instance)| {
                (
                    reason.is_outdated,
                    is_failover(&instance.resource),
                    reason.fails_requests(),
                    *reason,
                    key.address,
                )
            })?;
    let mut others: BTreeSet<_> = all
        .iter()
        .map(|(endpoint, _)| endpoint.key.address)
        .collect();
    others.remove(&oldest.key.address);
    Some(DegradedService {
        mesh,
        service,
        oldest: (oldest.reason, oldest.key.address, instance.resource.clone()),
        others: others.into_iter().take(MAX_OTHER_ADDRESSES).collect(),
        unhealthy: unhealthy.len(),
        total: instance.endpoint_count,
        failing,
        checking_clusters,
        down_for_all,
        avoided,
    })
}

impl DegradedService {
    /// Returns the number of unhealthy endpoints.
    pub(crate) fn unhealthy_count(&self) -> usize {
        self.unhealthy
    }

    /// Returns the proxies that have no healthy endpoint left.
    fn proxies_without_endpoints(&self) -> impl Iterator<Item = &ProxyId> {
        self.failing
            .iter()
            .filter(|(_, failing)| failing.union(&self.down_for_all).count() >= self.total)
            .map(|(proxy, _)| proxy)
    }

    /// Returns whether the traffic that `proxy` sends to an endpoint of this service fails. Without a `cluster`, any
    /// counts.
    pub(super) fn fails(
        &self,
        proxy: &ProxyId,
        cluster: Option<&str>,
        endpoint: &Endpoint,
    ) -> bool {
        let resource = &endpoint.source.resource;
        if resource.kind == kinds::ZoneEgress::DESCRIPTOR.name {
            let egress = ProxyId::egress(&resource.name);
            return self.proxies_without_endpoints().any(|id| *id == egress);
        }
        let instance = instance_id(resource.key(), endpoint.host.parse().ok(), endpoint.port);
        let reported = self.failing.get(proxy);
        if self.down_for_all.contains(&instance) {
            return true;
        }
        if !reported.is_some_and(|failing| failing.contains(&instance)) {
            return false;
        }
        let checking = self.checking_clusters.get(&(proxy.clone(), instance));
        checking
            .zip(cluster)
            .is_none_or(|(all, name)| all.contains(name))
    }

    /// Returns whether proxies send the traffic of an endpoint of this service elsewhere if they can.
    pub(super) fn is_avoided(&self, endpoint: &Endpoint) -> bool {
        let resource = endpoint.source.resource.key();
        self.avoided.contains(&instance_id(
            resource,
            endpoint.host.parse().ok(),
            endpoint.port,
        ))
    }

    /// Returns the resource whose problem explains the failures.
    pub(super) fn resource(&self) -> &ResourceKey {
        &self.oldest.2
    }

    /// Returns the problem to show in status, including the fix. It is an error if some proxy has no
    /// healthy endpoint left.
    pub(crate) fn problem(&self) -> Problem {
        let Self {
            service,
            oldest: (unhealthy_reason, address, resource),
            unhealthy,
            total,
            ..
        } = self;
        let fix = if unhealthy_reason.is_outdated {
            "it has had no requests recently or since the last change, so it may work again"
        } else if unhealthy_reason.fails_requests()
            && resource.kind.as_str() == kinds::Dataplane::DESCRIPTOR.name
        {
            "check the application's log, the Timeout, and that a TrafficPermission allows the proxy"
        } else if unhealthy_reason.fails_requests() {
            "check the application's log and the route's timeout; `torii failures` lists the causes"
        } else if is_failover(resource) {
            "this is the failover port of another zone, where the backend may be down too; if it works there, check that firewalls and load balancers pass the port"
        } else if is_kubernetes_service(resource) {
            "check that the application listens on that address and port, that no firewall or network policy blocks the gateway, and that any BackendTLSPolicy matches its certificate, because a failed handshake also counts"
        } else if resource.kind.as_str() == kinds::Dataplane::DESCRIPTOR.name {
            "check that the application is running and listens on that address, set serviceAddress if it listens on another one, or delete its Dataplane if it was removed permanently"
        } else if resource.kind.as_str() == kinds::ExternalService::DESCRIPTOR.name {
            "check that it is running, that the proxy is allowed to connect to it, and that networking.tls matches its certificate and TLS settings, because a failed handshake also counts"
        } else if resource.kind.as_str() == kinds::MeshExternalService::DESCRIPTOR.name {
            "check that it is running, that the proxy is allowed to connect to it, and that spec.tls matches its certificate and TLS settings, because a failed handshake also counts"
        } else if unhealthy_reason.fails_checks() {
            // It gets no requests, so `torii failures` has nothing about it.
            "check that it is running, that the proxy is allowed to connect to it, that any BackendTLSPolicy matches its certificate, and that it answers the health check with an expected status"
        } else {
            "check that it is running and that the proxy is allowed to connect to it. A failed TLS handshake also counts, and `torii failures` names the cause"
        };
        let share = match total {
            1 => "its only endpoint".to_owned(),
            _ => format!("{unhealthy} of {total} endpoints"),
        };
        let mut reason =
            format!("{address} of service {service} is {unhealthy_reason} ({share}): {fix}");
        if *unhealthy > 1 && !self.others.is_empty() {
            let others: Vec<_> = self.others.iter().map(ToString::to_string).collect();
            reason = format!("{reason}. Also unhealthy: {}", others.join(", "));
        }
        let severity = match self.proxies_without_endpoints().next() {
            Some(_) => Severity::Error,
            None => Severity::Warning,
        };
        traffic_problem(
            self.failing.keys(),
            problem(
                ProblemCode::EndpointsFailing,
                resource,
                severity,
                "",
                reason,
            ),
        )
    }
}

/// Attributes a problem to the traffic of these proxies.
pub(super) fn traffic_problem<'a>(
    mut proxies: impl ExactSizeIterator<Item = &'a ProxyId>,
    problem: Problem,
) -> Problem {
    Problem {
        proxy: proxies.next().map(ToString::to_string).unwrap_or_default(),
        other_proxies: u32::try_from(proxies.len()).unwrap_or(u32::MAX),
        ..problem
    }
}
