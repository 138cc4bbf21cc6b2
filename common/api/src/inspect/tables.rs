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
        let candidates: Vec<_> = self
            .iter()
            .filter_map(|policy| {
                let rank = K::selects(&policy.spec, listener)?;
                Some(Candidate { policy, rank })
            })
            .collect();
        policy::for_destination(&candidates, backend).map(|policy| &policy.key)
    }

    fn for_service(&self, proxy: &[&Tags], service: &str) -> Option<&ResourceKey> {
        policy::for_outbound(self, proxy, service).map(|policy| &policy.key)
    }
}

/// All policies of a mesh that `inspect` shows.
pub(super) struct PolicyTables {
    circuit_breakers: Vec<Policy<CircuitBreaker>>,
    health_checks: Vec<Policy<HealthCheck>>,
    pub(super) fault_injections: Vec<Policy<FaultInjection>>,
    pub(super) rate_limits: Vec<Policy<RateLimit>>,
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
            circuit_breakers: decode_policies(view, mesh),
            health_checks: decode_policies(view, mesh),
            fault_injections: decode_policies(view, mesh),
            rate_limits: decode_policies(view, mesh),
            logs: decode_policies(view, mesh),
            permissions: decode_policies(view, mesh),
            retries: decode_policies(view, mesh),
            routes: decode_policies(view, mesh),
            timeouts: decode_policies(view, mesh),
            traces: decode_policies(view, mesh),
        }
    }

    /// Returns the kinds that apply to traffic from a gateway listener to a backend.
    pub(super) fn backend_kinds(&self) -> [&dyn PolicyTable; 6] {
        [
            &self.circuit_breakers,
            &self.fault_injections,
            &self.health_checks,
            &self.rate_limits,
            &self.retries,
            &self.timeouts,
        ]
    }

    /// Returns the kinds that Kuma shows for each outbound of a sidecar.
    pub(super) fn outbound_kinds(&self) -> [&dyn PolicyTable; 3] {
        [&self.rate_limits, &self.timeouts, &self.routes]
    }

    /// Returns the kinds that Kuma shows for the service that an outbound targets.
    pub(super) fn service_kinds(&self) -> [&dyn PolicyTable; 4] {
        [
            &self.circuit_breakers,
            &self.health_checks,
            &self.retries,
            &self.logs,
        ]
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
fn decode_policies<K: Kind>(view: &View, mesh: &str) -> Vec<Policy<K>> {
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
