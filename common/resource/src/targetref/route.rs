//! The validation that MeshHTTPRoute and MeshTCPRoute share (targetref §2.2, §3.6).

use super::validate::{self, TargetRules};
use super::{BackendRef, TargetKind, TargetRef};
use crate::violation::Violations;

/// Validates the top-level reference. Returns whether it is a MeshGateway.
pub(crate) fn validate_top(target: Option<&TargetRef>, violations: &mut Violations) -> bool {
    let Some(target) = target else { return false };
    let kinds = [
        TargetKind::MeshGateway,
        TargetKind::Mesh,
        TargetKind::MeshSubset,
        TargetKind::MeshService,
        TargetKind::MeshServiceSubset,
        TargetKind::Dataplane,
    ];
    let rules = TargetRules {
        listener_tags: true,
        ..TargetRules::kinds(&kinds)
    };
    validate::target("spec.targetRef", target, rules, violations);
    target.kind == TargetKind::MeshGateway
}

/// Validates the reference of the `to` item at `index`.
pub(crate) fn validate_destination(
    index: usize,
    target: &TargetRef,
    is_gateway: bool,
    violations: &mut Violations,
) {
    let kinds: &[_] = if is_gateway {
        &[TargetKind::Mesh]
    } else {
        &[
            TargetKind::MeshService,
            TargetKind::MeshExternalService,
            TargetKind::MeshMultiZoneService,
        ]
    };
    let path = format!("spec.to[{index}].targetRef");
    validate::target(&path, target, TargetRules::kinds(kinds), violations);
}

/// Validates the list of backends at `path`.
pub(crate) fn validate_backends(path: &str, backends: &[BackendRef], violations: &mut Violations) {
    let kinds = [
        TargetKind::MeshService,
        TargetKind::MeshServiceSubset,
        TargetKind::MeshExternalService,
        TargetKind::MeshMultiZoneService,
    ];
    for (n, backend) in backends.iter().enumerate() {
        validate::backend(&format!("{path}[{n}]"), backend, &kinds, violations);
    }
}

/// Rejects a MeshService that is selected by labels without a port, which identifies no backend.
pub(crate) fn require_port(path: &str, backend: &BackendRef, violations: &mut Violations) {
    let target = &backend.target;
    if target.kind == TargetKind::MeshService
        && !target.labels.is_empty()
        && target.section_name.is_empty()
        && backend.port.is_none()
    {
        let reason = "must be defined when a MeshService is selected by labels";
        violations.add(format!("{path}.port"), reason);
    }
}

/// Rejects weights whose sum Envoy cannot represent.
pub(crate) fn validate_weights(path: &str, backends: &[BackendRef], violations: &mut Violations) {
    let mut weights = backends.iter().map(|backend| backend.weight);
    if weights.try_fold(0, u32::checked_add).is_none() {
        violations.add(path, "the sum of all weights must be below 4294967296");
    }
}
