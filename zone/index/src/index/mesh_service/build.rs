//! Computes the endpoints and identities of one port of a service (targetref §5.4).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::kinds::mesh_external_service::MeshExternalServiceSpec;
use torii_resource::kinds::mesh_service::MeshServiceState;
use torii_resource::tags::{SERVICE, ZONE, match_rank};
use torii_resource::targetref::TargetKind;

use crate::catalog::CatalogPort;
use crate::index::context::CrossMeshContext;
use crate::index::dataplane::Dataplanes;
use crate::index::mesh_service::MeshServices;
use crate::model::{
    ExternalServiceView, IndexedExternalService, IndexedInbound, IndexedMeshService,
    ProxyConnection, RemoteEndpoint, RemoteService, Service, ServiceBackend, ServiceDefinition,
};

/// Everything that the ports of a mesh's services are computed from.
#[derive(Clone, Copy)]
pub(super) struct BackendInputs<'a> {
    pub(super) services: &'a MeshServices,
    pub(super) dataplanes: &'a Dataplanes,
    pub(super) context: &'a CrossMeshContext,
}

/// A service and its key.
type Keyed<'a> = (&'a ResourceKey, &'a IndexedMeshService);

impl<'a> BackendInputs<'a> {
    /// Computes the endpoints and identities of a port.
    pub(super) fn build(self, port: &Arc<CatalogPort>) -> Option<ServiceBackend> {
        let (key, service) = self.services.by_key.get_key_value(&port.key)?;
        let mut backend = ServiceBackend {
            port: port.clone(),
            identities: Vec::new(),
            is_remote: service.remote_zone(&self.context.zone).is_some(),
            local: None,
            remote: None,
            external: None,
        };
        let members: Vec<Keyed<'a>> = match &service.spec {
            ServiceDefinition::Service(_) => vec![(key, service)],
            ServiceDefinition::MultiZone(_) => self.services.selected_by(key).collect(),
            ServiceDefinition::External {
                spec,
                last_known_good,
            } => {
                if !backend.is_remote {
                    backend.external = external_view(port, spec, last_known_good.as_deref());
                }
                return Some(backend);
            }
        };
        let specs = members
            .iter()
            .filter_map(|(_, member)| member.mesh_service());
        let identities = specs
            .flat_map(|spec| &spec.identities)
            .map(|identity| identity.spiffe_id(&key.mesh));
        backend.identities = identities
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>();
        backend.local = (!backend.is_remote).then(|| self.local_service(&members, port));
        let remotes = self.remote_endpoints(&members, port);
        backend.remote = (!remotes.is_empty()).then_some(RemoteService { remotes });
        Some(backend)
    }

    /// Returns the inbounds that serve the port in this zone, one per address.
    fn local_service(self, members: &[Keyed<'a>], port: &CatalogPort) -> Service {
        // A pod has an inbound for each Service that targets a port. Prefer a ready one, then a
        // connected one, and then one that the selector matches, because its tags select the
        // permissions.
        type Preference = (bool, bool, bool);
        let mut by_address: BTreeMap<(&str, u32), (Preference, &IndexedInbound)> = BTreeMap::new();
        for (key, member) in members {
            let Some(spec) = member.mesh_service() else {
                continue;
            };
            let Some(target) = spec.ports.iter().find(|other| other.port == port.port) else {
                continue;
            };
            let dataplanes = self.services.members.of(&key.name);
            let inbounds = dataplanes.flat_map(|dataplane| self.dataplanes.inbounds(dataplane));
            for inbound in
                inbounds.filter(|inbound| target.targets(inbound.endpoint.port, &inbound.name))
            {
                let endpoint = &inbound.endpoint;
                let tags = spec.selector.dataplane_tags.as_ref();
                let is_matched =
                    tags.is_some_and(|tags| match_rank(tags, &endpoint.tags).is_some());
                let is_connected =
                    ProxyConnection::of(&endpoint.tags) == ProxyConnection::Connected;
                let rank = (inbound.ready, is_connected, is_matched);
                let best = by_address
                    .entry((&endpoint.address, endpoint.port))
                    .or_insert((rank, inbound));
                if rank > best.0 {
                    *best = (rank, inbound);
                }
            }
        }
        let ready = by_address.values().filter(|(_, inbound)| inbound.ready);
        Service {
            name: port.service.clone(),
            endpoints: ready.map(|(_, inbound)| inbound.endpoint.clone()).collect(),
            inbound_count: by_address.len(),
            protocol: Some(port.protocol),
        }
    }

    /// Returns the ingresses of the other zones that have the port.
    fn remote_endpoints(self, members: &[Keyed<'a>], port: &CatalogPort) -> Vec<RemoteEndpoint> {
        let mut zones: Vec<_> = members
            .iter()
            .filter_map(|(_, member)| {
                let spec = member.mesh_service()?;
                // With no other zone to choose from, the state is not worth waiting for.
                let is_usable = port.kind == TargetKind::MeshService
                    || spec.state == MeshServiceState::Available;
                let has_port = spec.ports.iter().any(|other| other.port == port.port);
                if !is_usable || !has_port {
                    return None;
                }
                let zone = member.remote_zone(&self.context.zone)?;
                Some((zone, ProxyConnection::of(&member.labels)))
            })
            .collect();
        zones.sort_unstable();
        zones.dedup_by_key(|(zone, _)| *zone);
        let mut remotes = Vec::new();
        for (zone, connection) in zones {
            let ingresses = self.context.ingress_routes.by_zone.get(zone);
            remotes.extend(ingresses.into_iter().flatten().map(|ingress| {
                let mut remote = ingress.clone();
                remote
                    .tags
                    .extend([(SERVICE, &*port.service), (ZONE, zone)]);
                remote.tags = connection.mark(remote.tags);
                remote
            }));
        }
        remotes.sort_unstable();
        remotes
    }
}

fn external_view(
    port: &CatalogPort,
    spec: &MeshExternalServiceSpec,
    last_known_good: Option<&MeshExternalServiceSpec>,
) -> Option<ExternalServiceView> {
    // Only the TLS settings fall back.
    let previous = last_known_good.map(|previous| MeshExternalServiceSpec {
        tls: previous.tls.clone(),
        ..spec.clone()
    });
    let convert = |spec| IndexedExternalService::for_endpoints(port, spec);
    let mut previous = previous.iter().flat_map(convert);
    let services: Vec<_> = convert(spec)
        .map(|current| {
            Arc::new(IndexedExternalService {
                last_known_good: previous.next().map(Arc::new),
                ..current
            })
        })
        .collect();
    (!services.is_empty()).then_some(ExternalServiceView {
        services,
        permitted: true,
    })
}
