//! Views: the complete input of the renderer for one proxy. Views are immutable and cheap to build,
//! because all large parts are shared.

mod outbound;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use imbl::OrdMap;

use torii_gateway_api::edge::MeshEdgePolicies;
use torii_gateway_api::{ListenerProtocol, ResolvedGateway, ResolvedListener};
use torii_ir::Source;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::{AttachmentPoint, Policy, PolicyKind};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{
    BackendRef, Destination, MatchedPolicies, PolicyRole, RoutePolicies, TargetRefPolicy,
};
use torii_vip::ActiveVipCidrs;

use crate::access::{BackendAccess, MeshAccess};
use crate::catalog::ServiceCatalog;
use crate::host_addresses::HostAddresses;
use crate::model::{
    AddressTarget, Egress, ExportedMesh, ExternalServiceView, Gateway, GatewayProxy, IndexedRoute,
    IngressTunnels, ListenerPolicies, LocalAddresses, MeshSettings, OtlpBackends, PolicySet,
    RemoteService, SecretData, Service, ServiceBackend, SidecarProxy, ZoneProxy, assert_applies_to,
};
use crate::protocol::Protocol;
pub use outbound::{OutboundView, VipOutbound, VipTarget};

/// A builtin gateway proxy and the view that it shares with its group.
#[derive(Clone, Debug)]
pub struct GatewayView {
    /// The proxy.
    pub proxy: Arc<GatewayProxy>,
    /// Everything that the proxy serves.
    pub group: Arc<GatewayGroupView>,
}

/// The view shared by all gateway proxies in a mesh that have the same tags. Contains everything
/// except their addresses and identities. It remains the same `Arc` until its contents change.
#[derive(Clone, Debug)]
pub struct GatewayGroupView {
    /// Name of the group, unique within its mesh.
    pub name: Arc<str>,
    /// `networking.gateway.tags` of the proxies.
    pub tags: Arc<Tags>,
    /// Upstreams of the services that the attached routes reference. Also holds the listeners'
    /// secrets.
    pub upstreams: UpstreamView,
    /// Set while the zone is drained.
    pub drain: Option<torii_ir::Drain>,
    /// The clusters with failover whose local endpoints are all unhealthy.
    pub backend_faults: BTreeMap<Arc<str>, FaultScope>,
    /// The selected MeshGateway. If `None`, the proxies have no listeners.
    pub gateway: Option<Arc<Gateway>>,
    /// The edge policies of all MeshGateways and their routes in the mesh.
    pub edge_policies: Arc<MeshEdgePolicies>,
    /// The Gateway that the proxies name in their tags. They then have no MeshGateway.
    pub api: Option<ApiGatewayView>,
    /// The listeners of the MeshGateway, in document order.
    pub listeners: Vec<ListenerView>,
    /// Policies that select the proxies.
    pub(crate) policies: PolicySet,
    /// The targetRef policies that select any listener, except routes.
    pub matched: MatchedPolicies,
    /// The MeshOpenTelemetryBackends of the mesh.
    pub otlp_backends: OtlpBackends,
    /// All TrafficPermissions of the mesh, if it has mTLS.
    pub(crate) permissions: PolicySet,
    /// The other inputs that decide whether the backends accept the proxies.
    pub access: BackendAccess,
    /// PEM certificates of the mesh's CA, or `None` if mTLS is disabled or the CA is missing.
    pub ca: Option<Arc<SecretData>>,
    /// CA certificates of all meshes with mTLS, with this mesh last. Set only if there is a
    /// cross-mesh listener.
    pub all_cas: Vec<Arc<SecretData>>,
}

/// Where the endpoints of a backend are unhealthy, as the proxies of this zone see it (decision 057).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultScope {
    /// Here, while a zone to which it fails over is healthy.
    ThisZone,
    /// Here, and in every zone to which it fails over.
    AllZones,
}

/// A Gateway of Gateway API, as bound to a gateway group.
#[derive(Clone, Debug)]
pub struct ApiGatewayView {
    /// The Gateway with its routes and Services. Its mesh services are in the group's `upstreams`.
    pub gateway: Arc<ResolvedGateway>,
    /// The policies that apply to all listeners, and to the clusters that they share.
    pub policies: Arc<ListenerPolicies>,
    /// The same with those for single listeners, if there are any.
    with_listeners: Option<Arc<ListenerPolicies>>,
    /// The policies for single routes, of this Gateway or others.
    pub route_policies: RoutePolicies,
}

