//! MeshTCPRoute: the TCP routes of builtin gateways and of sidecars' outbounds (targetref §3.9).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::warn_deprecated_target;
use crate::targetref::{BackendRef, TargetKind, TargetRef, TargetRefKind, route};
use crate::violation::Violations;

/// The MeshTCPRoute kind.
#[derive(Debug)]
pub struct MeshTCPRoute;

/// Routes the TCP connections of builtin gateways or sidecars.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TcpRouteSpec {
    /// The gateway listeners or sidecars that get the rules. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The rules, by destination.
    pub to: Vec<TcpRouteItem>,
}

/// The rule for one destination.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TcpRouteItem {
    /// Mesh for a gateway. For sidecars, the service that the application calls.
    pub target_ref: TargetRef,
    /// At most one. Without a rule, a sidecar connects to the service that the application called.
    pub rules: Vec<TcpRouteRule>,
}

/// The handling of all connections.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct TcpRouteRule {
    /// The backends, which replace those of weaker routes.
    pub default: TcpRouteConf,
}

/// The backends of a rule.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TcpRouteConf {
    /// The destinations, of which there must be at least one.
    pub backend_refs: Vec<BackendRef>,
}

impl TcpRouteRule {
    /// Returns why the rule at `path` cannot be served.
    pub fn check(&self, path: &str) -> Violations {
        let mut violations = Violations::new();
        let (path, backends) = (
            format!("{path}.default.backendRefs"),
            &self.default.backend_refs,
        );
        if backends.is_empty() {
            violations.add(&path, "must be defined");
        }
        route::validate_backends(&path, backends, &mut violations);
        route::validate_weights(&path, backends, &mut violations);
        violations
    }
}

impl JsonKind for MeshTCPRoute {
    type Spec = TcpRouteSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTCPRoute", "meshtcproutes", &["mtcpr"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        let is_gateway = route::validate_top(spec.target_ref.as_ref(), &mut violations);
        for (i, item) in spec.to.iter().enumerate() {
            route::validate_destination(i, &item.target_ref, is_gateway, &mut violations);
            let path = format!("spec.to[{i}].rules");
            if item.rules.len() > 1 {
                violations.add(&path, "in body should have at most 1 items");
            }
            for (j, rule) in item.rules.iter().enumerate() {
                violations.extend(rule.check(&format!("{path}[{j}]")));
            }
        }
        violations
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        for (i, item) in spec.to.iter().enumerate() {
            let path = format!("spec.to[{i}].rules");
            if item.rules.is_empty() && item.target_ref.kind == TargetKind::Mesh {
                violations.add(&path, "must not be empty: a gateway needs backendRefs");
            }
            let backends = item.rules.iter().take(1);
            let backends = backends.flat_map(|rule| &rule.default.backend_refs);
            for (n, backend) in backends.enumerate() {
                let path = format!("{path}[0].default.backendRefs[{n}]");
                route::require_port(&path, backend, &mut violations);
            }
        }
        violations
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        warnings
    }
}

impl TargetRefKind for MeshTCPRoute {
    type Conf = TcpRouteConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
}
