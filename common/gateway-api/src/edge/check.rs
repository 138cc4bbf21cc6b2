//! Describes the policies and filters that decide who may send a request (decision 058).

use std::sync::Arc;

use torii_ir::Source;
use torii_ir::edge::{AccessCheck, RuleName};
use torii_resource::edge::{Exemptions, ExternalService, FieldRole, PolicyFields, PolicySpec};
use torii_resource::gateway_api::SourceMeta;

/// Returns the check of a policy, if it has one. `spec` is `None` if the policy is invalid.
pub(super) fn of_policy(
    source: &Source,
    spec: Option<&PolicySpec>,
    fields: &PolicyFields,
    exemptions: &Exemptions,
) -> Option<Arc<AccessCheck>> {
    let (checks_clients, bypasses) = match spec {
        Some(PolicySpec::Authentication(policy)) => (true, &policy.intended_bypasses[..]),
        Some(PolicySpec::Authorization(policy)) => (true, &policy.intended_bypasses[..]),
        Some(PolicySpec::ClientTraffic(policy)) => {
            (policy.requires_certificate(), &policy.intended_bypasses[..])
        }
        _ => {
            let kinds = ["AuthenticationPolicy", "AuthorizationPolicy"];
            (kinds.contains(&source.resource.kind), &[][..])
        }
    };
    if !checks_clients || fields.role() != FieldRole::Restriction {
        return None;
    }
    let exempt_rules = exemptions.routes().iter().map(|route| RuleName {
        kind: route.kind.clone(),
        route: route.name.clone(),
        rule: route.section_name.clone(),
    });
    let bypasses = bypasses
        .iter()
        .map(|bypass| (bypass.hostname.clone(), bypass.port));
    Some(Arc::new(AccessCheck {
        source: source.clone(),
        digest: fields.restriction_digest(),
        exempt_rules: exempt_rules.collect(),
        intended_bypasses: bypasses.collect(),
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
        intended_bypasses: Vec::new(),
    })
}

/// Returns the check of client certificates that a Gateway requires at `source`. The ports in its `perPort` have
/// what its owner intends.
pub(crate) fn of_frontend(source: &Source, ports: impl Iterator<Item = u32>) -> Arc<AccessCheck> {
    let bypasses = ports.map(|port| (None, Some(port)));
    Arc::new(AccessCheck {
        source: source.clone(),
        // A port with other CAs has them on purpose too.
        digest: blake3::hash(b"spec.tls.frontend").into(),
        exempt_rules: Vec::new(),
        intended_bypasses: bypasses.collect(),
    })
}
