//! ProxyTemplate: modifies a proxy's Envoy configuration using Envoy's own API.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::proxy_policy;
use crate::tags::{ANY, SERVICE};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `ProxyTemplate` kind.
#[derive(Clone, Copy, Debug)]
pub struct ProxyTemplate;

impl ProxyTemplate {
    /// The import for builtin gateways. Without it, a gateway gets no generated listeners, routes,
    /// clusters, tracing or secrets.
    pub const GATEWAY_PROFILE: &str = "gateway-proxy";
}

impl Kind for ProxyTemplate {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "ProxyTemplate",
        "proxytemplates",
        &["proxy-template"],
        "kuma.mesh.v1alpha1.ProxyTemplate",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut imports = spec.conf.iter().flat_map(|conf| &conf.imports);
        let selects_any_service = spec.selectors.iter().any(|selector| {
            let service = selector.r#match.get(SERVICE);
            service.is_none_or(|service| service == ANY)
        });
        let breaks_gateways =
            selects_any_service && !imports.any(|import| import == Self::GATEWAY_PROFILE);
        let changes_sidecars = spec.conf.iter().any(|conf| {
            conf.imports.iter().any(|import| import == "default-proxy")
                && !(conf.modifications.is_empty() && conf.resources.is_empty())
        });
        check_root(|checker| {
            let reason = "lacks 'gateway-proxy', so every builtin gateway that the template selects loses its listeners: add that import, or select other services";
            checker.reject_if(breaks_gateways, "conf.imports", reason);
            let reason = "has no effect on sidecars in Torii zones: ProxyTemplates apply only to builtin gateways";
            checker.reject_if(changes_sidecars, "conf", reason);
        })
    }
}

proxy_policy!(ProxyTemplate applies_to Gateway);
