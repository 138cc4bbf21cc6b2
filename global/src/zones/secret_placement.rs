//! Holders of Secrets: the zones that get them as they are, and those that ask for others. PURE.

use std::collections::BTreeMap;

use torii_api_types::status::{ReportedProblem, SecretPlacement, Severity};
use torii_kds::WireKey;
use torii_kds::scope::Variant;
use torii_resource::kinds::{MeshGateway, Secret, Zone};
use torii_resource::meta::label;
use torii_resource::secret_refs::named_by;
use torii_resource::{Kind as _, ResourceKey};
use torii_store::View;

use super::encode::scope;
use super::mesh_placement;
use super::scope_filter::ExcludedResources;
use super::zone_type::was_torii;

/// Every Secret, with the zones that get it. Of a signing key Torii's zones get the public part alone, which does not count.
pub(crate) fn holdings(view: &View) -> Vec<SecretPlacement> {
    let zones = view.list(Zone::DESCRIPTOR.name).map(|zone| {
        let name = zone.key.name.as_str();
        let variant = match was_torii(view, name) {
            true => Variant::Torii,
            false => Variant::Plain,
        };
        (
            name,
            scope(variant),
            ExcludedResources::of(name, variant, view),
        )
    });
    let zones: Vec<_> = zones.collect();
    let secrets = view.list(Secret::DESCRIPTOR.name);
    let holding = secrets.map(|secret| {
        let having = zones.iter().filter(|(_, scope, withheld)| {
            let sent = scope.key(secret);
            let sent = sent.filter(|sent| *sent.name == *secret.key.name);
            sent.is_some_and(|sent| !withheld.has(&secret.key.kind, &sent))
        });
        SecretPlacement {
            mesh: secret.key.mesh.clone(),
            name: secret.key.name.clone(),
            zones: having.map(|(name, ..)| (*name).to_owned()).collect(),
        }
    });
    holding.collect()
}

/// Returns the problems of zones that ask for what they do not get: certificates that gateways of their own name, and the keys
/// of meshes that nobody has vouched for.
pub(crate) fn unanswered(view: &View) -> Vec<ReportedProblem> {
    let mut portions = Portions::default();
    let mut problems = Vec::new();
    let gateways = view.list(MeshGateway::DESCRIPTOR.name);
    for gateway in gateways.filter(|it| it.label(label::ORIGIN) == Some("zone")) {
        let Some(zone) = gateway.label(label::ZONE) else {
            continue;
        };
        let mesh = &gateway.key.mesh;
        for name in named_by(&gateway.key, &gateway.spec).into_keys() {
            let secret = ResourceKey::of::<Secret>(mesh, &name);
            let withheld = portions.of(view, zone);
            if view.get(&secret).is_none()
                || !withheld.has(&secret.kind, &WireKey::new(mesh, &name))
            {
                continue;
            }
            problems.push(ReportedProblem {
                severity: Severity::Degraded,
                resource: gateway.key.to_string(),
                reason: format!(
                    "is of zone {zone} and names {secret}, which zone {zone} does not get, because no resource of the global needs it \
                     there: if that is right, give the Secret the label {} with all zones that it is for",
                    label::ZONES
                ),
                ..ReportedProblem::default()
            });
        }
    }
    let strangers = mesh_placement::strangers(view).into_iter();
    let unvouched = strangers.filter(|(mesh, zone)| portions.of(view, zone).lacks_keys(view, mesh));
    problems.extend(unvouched.map(|(mesh, zone)| mesh_placement::unvouched(mesh, zone)));
    problems
}

/// Parts that each zone does not get, worked out once.
#[derive(Default)]
struct Portions<'a>(BTreeMap<&'a str, ExcludedResources>);

impl<'a> Portions<'a> {
    fn of(&mut self, view: &View, zone: &'a str) -> &ExcludedResources {
        self.0.entry(zone).or_insert_with(|| {
            let variant = match was_torii(view, zone) {
                true => Variant::Torii,
                false => Variant::Plain,
            };
            ExcludedResources::of(zone, variant, view)
        })
    }
}
