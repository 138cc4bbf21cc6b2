//! `GET /torii/names`: each name that applications may ask for, its address, and who gives it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use prost::Message as _;
use serde::{Deserialize, Serialize};

use torii_auth::Action;
use torii_names::{LossReason, NameProvider, NameSources, dns};
use torii_resource::kinds::{Dataplane, ExternalService, Mesh, MeshGateway, VirtualOutbound};
use torii_resource::tags::SERVICE;
use torii_resource::{Access, Kind, ParsedResource, ResourceKey};
use torii_runtime::offload;
use torii_store::View;

use crate::addresses;
use crate::call::Call;
use crate::json;
use crate::negotiate;
use crate::problem::Problem;
use crate::read::{stamped, view};

/// The names of all meshes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameList {
    /// In order of name.
    pub names: Vec<ServedName>,
    /// Names that somebody wants and does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostName>,
}

/// A name with all that it leads to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedName {
    /// The name.
    pub name: String,
    /// Other names for the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The address that it has now, then those that still lead there; behind each the IPv6 address for the same, where names have such.
    /// Empty: it has none yet.
    pub addresses: Vec<IpAddr>,
    /// Destinations, in order of port.
    pub ports: Vec<ServedPort>,
}

/// Destination of a port of a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServedPort {
    /// The port.
    pub port: u16,
    /// Provider of the name on this port, e.g. `service backend` or `MeshGateway other/gateway`.
    pub provider: String,
    /// The meshes whose applications get there.
    pub meshes: Vec<String>,
}

/// A name that somebody wants and does not have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostName {
    /// The name as it was written.
    pub name: String,
    /// The port; 0: none was found.
    pub port: u16,
    /// Provider that wants the name.
    pub provider: String,
    /// The meshes in which he does not have it.
    pub meshes: Vec<String>,
    /// Why, and what to do.
    pub reason: String,
}

