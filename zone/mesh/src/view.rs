//! Views: everything that a generator reads for one proxy. Immutable and cheap to make: all that is big is shared.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use imbl::OrdMap;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::policy::{AttachmentPoint, Policy, PolicyKind};
use torii_resource::tags::{SERVICE, Tags};
use torii_vip::ActiveVipCidrs;

use crate::model::{
    Egress, ExportedMesh, Gateway, GatewayProxy, IndexedExternalService, IndexedRoute,
    IngressTunnels, ListenerPolicies, LocalAddresses, MeshSettings, PolicySet, RemoteService,
    SecretData, Service, SidecarProxy, ZoneProxy, assert_governs, named,
};
use crate::protocol::Protocol;

/// A builtin gateway proxy, and the shape that it has in common with others.
#[derive(Clone, Debug)]
pub struct GatewayView {
    /// The proxy.
    pub proxy: Arc<GatewayProxy>,
    /// Shape of the proxy: all that it serves.
    pub shape: Arc<GatewayGroupView>,
}

/// Shape of all gateway proxies with the same tags in the same mesh: all that they serve but their addresses and identities.
/// Shared by all of them, and the same `Arc` for as long as nothing in it changes.
#[derive(Clone, Debug)]
pub struct GatewayGroupView {
    /// Name of the shape, unique in its mesh.
    pub name: Arc<str>,
    /// `networking.gateway.tags` of the proxies.
    pub tags: Arc<Tags>,
    /// Reach of the routes: all that is behind the services that attached routes name. Its secrets are those of listeners too.
    pub reach: UpstreamView,
    /// The MeshGateway that they select; none: they have no listeners.
    pub gateway: Option<Arc<Gateway>>,
    /// The listeners of that MeshGateway, in order of the document.
    pub listeners: Vec<ListenerView>,
    /// Policies that select the proxies.
    pub(crate) policies: PolicySet,
    /// Certificates of the CA of the mesh, in PEM; none when the mesh has no mTLS or its CA is not there.
    pub ca: Option<Arc<SecretData>>,
    /// Certificates of the CAs of all meshes with mTLS, the own mesh last: for crossMesh listeners only.
    pub all_cas: Vec<Arc<SecretData>>,
}

impl GatewayGroupView {
    /// The policies of a kind that select the proxies as a whole, in order of name.
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_governs::<K>(AttachmentPoint::Gateway) };
        self.policies.of()
    }
}

/// Reach of proxies: all that is behind the services that they name, and how they get there.
#[derive(Clone, Debug)]
pub struct UpstreamView {
    /// The zone that the proxies are in; empty when there are no zones.
    pub zone: Arc<str>,
    /// The mesh and what it is set to.
    pub mesh: Arc<MeshSettings>,
    /// The mesh of the proxies, whose identities they have.
    pub own_mesh: Arc<str>,
    /// Whether the proxies are at IPv6 addresses.
    pub ipv6: bool,
    /// Home of the proxies: no endpoint is to lead back there.
    pub home: LocalAddresses,
    /// Each service that is named and that a Dataplane has. Here as below there may be others, too.
    pub services: OrdMap<Arc<str>, Arc<Service>>,
    /// Protocols of named services when they last had instances, in this zone or in others; none: that was not known.
    pub departed: OrdMap<Arc<str>, Option<Protocol>>,
    /// Each service that is named and that an ExternalService has.
    pub externals: BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    /// Each service that is named and that another zone has. Of use only with mTLS.
    pub elsewhere: OrdMap<Arc<str>, Arc<RemoteService>>,
    /// Number of addresses that lead into other zones.
    pub ways: u32,
    /// The ZoneEgresses of the zone, in order.
    pub egresses: Arc<[Egress]>,
    /// Addresses of endpoints that have host names in the place of addresses.
    pub hosts: Arc<HostAddresses>,
    /// Secrets of the mesh that are named; those that are not there are absent.
    pub secrets: BTreeMap<Arc<str>, Arc<SecretData>>,
    /// Substitute for secrets that are not there.
    pub absent: MissingSecretPolicy,
}

