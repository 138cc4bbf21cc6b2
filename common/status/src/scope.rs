//! Determines which proxies and problems concern a resource.

mod edge;
mod problems;
mod rejections;
mod rules;

use std::sync::Arc;

use prost::Message;

use torii_proto::kuma::mesh::v1alpha1::Selector;
use torii_resource::gateway_api::status::ParentStatus;
use torii_resource::gateway_api::{self, GATEWAY_TAG, NamespacedName, SourceMeta};
use torii_resource::kinds::{
    Dataplane, Mesh, MeshGateway, MeshGatewayRoute, MeshHTTPRoute, MeshTCPRoute, Secret,
};
use torii_resource::meta::label;
use torii_resource::policy::{AnyPolicy, AttachmentPoint};
use torii_resource::tags::{Tags, match_rank};
use torii_resource::targetref::{TargetRef, names_kubernetes_object};
use torii_resource::{JsonKind as _, Kind as _, Resource, ResourceKey, name, registry};

use torii_api_types::gateway_api::ApiObjectId;
use torii_api_types::status::{
    ControlPlaneRole, ProxyState, ReportedListener, ReportedProxy, ReportedProxyType, original_key,
};

use edge::EdgeGateways;
pub(crate) use rejections::{rejects_only_listeners, rejects_only_logs};
use rules::{Tenant, api_rule, gateway_policy, gateway_target, selected_tags};

/// A version of a resource, and the proxies that it configures.
#[derive(Clone, Debug)]
pub struct ResourceScope {
    pub(crate) key: Arc<ResourceKey>,
    /// The key under which problems name it.
    pub(crate) reported_key: Arc<ResourceKey>,
    /// The revision that last changed it.
    pub(crate) revision: u64,
    /// Whether it was written in a zone.
    pub(crate) is_local: bool,
    /// The only zone to which it applies, if there is one.
    pub(crate) zone: Option<String>,
    /// Set for an object of Gateway API.
    pub(crate) object: Option<ApiObjectId>,
    /// Whether its kind, targets and labels let a Kuma zone have it.
    pub(crate) is_for_kuma: bool,
    /// Set for a policy that the owner of a namespace may have written.
    tenant: Option<Box<Tenant>>,
    rule: SelectionRule,
}

#[derive(Clone, Debug)]
enum SelectionRule {
    Gateway(Vec<Selector>),
    Route(Vec<Selector>),
    /// A MeshHTTPRoute or MeshTCPRoute, with its reference to a MeshGateway.
    GatewayRoute(Box<TargetRef>),
    Secret,
    Policy(Arc<dyn AnyPolicy>),
    /// A targetRef policy that restricts access, with the tags that its sidecars have. Labels are
    /// not reported, so any sidecar with these tags counts.
    Security(Tags),
    /// A Gateway, ListenerSet or route of Gateway API, with its Gateways as `NAMESPACE/NAME`.
    GatewayApi(Vec<String>),
    /// Another object of Gateway API, which any Gateway may use, with those that are known to.
    GatewayApiReference(Vec<String>),
    /// An edge policy or ACMECertificate, or data that one reads.
    Edge(EdgeGateways),
    /// A targetRef policy, with the name of its MeshGateway.
    MeshGatewayPolicy(String),
    /// A targetRef policy for Gateways, as `NAMESPACE/NAME`, or for their routes.
    GatewayPolicy(Vec<String>),
    /// A targetRef policy for this route of Gateway API, whose Gateways are not known.
    RoutePolicy(ApiObjectId),
    /// All proxies of the mesh.
    Mesh,
    /// A Secret with the mesh's CA, which its proxies and the zone egresses have.
    MeshCa,
    /// The resource does not say which proxies use it.
    Unknown,
}

/// The field that MeshGateways and routes have in common. Decoding only this one keeps a status
/// with thousands of routes fast.
#[derive(Message)]
struct Selectors {
    #[prost(message, repeated, tag = "1")]
    selectors: Vec<Selector>,
}

/// Returns the Gateway of Gateway API that a proxy serves, as `NAMESPACE/NAME`.
pub(crate) fn api_gateway(proxy: &ReportedProxy) -> Option<&String> {
    proxy.gateway.as_ref()?;
    proxy.tags.iter().find_map(|tags| tags.get(GATEWAY_TAG))
}

impl ResourceScope {
    /// The kinds whose resources can be routes of a builtin gateway.
    const ROUTE_KINDS: [&str; 3] = [
        MeshGatewayRoute::DESCRIPTOR.name,
        MeshHTTPRoute::DESCRIPTOR.name,
        MeshTCPRoute::DESCRIPTOR.name,
    ];

