//! TrafficPermission: who may talk to whom. Gateways are clients of it, and it opens external services to them.

use torii_proto::kuma::mesh::v1alpha1::TrafficPermission as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_free_connection;
use crate::violation::Violations;

/// The kind `TrafficPermission`.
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

    /// Any tags on both sides (policies §1.3).
    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        check_free_connection(&spec.sources, &spec.destinations, &mut violations);
        violations
    }
}

connection_policy!(TrafficPermission governs Sidecar, External);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma, strict};

    #[test]
    fn any_tags_are_allowed_on_both_sides() {
        let yaml = "type: TrafficPermission\nname: p
sources: [{match: {version: '1'}}]
destinations: [{match: {kuma.io/service: a, version: '*'}}]";
        assert!(kuma(yaml).is_empty() && strict(yaml).is_empty());
    }

    #[test]
    fn both_sides_are_needed() {
        assert_eq!(
            kuma("type: TrafficPermission\nname: p\nsources: [{}]"),
            [
                "sources[0].match: must have at least one tag",
                "destinations: must have at least one element",
            ]
        );
    }
}
