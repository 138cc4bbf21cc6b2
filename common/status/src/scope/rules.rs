//! Reads from a resource what it selects.

use serde::Deserialize;

use torii_api_types::gateway_api::ApiObjectId;
use torii_resource::gateway_api::ParentRef;
use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{PolicyRole, TargetKind, TargetRef};
use torii_resource::{Resource, registry};

use super::{EdgeGateways, SelectionRule};

/// The namespace of a policy that does not apply to the whole mesh.
#[derive(Clone, Debug)]
pub(super) struct Tenant {
    pub(super) namespace: String,
    /// Whether the policy also configures the clients in other namespaces.
    pub(super) is_producer: bool,
}

impl Tenant {
    pub(super) fn of(resource: &Resource) -> Option<Self> {
        let namespace = resource.label(label::NAMESPACE)?.to_owned();
        let kind = registry::by_name(resource.key.kind.as_str())?;
        let role = kind.decode_target_ref_policy(resource)?.role;
        (role != PolicyRole::System).then_some(Self {
            namespace,
            is_producer: role == PolicyRole::Producer,
        })
    }
}

/// Returns the top-level reference of a route that is in effect, if it is to a MeshGateway.
pub(super) fn gateway_target(route: &Resource) -> Option<TargetRef> {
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
pub(super) fn selected_tags(resource: &Resource) -> Option<Tags> {
    let kind = registry::by_name(resource.key.kind.as_str())?;
    let policy = kind.decode_target_ref_policy(resource)?;
    let mut tags = policy.target.tags.clone();
    if let TargetKind::MeshService | TargetKind::MeshServiceSubset = policy.target.kind {
        tags.insert(SERVICE.to_owned(), policy.target.name.clone());
    }
    (!policy.is_shadow()).then_some(tags)
}

/// Returns the rule of a policy that names a gateway or a route of Gateway API, if it is in effect.
pub(super) fn gateway_policy(resource: &Resource) -> Option<SelectionRule> {
    let kind = registry::by_name(resource.key.kind.as_str())?;
    let policy = kind.decode_target_ref_policy(resource)?;
    let target = &policy.target;
    if target.kind == TargetKind::MeshGateway && !target.name.is_empty() && !policy.is_shadow() {
        return Some(SelectionRule::MeshGatewayPolicy(target.name.clone()));
    }
    let rule = match target.kind {
        TargetKind::Gateway => SelectionRule::GatewayPolicy(vec![target.object_name().to_string()]),
        kind if kind.is_api_route() => SelectionRule::RoutePolicy(ApiObjectId {
            kind: kind.to_string().into(),
            name: target.object_name(),
            global: false,
        }),
        _ => return None,
    };
    (!policy.is_shadow()).then_some(rule)
}

/// Returns the rule of a Gateway API object. Only the status of a route has the Gateways of its
/// ListenerSets.
pub(super) fn api_rule(resource: &Resource, id: &ApiObjectId) -> SelectionRule {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Parents {
        #[serde(default)]
        parent_refs: Vec<ParentRef>,
        parent_ref: Option<ParentRef>,
    }
    if let Some(gateways) = EdgeGateways::of(resource) {
        return SelectionRule::Edge(gateways);
    }
    if &*id.kind == "Gateway" {
        return SelectionRule::GatewayApi(vec![id.name.to_string()]);
    }
    if !id.is_route() && &*id.kind != "ListenerSet" {
        return SelectionRule::GatewayApiReference(Vec::new());
    }
    let mut gateways: Vec<_> = serde_json::from_slice::<Parents>(&resource.spec)
        .into_iter()
        .flat_map(|spec| spec.parent_refs.into_iter().chain(spec.parent_ref))
        .filter_map(|parent| match parent.target(&id.name.namespace)? {
            ("Gateway", gateway) => Some(gateway.to_string()),
            _ => None,
        })
        .collect();
    gateways.shrink_to_fit();
    SelectionRule::GatewayApi(gateways)
}
