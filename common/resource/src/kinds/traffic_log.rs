//! TrafficLog: selects the Mesh logging backend that receives access logs for requests and
//! connections.

use torii_proto::kuma::mesh::v1alpha1::TrafficLog as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_root;
use crate::violation::Violations;

/// The `TrafficLog` kind.
#[derive(Clone, Copy, Debug)]
pub struct TrafficLog;

impl Kind for TrafficLog {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "TrafficLog",
        "traffic-logs",
        &["traffic-log"],
        "kuma.mesh.v1alpha1.TrafficLog",
    );

    /// Validates only the selectors. An unknown backend disables logging (policies §4.10).
    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| checker.connection(&spec.sources, &spec.destinations))
    }
}

connection_policy!(TrafficLog applies_to Listener, Gateway, Client);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_violations;

    #[test]
    fn destinations_allow_only_service_tag() {
        let log = |selectors: &str| format!("type: TrafficLog\nname: l\n{selectors}");
        assert!(
            kuma_violations(&log(
                "sources: [{match: {kuma.io/service: a, v: '1'}}]\ndestinations: [{match: {kuma.io/service: '*'}}]"
            ))
            .is_empty()
        );
        assert_eq!(
            kuma_violations(&log(
                "sources: [{match: {v: '1'}}]\ndestinations: [{match: {kuma.io/service: a, v: '1'}}, {}]"
            )),
            [
                "sources[0].match: mandatory tag \"kuma.io/service\" is missing",
                "destinations[0].match: must consist of exactly one tag \"kuma.io/service\"",
                "destinations[0].match[\"v\"]: tag \"v\" is not allowed",
                "destinations[1].match: must have at least one tag",
                "destinations[1].match: must consist of exactly one tag \"kuma.io/service\"",
                "destinations[1].match: mandatory tag \"kuma.io/service\" is missing",
            ]
        );
    }
}
