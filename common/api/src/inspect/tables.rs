//! A mesh's policies by kind, with the lookups that `inspect` needs.

use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_resource::kinds::{
    CircuitBreaker, FaultInjection, HealthCheck, RateLimit, Retry, Timeout, TrafficLog,
    TrafficPermission, TrafficRoute, TrafficTrace,
};
use torii_resource::policy::{self, Candidate, ConnectionPolicy, PASS_THROUGH, Policy};
use torii_resource::tags::Tags;
use torii_resource::{Kind, ResourceKey};
use torii_store::View;

/// All policies of one connection policy kind.
pub(super) trait PolicyTable {
    /// Returns the policy for connections from a gateway listener to a backend.
    fn for_backend(&self, listener: &Tags, backend: &Tags) -> Option<&ResourceKey>;
    /// Returns the policy for connections from a proxy to a service.
    fn for_service(&self, proxy: &[&Tags], service: &str) -> Option<&ResourceKey>;
}

impl<K: ConnectionPolicy> PolicyTable for Vec<Policy<K>> {
    fn for_backend(&self, listener: &Tags, backend: &Tags) -> Option<&ResourceKey> {
        let candidates = self.iter().filter_map(|policy| {
            let rank = K::selects(&policy.spec, listener)?;
            Some(Candidate { policy, rank })
        });
        let candidates: Vec<_> = candidates.collect();
        policy::for_destination(&candidates, backend).map(|policy| &policy.key)
    }

    fn for_service(&self, proxy: &[&Tags], service: &str) -> Option<&ResourceKey> {
        policy::for_outbound(self, proxy, service).map(|policy| &policy.key)
    }
}

/// All policies of a mesh that `inspect` shows.
pub(super) struct PolicyTables {
    breakers: Vec<Policy<CircuitBreaker>>,
    checks: Vec<Policy<HealthCheck>>,
    pub(super) faults: Vec<Policy<FaultInjection>>,
    pub(super) limits: Vec<Policy<RateLimit>>,
    logs: Vec<Policy<TrafficLog>>,
    pub(super) permissions: Vec<Policy<TrafficPermission>>,
    retries: Vec<Policy<Retry>>,
    routes: Vec<Policy<TrafficRoute>>,
    timeouts: Vec<Policy<Timeout>>,
    traces: Vec<Policy<TrafficTrace>>,
}

impl PolicyTables {
    pub(super) fn for_mesh(view: &View, mesh: &str) -> Self {
        Self {
            breakers: table(view, mesh),
            checks: table(view, mesh),
            faults: table(view, mesh),
            limits: table(view, mesh),
            logs: table(view, mesh),
            permissions: table(view, mesh),
            retries: table(view, mesh),
            routes: table(view, mesh),
            timeouts: table(view, mesh),
            traces: table(view, mesh),
        }
    }

    /// Returns the kinds that apply to traffic from a gateway listener to a backend.
    pub(super) fn backend_kinds(&self) -> [&dyn PolicyTable; 6] {
        [
            &self.breakers,
            &self.faults,
            &self.checks,
            &self.limits,
            &self.retries,
            &self.timeouts,
        ]
    }

    /// Returns the kinds that Kuma shows for each outbound of a sidecar.
    pub(super) fn outbound_kinds(&self) -> [&dyn PolicyTable; 3] {
        [&self.limits, &self.timeouts, &self.routes]
    }

    /// Returns the kinds that Kuma shows for the service that an outbound targets.
    pub(super) fn service_kinds(&self) -> [&dyn PolicyTable; 4] {
        [&self.breakers, &self.checks, &self.retries, &self.logs]
    }

    /// Returns the TrafficTrace for a proxy with these tags.
    pub(super) fn trace(&self, proxy: &[&Tags]) -> Option<&ResourceKey> {
        policy::for_proxy(&self.traces, proxy).map(|policy| &policy.key)
    }

    /// Returns the TrafficLog for a gateway with these tags.
    pub(super) fn log(&self, gateway: &[&Tags]) -> Option<&ResourceKey> {
        self.logs.for_service(gateway, PASS_THROUGH)
    }
}

/// Decodes the policies of one kind, skipping any that fail to decode.
fn table<K: Kind>(view: &View, mesh: &str) -> Vec<Policy<K>> {
    let policies = view.list_in(K::DESCRIPTOR.name, mesh);
    policies
        .filter_map(|resource| Policy::decode(resource).ok())
        .collect()
}

/// Returns the tag sets of a proxy's gateway or inbounds.
pub(super) fn proxy_tags(networking: &Networking) -> Vec<Tags> {
    let gateway = networking.gateway.iter().map(|gateway| &gateway.tags);
    let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
    gateway.chain(inbounds).cloned().collect()
}
