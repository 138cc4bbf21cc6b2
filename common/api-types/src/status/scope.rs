//! Determines which proxies and problems concern a resource. `--wait` and the Kubernetes conditions
//! judge only those.

use std::sync::Arc;

use prost::Message;
use serde::Deserialize;

use torii_proto::kuma::mesh::v1alpha1::Selector;
use torii_resource::format::ParsedResource;
use torii_resource::gateway_api::{self, GATEWAY_TAG, ParentRef, SourceMeta};
use torii_resource::kinds::{
    Mesh, MeshGateway, MeshGatewayRoute, MeshHTTPRoute, MeshTCPRoute, Secret,
};
use torii_resource::meta::label;
use torii_resource::policy::{AnyPolicy, AttachmentPoint};
use torii_resource::tags::{SERVICE, Tags, match_rank};
use torii_resource::targetref::{TargetKind, TargetRef};
use torii_resource::{JsonKind as _, Kind as _, Resource, ResourceKey, Stamp, name, registry};

use super::{
    ProblemCategory, ProblemCode, ProxyState, ReportedListener, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone,
};

/// The proxies that a resource configures.
#[derive(Clone, Debug)]
pub struct ResourceScope {
    key: ResourceKey,
    /// The zone in which the resource was created. `None` if it applies to all zones.
    zone: Option<String>,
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
    /// A Gateway API object, with its Gateways as `NAMESPACE/NAME` if its spec names all of them.
    GatewayApi(Option<Vec<String>>),
    /// A targetRef policy that names a Gateway, as `NAMESPACE/NAME`, or a route of any Gateway.
    GatewayPolicy(Option<String>),
    /// All proxies of the mesh.
    Mesh,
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

/// Returns the top-level reference of a route that is in effect, if it is to a MeshGateway.
fn gateway_target(route: &Resource) -> Option<TargetRef> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Top {
        target_ref: TargetRef,
    }
    let target = serde_json::from_slice::<Top>(&route.spec).ok()?.target_ref;
    let is_shadow = route.label(label::EFFECT) == Some("shadow");
    (target.kind == TargetKind::MeshGateway && !is_shadow).then_some(target)
}

/// Returns the tags that the top-level reference of a policy requires, if the policy is in effect.
fn selected_tags(resource: &Resource) -> Option<Tags> {
    let kind = registry::by_name(resource.key.kind.as_str())?;
    let policy = kind.decode_target_ref_policy(resource)?;
    let mut tags = policy.target.tags.clone();
    if let TargetKind::MeshService | TargetKind::MeshServiceSubset = policy.target.kind {
        tags.insert(SERVICE.to_owned(), policy.target.name.clone());
    }
    (!policy.is_shadow()).then_some(tags)
}

/// Returns the rule of a policy that names a Gateway or a route of Gateway API, if it is in effect.
fn gateway_policy(resource: &Resource) -> Option<SelectionRule> {
    let kind = registry::by_name(resource.key.kind.as_str())?;
    let policy = kind.decode_target_ref_policy(resource)?;
    let target = &policy.target;
    let gateway = (target.kind == TargetKind::Gateway).then(|| target.object_name().to_string());
    let is_named = gateway.is_some() || target.kind.is_api_route();
    (is_named && !policy.is_shadow()).then_some(SelectionRule::GatewayPolicy(gateway))
}

/// Returns the Gateways of a Gateway, or of a route whose parents are all Gateways.
fn api_gateways(resource: &Resource) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Route {
        parent_refs: Vec<ParentRef>,
    }
    let name = SourceMeta::of(resource).name;
    if resource.key.kind.as_str() == "Gateway" {
        return Some(vec![name.to_string()]);
    }
    let route: Route = serde_json::from_slice(&resource.spec).ok()?;
    let gateway = |parent: &ParentRef| match parent.target(&name.namespace)? {
        ("Gateway", gateway) => Some(gateway.to_string()),
        _ => None,
    };
    route.parent_refs.iter().map(gateway).collect()
}

impl ResourceScope {
    /// The kinds whose resources can be routes of a builtin gateway.
    pub const ROUTE_KINDS: [&str; 3] = [
        MeshGatewayRoute::DESCRIPTOR.name,
        MeshHTTPRoute::DESCRIPTOR.name,
        MeshTCPRoute::DESCRIPTOR.name,
    ];

