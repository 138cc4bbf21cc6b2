//! TrafficPermission: which services may connect to which. It applies to gateways as clients,
//! grants them access to external services, and can restrict their cross-mesh listeners.

use torii_proto::kuma::mesh::v1alpha1::TrafficPermission as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::{self, Policy, connection_policy};
use crate::tags::{MESH, Tags};
use crate::validation::check_root;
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
        check_root(|checker| checker.connection_any_tags(&spec.sources, &spec.destinations))
    }
}

connection_policy!(TrafficPermission applies_to Sidecar, External);

impl TrafficPermission {
    /// Returns whether a permission restricts the cross-mesh listeners that its destinations match.
    ///
    /// In Kuma, none does (mesh-traffic §5.2). A permission therefore opts in by naming a mesh in a
    /// source, and existing ones keep their meaning.
    pub fn restricts_cross_mesh(spec: &Spec) -> bool {
        spec.sources
            .iter()
            .any(|source| source.r#match.contains_key(MESH))
    }

    /// Selects the permission of a cross-mesh listener with these merged tags. Without one, the
    /// listener accepts the proxies of all meshes.
    pub fn for_cross_mesh_listener<'a>(
        permissions: impl IntoIterator<Item = &'a Policy<Self>>,
        listener: &Tags,
    ) -> Option<&'a Policy<Self>> {
        let restricting = permissions
            .into_iter()
            .filter(|policy| Self::restricts_cross_mesh(&policy.spec));
        policy::for_inbound(restricting, listener)
    }
}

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
