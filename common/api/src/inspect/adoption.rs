//! Works out what a held Kuma zone would lose by syncing from this global control plane.
//!
//! The zone reports only its proxies and their certificates, so each finding compares those with
//! the resources here.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::adoption::{AdoptedMesh, AdoptionChange, AdoptionEffect, ZoneAdoption};
use torii_api_types::inspect::policies::DataplanePolicies;
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_proto::kuma::mesh::v1alpha1::{Mesh as MeshSpec, Selector};
use torii_resource::gateway_api::GATEWAY_TAG;
use torii_resource::kinds::{Dataplane, Mesh, TrafficPermission};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::tags::ANY;
use torii_resource::{Access, Kind as _, Resource, ResourceKey, Scope, ZoneSelection, mesh_ca};
use torii_store::View;

use super::policies::Policies;
use super::proxy::{Proxies, is_builtin_gateway, networking};

const PERMISSION: &str = "MeshTrafficPermission";

/// What no review can determine.
const UNKNOWN: [&str; 3] = [
    "A Kuma zone does not report the resources that it has from its previous control plane. It deletes each one that is missing here, such as a Deny rule, a MeshTLS, a MeshPassthrough, a route or a Secret.",
    "It does not report listeners, the mTLS mode, its CA or its token signing keys either, so changes to them are not listed.",
    "To check all of this, compare the previous control plane with this one: `torii migrate adopt-zone ZONE --from URL`.",
];

/// Reviews a zone. The review of a zone that is not held has only its name.
pub fn review(view: &View, zone: &ReportedZone) -> ZoneAdoption {
    let mut review = ZoneAdoption {
        zone: zone.name.clone(),
        held: zone.kind != ZoneKind::Torii && !zone.fence_reason.is_empty(),
        ..ZoneAdoption::default()
    };
    if !review.held {
        return review;
    }
    let mut meshes: BTreeMap<&str, Vec<&Resource>> = BTreeMap::new();
    for proxy in view.list(Dataplane::DESCRIPTOR.name) {
        if proxy.label(label::ZONE) == Some(&zone.name) {
            meshes.entry(&proxy.key.mesh).or_default().push(proxy);
        }
    }
    let reports = Proxies::new(std::slice::from_ref(zone));
    for (name, proxies) in meshes {
        let key = ResourceKey::of::<Mesh>("", name);
        let mesh = view
            .get(&key)
            .filter(|mesh| ZoneSelection::from_labels(&mesh.labels).contains(&zone.name));
        let mut resources = BTreeMap::new();
        if let Some(mesh) = mesh.and_then(|mesh| mesh.decode::<Mesh>().ok()) {
            let reported = proxies.iter().filter_map(|proxy| reports.report(proxy, ""));
            let backends = reported.map(|report| &*report.activity.certificate_backend);
            resources = count_resources(view, name);
            review
                .changes
                .extend(review_mtls(&key, &mesh, &backends.collect()));
            if mesh_ca::enabled_backend(&mesh).is_some() && !resources.contains_key(PERMISSION) {
                review.unknown.push(review_permissions(view, &key));
            }
            review.changes.extend(review_gateways(view, name, &proxies));
        } else {
            let reason = "it does not exist here, or its scope excludes the zone. The zone deletes it with its gateways and policies";
            review
                .changes
                .push(change(AdoptionEffect::Removed, &key, reason));
        }
        review.meshes.push(AdoptedMesh {
            name: name.to_owned(),
            proxies: proxies.len(),
            resources,
        });
    }
    if review.meshes.is_empty() {
        review
            .unknown
            .push("The zone has not reported any proxies.".to_owned());
    }
    review.unknown.extend(UNKNOWN.map(str::to_owned));
    review
}

fn change(effect: AdoptionEffect, key: &ResourceKey, reason: &str) -> AdoptionChange {
    AdoptionChange {
        effect,
        resource: key.to_string(),
        reason: reason.to_owned(),
    }
}

