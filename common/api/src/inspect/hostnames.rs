//! `GET /torii/hostnames`: lists the mesh hostnames with their VIPs, providers and conflicts.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use http::StatusCode;
use prost::Message as _;

pub use torii_api_types::hostnames::{
    HostnameEntry, HostnameList, HostnamePort, UnassignedHostname,
};
use torii_api_types::parameters::{ConsistencyParameter, RevisionParameter};
use torii_auth::Action;
use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode as ServicesMode;
use torii_resource::kinds::{Dataplane, ExternalService, Mesh, MeshGateway, VirtualOutbound};
use torii_resource::tags::SERVICE;
use torii_resource::{Kind, ParsedResource, ResourceKey};
use torii_runtime::blocking_pool;
use torii_store::View;
use torii_vip::{ConflictReason, HostnameConflict, HostnameProvider, HostnameSources, validation};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::read::{requested_view, with_revision};
use crate::resources::{service_status, vip_changes};
use crate::server::json;
use crate::server::problem::Problem;

/// Lists the mesh hostnames with their VIPs, providers and conflicts.
#[utoipa::path(
    get, path = "/torii/hostnames", operation_id = "listHostnames", tag = "Inspection",
    params(ConsistencyParameter, RevisionParameter),
    responses(
        (status = 200, description = "The hostnames.", body = HostnameList),
        (status = 410),
    ),
)]
pub(crate) async fn read(request: AuthenticatedRequest) -> Result<Response, Problem> {
    request.require(Action::ReadStatus)?;
    let view = requested_view(&request).await?;
    let revision = view.revision();
    let mode = request.api.mode.clone();
    let hostnames = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, move || {
        let mut list = list_hostnames(&view);
        service_status::add_generated_hostnames(&view, &mode, &mut list);
        list
    })
    .await?;
    Ok(with_revision(
        json::response(StatusCode::OK, &hostnames),
        revision,
    ))
}

/// Returns warnings for hostnames that the written resources requested but did not get, or took
/// from a service.
pub(crate) async fn conflict_warnings(
    request: &AuthenticatedRequest,
    intents: &[WriteIntent],
) -> Vec<String> {
    let needs_scan = |intent: &WriteIntent| matches!(&intent.op, WriteOp::Put(resource) if may_conflict(resource));
    // The warnings name the other resources that want a hostname.
    if !intents.iter().any(needs_scan) || !request.permissions().can_read_everything() {
        return Vec::new();
    }
    let written = intents.iter().map(|intent| intent.key().clone()).collect();
    // The write is already committed, so failing to compute warnings is not an error.
    let Ok(view) = requested_view(request).await else {
        return Vec::new();
    };
    let warnings = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, move || {
        find_conflicts(&written, &view)
    })
    .await;
    warnings.unwrap_or_default()
}

/// Returns a warning for each service of a Dataplane whose hostname is not a valid DNS name.
pub(crate) fn invalid_hostname_warnings(resource: &ParsedResource) -> Vec<String> {
    if resource.key.kind.as_str() != Dataplane::DESCRIPTOR.name {
        return Vec::new();
    }
    let hosts: BTreeSet<_> = inbound_services(&resource.spec)
        .map(|service| validation::service_hostname(&service))
        .collect();
    let hosts = hosts
        .iter()
        .filter(|host| validation::normalize(host).is_none());
    let reason = ConflictReason::InvalidDnsName;
    hosts
        .map(|host| format!("applications cannot use hostname {host}: {reason}"))
        .collect()
}

/// Returns the inbound services in an encoded Dataplane spec.
fn inbound_services(spec: &[u8]) -> impl Iterator<Item = String> + use<> {
    let spec = <Dataplane as Kind>::Spec::decode(spec).unwrap_or_default();
    spec.networking
        .unwrap_or_default()
        .inbound
        .into_iter()
        .filter_map(|mut inbound| inbound.tags.remove(SERVICE))
}

