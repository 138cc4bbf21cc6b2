//! MeshTCPRoute: the TCP routes of builtin gateways and of sidecars' outbounds (targetref §3.9).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::{BackendRef, TargetKind, TargetRef, TargetRefKind, route};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, check_at, check_spec};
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
        check_at(path, |checker| self.check_backends(checker))
    }

    fn check_backends(&self, checker: &mut FieldChecker<'_>) {
        let backends = &self.default.backend_refs;
        checker.reject_if(backends.is_empty(), route::BACKENDS, MUST_BE_DEFINED);
        route::validate_backends(backends, checker);
        route::validate_weights(backends, checker);
    }
}

impl JsonKind for MeshTCPRoute {
    type Spec = TcpRouteSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTCPRoute", "meshtcproutes", &["mtcpr"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let is_gateway = route::validate_top(spec.target_ref.as_ref(), checker);
            checker.each("to", &spec.to, |item, checker| {
                route::validate_destination(&item.target_ref, is_gateway, checker);
                let reason = "in body should have at most 1 items";
                checker.reject_if(item.rules.len() > 1, "rules", reason);
                checker.each("rules", &item.rules, TcpRouteRule::check_backends);
            });
        })
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.each("to", &spec.to, |item, checker| {
                if item.rules.is_empty() && item.target_ref.kind == TargetKind::Mesh {
                    checker.reject("rules", "must not be empty: a gateway needs backendRefs");
                }
                checker.each("rules", item.rules.first(), |rule, checker| {
                    let backends = &rule.default.backend_refs;
                    checker.each(route::BACKENDS, backends, route::require_port);
                });
            });
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| checker.deprecated_target(spec.target_ref.as_ref()))
    }
}

impl TargetRefKind for MeshTCPRoute {
    type Conf = TcpRouteConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;

    fn check_producer(spec: &Self::Spec, namespace: &str) -> Violations {
        check_spec(|checker| {
            checker.each("to", &spec.to, |item, checker| {
                checker.each("rules", &item.rules, |rule, checker| {
                    route::check_producer_backends(&rule.default.backend_refs, namespace, checker);
                });
            });
        })
    }
}
