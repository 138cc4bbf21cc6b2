//! MeshHTTPRoute: the HTTP routes of builtin gateways and of sidecars' outbounds (targetref §3).

mod spec;
mod strict;
#[cfg(test)]
mod tests;
mod validate;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::warn_deprecated_target;
use crate::targetref::{TargetKind, TargetRefKind};
use crate::violation::Violations;

pub use spec::{
    HttpRouteAction, HttpRouteConf, HttpRouteFilter, HttpRouteFilterType, HttpRouteHeader,
    HttpRouteHeaderModifier, HttpRouteHeaderType, HttpRouteHeaderValue, HttpRouteItem,
    HttpRouteMatch, HttpRouteMethod, HttpRouteMirror, HttpRoutePath, HttpRoutePathRewrite,
    HttpRoutePathRewriteType, HttpRoutePathType, HttpRouteQuery, HttpRouteQueryType,
    HttpRouteRedirect, HttpRouteRewrite, HttpRouteRule, HttpRouteSpec,
};

/// The MeshHTTPRoute kind.
#[derive(Debug)]
pub struct MeshHTTPRoute;

impl JsonKind for MeshHTTPRoute {
    type Spec = HttpRouteSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshHTTPRoute",
        "meshhttproutes",
        &["mhttpr"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        validate::validate(spec)
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        strict::validate(spec)
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        strict::warn(spec, &mut warnings);
        warnings
    }
}

impl TargetRefKind for MeshHTTPRoute {
    type Conf = HttpRouteConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
}

impl HttpRouteRule {
    /// Returns why the rule at `path` cannot be served by a gateway or, otherwise, by a sidecar.
    pub fn check(&self, path: &str, is_gateway: bool) -> Violations {
        let mut violations = Violations::new();
        validate::validate_rule(path, self, is_gateway, &mut violations);
        strict::validate_rule(path, self, &mut violations);
        violations
    }
}

impl HttpRouteSpec {
    /// Returns why rules of the route cannot be served.
    pub fn check(&self) -> Violations {
        let target = self.target_ref.as_ref();
        let is_gateway = target.is_some_and(|target| target.kind == TargetKind::MeshGateway);
        let mut violations = Violations::new();
        for (path, rule) in strict::rules(self) {
            violations.extend(rule.check(&path, is_gateway));
        }
        violations
    }
}