/// IP addresses by host name.
pub type HostAddresses = BTreeMap<Arc<str>, Arc<str>>;

/// Substitute for a secret that is not there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissingSecretPolicy {
    /// Nothing: what needs it cannot be served.
    #[default]
    Missing,
    /// A placeholder: offline nobody has the secrets (choices §2).
    Placeholder,
}

/// A listener of the MeshGateway, as these proxies have it.
#[derive(Clone, Debug, PartialEq)]
pub struct ListenerView {
    /// Position in `conf.listeners`.
    pub index: usize,
    /// The listener.
    pub spec: Arc<Listener>,
    /// Merged tags (gateway-xds §1.4).
    pub tags: Arc<Tags>,
    /// Attached routes that fit its protocol, in order of name.
    pub routes: Vec<Arc<IndexedRoute>>,
    /// Policies whose sources match its tags. Listeners with the same tags share them.
    pub policies: Arc<ListenerPolicies>,
}

/// ExternalServices under the name of one service.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalServiceView {
    /// All ExternalServices of that service, in order of name.
    pub services: Vec<Arc<IndexedExternalService>>,
    /// Whether the proxies may reach any of them: a TrafficPermission allows it, or the mesh has none at all
    /// (gateway-xds §4.3).
    pub permitted: bool,
}

/// A proxy beside an application, and what its configuration depends on.
#[derive(Clone, Debug)]
pub struct SidecarView {
    /// The proxy.
    pub proxy: Arc<SidecarProxy>,
    /// Settings of its mesh.
    pub mesh: Arc<MeshSettings>,
    /// Certificates of the CA of the mesh, in PEM; none when the mesh has no mTLS or its CA is not there.
    pub ca: Option<Arc<SecretData>>,
    /// Substitute for secrets that are not there.
    pub absent: MissingSecretPolicy,
    /// Networks of the virtual addresses.
    pub ranges: Arc<ActiveVipCidrs>,
    /// Dependencies of its outbounds; none when it has none.
    pub client: Option<OutboundView>,
    /// All of the mesh.
    pub(crate) policies: PolicySet,
}

impl SidecarView {
    /// The policies of a kind that may govern the proxy as a whole or what comes in, in order of name.
    ///
    /// ```
    /// fn limits(view: &torii_mesh::SidecarView) -> usize {
    ///     view.policies::<torii_resource::kinds::RateLimit>().count()
    /// }
    /// let _: fn(&torii_mesh::SidecarView) -> usize = limits;
    /// ```
    ///
    /// Retries are the client's:
    ///
    /// ```compile_fail,E0080
    /// fn retries(view: &torii_mesh::SidecarView) -> usize {
    ///     view.policies::<torii_resource::kinds::Retry>().count()
    /// }
    /// let _: fn(&torii_mesh::SidecarView) -> usize = retries;
    /// ```
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_governs::<K>(AttachmentPoint::Sidecar) };
        self.policies.of()
    }
}

/// An ingress of the zone, and what it leads to.
#[derive(Clone, Debug)]
pub struct IngressView {
    /// The proxy.
    pub proxy: Arc<ZoneProxy>,
    /// Zone of the ingress.
    pub zone: Arc<str>,
    /// Home of the ingress: no endpoint is to lead back there.
    pub home: LocalAddresses,
    /// Addresses of host names.
    pub hosts: Arc<HostAddresses>,
    /// The ZoneEgresses of the zone, in order.
    pub egresses: Arc<[Egress]>,
    /// Services that the meshes have in the zone, in order of mesh.
    pub meshes: Vec<Arc<ExportedMesh>>,
    /// Whether it says where other zones reach it.
    pub advertised: bool,
    /// Part that it has in reverse tunnels; none: it has none.
    pub tunnels: Option<IngressTunnels>,
}

/// An egress of the zone, and what it leads to.
#[derive(Clone, Debug)]
pub struct EgressView {
    /// The proxy.
    pub proxy: Arc<ZoneProxy>,
    /// The meshes that want one, in order of name.
    pub meshes: Vec<EgressMesh>,
}

