//! Finds the targetRef policies that select each inbound or listener of a proxy (targetref §2.3).

use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::Value;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_resource::gateway_api::{NamespacedName, ParentRef, claimed_gateway, copy_name};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{
    Attachment, MatchedPolicies, PolicyTable, ProxyAttributes, ProxyRole, ResourceIdentity,
    TargetKind, TargetRefPolicy,
};
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// The targetRef policies of one mesh.
pub(super) struct TargetRefs<'a> {
    table: PolicyTable,
    /// Name of the local zone. Empty on the global control plane.
    local_zone: &'a str,
}

impl<'a> TargetRefs<'a> {
    pub(super) fn for_mesh(view: &View, mesh: &str, local_zone: &'a str) -> Self {
        let mut table = PolicyTable::default();
        for kind in KINDS.iter().filter(|kind| kind.is_target_ref_policy()) {
            for resource in view.list_in(kind.descriptor.name, mesh) {
                table.put(&resource.key, kind.decode_target_ref_policy(resource));
            }
        }
        Self { table, local_zone }
    }

    /// Returns the zone of a proxy.
    pub(super) fn zone_of<'b>(&'b self, dataplane: &'b Resource) -> &'b str {
        dataplane.label(label::ZONE).unwrap_or(self.local_zone)
    }

    /// Returns the policies of a whole sidecar, and those of each inbound in document order.
    pub(super) fn for_sidecar(
        &self,
        dataplane: &Resource,
        networking: &Networking,
    ) -> (MatchedPolicies, Vec<MatchedPolicies>) {
        let identity = ResourceIdentity::of(dataplane);
        let attachments = Attachment::of_sidecar(&identity, self.zone_of(dataplane), networking);
        let inbounds = attachments
            .chunks(1)
            .take(networking.inbound.len())
            .map(|inbound| self.table.matching(inbound));
        (self.table.matching(&attachments), inbounds.collect())
    }

    /// Returns the policies of a Gateway of Gateway API and of its listeners. Empty if the builtin
    /// gateway names none.
    pub(super) fn for_api_gateway(
        &self,
        dataplane: &Resource,
        networking: &Networking,
    ) -> MatchedPolicies {
        let matched = networking.gateway.as_ref().and_then(|proxy| {
            let name = claimed_gateway(&proxy.tags)?;
            let matched = self.for_gateway(dataplane, ProxyRole::ApiGateway(&name), &proxy.tags);
            Some(matched.filter(|policy| !policy.is_route()))
        });
        matched.unwrap_or_default()
    }

    /// Returns the policies that name an HTTPRoute or GRPCRoute whose parent is the proxy's Gateway.
    pub(super) fn for_api_routes(
        &self,
        view: &View,
        dataplane: &Resource,
        networking: &Networking,
    ) -> Vec<&Arc<TargetRefPolicy>> {
        let proxy = networking.gateway.as_ref();
        let Some(gateway) = proxy.and_then(|proxy| claimed_gateway(&proxy.tags)) else {
            return Vec::new();
        };
        let routes = self.table.for_routes();
        let zone = self.zone_of(dataplane);
        let mut found = Vec::new();
        for name in routes.names() {
            for kind in [TargetKind::HTTPRoute, TargetKind::GRPCRoute] {
                if has_parent(view, &kind.to_string(), name, &gateway) {
                    found.extend(routes.of_route(kind, name, zone));
                }
            }
        }
        found
    }

    /// Returns the policies of a builtin gateway's listener that has these merged tags.
    pub(super) fn for_listener(
        &self,
        dataplane: &Resource,
        gateway_name: &str,
        tags: &Tags,
    ) -> MatchedPolicies {
        self.for_gateway(dataplane, ProxyRole::BuiltinGateway(gateway_name), tags)
    }

    fn for_gateway(
        &self,
        dataplane: &Resource,
        role: ProxyRole<'_>,
        tags: &Tags,
    ) -> MatchedPolicies {
        let proxy = ProxyAttributes {
            identity: &ResourceIdentity::of(dataplane),
            zone: self.zone_of(dataplane),
            role,
        };
        let listener = Attachment {
            proxy,
            tags,
            inbound: None,
        };
        // A gateway ignores routes for other destinations than Mesh (targetref §3.1), and has no
        // inbound to protect.
        self.table.matching(&[listener]).filter(|policy| {
            let mut targets = policy.to.iter().map(|item| item.target_ref.kind);
            !matches!(policy.kind, "MeshTrafficPermission" | "MeshPassthrough")
                && (!policy.is_route() || targets.any(|kind| kind == TargetKind::Mesh))
        })
    }
}

/// Returns whether a route or ListenerSet names `gateway` as a parent. A route may do so through a
/// ListenerSet.
fn has_parent(view: &View, kind: &str, name: &NamespacedName, gateway: &NamespacedName) -> bool {
    let stored = name.resource_name();
    let keys = [copy_name(&stored), stored].map(|name| ResourceKey::new(kind, "", &name));
    keys.iter().filter_map(|key| view.get(key)).any(|object| {
        let spec: Value = serde_json::from_slice(&object.spec).unwrap_or_default();
        let mut parents = spec["parentRefs"]
            .as_array()
            .into_iter()
            .flatten()
            .chain(spec.get("parentRef"))
            .flat_map(ParentRef::deserialize);
        parents.any(|parent| match parent.target(&name.namespace) {
            Some(("Gateway", parent)) => parent == *gateway,
            Some((set @ "ListenerSet", parent)) if kind != set => {
                has_parent(view, set, &parent, gateway)
            }
            _ => false,
        })
    })
}

/// Returns the keys of `policies`, weakest first within each kind.
pub(super) fn keys(policies: &MatchedPolicies) -> impl Iterator<Item = &ResourceKey> {
    policies.iter().map(|policy| &policy.key)
}

/// Returns the hostnames of a MeshHTTPRoute. Empty if an item applies to all hosts.
pub(super) fn route_hostnames(view: &View, route: &TargetRefPolicy) -> Vec<String> {
    let spec = view.get(&route.key).map_or(&[][..], |route| &route.spec);
    let spec: Value = serde_json::from_slice(spec).unwrap_or_default();
    let items = spec["to"].as_array().into_iter().flatten();
    let lists: Option<Vec<_>> = items
        .map(|item| item["hostnames"].as_array().filter(|list| !list.is_empty()))
        .collect();
    let names = lists.into_iter().flatten().flatten();
    names.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Returns the backends of a route as tags. A stored service appears under its name.
pub(super) fn route_backends(route: &TargetRefPolicy) -> impl Iterator<Item = Tags> {
    route.backends.iter().map(|backend| {
        let target = &backend.target;
        let mut tags: Tags = target.labels.clone();
        let name = tags.remove(label::DISPLAY_NAME);
        tags.extend(target.tags.clone());
        tags.insert(
            SERVICE.to_owned(),
            name.unwrap_or_else(|| target.name.clone()),
        );
        tags
    })
}
