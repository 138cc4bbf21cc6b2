//! Builds ServiceInsights: the proxies behind each service and their health.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::inspect::{ProxyCounts, ResourceMetadata, ServiceInsight};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::kinds::{Dataplane, ExternalService};
use torii_resource::tags::{SERVICE, ZONE};
use torii_resource::{Kind as _, Resource};

use super::InspectContext;
use super::document;
use super::proxy::{Proxies, networking};

/// Aggregated state of one service in a mesh.
#[derive(Debug, Default)]
struct Service {
    health_counts: ProxyCounts,
    zones: BTreeSet<String>,
    /// Kuma's `serviceType`. Empty for internal services.
    service_type: &'static str,
    /// Set only for external services.
    address: String,
}

/// Returns the insights of a mesh's services, sorted by name.
pub(super) fn insights(
    context: &InspectContext,
    proxies: &Proxies<'_>,
    mesh: &Resource,
) -> Vec<ServiceInsight> {
    let services = mesh_services(context, proxies, &mesh.key.name);
    let documents = services.into_iter().map(|(name, service)| ServiceInsight {
        metadata: ResourceMetadata {
            mesh: Some(mesh.key.name.clone()),
            ..document::insight_metadata("ServiceInsight", mesh, &name)
        },
        status: service.status().to_owned(),
        dataplanes: service.health_counts,
        service_type: service.service_type.to_owned(),
        address_port: service.address,
        zones: service.zones.into_iter().collect(),
    });
    documents.collect()
}

/// Returns the number of internal and external services in a mesh.
pub(super) fn count_services(
    context: &InspectContext,
    proxies: &Proxies<'_>,
    mesh: &str,
) -> (usize, usize) {
    let services = mesh_services(context, proxies, mesh);
    let external = services
        .values()
        .filter(|service| service.service_type == EXTERNAL)
        .count();
    (services.len() - external, external)
}

const EXTERNAL: &str = "external";

impl Service {
    fn status(&self) -> &'static str {
        match self.health_counts {
            _ if self.service_type == EXTERNAL => "not_available",
            ProxyCounts {
                online: 0,
                partially_degraded: 0,
                ..
            } => "offline",
            ProxyCounts {
                partially_degraded: 0,
                offline: 0,
                ..
            } => "online",
            _ => "partially_degraded",
        }
    }
}

fn mesh_services(
    context: &InspectContext,
    proxies: &Proxies<'_>,
    mesh: &str,
) -> BTreeMap<String, Service> {
    let mut services: BTreeMap<String, Service> = BTreeMap::new();
    for dataplane in context.view.list_in(Dataplane::DESCRIPTOR.name, mesh) {
        let Some(networking) = networking(dataplane) else {
            continue;
        };
        let health = proxies.health(dataplane, &networking, &context.local_zone);
        let gateway = networking.gateway.iter().map(|gateway| {
            let service_type = match gateway.r#type() {
                GatewayType::Builtin => "gateway_builtin",
                GatewayType::Delegated => "gateway_delegated",
            };
            (service_type, &gateway.tags)
        });
        let inbounds = networking.inbound.iter().map(|inbound| ("", &inbound.tags));
        // Count a proxy once per service, even if it has several ports for it.
        let mut counted = BTreeSet::new();
        for (service_type, tags) in gateway.chain(inbounds) {
            let Some(name) = tags.get(SERVICE) else {
                continue;
            };
            let service = services.entry(name.clone()).or_default();
            service.service_type = service_type;
            service.zones.extend(tags.get(ZONE).cloned());
            if counted.insert(name) {
                health.add_to(&mut service.health_counts);
            }
        }
    }
    for external in context.view.list_in(ExternalService::DESCRIPTOR.name, mesh) {
        let Ok(spec) = external.decode::<ExternalService>() else {
            continue;
        };
        let Some(name) = spec.tags.get(SERVICE) else {
            continue;
        };
        let service = services.entry(name.clone()).or_default();
        service.service_type = EXTERNAL;
        service.address = spec
            .networking
            .map(|networking| networking.address)
            .unwrap_or_default();
    }
    services
}
