//! MeshHTTPRoute: the HTTP routes of builtin gateways and of sidecars' outbounds (targetref §3).

mod spec;
mod strict;
#[cfg(test)]
mod tests;
mod validate;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::{TargetKind, TargetRefKind, route};
use crate::validation::{FieldChecker, check_at, check_spec};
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
        check_spec(|checker| validate::validate(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| strict::validate(spec, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_target(spec.target_ref.as_ref());
            strict::each_rule(spec, checker, strict::warn);
        })
    }
}

impl TargetRefKind for MeshHTTPRoute {
    type Conf = HttpRouteConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;

    fn check_producer(spec: &Self::Spec, namespace: &str) -> Violations {
        check_spec(|checker| {
            strict::each_rule(spec, checker, |rule, checker| {
                route::check_producer_backends(rule.backend_refs(), namespace, checker);
                checker.each("default.filters", rule.filters(), |filter, checker| {
                    if let Some(mirror) = &filter.request_mirror {
                        let checker = &mut checker.at("requestMirror.backendRef");
                        route::check_producer_backend(&mirror.backend_ref, namespace, checker);
                    }
                });
            });
        })
    }
}

impl HttpRouteRule {
    /// Returns why the rule at `path` cannot be served by a gateway or, otherwise, by a sidecar.
    pub fn check(&self, path: &str, is_gateway: bool) -> Violations {
        check_at(path, |checker| self.check_usable(is_gateway, checker))
    }

    fn check_usable(&self, is_gateway: bool, checker: &mut FieldChecker<'_>) {
        validate::validate_rule(self, is_gateway, checker);
        strict::validate_rule(self, checker);
    }

    fn redirects(&self) -> bool {
        self.filters()
            .iter()
            .any(|filter| filter.r#type == HttpRouteFilterType::RequestRedirect)
    }
}

impl HttpRouteSpec {
    /// Returns why rules of the route cannot be served.
    pub fn check(&self) -> Violations {
        let target = self.target_ref.as_ref();
        let is_gateway = target.is_some_and(|target| target.kind == TargetKind::MeshGateway);
        check_spec(|checker| {
            strict::each_rule(self, checker, |rule, checker| {
                rule.check_usable(is_gateway, checker)
            });
        })
    }
}