/// Returns the services of the stored resource if it is a Dataplane.
fn stored_services(key: &ResourceKey, view: &View) -> impl Iterator<Item = String> {
    let is_dataplane = key.kind.as_str() == Dataplane::DESCRIPTOR.name;
    let stored = if is_dataplane { view.get(key) } else { None };
    stored
        .into_iter()
        .flat_map(|resource| inbound_services(&resource.spec))
}

/// Returns whether writing a resource justifies scanning all hostnames for conflicts.
///
/// Dataplanes churn constantly, so they qualify only if a service name contains uppercase letters,
/// dots or underscores and is not in Kubernetes form. When two services map to the same hostname,
/// at least one of them has such a name.
fn may_conflict(resource: &ParsedResource) -> bool {
    const PROVIDER_KINDS: [&str; 3] = [
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        VirtualOutbound::DESCRIPTOR.name,
    ];
    let is_ambiguous = |service: String| {
        let is_special = |c: char| c.is_ascii_uppercase() || matches!(c, '.' | '_');
        service.contains(is_special) && !service.contains("_svc")
    };
    let kind = resource.key.kind.as_str();
    PROVIDER_KINDS.contains(&kind)
        || kind == Dataplane::DESCRIPTOR.name && inbound_services(&resource.spec).any(is_ambiguous)
}

fn find_conflicts(written: &BTreeSet<ResourceKey>, view: &View) -> Vec<String> {
    let defines_hostnames = |key: &ResourceKey| {
        // A VirtualOutbound generates hostnames from other resources.
        let is_virtual_outbound = key.kind.as_str() == VirtualOutbound::DESCRIPTOR.name;
        let has_own_hostnames = || {
            HostnameSources::from_resources(view.get(key).map(|resource| &**resource))
                != HostnameSources::default()
        };
        is_virtual_outbound || has_own_hostnames()
    };
    // Most gateways serve only external clients and define no mesh hostname.
    if !written.iter().any(defines_hostnames) {
        return Vec::new();
    }
    let sources = vip_changes::sources(view);
    let mut instances = BTreeMap::new();
    for key in written {
        instances
            .extend(stored_services(key, view).map(|service| ((key.mesh.as_str(), service), key)));
    }
    // A cross-mesh gateway defines hostnames in all meshes, other resources only in their own.
    let all_meshes = written
        .iter()
        .any(|key| key.kind.as_str() == MeshGateway::DESCRIPTOR.name && defines_hostnames(key));
    let meshes = view
        .list(Mesh::DESCRIPTOR.name)
        .map(|mesh| mesh.key.name.as_str())
        .filter(|mesh| all_meshes || written.iter().any(|key| key.mesh == *mesh));
    let mut conflicts: BTreeMap<(ResourceKey, String), Vec<&str>> = BTreeMap::new();
    for mesh in meshes {
        let written_key = |provider: &HostnameProvider| {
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
                HostnameProvider::RemovedService(_) => return None,
            };
            written.contains(&key).then_some(key)
        };
        for (name, host, other) in sources.balanced_hostnames(mesh) {
            let provider = HostnameProvider::ExternalService(name.into());
            let effect = format!(
                "that call {host} through a transparent proxy also reach {other}, because it has the same kuma.io/service: give them different services, or set networking.disableHostDNSEntry"
            );
            if let Some(key) = written_key(&provider).or_else(|| written_key(&other)) {
                conflicts.entry((key, effect)).or_default().push(mesh);
            }
        }
        for conflict in sources.hostname_table(mesh).conflicts() {
            for (provider, effect) in affected_providers(conflict) {
                let Some(key) = written_key(provider) else {
                    continue;
                };
                let meshes = conflicts.entry((key, effect)).or_default();
                if meshes.last() != Some(&mesh) {
                    meshes.push(mesh);
                }
            }
        }
    }
    let conflicts = conflicts.into_iter().map(|((key, effect), meshes)| {
        format!("{key}: applications in mesh {} {effect}", meshes.join(", "))
    });
    conflicts.collect()
}