    /// Creates the scope of a resource that a control plane of this `role` stores.
    pub fn new(resource: &Resource, role: ControlPlaneRole) -> Self {
        let key = &resource.key;
        let is_global = role == ControlPlaneRole::Global;
        let object = gateway_api::is_kind(key.kind.as_str()).then(|| {
            let mut id = ApiObjectId::of(&SourceMeta::of(resource));
            id.global |= is_global;
            id
        });
        let selectors = || {
            let decoded = Selectors::decode(&*resource.spec);
            decoded.map(|spec| spec.selectors).unwrap_or_default()
        };
        let kuma_rule = || match key.kind.as_str() {
            kind if kind == MeshGateway::DESCRIPTOR.name => SelectionRule::Gateway(selectors()),
            kind if kind == MeshGatewayRoute::DESCRIPTOR.name => SelectionRule::Route(selectors()),
            kind if Self::ROUTE_KINDS.contains(&kind) => gateway_target(resource)
                .map_or(SelectionRule::Unknown, |target| {
                    SelectionRule::GatewayRoute(Box::new(target))
                }),
            kind if kind == Secret::DESCRIPTOR.name => SelectionRule::Secret,
            "MeshTrafficPermission" | "MeshTLS" | "MeshPassthrough" => {
                selected_tags(resource).map_or(SelectionRule::Unknown, SelectionRule::Security)
            }
            kind if kind == Mesh::DESCRIPTOR.name => SelectionRule::Mesh,
            kind => registry::by_name(kind)
                .and_then(|kind| kind.policy?.decode(resource).ok())
                .map(SelectionRule::Policy)
                .or_else(|| gateway_policy(resource))
                .unwrap_or(SelectionRule::Unknown),
        };
        let is_local = object.as_ref().map_or_else(
            || resource.label(label::ORIGIN) == Some("zone"),
            |id| !id.global,
        );
        let zone = if is_local && is_global {
            resource.label(label::ZONE)
        } else {
            None
        };
        let reported_key = if zone.is_some() {
            ResourceKey::new(key.kind.as_str(), &key.mesh, &resource.name_in_zone())
        } else {
            original_key(key)
        };
        let shared = Arc::new(key.clone());
        Self {
            reported_key: if reported_key == *key {
                Arc::clone(&shared)
            } else {
                Arc::new(reported_key)
            },
            key: shared,
            revision: resource.modified.revision.0,
            is_local,
            zone: zone.map(ToOwned::to_owned),
            is_for_kuma: !registry::is_torii_only(key.kind.as_str())
                && resource.label(label::KDS_SYNC) != Some("disabled")
                && !names_kubernetes_object(resource),
            tenant: Tenant::of(resource).map(Box::new),
            rule: object
                .as_ref()
                .map_or_else(kuma_rule, |id| api_rule(resource, id)),
            object,
        }
    }

    /// Marks a Secret as an updated part of its mesh's enabled CA.
    #[must_use]
    pub fn into_mesh_ca(self) -> Self {
        Self {
            rule: SelectionRule::MeshCa,
            ..self
        }
    }

    /// Names the Gateways that serve a certificate, as `NAMESPACE/NAME`. Their disconnected proxies lack it.
    #[must_use]
    pub fn used_by(self, gateways: Vec<String>) -> Self {
        Self {
            rule: SelectionRule::GatewayApiReference(gateways),
            ..self
        }
    }

    pub(crate) fn is_mesh_ca(&self) -> bool {
        matches!(self.rule, SelectionRule::MeshCa)
    }

    /// Creates the scope of a Gateway that only `zone` stores.
    pub(crate) fn of_local_gateway(zone: &str, name: &NamespacedName) -> Self {
        let id = ApiObjectId {
            kind: "Gateway".into(),
            name: name.clone(),
            global: false,
        };
        Self {
            key: id.key().into(),
            reported_key: id.key().into(),
            revision: 0,
            is_local: true,
            zone: Some(zone.to_owned()),
            object: Some(id),
            is_for_kuma: false,
            tenant: None,
            rule: SelectionRule::GatewayApi(vec![name.to_string()]),
        }
    }

    /// Returns the scope of a Gateway API route, or of a policy for one, on these Gateways.
    pub(crate) fn on_gateways(&self, gateways: Vec<String>) -> Self {
        let rule = match self.rule {
            SelectionRule::RoutePolicy(_) => SelectionRule::GatewayPolicy(gateways),
            _ => SelectionRule::GatewayApi(gateways),
        };
        Self {
            rule,
            ..self.clone()
        }
    }

    /// Returns the scope of an edge policy or ACMECertificate whose status has these ancestors.
    pub(crate) fn on_ancestors(&self, ancestors: &[ParentStatus]) -> Self {
        Self {
            rule: SelectionRule::Edge(EdgeGateways::of_ancestors(ancestors)),
            ..self.clone()
        }
    }

