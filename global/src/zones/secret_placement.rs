//! Reports which zones receive each Secret, and which zones reference Secrets that they do not
//! receive.

use std::collections::BTreeMap;

use torii_api_types::status::{ProblemCode, ReportedProblem, SecretPlacement, Severity};
use torii_kds::WireKey;
use torii_kds::scope::Variant;
use torii_resource::gateway_api::{OpaqueSecret, TLSSecret};
use torii_resource::kinds::{MeshGateway, Secret, Zone};
use torii_resource::meta::label;
use torii_resource::secret_refs::referenced_by;
use torii_resource::{JsonKind as _, Kind as _, ResourceKey};
use torii_store::View;

use super::encode::scope;
use super::mesh_placement;
use super::scope_filter::ExcludedResources;
use super::zone_type::was_torii;
use crate::gateway_api::placement::GatewayPlacement;

/// Lists every Secret, TLSSecret and OpaqueSecret with the zones that receive it. A Torii zone that receives
/// only the public part of a signing key is not listed.
pub(crate) fn secret_placements(view: &View) -> Vec<SecretPlacement> {
    let zones: Vec<_> = view
        .list(Zone::DESCRIPTOR.name)
        .map(|zone| {
            let name = zone.key.name.as_str();
            let variant = if was_torii(view, name) {
                Variant::Torii
            } else {
                Variant::Plain
            };
            (
                name,
                scope(variant),
                ExcludedResources::for_zone(name, variant, view),
            )
        })
        .collect();
    let secrets = view.list(Secret::DESCRIPTOR.name);
    let placements = secrets.map(|secret| {
        let receivers = zones.iter().filter(|(_, scope, excluded)| {
            let sent = scope
                .key(secret)
                .filter(|sent| *sent.name == *secret.key.name);
            sent.is_some_and(|sent| !excluded.contains(&secret.key.kind, &sent))
        });
        SecretPlacement {
            kind: secret.key.kind.to_string(),
            mesh: secret.key.mesh.clone(),
            name: secret.key.name.clone(),
            zones: receivers.map(|(name, ..)| (*name).to_owned()).collect(),
        }
    });
    let gateways = GatewayPlacement::new(view);
    let kinds = [TLSSecret::DESCRIPTOR.name, OpaqueSecret::DESCRIPTOR.name];
    let namespaced = kinds
        .into_iter()
        .flat_map(|kind| view.list(kind))
        .map(|secret| {
            let receivers = zones.iter().filter(|(zone, scope, _)| {
                scope.includes(secret) && gateways.includes(zone, secret)
            });
            SecretPlacement {
                kind: secret.key.kind.to_string(),
                mesh: String::new(),
                name: secret.key.name.clone(),
                zones: receivers.map(|(name, ..)| (*name).to_owned()).collect(),
            }
        });
    placements.chain(namespaced).collect()
}

/// Returns a problem for each Secret that a zone needs but does not receive: certificates
/// referenced by zone-owned gateways, and the keys of meshes without an attestation.
pub(crate) fn withheld_secret_problems(view: &View) -> Vec<ReportedProblem> {
    let mut exclusions = ExclusionCache::default();
    let mut problems = Vec::new();
    let gateways = view.list(MeshGateway::DESCRIPTOR.name);
    for gateway in gateways.filter(|resource| resource.label(label::ORIGIN) == Some("zone")) {
        let Some(zone) = gateway.label(label::ZONE) else {
            continue;
        };
        let mesh = &gateway.key.mesh;
        for name in referenced_by(&gateway.key, &gateway.spec).into_keys() {
            let secret = ResourceKey::of::<Secret>(mesh, &name);
            let excluded = exclusions.for_zone(view, zone);
            if view.get(&secret).is_none()
                || !excluded.contains(&secret.kind, &WireKey::new(mesh, &name))
            {
                continue;
            }
            problems.push(ReportedProblem {
                severity: Severity::Error,
                code: ProblemCode::SecretWithheld, resource: Some(gateway.key.clone()),
                reason: format!(
                    "belongs to zone {zone} and references {secret}, which is not sent to zone {zone} because no global resource needs it there. To send it, set the Secret's {} label to all zones that should receive it",
                    label::ZONES
                ),
                ..ReportedProblem::default()
            });
        }
    }
    let unattested = mesh_placement::unplaced(view)
        .into_iter()
        .filter(|(mesh, zone)| exclusions.for_zone(view, zone).withholds_keys(view, mesh));
    problems.extend(unattested.map(|(mesh, zone)| mesh_placement::unattested_problem(mesh, zone)));
    problems
}

/// Caches the excluded resources of each zone.
#[derive(Default)]
struct ExclusionCache<'a>(BTreeMap<&'a str, ExcludedResources>);

impl<'a> ExclusionCache<'a> {
    fn for_zone(&mut self, view: &View, zone: &'a str) -> &ExcludedResources {
        self.0.entry(zone).or_insert_with(|| {
            let variant = if was_torii(view, zone) {
                Variant::Torii
            } else {
                Variant::Plain
            };
            ExcludedResources::for_zone(zone, variant, view)
        })
    }
}