impl ApiGatewayView {
    /// Creates a view from all policies that select the proxies.
    pub(crate) fn new(
        gateway: Arc<ResolvedGateway>,
        all: Arc<ListenerPolicies>,
        route_policies: RoutePolicies,
    ) -> Self {
        let has_listeners = all.matched.iter().any(|one| one.listener_name().is_some());
        let mut view = Self {
            gateway,
            with_listeners: has_listeners.then(|| all.clone()),
            policies: all,
            route_policies,
        };
        view.policies = view.policies_of([]);
        view
    }

    /// Returns the policies that apply to any of `listeners`.
    pub fn policies_of<'a>(
        &self,
        listeners: impl IntoIterator<Item = &'a ResolvedListener>,
    ) -> Arc<ListenerPolicies> {
        let Some(all) = &self.with_listeners else {
            return self.policies.clone();
        };
        // The names of a ListenerSet's listeners are chosen by its own namespace.
        let names: Vec<_> = listeners
            .into_iter()
            .filter(|listener| listener.is_of_gateway())
            .map(|listener| &*listener.name)
            .collect();
        let mut policies = ListenerPolicies::clone(all);
        policies.matched = all.matched.filter(|policy| {
            let name = policy.listener_name();
            name.is_none_or(|name| names.contains(&name))
        });
        Arc::new(policies)
    }

    /// Returns the policies of the listeners that share the filter chain of the listener `source`.
    pub fn policies_of_chain(&self, source: &Source) -> Arc<ListenerPolicies> {
        if self.with_listeners.is_none() {
            return self.policies.clone();
        }
        let listeners = &self.gateway.listeners;
        let first = listeners
            .of_owner(&source.resource.key())
            .find(|one| one.source == *source);
        // Without SNI, all listeners of the port share the chain.
        let is_http = |one: &ResolvedListener| one.protocol == ListenerProtocol::Http;
        self.policies_of(listeners.of_gateway().filter(|one| {
            let is_shared = |first| is_http(first) && is_http(one) && first.port == one.port;
            one.source == *source || first.is_some_and(is_shared)
        }))
    }

    /// Returns whether each listener has the same policies in both views.
    pub fn has_same_policies(&self, other: &Self) -> bool {
        self.policies == other.policies && self.with_listeners == other.with_listeners
    }
}

impl GatewayGroupView {
    /// Returns the gateway-level policies of kind `K` that select the proxies, sorted by name.
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_applies_to::<K>(AttachmentPoint::Gateway) };
        self.policies.of_kind()
    }

    /// Returns the TrafficPermissions that the sidecars of the backends enforce, sorted by name.
    /// There are none without mTLS.
    pub fn permissions(&self) -> impl Iterator<Item = &Policy<TrafficPermission>> + Clone {
        self.permissions.of_kind()
    }

    /// Returns whether [`Self::permissions`] and [`Self::access`] are certain to be the same in
    /// both views.
    pub fn has_same_permissions(&self, other: &Self) -> bool {
        self.permissions.ptr_eq(&other.permissions) && self.access.is_equivalent(&other.access)
    }
}

/// The services that a set of proxies references, and how to reach them.
#[derive(Clone, Debug)]
pub struct UpstreamView {
    /// The zone of the proxies, or empty if there are no zones.
    pub zone: Arc<str>,
    /// The mesh of the services, and its settings.
    pub mesh: Arc<MeshSettings>,
    /// The mesh of the proxies, which determines their identities.
    pub own_mesh: Arc<str>,
    /// The Kubernetes namespace of the proxies, which limits the client keys that they receive.
    pub namespace: Option<Arc<str>>,
    /// Whether the proxies have IPv6 addresses.
    pub ipv6: bool,
    /// The proxies' own addresses, which no endpoint may point to.
    pub local_addresses: LocalAddresses,
    /// The referenced services that have Dataplanes. This map and those below may also contain
    /// unreferenced services.
    pub services: OrdMap<Arc<str>, Arc<Service>>,
    /// The protocol of each referenced service when it last had instances in any zone, or `None`
    /// where it was unknown.
    pub last_protocols: OrdMap<Arc<str>, Option<Protocol>>,
    /// The referenced services that have ExternalServices.
    pub externals: BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    /// The referenced services that exist in other zones. Usable only with mTLS.
    pub remote_services: OrdMap<Arc<str>, Arc<RemoteService>>,
    /// The ports of all MeshServices, MeshExternalServices and MeshMultiZoneServices of the mesh.
    pub catalog: ServiceCatalog,
    /// The referenced ports of the catalog with their endpoints, by generated name.
    pub backends: OrdMap<Arc<str>, Arc<ServiceBackend>>,
    /// Number of distinct ingress addresses of other zones.
    pub remote_ingress_count: u32,
    /// The ZoneEgresses of the zone, sorted.
    pub egresses: Arc<[Egress]>,
    /// Resolved IP addresses of endpoints that are given as hostnames.
    pub hosts: Arc<HostAddresses>,
    /// The referenced secrets that exist.
    pub secrets: BTreeMap<Arc<str>, Arc<SecretData>>,
    /// How to handle missing secrets.
    pub missing_secrets: MissingSecretPolicy,
}

