//! Builds ServiceInsights: the proxies behind each service and their health.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::kinds::{Dataplane, ExternalService};
use torii_resource::tags::{SERVICE, ZONE};
use torii_resource::{Kind as _, Resource};

use super::InspectContext;
use super::document::{self, HealthCounts};
use super::proxy::{Proxies, networking};

/// Aggregated state of one service in a mesh.
#[derive(Debug, Default)]
struct Service {
    health_counts: HealthCounts,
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
) -> Vec<Value> {
    let services = mesh_services(context, proxies, &mesh.key.name);
    let documents = services.into_iter().map(|(name, service)| {
        let mut document = document::insight_metadata("ServiceInsight", mesh, &name);
        document.insert("mesh".to_owned(), mesh.key.name.as_str().into());
        document.insert("status".to_owned(), service.status().into());
        document.insert("dataplanes".to_owned(), service.health_counts.to_json());
        for (field, text) in [
            ("serviceType", service.service_type),
            ("addressPort", service.address.as_str()),
        ] {
            if !text.is_empty() {
                document.insert(field.to_owned(), text.into());
            }
        }
        if !service.zones.is_empty() {
            let zones: Vec<_> = service.zones.into_iter().collect();
            document.insert("zones".to_owned(), zones.into());
        }
        Value::Object(document)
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
        .filter(|service| service.service_type == EXTERNAL);
    let external = external.count();
    (services.len() - external, external)
}

const EXTERNAL: &str = "external";

impl Service {
    fn status(&self) -> &'static str {
        match self.health_counts {
            _ if self.service_type == EXTERNAL => "not_available",
            HealthCounts {
                online: 0,
                degraded: 0,
                ..
            } => "offline",
            HealthCounts {
                degraded: 0,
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
                service.health_counts.add(health);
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
