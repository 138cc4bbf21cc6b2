//! Describes the policies and filters that decide who may send a request (decision 058).

use std::sync::Arc;

use torii_ir::Source;
use torii_ir::edge::{AccessCheck, RuleName};
use torii_resource::edge::{
    ClientCertificateMode, Exemptions, ExternalService, FieldRole, PolicyFields, PolicySpec,
};
use torii_resource::gateway_api::SourceMeta;

/// Returns the check of a policy, if it has one. `spec` is `None` if the policy is invalid.
pub(super) fn of_policy(
    source: &Source,
    spec: Option<&PolicySpec>,
    fields: &PolicyFields,
    exemptions: &Exemptions,
) -> Option<Arc<AccessCheck>> {
    let checks_clients = match spec {
        Some(PolicySpec::ClientTraffic(policy)) => {
            let certificate = policy.client_certificate.as_ref()?;
            certificate.mode != Some(ClientCertificateMode::Optional)
        }
        _ => ["AuthenticationPolicy", "AuthorizationPolicy"].contains(&source.resource.kind),
    };
    if !checks_clients || fields.role() != FieldRole::Restriction {
        return None;
    }
    let exempt_rules = exemptions.routes().iter().map(|route| RuleName {
        kind: route.kind.clone(),
        route: route.name.clone(),
        rule: route.section_name.clone(),
    });
    Some(Arc::new(AccessCheck {
        source: source.clone(),
        digest: fields.restriction_digest(),
        exempt_rules: exempt_rules.collect(),
    }))
}

/// Returns the check of the `ExternalAuth` filter at `source` of a route.
pub(super) fn of_filter(
    source: &Source,
    service: &ExternalService,
    route: &SourceMeta,
) -> Arc<AccessCheck> {
    let settings = serde_json::json!([&*route.name.namespace, service]).to_string();
    Arc::new(AccessCheck {
        source: source.clone(),
        digest: blake3::hash(settings.as_bytes()).into(),
        exempt_rules: Vec::new(),
    })
}