    /// Returns whether the resource is an edge policy or an ACMECertificate.
    pub(crate) fn is_edge(&self) -> bool {
        self.object.as_ref().is_some_and(ApiObjectId::is_edge)
    }

    /// Returns whether its conditions say if it uses something that Envoy rejected.
    pub(crate) fn has_own_rejections(&self) -> bool {
        self.is_api_route() || matches!(&self.rule, SelectionRule::Edge(edge) if edge.is_complete)
    }

    /// Returns the Gateway API routes whose Gateways are those of the resource: itself, or the target
    /// of a policy, which can be a zone's own or a global one.
    pub(crate) fn api_routes(&self) -> Vec<ApiObjectId> {
        match &self.rule {
            SelectionRule::RoutePolicy(route) => {
                let with_origin = |global| ApiObjectId {
                    global,
                    ..route.clone()
                };
                vec![with_origin(false), with_origin(true)]
            }
            _ => self
                .object
                .clone()
                .filter(ApiObjectId::is_route)
                .into_iter()
                .collect::<Vec<_>>(),
        }
    }

    /// Returns whether the resource is a policy of a namespace that `proxy` is not in.
    pub(crate) fn is_foreign_to(&self, proxy: &ReportedProxy) -> bool {
        let tenant = self.tenant.as_ref();
        tenant.is_some_and(|tenant| tenant.namespace != proxy.namespace)
    }

    /// Returns the resource's mesh, the name of a Mesh, or an empty string.
    pub(crate) fn mesh(&self) -> &str {
        match self.rule {
            SelectionRule::Mesh => &self.key.name,
            _ => &self.key.mesh,
        }
    }

    /// Returns whether the resource is a gateway or a route, which some proxy must serve.
    pub(crate) fn needs_gateway(&self) -> bool {
        self.is_route()
            || matches!(
                self.rule,
                SelectionRule::Gateway(_) | SelectionRule::GatewayApi(_)
            )
    }

    /// Returns whether the resource is a MeshGateway or a Gateway.
    pub(crate) fn is_gateway(&self) -> bool {
        [MeshGateway::DESCRIPTOR.name, "Gateway"].contains(&self.key.kind.as_str())
    }

    /// Returns whether the resource is a route of Gateway API.
    pub(crate) fn is_api_route(&self) -> bool {
        self.object.as_ref().is_some_and(ApiObjectId::is_route)
    }

    /// Returns whether the resource is a route for builtin gateways, in any API.
    pub(crate) fn is_route(&self) -> bool {
        self.is_api_route()
            || matches!(
                self.rule,
                SelectionRule::Route(_) | SelectionRule::GatewayRoute(_)
            )
    }

    /// Returns whether the resource is a policy, whose effect the zones count.
    pub(crate) fn is_policy(&self) -> bool {
        let kind = registry::by_name(self.key.kind.as_str());
        !self.needs_gateway()
            && kind.is_some_and(|kind| kind.is_target_ref_policy() || kind.policy.is_some())
    }

    /// Returns whether [`Self::selects`] only says that the resource might configure `proxy`.
    pub(crate) fn is_uncertain(&self, proxy: &ReportedProxy) -> bool {
        match &self.rule {
            SelectionRule::Security(_) => proxy.r#type == ReportedProxyType::BuiltinGateway,
            SelectionRule::Edge(gateways) => !gateways.has(proxy),
            SelectionRule::RoutePolicy(_) => true,
            SelectionRule::Unknown => {
                self.key.kind.as_str() != Dataplane::DESCRIPTOR.name
                    || proxy.key() != *self.reported_key
            }
            _ => false,
        }
    }

    /// Returns whether the resource can apply to `zone`.
    pub(crate) fn applies_to(&self, zone: &str) -> bool {
        self.zone.as_ref().is_none_or(|name| name == zone)
    }

