//! Computes the `status` of MeshServices, MeshExternalServices and MeshMultiZoneServices for each
//! read (targetref §5). It is not stored, so it cannot be out of date.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use torii_api_types::hostnames::{HostnameEntry, HostnameList, HostnamePort, UnassignedHostname};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{Dataplane, Mesh, MeshMultiZoneService, MeshService};
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;
use torii_resource::namespace::{decode_mesh_service, decode_multi_zone_service};
use torii_resource::service_state::{MeshServiceObservation, ServiceMember};
use torii_resource::{Descriptor, Kind as _, Mode, Resource, ResourceKey};
use torii_store::View;
use torii_vip::{
    GENERATOR_KIND, GeneratedAddress, GenerationError, SERVICE_KINDS, ServiceHostnames, VipLeases,
    service_lease_name,
};

use crate::resources::vip_changes;

/// Returns the generated hostnames in `view`. They are those that the proxies of a zone resolve, so
/// the global control plane has none.
fn hostnames(view: &View, mode: &Mode) -> ServiceHostnames {
    let Mode::Zone(zone) = mode else {
        return ServiceHostnames::default();
    };
    let mut hostnames = ServiceHostnames::new(zone);
    let kinds = [GENERATOR_KIND].into_iter().chain(SERVICE_KINDS);
    for resource in kinds.flat_map(|kind| view.list(kind)) {
        hostnames.apply(&resource.key, Some(resource));
    }
    hostnames
}

/// Adds the generated hostnames of a zone to `list`.
pub(crate) fn add_generated_hostnames(view: &View, mode: &Mode, list: &mut HostnameList) {
    let hostnames = hostnames(view, mode);
    let leases = vip_changes::leases(view);
    for service in hostnames.services() {
        let provider = format!("{} {}", service.key.kind, service.key.name);
        let meshes = vec![service.key.mesh.clone()];
        let spec: Value = serde_json::from_slice(&service.spec).unwrap_or_default();
        let ports = spec["ports"]
            .as_array()
            .into_iter()
            .flatten()
            .chain([&spec["match"]])
            .filter_map(|port| {
                Some(HostnamePort {
                    port: port["port"].as_u64()?.try_into().ok()?,
                    provider: provider.clone(),
                    meshes: meshes.clone(),
                    cross_mesh: false,
                })
            });
        let lease = service_lease_name(service).unwrap_or_default();
        let mut names = hostnames
            .hostnames(service)
            .into_iter()
            .map(|name| name.to_string());
        list.names.extend(names.next().map(|name| HostnameEntry {
            name,
            aliases: names.collect(),
            addresses: leases.dual_stack_addresses(&lease).collect(),
            ports: ports.collect::<BTreeSet<_>>().into_iter().collect(),
        }));
        list.unassigned
            .extend(hostnames.addresses(service).filter_map(|address| {
                Some(UnassignedHostname {
                    reason: address.hostname.err()?.to_string(),
                    name: format!("from {GENERATOR_KIND} {}", address.generator),
                    port: 0,
                    provider: provider.clone(),
                    meshes: meshes.clone(),
                })
            }));
    }
    list.names.sort_by(|left, right| left.name.cmp(&right.name));
}

/// The inputs of the statuses in one response.
pub(crate) struct ServiceStatuses<'a> {
    view: &'a View,
    hostnames: ServiceHostnames,
    leases: VipLeases,
    /// Dataplanes by mesh and zone.
    members: BTreeMap<(&'a str, Option<&'a str>), Vec<ServiceMember>>,
}

impl<'a> ServiceStatuses<'a> {
    /// Returns `None` if `kind` has no status.
    pub(crate) fn for_kind(kind: &Descriptor, view: &'a View, mode: &Mode) -> Option<Self> {
        if !SERVICE_KINDS.contains(&kind.name) {
            return None;
        }
        let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
        if kind.name == MeshService::DESCRIPTOR.name {
            for dataplane in view.list(Dataplane::DESCRIPTOR.name) {
                let place = (&*dataplane.key.mesh, dataplane.label(label::ZONE));
                let member = ServiceMember::decode(dataplane.name_in_zone(), dataplane);
                members.entry(place).or_default().extend(member);
            }
        }
        Some(Self {
            view,
            hostnames: hostnames(view, mode),
            leases: vip_changes::leases(view),
            members,
        })
    }

