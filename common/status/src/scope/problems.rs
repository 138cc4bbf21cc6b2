//! Decides which problems concern a resource.

use torii_api_types::status::{ProblemCode, ReportedProblem, ReportedProxy};
use torii_resource::kinds::{Mesh, MeshGateway, Secret};
use torii_resource::{Kind as _, ResourceKey, gateway_api};

use super::{ResourceScope, SelectionRule};

impl ResourceScope {
    /// Returns whether a problem that names the resource means this one, and not another with the
    /// same name.
    pub(crate) fn owns(&self, problem: &ReportedProblem) -> bool {
        let has_namesake =
            gateway_api::is_object_kind(self.key.kind.as_str()) && problem.is_about(&self.key);
        (problem.zone.is_empty() || self.applies_to(&problem.zone))
            && (!has_namesake || problem.local == self.is_local)
    }

    /// Returns whether a problem is in something that the resource depends on: its listeners, their
    /// certificates, the Dataplanes of its gateways, or the mesh's CA. `proxies` are those that it
    /// selects in the problem's zone.
    pub(crate) fn depends_on<'a>(
        &self,
        problem: &ReportedProblem,
        mut proxies: impl Iterator<Item = &'a ReportedProxy>,
    ) -> bool {
        let Some(ResourceKey { kind, name, .. }) = &problem.resource else {
            return false;
        };
        let kind = kind.as_str();
        if kind == Mesh::DESCRIPTOR.name {
            let is_mtls = matches!(
                problem.code,
                ProblemCode::CaUnavailable | ProblemCode::InvalidMtls
            );
            return name == self.mesh() && (problem.field.is_empty() || is_mtls);
        }
        proxies.any(|proxy| {
            let mut listeners = self.listeners(proxy);
            if proxy.mesh() != problem.mesh() {
                false
            } else if kind == Secret::DESCRIPTOR.name {
                // The problems of a Secret's listeners do not include their other Secrets.
                self.needs_gateway()
                    && listeners.any(|(_, listener)| listener.secrets.contains(name))
            } else if kind == MeshGateway::DESCRIPTOR.name {
                let index = problem.listener.map(|index| index as usize);
                proxy
                    .gateway
                    .as_ref()
                    .is_some_and(|gateway| gateway.name == *name)
                    && listeners.any(|(position, _)| index.is_none_or(|index| index == position))
            } else {
                self.needs_gateway()
                    && problem.code != ProblemCode::DuplicateProxyName
                    && problem.is_about(&proxy.key())
            }
        })
    }

    /// Returns the error of a gateway or route that no proxy serves, although it selects `selected`.
    pub(crate) fn unserved(&self, selected: usize) -> ReportedProblem {
        let reason = match &self.rule {
            SelectionRule::GatewayApi(_) => "no proxy of a connected zone serves it",
            _ if selected > 0 => {
                "no gateway serves it: select a listener that has the route's protocol and hostnames"
            }
            SelectionRule::Gateway(_) => {
                "no gateway serves it: start a builtin gateway with matching tags, or correct the selectors"
            }
            SelectionRule::GatewayRoute(_) => {
                "no gateway serves it: start a gateway for this MeshGateway, or correct the name or tags"
            }
            _ => {
                "no gateway serves it: start a gateway with a listener that has matching tags, or correct the selectors"
            }
        };
        let code = match selected {
            0 => ProblemCode::NoProxies,
            _ => ProblemCode::NoMatchingListener,
        };
        let field = match self.rule {
            SelectionRule::GatewayApi(_) => "",
            SelectionRule::GatewayRoute(_) => "spec.targetRef",
            _ => "selectors",
        };
        ReportedProblem {
            field: field.to_owned(),
            ..ReportedProblem::error(code, reason).about(&self.key)
        }
    }
}
