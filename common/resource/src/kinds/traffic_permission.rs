//! TrafficPermission: which services may connect to which. It applies to gateways as clients, and
//! grants them access to external services.

use torii_proto::kuma::mesh::v1alpha1::TrafficPermission as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_connection_any_tags;
use crate::violation::Violations;

/// The `TrafficPermission` kind.
#[derive(Clone, Copy, Debug)]
pub struct TrafficPermission;

impl Kind for TrafficPermission {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "TrafficPermission",
        "traffic-permissions",
        &["traffic-permission"],
        "kuma.mesh.v1alpha1.TrafficPermission",
    );

    /// Sources and destinations may use any tags (policies §1.3).
    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        check_connection_any_tags(&spec.sources, &spec.destinations, &mut violations);
        violations
    }
}

connection_policy!(TrafficPermission applies_to Sidecar, External);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_violations, strict_violations};

    #[test]
    fn any_tags_are_allowed_on_both_sides() {
        let yaml = "type: TrafficPermission\nname: p
sources: [{match: {version: '1'}}]
destinations: [{match: {kuma.io/service: a, version: '*'}}]";
        assert!(kuma_violations(yaml).is_empty() && strict_violations(yaml).is_empty());
    }

    #[test]
    fn sources_and_destinations_are_required() {
        assert_eq!(
            kuma_violations("type: TrafficPermission\nname: p\nsources: [{}]"),
            [
                "sources[0].match: must have at least one tag",
                "destinations: must have at least one element",
            ]
        );
    }
}
