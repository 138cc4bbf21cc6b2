//! TrafficTrace: selects the Mesh tracing backend that receives a proxy's spans.

use torii_proto::kuma::mesh::v1alpha1::TrafficTrace as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::proxy_policy;
use crate::validation::{TagRules, check_root};
use crate::violation::Violations;

/// The `TrafficTrace` kind.
#[derive(Clone, Copy, Debug)]
pub struct TrafficTrace;

impl Kind for TrafficTrace {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "TrafficTrace",
        "traffic-traces",
        &["traffic-trace"],
        "kuma.mesh.v1alpha1.TrafficTrace",
    );

    /// Validates only the selectors. An unknown backend disables tracing (policies §4.11).
    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| checker.selectors("selectors", &spec.selectors, TagRules::SELECTOR))
    }
}

proxy_policy!(TrafficTrace applies_to Gateway, Sidecar);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_violations;

    #[test]
    fn selector_is_required_and_may_use_any_tags() {
        assert!(
            kuma_violations("type: TrafficTrace\nname: t\nselectors: [{match: {version: '1'}}]")
                .is_empty()
        );
        assert_eq!(
            kuma_violations("type: TrafficTrace\nname: t\nconf: {backend: b}"),
            ["selectors: must have at least one element"]
        );
    }
}