    /// Returns whether the resource configures a proxy of `zone`. The answer errs toward `true` for
    /// a proxy that has no problem, because a zone reports less about it.
    pub(crate) fn selects(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        let is_in_mesh = proxy.mesh() == self.mesh()
            || self.object.is_some()
            || self.is_mesh_ca() && proxy.r#type == ReportedProxyType::Egress;
        if !is_in_mesh || !self.applies_to(zone) {
            return false;
        }
        let is_confined = self
            .tenant
            .as_ref()
            .is_some_and(|tenant| !tenant.is_producer);
        match &self.rule {
            SelectionRule::Security(_) | SelectionRule::Unknown
                if is_confined && self.is_foreign_to(proxy) =>
            {
                false
            }
            SelectionRule::Gateway(selectors) => proxy.gateway.as_ref().is_some_and(|gateway| {
                // A zone's resource has another name on the global control plane.
                gateway.name == self.key.name
                    || self.zone.is_some() && proxy.tags.iter().any(|tags| matches(selectors, tags))
            }),
            SelectionRule::Route(_) | SelectionRule::GatewayRoute(_) | SelectionRule::Secret => {
                self.listeners(proxy).next().is_some()
            }
            SelectionRule::Policy(policy) if proxy.r#type == ReportedProxyType::BuiltinGateway => {
                let listeners = proxy.gateway.iter().flat_map(|gateway| &gateway.listeners);
                let mut tags = listeners.map(|listener| &listener.tags).chain(&proxy.tags);
                tags.any(|tags| policy.selects(tags).is_some())
            }
            SelectionRule::Policy(policy)
                if policy.attachment_points() == [AttachmentPoint::Gateway] =>
            {
                false
            }
            SelectionRule::Policy(policy) => {
                proxy.tags.is_empty()
                    || proxy
                        .tags
                        .iter()
                        .any(|tags| policy.configures_sidecar(tags))
            }
            SelectionRule::Security(selector)
                if proxy.r#type != ReportedProxyType::BuiltinGateway =>
            {
                let mut tags = proxy.tags.iter();
                proxy.tags.is_empty() || tags.any(|tags| match_rank(selector, tags).is_some())
            }
            SelectionRule::GatewayApi(gateways) => {
                api_gateway(proxy).is_some_and(|served| gateways.contains(served))
            }
            SelectionRule::Edge(gateways) => gateways.may_have(proxy),
            SelectionRule::GatewayApiReference(users) => {
                let mut served = proxy.tags.iter().filter_map(|tags| tags.get(GATEWAY_TAG));
                api_gateway(proxy).is_some() && proxy.state != ProxyState::Disconnected
                    || served.any(|served| users.contains(served))
            }
            SelectionRule::MeshGatewayPolicy(target) => proxy
                .gateway
                .as_ref()
                .is_some_and(|gateway| name::is_stored_name(&gateway.name, target)),
            SelectionRule::GatewayPolicy(gateways) => {
                let mut served = proxy.tags.iter().filter_map(|tags| tags.get(GATEWAY_TAG));
                served.any(|served| gateways.contains(served))
            }
            SelectionRule::RoutePolicy(_) => {
                proxy.state != ProxyState::Disconnected
                    && proxy.tags.iter().any(|tags| tags.contains_key(GATEWAY_TAG))
            }
            SelectionRule::Mesh | SelectionRule::MeshCa => true,
            SelectionRule::Security(_) | SelectionRule::Unknown => {
                proxy.state != ProxyState::Disconnected || !self.is_uncertain(proxy)
            }
        }
    }

    /// Returns whether `proxy` had the resource before it was deleted.
    pub(crate) fn selected(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        let mut tags = proxy.tags.iter();
        match &self.rule {
            SelectionRule::Gateway(selectors) => {
                proxy.mesh() == self.mesh() && tags.any(|tags| matches(selectors, tags))
            }
            SelectionRule::GatewayApi(gateways) => tags.any(|tags| {
                tags.get(GATEWAY_TAG)
                    .is_some_and(|tag| gateways.contains(tag))
            }),
            _ => self.selects(zone, proxy),
        }
    }

    /// Returns the proxy's listeners that use the resource, each with its index.
    fn listeners<'a>(
        &self,
        proxy: &'a ReportedProxy,
    ) -> impl Iterator<Item = (usize, &'a ReportedListener)> {
        let listeners = proxy.gateway.iter().flat_map(|gateway| &gateway.listeners);
        listeners
            .enumerate()
            .filter(move |(_, listener)| match &self.rule {
                SelectionRule::Gateway(_) => true,
                SelectionRule::Route(selectors) => matches(selectors, &listener.tags),
                SelectionRule::GatewayRoute(target) => {
                    let mut gateway = proxy.gateway.iter();
                    gateway.any(|gateway| name::is_stored_name(&gateway.name, &target.name))
                        && match_rank(&target.tags, &listener.tags).is_some()
                }
                SelectionRule::Secret => listener.secrets.contains(&self.key.name),
                SelectionRule::Policy(_)
                | SelectionRule::Security(_)
                | SelectionRule::GatewayApi(_)
                | SelectionRule::GatewayApiReference(_)
                | SelectionRule::Edge(_)
                | SelectionRule::MeshGatewayPolicy(_)
                | SelectionRule::GatewayPolicy(_)
                | SelectionRule::RoutePolicy(_)
                | SelectionRule::Mesh
                | SelectionRule::MeshCa
                | SelectionRule::Unknown => false,
            })
    }
}

fn matches(selectors: &[Selector], tags: &Tags) -> bool {
    selectors
        .iter()
        .any(|selector| match_rank(&selector.r#match, tags).is_some())
}