/// Counts the resources of a mesh that were written at this control plane, except Secrets and
/// shadow policies.
fn count_resources(view: &View, mesh: &str) -> BTreeMap<String, usize> {
    let kinds = KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.scope == Scope::Mesh && kind.access == Access::Open);
    let counts = kinds.filter_map(|kind| {
        let resources = view.list_in(kind.name, mesh);
        let from_global =
            resources.filter(|resource| resource.label(label::ORIGIN) != Some("zone"));
        let count = from_global
            .filter(|policy| policy.label(label::EFFECT) != Some("shadow"))
            .count();
        (count > 0).then(|| (kind.name.to_owned(), count))
    });
    counts.collect()
}

/// `backends` has the mTLS backend of each reported proxy, which is empty without a certificate.
fn review_mtls(
    key: &ResourceKey,
    mesh: &MeshSpec,
    backends: &BTreeSet<&str>,
) -> Option<AdoptionChange> {
    let used = backends.iter().find(|backend| !backend.is_empty());
    let (effect, reason) = match (used, mesh_ca::enabled_backend(mesh)) {
        (Some(used), None) => (
            AdoptionEffect::Weakened,
            format!(
                "mTLS is turned off, and with it all traffic permissions. The zone's proxies now use backend {used}"
            ),
        ),
        (None, None) if backends.is_empty() => (
            AdoptionEffect::Weakened,
            "it has no mTLS here, and the zone has not reported whether its proxies use mTLS now"
                .to_owned(),
        ),
        (Some(used), Some(new)) if *used != new.name => (
            AdoptionEffect::Removed,
            format!(
                "mTLS backend {used} is replaced by {}. Proxies that keep the old CA cannot connect",
                new.name
            ),
        ),
        _ => return None,
    };
    Some(change(effect, key, &reason))
}

/// Describes a mesh with mTLS for which this control plane has no MeshTrafficPermission. Only a
/// comparison with the previous control plane shows whether that is a loss.
fn review_permissions(view: &View, mesh: &ResourceKey) -> String {
    let has_wildcard = |selectors: &[Selector]| {
        selectors
            .iter()
            .any(|selector| selector.r#match.values().all(|value| value == ANY))
    };
    let mut legacy = view.list_in(TrafficPermission::DESCRIPTOR.name, &mesh.name);
    let allow_all = legacy.find(|permission| {
        let spec = permission.decode::<TrafficPermission>();
        spec.is_ok_and(|spec| has_wildcard(&spec.sources) && has_wildcard(&spec.destinations))
    });
    let lost = "has no MeshTrafficPermission here, so the zone deletes any that came from its previous control plane, including Deny rules";
    match allow_all {
        Some(permission) => format!("{mesh} {lost}. {} allows all clients.", permission.key),
        None => format!("{mesh} {lost}."),
    }
}

/// Finds the builtin gateways that would have no listeners or no routes.
fn review_gateways(view: &View, mesh: &str, proxies: &[&Resource]) -> Vec<AdoptionChange> {
    let policies = Policies::for_mesh(view, mesh, "");
    let changes = proxies.iter().filter_map(|proxy| {
        let gateway = networking(proxy).filter(is_builtin_gateway)?.gateway?;
        // A zone keeps its own Gateway API objects.
        if gateway.tags.contains_key(GATEWAY_TAG) {
            return None;
        }
        let reason = match policies.for_proxy(proxy) {
            DataplanePolicies::SidecarDataplane { .. } => {
                "no MeshGateway selects this gateway proxy, so it closes all its ports".to_owned()
            }
            DataplanePolicies::MeshGatewayDataplane { gateway, .. } => {
                let ports = policies.ports_without_routes(proxy);
                let ports = ports
                    .iter()
                    .map(u32::to_string)
                    .collect::<Vec<_>>()
                    .join(", ");
                let name = gateway.name;
                (!ports.is_empty())
                    .then(|| format!("MeshGateway {name} has no route for port {ports}"))?
            }
        };
        Some(change(AdoptionEffect::Removed, &proxy.key, &reason))
    });
    changes.collect()
}
