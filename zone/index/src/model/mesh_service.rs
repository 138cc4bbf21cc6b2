//! Decoded MeshServices, MeshExternalServices and MeshMultiZoneServices, and their ports as
//! destinations (targetref §5).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::outbound::BackendRef as OutboundRef;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshExternalService;
use torii_resource::kinds::mesh_external_service::MeshExternalServiceSpec;
use torii_resource::kinds::mesh_multi_zone_service::MeshMultiZoneServiceSpec;
use torii_resource::kinds::mesh_service::MeshServiceSpec;
use torii_resource::meta::label;
use torii_resource::namespace::{decode_mesh_service, decode_multi_zone_service};
use torii_resource::targetref::{BackendRef, TargetKind, TargetRef};
use torii_resource::{CompactMap, Resource, Violations};

use crate::catalog::CatalogPort;
use crate::model::external::ExternalServiceView;
use crate::model::mesh_external::external_protocol;
use crate::model::{RemoteService, Service};
use crate::protocol::Protocol;

/// One port of a MeshService, MeshExternalService or MeshMultiZoneService, with its endpoints.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceBackend {
    /// The port and its service.
    pub port: Arc<CatalogPort>,
    /// The SPIFFE IDs of the service's proxies, sorted. Empty if none is known.
    pub identities: Vec<String>,
    /// Whether the service belongs to another zone.
    pub is_remote: bool,
    /// The inbounds in this zone. `None` if the service cannot have any.
    pub local: Option<Service>,
    /// The ingresses of the other zones that have the service.
    pub remote: Option<RemoteService>,
    /// The endpoints of a MeshExternalService, if it has any and this zone may use them.
    pub external: Option<ExternalServiceView>,
}

impl ServiceBackend {
    /// Returns whether both differ at most in their endpoints in the mesh, which clusters and
    /// listeners do not depend on.
    pub fn has_same_cluster(&self, other: &Self) -> bool {
        (&self.port, &self.identities, &self.external)
            == (&other.port, &other.identities, &other.external)
    }
}

/// A decoded service of any of the three kinds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IndexedMeshService {
    /// Always includes the display name.
    pub(crate) labels: CompactMap,
    pub(crate) spec: ServiceDefinition,
}

/// The spec of a service.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ServiceDefinition {
    Service(MeshServiceSpec),
    MultiZone(MeshMultiZoneServiceSpec),
    External {
        spec: Box<MeshExternalServiceSpec>,
        /// Set only while the inline certificates of `spec` are invalid.
        last_known_good: Option<Box<MeshExternalServiceSpec>>,
    },
}

impl IndexedMeshService {
    /// Returns the kind with this name, if it is one of the three.
    pub(crate) fn kind(name: &str) -> Option<TargetKind> {
        match name {
            "MeshService" => Some(TargetKind::MeshService),
            "MeshExternalService" => Some(TargetKind::MeshExternalService),
            "MeshMultiZoneService" => Some(TargetKind::MeshMultiZoneService),
            _ => None,
        }
    }

    /// Decodes a service and its valid ports. Of several ports with the same number, the first is
    /// used.
    ///
    /// # Errors
    /// Fails if a field has the wrong type.
    pub(crate) fn decode(
        kind: TargetKind,
        resource: &Resource,
        last_known_good: Option<&Resource>,
    ) -> Result<(Self, Vec<CatalogPort>), Violations> {
        let port = |port: u32, name: &Option<String>, protocol: &str| {
            let protocol = Protocol::parse(protocol).unwrap_or(Protocol::Tcp);
            CatalogPort::new(
                resource,
                kind,
                port,
                name.as_deref().unwrap_or_default(),
                protocol,
            )
        };
        let (mut ports, spec): (Vec<_>, _) = match kind {
            TargetKind::MeshExternalService => {
                let decode =
                    |resource: &Resource| MeshExternalService::decode(&resource.spec).map(Box::new);
                let spec = decode(resource)?;
                let only = port(spec.r#match.port, &None, external_protocol(&spec).as_str());
                let last_known_good = last_known_good.and_then(|previous| decode(previous).ok());
                (
                    vec![only],
                    ServiceDefinition::External {
                        spec,
                        last_known_good,
                    },
                )
            }
            TargetKind::MeshMultiZoneService => {
                let spec = decode_multi_zone_service(resource)?;
                let ports = spec
                    .ports
                    .iter()
                    .map(|declared| port(declared.port, &declared.name, &declared.app_protocol));
                (ports.collect(), ServiceDefinition::MultiZone(spec))
            }
            _ => {
                let spec = decode_mesh_service(resource)?;
                let ports = spec
                    .ports
                    .iter()
                    .map(|declared| port(declared.port, &declared.name, &declared.app_protocol));
                (ports.collect(), ServiceDefinition::Service(spec))
            }
        };
        let mut seen = BTreeSet::new();
        ports.retain(|port| (1..=65_535).contains(&port.port) && seen.insert(port.port));
        let mut labels = resource.labels.clone();
        labels.insert(label::DISPLAY_NAME, resource.display_name());
        Ok((Self { labels, spec }, ports))
    }

    /// Returns the spec if this is a MeshService.
    pub(crate) fn mesh_service(&self) -> Option<&MeshServiceSpec> {
        match &self.spec {
            ServiceDefinition::Service(spec) => Some(spec),
            _ => None,
        }
    }

    /// Returns whether this is a MeshMultiZoneService that selects `other`.
    pub(crate) fn selects(&self, other: &Self) -> bool {
        let ServiceDefinition::MultiZone(spec) = &self.spec else {
            return false;
        };
        other.mesh_service().is_some() && spec.selector.selects(&other.labels)
    }

    /// Returns the zone that the service belongs to, if there is one and it is not `own_zone`.
    pub(crate) fn remote_zone(&self, own_zone: &str) -> Option<&str> {
        let may_be_remote = match self.spec {
            ServiceDefinition::Service(_) => self.labels.get(label::ORIGIN) == Some("global"),
            ServiceDefinition::External { .. } => !own_zone.is_empty(),
            ServiceDefinition::MultiZone(_) => false,
        };
        let zone = self.labels.get(label::ZONE);
        zone.filter(|zone| may_be_remote && !zone.is_empty() && *zone != own_zone)
    }
}

/// Converts the reference of a Dataplane's outbound. Returns `None` if its kind is invalid.
pub(crate) fn outbound_backend(reference: &OutboundRef) -> Option<BackendRef> {
    Some(BackendRef {
        target: TargetRef {
            kind: IndexedMeshService::kind(&reference.kind)?,
            name: reference.name.clone(),
            labels: reference.labels.clone(),
            ..TargetRef::default()
        },
        port: Some(reference.port),
        weight: 1,
    })
}