    /// Returns the status of a service, in Kuma's form.
    pub(crate) fn of(&self, service: &Resource) -> Value {
        let generated: Vec<_> = self.hostnames.addresses(service).collect();
        let addresses = generated.iter().filter_map(|address| {
            Some(json!({
                "hostname": **address.hostname.as_ref().ok()?,
                "origin": GENERATOR_KIND,
                "hostnameGeneratorRef": { "coreName": *address.generator },
            }))
        });
        let mut status = json!({
            "addresses": addresses.collect::<Value>(),
            "hostnameGenerators": generated.iter().map(generator_status).collect::<Value>(),
        });
        let lease = service_lease_name(service).unwrap_or_default();
        let mut vips = self.leases.addresses(&lease).map(|ip| json!({ "ip": ip }));
        match service.key.kind.as_str() {
            kind if kind == MeshService::DESCRIPTOR.name => {
                status["vips"] = vips.collect();
                self.add_proxies(service, &mut status);
            }
            kind if kind == MeshMultiZoneService::DESCRIPTOR.name => {
                status["vips"] = vips.collect();
                self.add_members(service, &mut status);
            }
            _ => status["vip"] = vips.next().unwrap_or_else(|| json!({})),
        }
        status
    }

    fn add_proxies(&self, service: &Resource, status: &mut Value) {
        // A zone does not have the Dataplanes of other zones.
        if service.label(label::ORIGIN) == Some(ORIGIN_GLOBAL) {
            return;
        }
        let spec = decode_mesh_service(service).unwrap_or_default();
        let place = (&*service.key.mesh, service.label(label::ZONE));
        let candidates = self.members.iter().filter(|(other, _)| **other == place);
        let observed =
            MeshServiceObservation::new(&spec, candidates.flat_map(|(_, members)| members));
        status["dataplaneProxies"] =
            json!({ "healthy": observed.healthy, "total": observed.total });
        let mesh = self.view.get(&ResourceKey::of::<Mesh>("", place.0));
        let mtls = mesh.and_then(|mesh| mesh.decode::<Mesh>().ok()?.mtls);
        let has_mtls = mtls.is_some_and(|mtls| !mtls.enabled_backend.is_empty());
        status["tls"] = json!({ "status": if has_mtls { "Ready" } else { "NotReady" } });
    }

    fn add_members(&self, service: &Resource, status: &mut Value) {
        let spec = decode_multi_zone_service(service).unwrap_or_default();
        let mesh = &service.key.mesh;
        let members: Vec<_> = self.view.list_in(MeshService::DESCRIPTOR.name, mesh).filter(|member| spec.selector.selects(&member.labels)).map(|member| {
            let [zone, namespace] = [label::ZONE, label::NAMESPACE].map(|key| member.label(key).unwrap_or_default());
            json!({ "name": member.display_name(), "namespace": namespace, "zone": zone, "mesh": mesh })
        }).collect();
        let (is_met, reason) = match members.len() {
            0 => (false, "NoMatchesFound"),
            _ => (true, "MatchesFound"),
        };
        let message = format!("the selector matches {} MeshServices", members.len());
        status["conditions"] = conditions("MeshServicesMatched", is_met, reason, &message);
        status["meshServices"] = members.into();
    }
}

fn generator_status(address: &GeneratedAddress) -> Value {
    let (reason, message) = match &address.hostname {
        Ok(_) => ("Generated", String::new()),
        Err(error @ GenerationError::Template(_)) => ("TemplateError", error.to_string()),
        Err(error @ GenerationError::Collision(..)) => ("Collision", error.to_string()),
    };
    json!({
        "hostnameGeneratorRef": { "coreName": *address.generator },
        "conditions": conditions("Generated", address.hostname.is_ok(), reason, &message),
    })
}

fn conditions(name: &str, is_met: bool, reason: &str, message: &str) -> Value {
    let status = if is_met { "True" } else { "False" };
    json!([{ "type": name, "status": status, "reason": reason, "message": message }])
}
