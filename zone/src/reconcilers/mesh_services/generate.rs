//! Builds a generated MeshService from a Kubernetes Service, or from the inbounds that have its name
//! as their `kuma.io/service` tag (targetref §5.1).

use std::collections::BTreeSet;

use serde_json::json;

use torii_index::Protocol;
use torii_resource::json_kind::{IntOrString, JsonKind as _};
use torii_resource::kinds::MeshService;
use torii_resource::kinds::mesh_service::MeshServicePort;
use torii_resource::labels::{
    ENV_KUBERNETES, ENV_UNIVERSAL, MANAGED_BY_GENERATOR, MANAGED_BY_KUBERNETES, ORIGIN_ZONE,
    is_dns_label,
};
use torii_resource::meta::label;
use torii_resource::service_state::ServiceMember;
use torii_resource::tags::{PROTOCOL, SERVICE};
use torii_resource::{Resource, ResourceKey, Stamp};

use super::index::ServiceSources;

/// Returns the generated service with this key, without `state` and `identities`, or `None` if
/// nothing generates it. Sets `conflict` if its Dataplanes have different ports.
pub(super) fn service(
    sources: &ServiceSources,
    key: &ResourceKey,
    stored: Option<&Resource>,
    zone: &str,
    conflict: &mut Option<String>,
) -> Option<Resource> {
    if !sources.generates() {
        return None;
    }
    let (mut labels, spec, (name, env, manager));
    if let Some(template) = sources.template(&key.name) {
        labels = torii_resource::CompactMap::from(&template.labels);
        labels.insert(label::NAMESPACE, &template.namespace);
        spec = template.spec.clone();
        (name, env, manager) = (&template.name, ENV_KUBERNETES, MANAGED_BY_KUBERNETES);
    } else {
        let ports = agreed_ports(sources, &key.name, stored, conflict)?;
        // Users may add labels, by which policies then select the service.
        labels = stored
            .map(|stored| stored.labels.clone())
            .unwrap_or_default();
        spec = json!({ "selector": { "dataplaneTags": { SERVICE: key.name } }, "ports": ports });
        (name, env, manager) = (&key.name, ENV_UNIVERSAL, MANAGED_BY_GENERATOR);
    }
    labels.extend([
        (label::DISPLAY_NAME, name.as_str()),
        (label::ENV, env),
        (label::MANAGED_BY, manager),
        (label::MESH, &key.mesh),
        (label::ORIGIN, ORIGIN_ZONE),
        (label::ZONE, zone),
    ]);
    Some(Resource {
        key: key.clone(),
        labels,
        spec: spec.to_string().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

/// Returns the stored ports while a Dataplane has them, so that one new instance cannot change a
/// service. Otherwise returns those of the first Dataplane.
fn agreed_ports(
    sources: &ServiceSources,
    service: &str,
    stored: Option<&Resource>,
    conflict: &mut Option<String>,
) -> Option<Vec<MeshServicePort>> {
    if !is_dns_label(service) {
        return None;
    }
    let offered: Vec<_> = sources
        .instances(service)
        .map(|member| (&member.name, ports(member, service)))
        .collect();
    let stored = stored.and_then(|stored| Some(MeshService::decode(&stored.spec).ok()?.ports));
    let kept = offered
        .iter()
        .find(|(_, ports)| Some(ports) == stored.as_ref());
    let (winner, agreed) = kept.or_else(|| offered.first())?;
    let other = offered.iter().find(|(_, ports)| ports != agreed);
    *conflict = other.map(|(other, _)| {
        format!(
            "it has the ports of Dataplane {winner}, but those of Dataplane {other} differ. Give the inbounds of service {service} \
             the same ports, names and protocols in all Dataplanes, or write the MeshService yourself"
        )
    });
    Some(agreed.clone())
}

fn ports(member: &ServiceMember, service: &str) -> Vec<MeshServicePort> {
    let inbounds = member
        .inbounds
        .iter()
        .filter(|inbound| inbound.tags.get(SERVICE).is_some_and(|tag| tag == service));
    // Inbounds on different addresses can have the same port.
    let mut seen = BTreeSet::new();
    let inbounds = inbounds.filter(|inbound| seen.insert(inbound.port));
    let ports = inbounds.map(|inbound| {
        let name = Some(inbound.name.clone()).filter(|name| !name.is_empty());
        let protocol = Some(&inbound.protocol)
            .filter(|protocol| !protocol.is_empty())
            .or_else(|| inbound.tags.get(PROTOCOL))
            .filter(|protocol| Protocol::parse(protocol).is_some());
        MeshServicePort {
            name: Some(name.unwrap_or_else(|| inbound.port.to_string())),
            port: inbound.port,
            target_port: inbound.port.try_into().ok().map(IntOrString::Int),
            app_protocol: protocol.map_or_else(|| "tcp".to_owned(), |name| name.to_lowercase()),
        }
    });
    ports.collect()
}