    /// Creates the scope of a resource.
    pub fn new(resource: &Resource) -> Self {
        let key = &resource.key;
        let selectors = || {
            let decoded = Selectors::decode(&*resource.spec);
            decoded.map(|spec| spec.selectors).unwrap_or_default()
        };
        let rule = match key.kind.as_str() {
            kind if kind == MeshGateway::DESCRIPTOR.name => SelectionRule::Gateway(selectors()),
            kind if kind == MeshGatewayRoute::DESCRIPTOR.name => SelectionRule::Route(selectors()),
            kind if Self::ROUTE_KINDS.contains(&kind) => gateway_target(resource)
                .map_or(SelectionRule::Unknown, |target| {
                    SelectionRule::GatewayRoute(Box::new(target))
                }),
            kind if kind == Secret::DESCRIPTOR.name => SelectionRule::Secret,
            kind if gateway_api::is_kind(kind) => SelectionRule::GatewayApi(api_gateways(resource)),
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
        let is_from_zone = resource.label(label::ORIGIN) == Some("zone");
        let zone = resource.label(label::ZONE).filter(|_| is_from_zone);
        Self {
            key: key.clone(),
            zone: zone.map(ToOwned::to_owned),
            rule,
        }
    }

    /// Creates the scope of a resource that was read from a document.
    pub fn from_parsed(parsed: &ParsedResource) -> Self {
        Self::new(&Resource {
            key: parsed.key.clone(),
            labels: parsed.labels.clone(),
            spec: parsed.spec.clone(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    }

    /// Returns the key of the resource.
    pub fn key(&self) -> &ResourceKey {
        &self.key
    }

    /// Returns the resource's mesh, the name of a Mesh, or an empty string.
    pub fn mesh(&self) -> &str {
        match self.rule {
            SelectionRule::Mesh => &self.key.name,
            _ => &self.key.mesh,
        }
    }

    /// Returns whether the resource is a MeshGateway or route, which some gateway must serve.
    pub fn needs_gateway(&self) -> bool {
        self.is_gateway_route() || matches!(self.rule, SelectionRule::Gateway(_))
    }

    /// Returns whether the resource is a Gateway API object. Its status says whether it is served.
    pub fn is_gateway_api(&self) -> bool {
        matches!(self.rule, SelectionRule::GatewayApi(_))
    }

    /// Returns whether the resource is a route for builtin gateways.
    pub fn is_gateway_route(&self) -> bool {
        matches!(
            self.rule,
            SelectionRule::Route(_) | SelectionRule::GatewayRoute(_)
        )
    }

    /// Returns whether the resource configures a proxy of `zone`. The answer errs toward `true` for
    /// a proxy that has no problem, because a zone reports less about it.
    pub fn selects(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        let is_in_mesh = proxy.mesh() == self.mesh() || self.is_gateway_api();
        if !is_in_mesh || self.zone.as_ref().is_some_and(|own| own != zone) {
            return false;
        }
        match &self.rule {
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
                let mut served = proxy.tags.iter().filter_map(|tags| tags.get(GATEWAY_TAG));
                proxy.gateway.is_some()
                    && served.any(|served| match gateways {
                        Some(gateways) => gateways.contains(served),
                        None => proxy.state != ProxyState::Disconnected,
                    })
            }
            SelectionRule::GatewayPolicy(gateway) => {
                let mut served = proxy.tags.iter().filter_map(|tags| tags.get(GATEWAY_TAG));
                served.any(|served| match gateway {
                    Some(gateway) => gateway == served,
                    None => proxy.state != ProxyState::Disconnected,
                })
            }
            SelectionRule::Mesh => true,
            SelectionRule::Security(_) | SelectionRule::Unknown => {
                proxy.state == ProxyState::Acknowledged || proxy.key() == self.key
            }
        }
    }

    /// Returns the proxies that the resource configures, each with its zone. Proxies of zones that
    /// do not report are omitted.
    pub fn proxies<'a>(
        &self,
        zones: &'a [ReportedZone],
    ) -> impl Iterator<Item = (&'a str, &'a ReportedProxy)> {
        let all = zones
            .iter()
            .flat_map(|zone| zone.proxies.iter().map(|proxy| (zone.name.as_str(), proxy)));
        all.filter(|(zone, proxy)| proxy.state != ProxyState::Unknown && self.selects(zone, proxy))
    }

    /// Returns whether a problem is in the resource itself or in something that it depends on: its
    /// listeners, their certificates, the Dataplanes of its gateways, or the mesh's CA.
    ///
    /// The sync state of [`Self::proxies`] is not included.
    pub fn is_affected_by(&self, problem: &ReportedProblem, zones: &[ReportedZone]) -> bool {
        if problem.involves(&self.key) {
            return true;
        }
        if problem.mesh() != self.mesh() || problem.category() != ProblemCategory::Configuration {
            return false;
        }
        let Some(ResourceKey { kind, name, .. }) = &problem.resource else {
            return false;
        };
        let kind = kind.as_str();
        if kind == Mesh::DESCRIPTOR.name {
            return problem.field.is_empty()
                || matches!(
                    problem.code,
                    ProblemCode::CaUnavailable | ProblemCode::InvalidMtls
                );
        }
        if Self::ROUTE_KINDS.contains(&kind) || problem.code == ProblemCode::ListenerWithoutRoutes {
            return false;
        }
        let in_zone = |(zone, _): &(&str, _)| problem.zone.is_empty() || problem.zone == *zone;
        self.proxies(zones).filter(in_zone).any(|(_, proxy)| {
            let mut listeners = self.listeners(proxy);
            if kind == Secret::DESCRIPTOR.name {
                // The problems of a Secret's listeners do not include their other Secrets.
                self.needs_gateway()
                    && listeners.any(|(_, listener)| listener.secrets.contains(name))
            } else if kind == MeshGateway::DESCRIPTOR.name {
                let index = problem.listener.map(|index| index as usize);
                proxy
                    .gateway
                    .as_ref()
                    .is_some_and(|gateway| gateway.name == *name)
                    && listeners.any(|(own, _)| index.is_none_or(|index| index == own))
            } else {
                self.needs_gateway()
                    && problem.code != ProblemCode::DuplicateProxyName
                    && problem.is_about(&proxy.key())
            }
        })
    }

    /// Returns an error if the resource is a MeshGateway or route that no gateway in `zones` serves.
    pub fn unserved(&self, zones: &[ReportedZone]) -> Option<ReportedProblem> {
        if !self.needs_gateway() {
            return None;
        }
        let problems = zones.iter().flat_map(|zone| &zone.problems);
        let without_effect = problems
            .filter(|problem| problem.category() == ProblemCategory::NoEffect)
            .filter(|problem| problem.is_about(&self.key))
            .map(|problem| u64::from(problem.other_proxies) + 1)
            .sum::<u64>();
        // One more proxy settles it, however many zones there are.
        let enough = usize::try_from(without_effect + 1).unwrap_or(usize::MAX);
        let selected = self.proxies(zones).take(enough).count();
        let reason = match &self.rule {
            SelectionRule::Gateway(_) if selected == 0 => {
                "no gateway serves it: start a builtin gateway with matching tags, or correct the selectors"
            }
            SelectionRule::GatewayRoute(_) if selected == 0 => {
                "no gateway serves it: start a gateway for this MeshGateway, or correct the name or tags"
            }
            _ if selected == 0 => {
                "no gateway serves it: start a gateway with a listener that has matching tags, or correct the selectors"
            }
            _ if without_effect >= selected as u64 => {
                "no gateway serves it: select a listener that has the route's protocol and hostnames"
            }
            _ => return None,
        };
        let code = match selected {
            0 => ProblemCode::NoProxies,
            _ => ProblemCode::NoMatchingListener,
        };
        Some(ReportedProblem {
            field: match self.rule {
                SelectionRule::GatewayRoute(_) => "spec.targetRef".to_owned(),
                _ => "selectors".to_owned(),
            },
            ..ReportedProblem::error(code, reason).about(&self.key)
        })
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
                | SelectionRule::GatewayPolicy(_)
                | SelectionRule::Mesh
                | SelectionRule::Unknown => false,
            })
    }
}

fn matches(selectors: &[Selector], tags: &Tags) -> bool {
    selectors
        .iter()
        .any(|selector| match_rank(&selector.r#match, tags).is_some())
}
