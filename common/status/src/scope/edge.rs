//! The gateways of an edge policy, of an ACMECertificate, and of the data that they read.

use torii_api_types::status::{ProxyState, ReportedProxy, ReportedProxyType};
use torii_resource::gateway_api::status::{ParentStatus, mesh_gateways};
use torii_resource::gateway_api::{EDGE_KINDS, NamespacedName, SourceMeta};
use torii_resource::{Resource, edge, name};

use super::api_gateway;

const MESH_GATEWAY: &str = "MeshGateway";

/// See the module documentation.
#[derive(Clone, Debug)]
pub(super) struct EdgeGateways {
    /// Each as in [`ParentStatus::gateway`], with the name of the MeshGateway if only one is meant.
    known: Vec<(String, Option<String>)>,
    /// Whether they come from a status. The spec does not name the Gateways of routes.
    pub(super) is_complete: bool,
}

impl EdgeGateways {
    /// Returns the gateways that a resource names, or `None` for another kind.
    pub(super) fn of(resource: &Resource) -> Option<Self> {
        let kind = resource.key.kind.as_str();
        let is_data = [
            "ACMEStatus",
            "ConfigMapData",
            "IssuerMetadata",
            "OpaqueSecret",
            "RetainedMatches",
        ];
        if !EDGE_KINDS.contains(&kind) && !is_data.contains(&kind) {
            return None;
        }
        let namespace = SourceMeta::of(resource).name.namespace;
        let known = edge::targets(resource).into_iter().filter_map(|target| {
            let kind = &*target.reference.kind;
            let name = &target.reference.name;
            if target.is_kuma() && !target.is_forbidden {
                let only = (kind == MESH_GATEWAY).then(|| name.clone());
                Some((mesh_gateways(&target.key.mesh), only))
            } else {
                (kind == "Gateway")
                    .then(|| (NamespacedName::new(&namespace, name).to_string(), None))
            }
        });
        Some(Self {
            known: known.collect(),
            is_complete: false,
        })
    }

    pub(super) fn of_ancestors(ancestors: &[ParentStatus]) -> Self {
        let known = ancestors.iter().map(|ancestor| {
            let reference = &ancestor.parent_ref;
            let is_one = reference.kind.as_deref() == Some(MESH_GATEWAY);
            (
                ancestor.gateway.clone(),
                is_one.then(|| reference.name.clone()),
            )
        });
        Self {
            known: known.collect(),
            is_complete: true,
        }
    }

    /// Returns whether `proxy` is known to be one of theirs.
    pub(super) fn has(&self, proxy: &ReportedProxy) -> bool {
        let Some(served) = &proxy.gateway else {
            return false;
        };
        let proxy_gateway =
            api_gateway(proxy).map_or_else(|| mesh_gateways(proxy.mesh()), Clone::clone);
        self.known.iter().any(|(gateway, only)| {
            *gateway == proxy_gateway
                && only
                    .as_ref()
                    .is_none_or(|only| name::is_stored_name(&served.name, only))
        })
    }

    /// Like [`Self::has`], and also true for a connected gateway that might be one of theirs.
    pub(super) fn may_have(&self, proxy: &ReportedProxy) -> bool {
        self.has(proxy)
            || !self.is_complete
                && proxy.r#type == ReportedProxyType::BuiltinGateway
                && proxy.state != ProxyState::Disconnected
    }
}