/// Returns the providers to warn about a conflict, each with its effect on applications.
fn affected_providers(conflict: &HostnameConflict) -> Vec<(&HostnameProvider, String)> {
    let HostnameConflict {
        name,
        provider,
        reason,
        ..
    } = conflict;
    let unassigned = (provider, format!("cannot use hostname {name}: {reason}"));
    match (provider, reason) {
        // Expected: the most specific VirtualOutbound wins.
        (HostnameProvider::VirtualOutbound(_), ConflictReason::Taken(HostnameProvider::VirtualOutbound(_)))
        // Already reported when the document is decoded.
        | (HostnameProvider::Service(_), ConflictReason::InvalidDnsName) => Vec::new(),
        (_, ConflictReason::Ambiguous) => {
            let effect = format!("reach only one destination through hostname {name}: {reason}");
            vec![(provider, effect)]
        }
        (HostnameProvider::Service(_), ConflictReason::Taken(winner)) => {
            let effect = format!(
                "are routed to a different destination: {winner} takes hostname {name} from {provider}; change the hostname or port of one of them"
            );
            vec![unassigned, (winner, effect)]
        }
        _ => vec![unassigned],
    }
}

/// Lists the hostnames in `view`.
fn list_hostnames(view: &View) -> HostnameList {
    let sources = vip_changes::sources(view);
    let leases = vip_changes::leases(view);
    let meshes: BTreeSet<&str> = view
        .list(Mesh::DESCRIPTOR.name)
        .filter(|mesh| {
            let settings = mesh.decode::<Mesh>().unwrap_or_default().mesh_services;
            settings.is_none_or(|settings| settings.mode() != ServicesMode::Exclusive)
        })
        .map(|mesh| mesh.key.name.as_str())
        .collect();
    let mut entries: BTreeMap<String, HostnameEntry> = BTreeMap::new();
    let mut ports: BTreeMap<(String, u16, String, bool), Vec<String>> = BTreeMap::new();
    let mut conflicts: BTreeMap<(String, u16, String, String), Vec<String>> = BTreeMap::new();
    for mesh in meshes {
        let table = sources.hostname_table(mesh);
        for (name, resolved) in table.names() {
            entries
                .entry(name.to_string())
                .or_insert_with(|| HostnameEntry {
                    name: name.to_string(),
                    addresses: leases.dual_stack_addresses(name).collect(),
                    ..HostnameEntry::default()
                });
            if let Some(entry) = entries.get_mut(&**name) {
                let new_aliases: Vec<_> = resolved
                    .aliases
                    .iter()
                    .map(ToString::to_string)
                    .filter(|alias| !entry.aliases.contains(alias))
                    .collect();
                entry.aliases.extend(new_aliases);
            }
            for (port, target) in &resolved.ports {
                let cross_mesh = matches!(target.provider, HostnameProvider::Gateway { .. });
                let key = (
                    name.to_string(),
                    *port,
                    target.provider.to_string(),
                    cross_mesh,
                );
                ports.entry(key).or_default().push(mesh.to_owned());
            }
        }
        for conflict in table.conflicts() {
            let provider = conflict.provider.to_string();
            let reason = conflict.reason.to_string();
            let key = (conflict.name.clone(), conflict.port, provider, reason);
            let meshes = conflicts.entry(key).or_default();
            // A provider can lose the same hostname more than once in one mesh.
            if meshes.last().is_none_or(|last| last != mesh) {
                meshes.push(mesh.to_owned());
            }
        }
    }
    for ((name, port, provider, cross_mesh), meshes) in ports {
        if let Some(entry) = entries.get_mut(&name) {
            entry.ports.push(HostnamePort {
                port,
                provider,
                meshes,
                cross_mesh,
            });
        }
    }
    let conflicts =
        conflicts.into_iter().map(
            |((name, port, provider, reason), meshes)| UnassignedHostname {
                name,
                port,
                provider,
                meshes,
                reason,
            },
        );
    HostnameList {
        names: entries.into_values().collect(),
        unassigned: conflicts.collect(),
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::format::universal;
    use torii_resource::{Resource, Stamp};

    use super::*;

    const MANIFESTS: &str = "\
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

    /// Returns the warnings for writing the named resource of `manifests`.
    fn warnings_for(manifests: &str, kind: &str, name: &str) -> String {
        let resources = universal::parse(manifests, "test")
            .unwrap()
            .into_iter()
            .map(|document| Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            });
        let view: View = resources.collect();
        let key = ResourceKey::new(kind, "default", name);
        find_conflicts(&BTreeSet::from([key]), &view).concat()
    }

    /// Returns the manifests with one Dataplane per service added, and `host` as the template of
    /// the VirtualOutbound `good`.
    fn with_services(services: &[&str], host: &str) -> String {
        let instances = services.iter().enumerate().map(|(number, service)| {
            format!(
                "---\n{{type: Dataplane, mesh: default, name: d-{number}, networking: {{address: 10.0.0.1, inbound: [{{port: 80, \
                 tags: {{kuma.io/service: {service}}}}}]}}}}\n"
            )
        });
        MANIFESTS.replace("{{.s}}.own", host) + &instances.collect::<Vec<_>>().concat()
    }

    #[test]
    fn taking_hostname_of_service_warns() {
        let warnings = warnings_for(
            &with_services(&["api"], "web.mesh"),
            "VirtualOutbound",
            "good",
        );
        assert!(
            warnings.contains("takes hostname web.mesh from service web"),
            "{warnings}"
        );
        // The hostname still resolves.
        assert!(warnings.contains("only one destination"), "{warnings}");
        assert!(!warnings.contains("cannot use hostname"), "{warnings}");
        let same = with_services(&["api"], "{{.s}}.mesh");
        assert_eq!(warnings_for(&same, "VirtualOutbound", "good"), "");
    }

    #[test]
    fn service_with_colliding_hostname_warns() {
        let manifests = with_services(&["Web", "a.b", "a_b", "c_d"], "{{.s}}.own");
        for (name, expected) in [
            (
                "d-0",
                "cannot use hostname Web.mesh: already used by service web",
            ),
            ("d-1", "takes hostname a.b.mesh from service a_b"),
            (
                "d-2",
                "cannot use hostname a.b.mesh: already used by service a.b",
            ),
        ] {
            let warnings = warnings_for(&manifests, "Dataplane", name);
            assert!(warnings.contains(expected), "{name}: {warnings}");
        }
        assert_eq!(warnings_for(&manifests, "Dataplane", "d-3"), "");
    }

    #[test]
    fn ordinary_dataplane_skips_conflict_scan() {
        for (service, expected) in [
            ("api", false),
            ("api_shop_svc_80", false),
            ("Api", true),
            ("a.b", true),
            ("a_b", true),
        ] {
            let instance = universal::parse(&with_services(&[service], "x"), "test")
                .unwrap()
                .pop();
            assert_eq!(
                may_conflict(&instance.unwrap().resource),
                expected,
                "{service}"
            );
        }
    }

    #[test]
    fn unassigned_hostname_warns() {
        let warnings = |kind: &str, name: &str| warnings_for(MANIFESTS, kind, name);
        let numbers = warnings("VirtualOutbound", "numbers");
        assert!(numbers.contains("web.10: invalid DNS name"), "{numbers}");
        let odd = warnings("MeshGateway", "odd");
        assert!(odd.contains("web.10: invalid DNS name"), "{odd}");
        let open = warnings("MeshGateway", "open");
        assert!(
            open.contains("web.mesh: already used by service web"),
            "{open}"
        );
        // The other mesh does get the hostname.
        assert!(open.contains("in mesh default cannot"), "{open}");
        for (kind, name) in [("VirtualOutbound", "good"), ("MeshGateway", "edge")] {
            assert_eq!(warnings(kind, name), "", "{name}");
        }
    }

    #[test]
    fn service_with_invalid_hostname_warns() {
        let warnings = |text: &str| -> Vec<String> {
            let documents = universal::parse(text, "test").unwrap();
            documents
                .iter()
                .flat_map(crate::resources::decode::collect_warnings)
                .collect()
        };
        assert!(warnings(MANIFESTS).is_empty());
        let [warning] = &warnings(&MANIFESTS.replace("service: web}", "service: 'web:80'}"))[..]
        else {
            panic!("expected exactly one warning")
        };
        assert!(
            warning.contains("web:80.mesh: invalid DNS name"),
            "{warning}"
        );
    }
}