/// Destinations of an egress for one mesh.
#[derive(Clone, Debug)]
pub struct EgressMesh {
    /// The egress as a proxy of the mesh, which it is for those who connect to what is outside.
    pub own: SidecarView,
    /// Whether the zone has proxies of the mesh: its key comes with them (decision 029).
    pub has_proxies: bool,
    /// In order of name.
    pub services: Vec<EgressService>,
}

/// A service that is in other zones, or outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EgressService {
    /// Name of the service.
    pub name: Arc<str>,
    /// Tags beside the service by which clients ask for some of the instances. No tags, all instances, come first.
    pub asked: BTreeSet<Tags>,
}

/// Dependencies of a proxy's outbounds.
#[derive(Clone, Debug)]
pub struct OutboundView {
    /// Reach of the outbounds: all that is behind the services that they and TrafficRoutes name.
    pub reach: UpstreamView,
    /// Names that applications may ask for, and the virtual addresses behind them, by the first of their names.
    pub names: VipOutbounds,
    /// Gateways that outbounds name in other meshes, by mesh: those that are open to all meshes. The own mesh may be among
    /// them.
    pub across: BTreeMap<Arc<str>, CrossMeshGateways>,
    /// All of the mesh.
    pub(crate) policies: PolicySet,
}

impl OutboundView {
    /// The policies of a kind that may govern the outbounds, in order of name.
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_governs::<K>(AttachmentPoint::Client) };
        self.policies.of()
    }
}

/// Destinations of names, by the first of their names.
pub type VipOutbounds = OrdMap<Arc<str>, Arc<VipOutbound>>;

/// A name with an address that only the proxy knows, and where connections to it are to go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VipOutbound {
    /// The name, and others for the same.
    pub names: Vec<Arc<str>>,
    /// The address that the names have now, then those that somebody may remember.
    pub addresses: Vec<Ipv4Addr>,
    /// Ports of the name in order, each with its target.
    pub ports: Vec<(u16, VipTarget)>,
}

/// Target of a port of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VipTarget {
    /// To a service of the own mesh. Nearly all do, and there may be thousands: each with a map of its tags takes ten times as much.
    Service(Arc<str>),
    /// To what has these tags.
    Tags(Arc<Tags>),
}

impl VipTarget {
    /// The tags of the destination.
    pub fn tags(&self) -> Cow<'_, Tags> {
        match self {
            Self::Service(service) => {
                Cow::Owned(Tags::from([(SERVICE.to_owned(), service.to_string())]))
            }
            Self::Tags(tags) => Cow::Borrowed(tags),
        }
    }

    /// The service, and the mesh that it is in if that is another one.
    pub(crate) fn named(&self) -> Option<(&str, Option<&str>)> {
        match self {
            Self::Service(service) => Some((service, None)),
            Self::Tags(tags) => named(tags),
        }
    }
}

impl From<&Arc<Tags>> for VipTarget {
    fn from(tags: &Arc<Tags>) -> Self {
        match tags.get(SERVICE) {
            Some(service) if tags.len() == 1 => Self::Service(Arc::from(service.as_str())),
            _ => Self::Tags(tags.clone()),
        }
    }
}

impl VipOutbound {
    /// Target of a port; none when the name does not have it.
    pub fn target(&self, port: u16) -> Option<&VipTarget> {
        let mut ports = self.ports.iter();
        ports
            .find(|(own, _)| *own == port)
            .map(|(_, target)| target)
    }

    /// The services that its ports lead to, some more than once, each with its mesh if that is another one.
    pub(crate) fn leads(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.ports.iter().filter_map(|(_, target)| target.named())
    }
}

/// Gateways of another mesh that are open to all meshes.
#[derive(Clone, Debug)]
pub struct CrossMeshGateways {
    /// The gateways by their service. What the mesh is set to is what the client's mesh is set to: that decides the way.
    pub reach: UpstreamView,
    /// Certificates of the CA of the mesh, in PEM; none when it has no mTLS or its CA is not there.
    pub ca: Option<Arc<SecretData>>,
}
