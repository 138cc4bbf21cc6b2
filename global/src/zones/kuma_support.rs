//! Reports the resources that a Kuma zone does not receive, because its version lacks their kind or form.

use torii_api_types::status::{ProblemCode, ReportedProblem, ReportedZone};
use torii_kds::scope::Variant;
use torii_resource::kinds::Mesh;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{KindName, Resource, ResourceKey, ZoneSelection, registry};
use torii_status_proto::status::v1::KumaSupport;
use torii_store::View;

use super::encode;

/// Describes a Kuma zone that has subscribed to `kinds`.
pub(super) fn new(variant: Variant, kinds: &[KindName]) -> KumaSupport {
    KumaSupport {
        kinds: kinds.iter().map(ToString::to_string).collect(),
        needs_target_ref: variant != Variant::Hashed,
    }
}

/// Returns a warning for each resource of this control plane that `zone` lacks, and a newer Kuma would get.
pub(crate) fn problems(view: &View, zone: &ReportedZone) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    let (Some(support), Some(true)) = (&zone.kuma_support, zone.connected) else {
        return problems;
    };
    let [newer, older] = [Variant::Hashed, Variant::HashedTargeted].map(encode::scope);
    for kind in registry::kuma_kinds() {
        let kind = kind.descriptor.name;
        let has_kind = support.kinds.iter().any(|known| known == kind);
        if has_kind && !support.needs_target_ref {
            continue;
        }
        for resource in view.list(kind) {
            let is_received = has_kind && older.includes(resource);
            if is_received || !newer.includes(resource) || !is_for(resource, &zone.name, view) {
                continue;
            }
            let cause = if has_kind {
                "accepts no such form, for example no policy without a targetRef"
            } else {
                "does not have this kind"
            };
            let reason = format!(
                "has no effect in zone {}, because Kuma {} {cause}: upgrade that zone",
                zone.name, zone.version
            );
            let problem = ReportedProblem::warning(ProblemCode::DiffersInKumaZone, reason);
            problems.push(problem.about(&resource.key));
        }
    }
    problems
}

fn is_for(resource: &Resource, zone: &str, view: &View) -> bool {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &resource.key.mesh));
    resource.label(label::ORIGIN) != Some(ORIGIN_ZONE)
        && mesh.is_none_or(|mesh| ZoneSelection::from_labels(&mesh.labels).contains(zone))
}
