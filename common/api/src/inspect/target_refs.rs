//! Finds the targetRef policies that select each inbound or listener of a proxy (targetref §2.3).

use serde_json::Value;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_resource::gateway_api::claimed_gateway;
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
        let inbounds = attachments.chunks(1).take(networking.inbound.len());
        let inbounds = inbounds.map(|inbound| self.table.matching(inbound));
        (self.table.matching(&attachments), inbounds.collect())
    }

    /// Returns the policies that all listeners of a Gateway of Gateway API share. Empty if the
    /// builtin gateway names none.
    pub(super) fn for_api_gateway(
        &self,
        dataplane: &Resource,
        networking: &Networking,
    ) -> MatchedPolicies {
        let matched = networking.gateway.as_ref().and_then(|proxy| {
            let name = claimed_gateway(&proxy.tags)?.resource_name();
            let matched = self.for_listener(dataplane, &name, &proxy.tags);
            Some(matched.filter(|policy| !policy.is_route()))
        });
        matched.unwrap_or_default()
    }

    /// Returns the policies of a builtin gateway's listener that has these merged tags.
    pub(super) fn for_listener(
        &self,
        dataplane: &Resource,
        gateway_name: &str,
        tags: &Tags,
    ) -> MatchedPolicies {
        let proxy = ProxyAttributes {
            identity: &ResourceIdentity::of(dataplane),
            zone: self.zone_of(dataplane),
            role: ProxyRole::BuiltinGateway(gateway_name),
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

/// Returns the keys of `policies`, weakest first within each kind.
pub(super) fn keys(policies: &MatchedPolicies) -> impl Iterator<Item = &ResourceKey> {
    policies.iter().map(|policy| &policy.key)
}

/// Returns the hostnames of a MeshHTTPRoute. Empty if an item applies to all hosts.
pub(super) fn route_hostnames(view: &View, route: &TargetRefPolicy) -> Vec<String> {
    let spec = view.get(&route.key).map_or(&[][..], |route| &route.spec);
    let spec: Value = serde_json::from_slice(spec).unwrap_or_default();
    let items = spec["to"].as_array().into_iter().flatten();
    let lists = items.map(|item| item["hostnames"].as_array().filter(|list| !list.is_empty()));
    let lists: Option<Vec<_>> = lists.collect();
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
