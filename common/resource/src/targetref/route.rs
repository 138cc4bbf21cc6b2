//! The validation that MeshHTTPRoute and MeshTCPRoute share (targetref §2.2, §3.6).

use super::validate::TargetRules;
use super::{BackendRef, TargetKind, TargetRef};
use crate::meta::label;
use crate::tags::{MESH, service_namespace};
use crate::validation::FieldChecker;

/// The path of the backends within a rule.
pub(crate) const BACKENDS: &str = "default.backendRefs";

/// Validates the top-level reference. Returns whether it is a MeshGateway.
pub(crate) fn validate_top(target: Option<&TargetRef>, checker: &mut FieldChecker<'_>) -> bool {
    let is_api_gateway = target.is_some_and(|target| target.kind == TargetKind::Gateway);
    let reason = "a Gateway serves only the routes of Gateway API: write an HTTPRoute or TCPRoute";
    checker.reject_if(is_api_gateway, "targetRef.kind", reason);
    checker.top_level(target, TargetRules::LISTENERS) == TargetKind::MeshGateway
}

/// Validates the reference of an item of `to`.
pub(crate) fn validate_destination(
    target: &TargetRef,
    is_gateway: bool,
    checker: &mut FieldChecker<'_>,
) {
    let kinds: &[_] = if is_gateway {
        &[TargetKind::Mesh]
    } else {
        &[
            TargetKind::MeshService,
            TargetKind::Service,
            TargetKind::MeshExternalService,
            TargetKind::MeshMultiZoneService,
        ]
    };
    checker.target("targetRef", target, kinds);
}

/// Validates the backends of a rule.
pub(crate) fn validate_backends(backends: &[BackendRef], checker: &mut FieldChecker<'_>) {
    let kinds = &[
        TargetKind::MeshService,
        TargetKind::MeshServiceSubset,
        TargetKind::MeshExternalService,
        TargetKind::MeshMultiZoneService,
    ];
    checker.each(BACKENDS, backends, |backend, checker| {
        checker.target("", &backend.target, kinds);
        if backend.target.kind == TargetKind::MeshMultiZoneService && backend.port.is_none() {
            checker.reject("port", "must be defined with kind MeshMultiZoneService");
        }
    });
}

/// Rejects a MeshService that is selected by labels without a port, which identifies no backend.
pub(crate) fn require_port(backend: &BackendRef, checker: &mut FieldChecker<'_>) {
    let target = &backend.target;
    if target.kind == TargetKind::MeshService
        && !target.labels.is_empty()
        && target.section_name.is_empty()
        && backend.port.is_none()
    {
        let reason = "must be defined when a MeshService is selected by labels";
        checker.reject("port", reason);
    }
}

/// Rejects a rule whose weights have a sum that Envoy cannot represent.
pub(crate) fn validate_weights(backends: &[BackendRef], checker: &mut FieldChecker<'_>) {
    let mut weights = backends.iter().map(|backend| backend.weight);
    if weights.try_fold(0, u32::checked_add).is_none() {
        checker.reject(BACKENDS, "the sum of all weights must be below 4294967296");
    }
}

/// Applies [`check_producer_backend`] to the backends of a rule.
pub(crate) fn check_producer_backends(
    backends: &[BackendRef],
    namespace: &str,
    checker: &mut FieldChecker<'_>,
) {
    checker.each(BACKENDS, backends, |backend, checker| {
        check_producer_backend(backend, namespace, checker)
    });
}

/// Rejects a backend of a producer that is outside its namespace. Clients would call it with their
/// own identities, and with a path and headers that the producer chose.
pub(crate) fn check_producer_backend(
    backend: &BackendRef,
    namespace: &str,
    checker: &mut FieldChecker<'_>,
) {
    let target = &backend.target;
    let is_own = if !backend.is_resource() {
        service_namespace(&target.name) == Some(namespace)
    } else if target.labels.is_empty() {
        target.kind == TargetKind::MeshService && ["", namespace].contains(&&*target.namespace)
    } else {
        target.kind == TargetKind::MeshService
            && target
                .labels
                .get(label::NAMESPACE)
                .is_some_and(|labeled| labeled == namespace)
    };
    let reason = format_args!(
        "this route applies to clients in all namespaces, so its backends must be in namespace {namespace}: name one of its MeshServices with a port, or write the route in the control plane's namespace"
    );
    checker.reject_if(!is_own || target.tags.contains_key(MESH), "", reason);
}