impl UpstreamView {
    /// Returns the destination tags of a backend of `route`.
    ///
    /// # Errors
    /// Returns the reason if the backend refers to a service or port that does not exist, or if
    /// a producer's backend resolves to a service outside its namespace.
    pub fn resolve(&self, backend: &BackendRef, route: &TargetRefPolicy) -> Result<Tags, String> {
        let tags = self.catalog.resolve(backend, &route.identity, &self.zone)?;
        if route.role == PolicyRole::Producer
            && let Destination::Resource { kind, identity, .. } = self.destination(&tags)
            && identity.namespace() != route.identity.namespace()
        {
            let name = &identity.name;
            return Err(format!(
                "{kind} '{name}' is not in the route's namespace: set the backend's namespace, or write the route in the control plane's namespace"
            ));
        }
        Ok(tags)
    }

    /// Returns what the `to` items of policies are compared with for these destination tags.
    pub fn destination<'a>(&'a self, tags: &'a Tags) -> Destination<'a> {
        let service = tags.get(SERVICE).map_or("", String::as_str);
        self.catalog.destination(service, &self.zone)
    }

    /// Returns whether endpoints in other zones get traffic only when the local ones are unhealthy.
    pub fn prefers_local_zone(&self) -> bool {
        self.mesh.prefers_local_zone() && !self.zone.is_empty()
    }
}

/// How to handle a referenced secret that does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissingSecretPolicy {
    /// Configuration that needs the secret cannot be served.
    #[default]
    Missing,
    /// Use a placeholder, because secrets are not available offline (choices §2).
    Placeholder,
}

/// A MeshGateway listener as bound to a gateway group.
#[derive(Clone, Debug, PartialEq)]
pub struct ListenerView {
    /// Index in `conf.listeners`.
    pub index: usize,
    /// The listener's spec.
    pub spec: Arc<Listener>,
    /// Merged tags (gateway-xds §1.4).
    pub tags: Arc<Tags>,
    /// Attached routes that support the listener's protocol, sorted by name.
    pub routes: Vec<Arc<IndexedRoute>>,
    /// Routes that select the listener but are for another protocol, by name. They are only reported.
    pub mismatched_routes: OrdMap<Arc<str>, Arc<IndexedRoute>>,
    /// The MeshHTTPRoutes and MeshTCPRoutes that select the listener, whatever its protocol.
    pub target_ref_routes: MatchedPolicies,
    /// Policies whose sources match the listener's tags. Shared by listeners with the same tags.
    pub policies: Arc<ListenerPolicies>,
}

/// A sidecar and everything that its configuration depends on.
#[derive(Clone, Debug)]
pub struct SidecarView {
    /// The proxy.
    pub proxy: Arc<SidecarProxy>,
    /// Settings of its mesh.
    pub mesh: Arc<MeshSettings>,
    /// PEM certificates of the mesh's CA, or `None` if mTLS is disabled or the CA is missing.
    pub ca: Option<Arc<SecretData>>,
    /// How to handle missing secrets.
    pub missing_secrets: MissingSecretPolicy,
    /// The active VIP CIDRs.
    pub vip_cidrs: Arc<ActiveVipCidrs>,
    /// The mesh-wide inputs of access control.
    pub access: Arc<MeshAccess>,
    /// The dependencies of its outbounds, or `None` if it has none.
    pub outbound: Option<OutboundView>,
    /// The MeshOpenTelemetryBackends of the mesh.
    pub otlp_backends: OtlpBackends,
    /// The zone of the proxy, or empty if there are no zones.
    pub zone: Arc<str>,
    /// The targetRef policies that select any part of the proxy. For a zone egress, all of the mesh.
    pub matched: MatchedPolicies,
    /// All policies of the mesh.
    pub(crate) policies: PolicySet,
}

