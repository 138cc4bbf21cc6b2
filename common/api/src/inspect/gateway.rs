//! Selects the MeshGateway for a builtin gateway proxy.

use std::cmp::Reverse;

use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::gateway_api::GATEWAY_TAG;
use torii_resource::kinds::MeshGateway;
use torii_resource::meta::label;
use torii_resource::tags::{TagRank, Tags, match_rank};
use torii_resource::{Kind as _, Resource};
use torii_store::View;

/// The MeshGateways of a mesh.
pub(super) struct Gateways<'a>(Vec<(&'a Resource, Spec)>);

impl<'a> Gateways<'a> {
    pub(super) fn for_mesh(view: &'a View, mesh: &str) -> Self {
        let gateways = view.list_in(MeshGateway::DESCRIPTOR.name, mesh);
        let decoded = gateways
            .filter_map(|gateway| Some((&**gateway, gateway.decode::<MeshGateway>().ok()?)));
        Self(decoded.collect())
    }

    /// Returns the MeshGateway that selects the proxy most specifically. Ties go to the newest,
    /// then to the first by name. Returns `None` if the proxy is not a builtin gateway, names a
    /// Gateway of Gateway API, or nothing selects it. A zone's own MeshGateway selects only proxies of
    /// that zone.
    pub(super) fn select_for_proxy(
        &self,
        dataplane: &Resource,
        networking: &Networking,
    ) -> Option<(&'a Resource, &Spec)> {
        let proxy = networking.gateway.as_ref()?;
        if proxy.r#type() != GatewayType::Builtin || proxy.tags.contains_key(GATEWAY_TAG) {
            return None;
        }
        let candidates = self.0.iter().filter_map(|(resource, spec)| {
            let zones = resource
                .label(label::ZONE)
                .zip(dataplane.label(label::ZONE));
            if resource.label(label::ORIGIN) == Some("zone") && zones.is_some_and(|(a, b)| a != b) {
                return None;
            }
            let name = Reverse(resource.key.name.as_str());
            let order = (rank(spec, &proxy.tags)?, resource.created, name);
            Some((order, (*resource, spec)))
        });
        let best = candidates.max_by(|(a, _), (b, _)| a.cmp(b));
        best.map(|(_, best)| best)
    }
}

fn rank(gateway: &Spec, proxy: &Tags) -> Option<TagRank> {
    if gateway.selectors.is_empty() {
        return Some(TagRank::default());
    }
    let ranks = gateway
        .selectors
        .iter()
        .filter_map(|selector| match_rank(&selector.r#match, proxy));
    ranks.max()
}
