//! The defaults and validation rules of the standard CRDs of Gateway API 1.7.1, and of the experimental
//! `externalAuth`. `torii apply` passes no API server, so the control plane applies them itself.
//!
//! `zone/kube/tests/real/gateway_crds.rs` compares the results with those of a real API server.

mod gateways;
mod routes;
mod shape;
mod values;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value;

use crate::format::path::Path;
use crate::violation::Violations;

use shape::CrdShape;

static SPECS: LazyLock<BTreeMap<&str, CrdShape>> = LazyLock::new(|| {
    BTreeMap::from([
        ("BackendTLSPolicy", gateways::backend_tls_policy()),
        ("GRPCRoute", routes::grpc_route()),
        ("Gateway", gateways::gateway()),
        ("GatewayClass", gateways::gateway_class()),
        ("HTTPRoute", routes::http_route()),
        ("ListenerSet", gateways::listener_set()),
        ("ReferenceGrant", gateways::reference_grant()),
        ("TCPRoute", routes::stream_route()),
        ("TLSRoute", routes::tls_route()),
        ("UDPRoute", routes::stream_route()),
    ])
});

/// Fills in the defaults of a spec without `null` fields, and returns what an API server would
/// reject. Does nothing for a kind that has no CRD.
pub(super) fn apply(kind: &str, spec: &mut Value) -> Violations {
    let mut violations = Violations::new();
    if let Some(shape) = SPECS.get(kind) {
        let mut path = Path::default();
        path.push_field("spec");
        shape.apply(spec, &mut path, &mut violations);
    }
    violations
}