impl SidecarView {
    /// Returns the targetRef policies that select the inbound with this port.
    pub fn matched_for_inbound(&self, port: u32) -> MatchedPolicies {
        let mut inbounds = self.proxy.attachments(&self.zone);
        inbounds.retain(|all| all.inbound.is_some_and(|(_, number)| number == port));
        self.matched.filter(|policy| {
            !self.matched.is_foreign(policy)
                && inbounds.iter().any(|inbound| policy.selects(inbound))
        })
    }

    /// Returns the policies of kind `K` that may apply to the proxy or its inbounds, sorted by
    /// name.
    ///
    /// ```
    /// fn limits(view: &torii_index::SidecarView) -> usize {
    ///     view.policies::<torii_resource::kinds::RateLimit>().count()
    /// }
    /// let _: fn(&torii_index::SidecarView) -> usize = limits;
    /// ```
    ///
    /// A Retry applies only to outbounds, so this does not compile:
    ///
    /// ```compile_fail,E0080
    /// fn retries(view: &torii_index::SidecarView) -> usize {
    ///     view.policies::<torii_resource::kinds::Retry>().count()
    /// }
    /// let _: fn(&torii_index::SidecarView) -> usize = retries;
    /// ```
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_applies_to::<K>(AttachmentPoint::Sidecar) };
        self.policies.of_kind()
    }
}

/// A zone ingress and its destinations.
#[derive(Clone, Debug)]
pub struct IngressView {
    /// The proxy.
    pub proxy: Arc<ZoneProxy>,
    /// Zone of the ingress.
    pub zone: Arc<str>,
    /// The ingress's own addresses, which no endpoint may point to.
    pub local_addresses: LocalAddresses,
    /// Resolved IP addresses of hostnames.
    pub hosts: Arc<HostAddresses>,
    /// The ZoneEgresses of the zone, sorted.
    pub egresses: Arc<[Egress]>,
    /// The exported services, sorted by mesh.
    pub meshes: Vec<Arc<ExportedMesh>>,
    /// Whether the ingress has an advertised address.
    pub advertised: bool,
    /// The role of the ingress in reverse tunnels, if any.
    pub tunnels: Option<IngressTunnels>,
}

/// A zone egress and its destinations.
#[derive(Clone, Debug)]
pub struct EgressView {
    /// The proxy.
    pub proxy: Arc<ZoneProxy>,
    /// The meshes whose proxies may use the egress, sorted by name.
    pub meshes: Vec<EgressMesh>,
}

/// The destinations of an egress in one mesh.
#[derive(Clone, Debug)]
pub struct EgressMesh {
    /// The egress as a sidecar of the mesh, which is how it appears to clients of ExternalServices.
    pub sidecar: SidecarView,
    /// Whether the zone has proxies in the mesh. The zone receives the mesh's CA key only if it
    /// does (decision 007).
    pub has_proxies: bool,
    /// Services sorted by name.
    pub services: Vec<EgressService>,
}

/// A service in other zones, an ExternalService or a MeshExternalService.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EgressService {
    /// Name of the service.
    pub name: Arc<str>,
    /// The tag subsets that clients may request, without the service tag. The empty subset, which
    /// matches all instances, is first.
    pub subsets: BTreeSet<Tags>,
}

/// The targets of addresses other than VIPs.
pub type AddressOutbounds = OrdMap<SocketAddr, AddressTarget>;

/// VIP outbounds by primary hostname, or by lease name for a service with generated hostnames.
pub type VipOutbounds = OrdMap<Arc<str>, Arc<VipOutbound>>;

/// The cross-mesh gateways of one mesh.
#[derive(Clone, Debug)]
pub struct CrossMeshGateways {
    /// The gateways by service. The mesh settings are those of the client's mesh, because they
    /// determine the request path.
    pub upstreams: UpstreamView,
    /// PEM certificates of the gateways' mesh CA, or `None` if mTLS is disabled or the CA is
    /// missing.
    pub ca: Option<Arc<SecretData>>,
}
