//! Decides which services a sidecar's application reaches through transparent proxying, from its
//! Dataplane and the Mesh's `meshServices.mode` (targetref §5.1).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::transparent_proxying::reachable_backends::ReachableBackendRef;
use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode;
use torii_resource::ResourceKey;
use torii_resource::targetref::TargetRef;

use crate::index::tables::Tables;
use crate::model::{IndexedMeshService, SidecarProxy};

/// The services that an application reaches by hostname or address.
#[derive(Debug, Default)]
pub(super) struct Reachability {
    /// Whether it reaches all service tags by hostname.
    pub(super) tag_hostnames: bool,
    /// Whether it reaches all service tags by the addresses of pods, Kubernetes Services and
    /// ExternalServices.
    pub(super) tag_addresses: bool,
    /// Whether it reaches all MeshServices, MeshExternalServices and MeshMultiZoneServices.
    pub(super) backends: bool,
    /// The services in `reachableServices` and `reachableBackends`.
    pub(super) listed: BTreeSet<Arc<str>>,
}

impl Reachability {
    pub(super) fn of(proxy: &SidecarProxy, tables: &Tables) -> Self {
        if !proxy.uses_vips() {
            return Self::default();
        }
        let Some(settings) = proxy.transparent_proxying() else {
            return Self::default();
        };
        let mode = tables.settings().services_mode();
        let services = &settings.reachable_services;
        let references = &settings.reachable_backends;
        let all_tags = services.is_empty();
        let services = services.iter().map(|service| Arc::from(service.as_str()));
        let backends = references
            .iter()
            .flat_map(|references| &references.refs)
            .flat_map(|reference| resolve(reference, proxy, tables));
        Self {
            tag_hostnames: all_tags && mode != Mode::Exclusive,
            tag_addresses: all_tags && (mode != Mode::Exclusive || references.is_none()),
            backends: all_tags && references.is_none() && mode != Mode::ReachableBackends,
            listed: services.chain(backends).collect(),
        }
    }

    /// Returns whether the application reaches services that are not listed.
    pub(super) fn is_unrestricted(&self) -> bool {
        self.tag_addresses || self.backends
    }
}

/// Returns the generated names of the ports that a reference matches. Unlike the backend of a
/// route, it selects every matching service.
fn resolve(
    reference: &ReachableBackendRef,
    proxy: &SidecarProxy,
    tables: &Tables,
) -> Vec<Arc<str>> {
    let Some(kind) = IndexedMeshService::kind(&reference.kind) else {
        return Vec::new();
    };
    let target = TargetRef {
        kind,
        name: reference.name.clone(),
        namespace: reference.namespace.clone(),
        labels: reference.labels.clone(),
        ..TargetRef::default()
    };
    let mut ports = tables
        .catalog
        .matching(&target, &proxy.identity, &tables.zone);
    // As in Kuma, a port that a service does not have selects all of its ports.
    let has_port = |key: &ResourceKey| {
        let mut ports = tables.catalog.ports_of(key).iter();
        ports.any(|port| Some(port.port) == reference.port)
    };
    ports.retain(|port| Some(port.port) == reference.port || !has_port(&port.key));
    ports.iter().map(|port| port.service.clone()).collect()
}
