//! Passes Gateway API objects to the resolver, and the resolved Gateways to the meshes of their
//! proxies.

use std::sync::Arc;

use torii_gateway_api::{
    FoundService, GatewayChange, MeshBackend, ObjectStatuses, ResolvedGateway, ServicePortUse,
};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;
use torii_resource::tags::SERVICE;
use torii_resource::targetref::{BackendRef, ResourceIdentity, TargetRef};
use torii_resource::{Resource, ResourceKey};

use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::index::tables::Tables;
use crate::index::{AffectedProxies, Index};
use crate::model::ProxyId;

impl Index {
    /// Returns the status of the Gateway API objects, without the conditions that depend on Envoy.
    /// Unchanged entries keep their `Arc`.
    pub fn gateway_api_statuses(&self) -> &ObjectStatuses {
        self.gateway_api.statuses()
    }

    /// Returns a Gateway that proxies may serve.
    pub fn api_gateway(&self, name: &NamespacedName) -> Option<&Arc<ResolvedGateway>> {
        self.gateway_api.gateway(name)
    }

    /// Returns all Gateways that proxies may serve.
    pub fn api_gateways(&self) -> &imbl::OrdMap<NamespacedName, Arc<ResolvedGateway>> {
        self.gateway_api.gateways()
    }

    /// Returns the Gateway that a builtin gateway serves, without building its view.
    pub fn api_gateway_of(&self, id: &ProxyId) -> Option<&Arc<ResolvedGateway>> {
        self.meshes.get(&id.mesh)?.group_of(&id.name)?.api_gateway()
    }

    /// Makes each failover port also offer what it does in these `versions` of [`Self::api_gateways`], and
    /// the `retired` Service ports of each Gateway, in place of those of the last call.
    pub fn offer_versions(
        &mut self,
        versions: &[imbl::OrdMap<NamespacedName, Arc<ResolvedGateway>>],
        retired: &[(ServicePortUse, NamespacedName)],
    ) -> AffectedProxies {
        let mut affected = AffectedProxies::default();
        if self.gateway_api.offer_versions(versions, retired) {
            self.refresh_gateway_api(&mut affected);
        }
        affected
    }

    /// Returns whether another zone last published a Service port of a Gateway, so that its routes name it.
    pub fn is_offered_elsewhere(&self, offer: &(ServicePortUse, NamespacedName)) -> bool {
        self.gateway_api.is_offered_elsewhere(offer)
    }

    pub(super) fn put_gateway_api(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
        affected: &mut AffectedProxies,
    ) {
        let last_known_good = self.last_known_good.get(key).map(|spec| &spec[..]);
        let result = self.gateway_api.put(key, resource, last_known_good);
        self.record_decode_result(key, result, affected);
    }

    /// Resolves the changes of a batch, after the meshes have finished it.
    pub(super) fn refresh_gateway_api(&mut self, affected: &mut AffectedProxies) {
        let meshes = &self.meshes;
        let context = &self.context;
        let origin = |key: &_| {
            Some(self.egress_inputs.get(key)?.label(label::ORIGIN) == Some(ORIGIN_GLOBAL))
        };
        let service = |mesh: &str, backend: &MeshBackend| {
            let tables = meshes.get(mesh)?.tables();
            let name = find_service(tables, context, backend)?;
            let stored = tables.mesh_services.backends().get(&name);
            let listed = stored.and_then(|stored| stored.external.as_ref()?.services.first());
            let externals = tables.externals.for_service(&name).chain(listed);
            let key_namespaces = externals.filter_map(|external| external.key_namespaces());
            Some(FoundService {
                key_namespaces: key_namespaces.collect(),
                name,
            })
        };
        let changes = self.gateway_api.flush(&service, &origin);
        for (key, reason) in changes.undecodable {
            self.record_decode_result(&key, Err(reason), affected);
        }
        for name in changes.meshes {
            let policies = self.gateway_api.mesh_policies(&name).cloned();
            let mesh = self.mesh_or_insert(&name);
            mesh.put_edge_policies(policies.unwrap_or_default(), affected);
            if mesh.is_empty() {
                self.meshes.remove(&*name);
            }
        }
        for GatewayChange { before, after } in changes.gateways {
            let moved = before.filter(|old| after.as_ref().is_none_or(|new| new.mesh != old.mesh));
            if let Some(old) = moved
                && let Some(mesh) = self.meshes.get_mut(&*old.mesh)
            {
                mesh.put_api_gateway(&old.meta.name, None, affected);
                if mesh.is_empty() {
                    self.meshes.remove(&*old.mesh);
                }
            }
            if let Some(new) = after {
                let mesh = self.mesh_or_insert(&new.mesh);
                mesh.put_api_gateway(&new.meta.name, Some(new.clone()), affected);
            }
        }
    }

    fn mesh_or_insert(&mut self, name: &str) -> &mut MeshIndex {
        let entry = self.meshes.entry(name.to_owned());
        entry.or_insert_with(|| MeshIndex::new(name, &self.context))
    }
}

/// Returns the `kuma.io/service` of a backend if any zone has it, or had it recently.
fn find_service(
    tables: &Tables,
    context: &CrossMeshContext,
    backend: &MeshBackend,
) -> Option<Arc<str>> {
    let by_tag = |service: &str| {
        let exists = tables.services.contains(service)
            || tables.externals.contains(service)
            || tables.last_protocols.all().contains_key(service)
            || context.remote_service(&tables.mesh, service).is_some();
        exists.then(|| Arc::from(service))
    };
    let (kind, name, port) = match backend {
        MeshBackend::Tag(service) => return by_tag(service),
        MeshBackend::Resource { kind, name, port } => (*kind, name, *port),
    };
    // Labels also select the services of other zones.
    let labels = [
        (label::DISPLAY_NAME, &name.name),
        (label::NAMESPACE, &name.namespace),
    ]
    .into_iter()
    .filter(|(_, value)| !value.is_empty());
    let targets = [
        TargetRef {
            kind,
            name: name.name.to_string(),
            namespace: name.namespace.to_string(),
            ..TargetRef::default()
        },
        TargetRef {
            kind,
            labels: labels
                .map(|(key, value)| (key.to_owned(), value.to_string()))
                .collect(),
            ..TargetRef::default()
        },
    ];
    let origin = ResourceIdentity {
        name: String::new(),
        labels: [].into(),
    };
    let resolved = targets.into_iter().find_map(|target| {
        let backend = BackendRef {
            target,
            port,
            weight: 1,
        };
        let tags = tables
            .catalog
            .resolve(&backend, &origin, &tables.zone)
            .ok()?;
        Some(Arc::from(tags.get(SERVICE)?.as_str()))
    });
    resolved.or_else(|| by_tag(&format!("{}_{}_svc_{}", name.name, name.namespace, port?)))
}