pub(crate) async fn read(call: Call) -> Response {
    if call.method != Method::GET {
        return negotiate::no_method("GET");
    }
    answer(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn answer(call: &Call) -> Result<Response, Problem> {
    call.require(Action::ReadResource(Access::Open))?;
    let view = view(call).await?;
    let revision = view.revision();
    let names = offload::run(offload::SMALL + 1, move || names(&view)).await?;
    Ok(stamped(json::response(StatusCode::OK, &names), revision))
}

/// The names that these resources want and do not have, in words for whoever has just written them.
pub(crate) async fn not_given(call: &Call, written: BTreeSet<ResourceKey>) -> Vec<String> {
    const GIVERS: [&str; 3] = [
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        VirtualOutbound::DESCRIPTOR.name,
    ];
    let mut givers = written.iter().map(|key| key.kind.as_str());
    if !givers.any(|kind| GIVERS.contains(&kind)) {
        return Vec::new();
    }
    // They are written, whatever becomes of these words.
    let Ok(view) = view(call).await else {
        return Vec::new();
    };
    let lost = offload::run(offload::SMALL + 1, move || lost_by(&written, &view)).await;
    lost.unwrap_or_default()
}

/// Warns of the services of a Dataplane whose names DNS cannot carry. Proxies come and go all the time: nothing else is looked at for them.
pub(crate) fn nameless(resource: &ParsedResource) -> Vec<String> {
    if resource.key.kind.as_str() != Dataplane::DESCRIPTOR.name {
        return Vec::new();
    }
    let spec = <Dataplane as Kind>::Spec::decode(resource.spec.clone()).unwrap_or_default();
    let inbounds = spec.networking.unwrap_or_default().inbound;
    let services = inbounds.iter().filter_map(|one| one.tags.get(SERVICE));
    let hosts: BTreeSet<_> = services.map(|service| dns::of_service(service)).collect();
    let hosts = hosts.iter().filter(|host| dns::name(host).is_none());
    let reason = LossReason::NoName;
    hosts
        .map(|host| format!("applications do not get the name {host}: {reason}"))
        .collect()
}

fn lost_by(written: &BTreeSet<ResourceKey>, view: &View) -> Vec<String> {
    let gives = |key: &ResourceKey| {
        // Those give names to what others have.
        let to_others = key.kind.as_str() == VirtualOutbound::DESCRIPTOR.name;
        let own = || NameSources::of(view.get(key).map(|one| &**one)) != NameSources::default();
        to_others || own()
    };
    // Most gateways are for those who come from outside.
    if !written.iter().any(gives) {
        return Vec::new();
    }
    let sources = addresses::sources(view);
    // Gateways may be open to all meshes; others give names in their own.
    let everywhere = written
        .iter()
        .any(|key| key.kind.as_str() == MeshGateway::DESCRIPTOR.name && gives(key));
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let meshes = meshes.map(|mesh| mesh.key.name.as_str());
    let meshes = meshes.filter(|mesh| everywhere || written.iter().any(|key| key.mesh == *mesh));
    let mut lost: BTreeMap<(ResourceKey, String, String), Vec<&str>> = BTreeMap::new();
    for mesh in meshes {
        for loss in sources.directory(mesh).losses() {
            let key = match &loss.provider {
                NameProvider::VirtualOutbound(name) => {
                    // Of several the most specific is meant to have a name.
                    if let LossReason::Taken(NameProvider::VirtualOutbound(_)) = loss.reason {
                        continue;
                    }
                    ResourceKey::of::<VirtualOutbound>(mesh, name)
                }
                NameProvider::ExternalService(name) => {
                    ResourceKey::of::<ExternalService>(mesh, name)
                }
                NameProvider::Gateway { mesh, name } => ResourceKey::of::<MeshGateway>(mesh, name),
                NameProvider::Service(_) | NameProvider::Departed(_) => continue,
            };
            if written.contains(&key) {
                let of = (key, loss.name.clone(), loss.reason.to_string());
                let meshes = lost.entry(of).or_default();
                if meshes.last() != Some(&mesh) {
                    meshes.push(mesh);
                }
            }
        }
    }
    let lost = lost.into_iter().map(|((key, name, reason), meshes)| {
        let meshes = meshes.join(", ");
        format!("{key}: applications of mesh {meshes} do not get the name {name}: {reason}")
    });
    lost.collect()
}

/// The names in a state.
fn names(view: &View) -> NameList {
    let sources = addresses::sources(view);
    let leases = addresses::leases(view);
    let meshes = view
        .list(Mesh::DESCRIPTOR.name)
        .map(|mesh| mesh.key.name.as_str());
    let meshes: BTreeSet<&str> = meshes.collect();
    let mut served: BTreeMap<String, ServedName> = BTreeMap::new();
    let mut ports: BTreeMap<(String, u16, String), Vec<String>> = BTreeMap::new();
    let mut lost: BTreeMap<(String, u16, String, String), Vec<String>> = BTreeMap::new();
    for mesh in meshes {
        let directory = sources.directory(mesh);
        for (name, known) in directory.names() {
            served
                .entry(name.to_string())
                .or_insert_with(|| ServedName {
                    name: name.to_string(),
                    addresses: leases.addresses_of_both_families(name).collect(),
                    ..ServedName::default()
                });
            if let Some(one) = served.get_mut(&**name) {
                let new = known.aliases.iter().map(ToString::to_string);
                let new: Vec<_> = new.filter(|alias| !one.aliases.contains(alias)).collect();
                one.aliases.extend(new);
            }
            for (port, lead) in &known.ports {
                let key = (name.to_string(), *port, lead.provider.to_string());
                ports.entry(key).or_default().push(mesh.to_owned());
            }
        }
        for loss in directory.losses() {
            let (provider, reason) = (loss.provider.to_string(), loss.reason.to_string());
            let key = (loss.name.clone(), loss.port, provider, reason);
            let meshes = lost.entry(key).or_default();
            // Of one mesh, somebody may lose a name more than once.
            if meshes.last().is_none_or(|last| last != mesh) {
                meshes.push(mesh.to_owned());
            }
        }
    }
    for ((name, port, provider), meshes) in ports {
        if let Some(one) = served.get_mut(&name) {
            one.ports.push(ServedPort {
                port,
                provider,
                meshes,
            });
        }
    }
    let lost = lost
        .into_iter()
        .map(|((name, port, provider, reason), meshes)| LostName {
            name,
            port,
            provider,
            meshes,
            reason,
        });
    NameList {
        names: served.into_values().collect(),
        lost: lost.collect(),
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::format::universal;
    use torii_resource::{Resource, Stamp};

    use super::*;

    const SITE: &str = "\
{type: Mesh, name: default}
---
{type: Mesh, name: other}
---
{type: Dataplane, mesh: default, name: web-1, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}
---
{type: VirtualOutbound, mesh: default, name: numbers, selectors: [{match: {kuma.io/service: '*'}}],
 conf: {host: '{{.s}}.10', port: '80', parameters: [{name: s, tagKey: kuma.io/service}]}}
---
{type: VirtualOutbound, mesh: default, name: good, selectors: [{match: {kuma.io/service: '*'}}],
 conf: {host: '{{.s}}.own', port: '80', parameters: [{name: s, tagKey: kuma.io/service}]}}
---
{type: MeshGateway, mesh: default, name: open, selectors: [{match: {kuma.io/service: gw}}],
 conf: {listeners: [{port: 80, protocol: HTTP, crossMesh: true, hostname: web.mesh}]}}
---
{type: MeshGateway, mesh: default, name: odd, selectors: [{match: {kuma.io/service: gw}}],
 conf: {listeners: [{port: 80, protocol: HTTP, crossMesh: true, hostname: web.10}]}}
---
{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: gw}}],
 conf: {listeners: [{port: 80, protocol: HTTP, hostname: web.mesh}]}}
";

    #[test]
    fn whoever_writes_a_name_that_nobody_gets_is_told_so() {
        let documents = universal::parse(SITE, "test").unwrap().into_iter();
        let resources = documents.map(|document| Resource {
            key: document.resource.key,
            labels: document.resource.labels,
            spec: document.resource.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        });
        let view: View = resources.collect();
        let told = |kind: &str, name: &str| {
            let key = ResourceKey::new(kind, "default", name);
            lost_by(&BTreeSet::from([key]), &view).concat()
        };
        let numbers = told("VirtualOutbound", "numbers");
        assert!(numbers.contains("web.10: DNS cannot carry it"), "{numbers}");
        let odd = told("MeshGateway", "odd");
        assert!(odd.contains("web.10: DNS cannot carry it"), "{odd}");
        let open = told("MeshGateway", "open");
        assert!(open.contains("web.mesh: service web has it"), "{open}");
        // Those of the other mesh do get it.
        assert!(open.contains("of mesh default do not"), "{open}");
        for (kind, name) in [("VirtualOutbound", "good"), ("MeshGateway", "edge")] {
            assert_eq!(told(kind, name), "", "{name}");
        }
    }

    #[test]
    fn so_is_whoever_writes_a_service_that_cannot_have_one() {
        let told = |text: &str| -> Vec<String> {
            let documents = universal::parse(text, "test").unwrap();
            documents.iter().flat_map(crate::decode::warnings).collect()
        };
        assert!(told(SITE).is_empty());
        let [warning] = &told(&SITE.replace("service: web}", "service: 'web:80'}"))[..] else {
            panic!("not one warning")
        };
        assert!(warning.contains("web:80.mesh: DNS cannot"), "{warning}");
    }
}
