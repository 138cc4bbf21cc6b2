//! `GET /torii/names`: each name that applications may ask for, its address, and who gives it.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use prost::Message as _;

pub use torii_api_types::hostnames::{
    HostnameEntry, HostnameList, HostnamePort, UnassignedHostname,
};
use torii_auth::Action;
use torii_resource::kinds::{Dataplane, ExternalService, Mesh, MeshGateway, VirtualOutbound};
use torii_resource::tags::SERVICE;
use torii_resource::{Access, Kind, ParsedResource, ResourceKey};
use torii_runtime::blocking_pool;
use torii_store::View;
use torii_vip::{ConflictReason, HostnameConflict, HostnameProvider, HostnameSources, validation};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::read::{stamped, view};
use crate::resources::vip_changes;
use crate::server::http_errors;
use crate::server::json;
use crate::server::problem::Problem;

pub(crate) async fn read(call: AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    answer(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn answer(call: &AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::ReadResource(Access::Open))?;
    let view = view(call).await?;
    let revision = view.revision();
    let names = blocking_pool::run(blocking_pool::SMALL + 1, move || names(&view)).await?;
    Ok(stamped(json::response(StatusCode::OK, &names), revision))
}

/// The names that these resources want and do not have, or take from services, in words for whoever has just written them.
pub(crate) async fn not_given(call: &AuthenticatedRequest, intents: &[WriteIntent]) -> Vec<String> {
    let worth = |intent: &WriteIntent| matches!(&intent.what, WriteOp::Put(one) if may_clash(one));
    if !intents.iter().any(worth) {
        return Vec::new();
    }
    let written = intents.iter().map(|intent| intent.key().clone()).collect();
    // They are written, whatever becomes of these words.
    let Ok(view) = view(call).await else {
        return Vec::new();
    };
    let lost = blocking_pool::run(blocking_pool::SMALL + 1, move || lost_by(&written, &view)).await;
    lost.unwrap_or_default()
}

/// Warns of the services of a Dataplane whose names DNS cannot carry.
pub(crate) fn nameless(resource: &ParsedResource) -> Vec<String> {
    if resource.key.kind.as_str() != Dataplane::DESCRIPTOR.name {
        return Vec::new();
    }
    let hosts: BTreeSet<_> = services(&resource.spec)
        .map(|service| validation::of_service(&service))
        .collect();
    let hosts = hosts.iter().filter(|host| validation::name(host).is_none());
    let reason = ConflictReason::NoName;
    hosts
        .map(|host| format!("applications do not get the name {host}: {reason}"))
        .collect()
}

/// Services of the inbounds in the spec of a Dataplane.
fn services(spec: &[u8]) -> impl Iterator<Item = String> + use<> {
    let spec = <Dataplane as Kind>::Spec::decode(spec).unwrap_or_default();
    let inbounds = spec.networking.unwrap_or_default().inbound.into_iter();
    inbounds.filter_map(|mut one| one.tags.remove(SERVICE))
}

/// Services of a resource that is a Dataplane.
fn services_of(key: &ResourceKey, view: &View) -> impl Iterator<Item = String> {
    let is_dataplane = key.kind.as_str() == Dataplane::DESCRIPTOR.name;
    let stored = view.get(key).filter(|_| is_dataplane);
    stored.into_iter().flat_map(|one| services(&one.spec))
}

/// Whether a resource is worth a look at all names. Proxies come and go all the time: of those only such are, whose service has capitals,
/// dots or underscores, and is not called as all are on Kubernetes. Of two services that are spelt alike, one is so.
fn may_clash(resource: &ParsedResource) -> bool {
    const GIVERS: [&str; 3] = [
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        VirtualOutbound::DESCRIPTOR.name,
    ];
    let is_odd = |service: String| {
        let odd = |one: char| one.is_ascii_uppercase() || matches!(one, '.' | '_');
        service.contains(odd) && !service.contains("_svc")
    };
    let kind = resource.key.kind.as_str();
    GIVERS.contains(&kind)
        || kind == Dataplane::DESCRIPTOR.name && services(&resource.spec).any(is_odd)
}

fn lost_by(written: &BTreeSet<ResourceKey>, view: &View) -> Vec<String> {
    let gives = |key: &ResourceKey| {
        // Those give names to what others have.
        let to_others = key.kind.as_str() == VirtualOutbound::DESCRIPTOR.name;
        let own =
            || HostnameSources::of(view.get(key).map(|one| &**one)) != HostnameSources::default();
        to_others || own()
    };
    // Most gateways are for those who come from outside.
    if !written.iter().any(gives) {
        return Vec::new();
    }
    let sources = vip_changes::sources(view);
    let mut instances = BTreeMap::new();
    for key in written {
        instances.extend(services_of(key, view).map(|service| ((key.mesh.as_str(), service), key)));
    }
    // Gateways may be open to all meshes; others give names in their own.
    let everywhere = written
        .iter()
        .any(|key| key.kind.as_str() == MeshGateway::DESCRIPTOR.name && gives(key));
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let meshes = meshes.map(|mesh| mesh.key.name.as_str());
    let meshes = meshes.filter(|mesh| everywhere || written.iter().any(|key| key.mesh == *mesh));
    let mut lost: BTreeMap<(ResourceKey, String), Vec<&str>> = BTreeMap::new();
    for mesh in meshes {
        let written_one = |provider: &HostnameProvider| {
            let key = match provider {
                HostnameProvider::VirtualOutbound(name) => {
                    ResourceKey::of::<VirtualOutbound>(mesh, name)
                }
                HostnameProvider::ExternalService(name) => {
                    ResourceKey::of::<ExternalService>(mesh, name)
                }
                HostnameProvider::Gateway { mesh, name } => {
                    ResourceKey::of::<MeshGateway>(mesh, name)
                }
                HostnameProvider::Service(name) => {
                    (*instances.get(&(mesh, name.to_string()))?).clone()
                }
                HostnameProvider::Departed(_) => return None,
            };
            written.contains(&key).then_some(key)
        };
        for loss in sources.directory(mesh).losses() {
            for (provider, words) in concerned(loss) {
                let Some(key) = written_one(provider) else {
                    continue;
                };
                let meshes = lost.entry((key, words)).or_default();
                if meshes.last() != Some(&mesh) {
                    meshes.push(mesh);
                }
            }
        }
    }
    let lost = lost.into_iter().map(|((key, words), meshes)| {
        format!("{key}: applications of mesh {} {words}", meshes.join(", "))
    });
    lost.collect()
}

/// Providers whose writers are to hear of a loss, each with what it means for applications.
fn concerned(loss: &HostnameConflict) -> Vec<(&HostnameProvider, String)> {
    let HostnameConflict {
        name,
        provider,
        reason,
        ..
    } = loss;
    let not_given = (provider, format!("do not get the name {name}: {reason}"));
    match (provider, reason) {
        // Of several the most specific is meant to have a name.
        (HostnameProvider::VirtualOutbound(_), ConflictReason::Taken(HostnameProvider::VirtualOutbound(_)))
        // That is said when the document is read.
        | (HostnameProvider::Service(_), ConflictReason::NoName) => Vec::new(),
        (_, ConflictReason::Shared) => {
            let words = format!("get to one destination alone by the name {name}: {reason}");
            vec![(provider, words)]
        }
        (HostnameProvider::Service(_), ConflictReason::Taken(by)) => {
            let words = format!(
                "are led elsewhere: {by} takes the name {name} from {provider}; choose another name or port for one of them"
            );
            vec![not_given, (by, words)]
        }
        _ => vec![not_given],
    }
}

/// The names in a state.
fn names(view: &View) -> HostnameList {
    let sources = vip_changes::sources(view);
    let leases = vip_changes::leases(view);
    let meshes = view
        .list(Mesh::DESCRIPTOR.name)
        .map(|mesh| mesh.key.name.as_str());
    let meshes: BTreeSet<&str> = meshes.collect();
    let mut served: BTreeMap<String, HostnameEntry> = BTreeMap::new();
    let mut ports: BTreeMap<(String, u16, String), Vec<String>> = BTreeMap::new();
    let mut lost: BTreeMap<(String, u16, String, String), Vec<String>> = BTreeMap::new();
    for mesh in meshes {
        let directory = sources.directory(mesh);
        for (name, known) in directory.names() {
            served
                .entry(name.to_string())
                .or_insert_with(|| HostnameEntry {
                    name: name.to_string(),
                    addresses: leases.addresses_of_both_families(name).collect(),
                    ..HostnameEntry::default()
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
            one.ports.push(HostnamePort {
                port,
                provider,
                meshes,
            });
        }
    }
    let lost =
        lost.into_iter().map(
            |((name, port, provider, reason), meshes)| UnassignedHostname {
                name,
                port,
                provider,
                meshes,
                reason,
            },
        );
    HostnameList {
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

    /// Warnings for whoever has written this resource of a site.
    fn told_of(site: &str, kind: &str, name: &str) -> String {
        let documents = universal::parse(site, "test").unwrap().into_iter();
        let resources = documents.map(|document| Resource {
            key: document.resource.key,
            labels: document.resource.labels,
            spec: document.resource.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        });
        let view: View = resources.collect();
        let key = ResourceKey::new(kind, "default", name);
        lost_by(&BTreeSet::from([key]), &view).concat()
    }

    /// The site with an instance of each of these services, and a VirtualOutbound that gives this host to all.
    fn with(services: &[&str], host: &str) -> String {
        let instances = services.iter().enumerate().map(|(number, service)| {
            format!(
                "---\n{{type: Dataplane, mesh: default, name: d-{number}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, \
                 tags: {{kuma.io/service: {service}}}}}]}}}}\n"
            )
        });
        SITE.replace("{{.s}}.own", host) + &instances.collect::<Vec<_>>().concat()
    }

    #[test]
    fn whoever_takes_the_name_of_a_service_is_told_so() {
        let told = told_of(&with(&["api"], "web.mesh"), "VirtualOutbound", "good");
        assert!(
            told.contains("takes the name web.mesh from service web"),
            "{told}"
        );
        // That name answers.
        assert!(told.contains("one destination alone"), "{told}");
        assert!(!told.contains("do not get the name"), "{told}");
        let same = with(&["api"], "{{.s}}.mesh");
        assert_eq!(told_of(&same, "VirtualOutbound", "good"), "");
    }

    #[test]
    fn whoever_writes_a_service_that_is_spelt_like_another_is_told_so() {
        let site = with(&["Web", "a.b", "a_b", "c_d"], "{{.s}}.own");
        for (name, words) in [
            ("d-0", "do not get the name Web.mesh: service web has it"),
            ("d-1", "takes the name a.b.mesh from service a_b"),
            ("d-2", "do not get the name a.b.mesh: service a.b has it"),
        ] {
            let told = told_of(&site, "Dataplane", name);
            assert!(told.contains(words), "{name}: {told}");
        }
        assert_eq!(told_of(&site, "Dataplane", "d-3"), "");
    }

    #[test]
    fn an_ordinary_instance_costs_no_look_at_all_names() {
        for (service, looks) in [
            ("api", false),
            ("api_shop_svc_80", false),
            ("Api", true),
            ("a.b", true),
            ("a_b", true),
        ] {
            let instance = universal::parse(&with(&[service], "x"), "test")
                .unwrap()
                .pop();
            assert_eq!(may_clash(&instance.unwrap().resource), looks, "{service}");
        }
    }

    #[test]
    fn whoever_writes_a_name_that_nobody_gets_is_told_so() {
        let told = |kind: &str, name: &str| told_of(SITE, kind, name);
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
            documents
                .iter()
                .flat_map(crate::resources::decode::warnings)
                .collect()
        };
        assert!(told(SITE).is_empty());
        let [warning] = &told(&SITE.replace("service: web}", "service: 'web:80'}"))[..] else {
            panic!("not one warning")
        };
        assert!(warning.contains("web:80.mesh: DNS cannot"), "{warning}");
    }
}
