//! What a restriction checks, and what it names.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use torii_gateway_api::edge::ResolvedPolicy;
use torii_resource::edge::{self, EdgeTarget, FieldRole, LimitMode, PolicyFields, PolicySpec};
use torii_resource::gateway_api::{self as api, SourceMeta, label};
use torii_resource::{JsonKind as _, Resource, ResourceKey};

use crate::route::Rule;

/// The kinds of policies whose loss is noticed.
pub const RESTRICTION_KINDS: [&str; 5] = [
    "AuthenticationPolicy",
    "AuthorizationPolicy",
    "BodyLimitPolicy",
    "ClientTrafficPolicy",
    "RateLimitPolicy",
];
const AUTHORIZATION: &str = "authorization";
const CREDENTIALS: &str = "authentication";
const CREDENTIALS_OR_ADDRESS: &str = "authentication outside some addresses";

/// Returns whether a resource is a policy whose loss is noticed, a route with an `ExternalAuth` filter, or a
/// Gateway that checks client certificates on single ports.
pub fn is_restricting(resource: &Resource) -> bool {
    let has_check =
        |filters: &[api::Filter]| filters.iter().any(|filter| filter.external_auth.is_some());
    match resource.key.kind.as_str() {
        "HTTPRoute" => api::HTTPRoute::decode(&resource.spec).is_ok_and(|route| {
            route
                .rules
                .iter()
                .flatten()
                .any(|rule| has_check(&rule.filters))
        }),
        "GRPCRoute" => api::GRPCRoute::decode(&resource.spec)
            .is_ok_and(|route| route.rules.iter().any(|rule| has_check(&rule.filters))),
        "Gateway" => api::Gateway::decode(&resource.spec)
            .ok()
            .and_then(|gateway| gateway.tls?.frontend)
            .is_some_and(|frontend| !frontend.per_port.is_empty()),
        kind => RESTRICTION_KINDS.contains(&kind),
    }
}

/// A policy, or an `ExternalAuth` filter. A filter has the resource and the key of its route.
#[derive(Debug)]
pub(crate) struct Restriction {
    pub(crate) resolved: Arc<ResolvedPolicy>,
    pub(crate) resource: Arc<Resource>,
    pub(crate) meta: SourceMeta,
    /// Each with the key that it has in this store.
    pub(crate) targets: Vec<EdgeTarget>,
    /// What it checks, in words. Empty if it refuses no request.
    pub(crate) checks: BTreeSet<&'static str>,
    /// The spec, without the fields that say where it applies.
    settings: Value,
}

impl PartialEq for Restriction {
    fn eq(&self, other: &Self) -> bool {
        self.resolved == other.resolved
    }
}

impl Restriction {
    pub(crate) fn new(
        resource: &Arc<Resource>,
        meta: SourceMeta,
        resolved: &Arc<ResolvedPolicy>,
    ) -> Self {
        let spec = PolicySpec::parse(resource.key.kind.as_str(), &resource.spec).ok();
        let mut settings: Value = serde_json::from_slice(&resource.spec).unwrap_or_default();
        if let Some(fields) = settings.as_object_mut() {
            fields.retain(|name, _| !edge::SCOPE_PATHS.contains(&name.as_str()));
        }
        let mut targets = edge::targets(resource);
        for target in targets
            .iter_mut()
            .filter(|target| meta.is_global && !target.is_kuma())
        {
            target.key.name = api::copy_name(&target.key.name);
        }
        Self {
            resolved: Arc::clone(resolved),
            resource: Arc::clone(resource),
            targets,
            checks: checks(spec.as_ref(), &resolved.fields),
            settings,
            meta,
        }
    }

    pub(crate) fn of_filter(
        route: &Arc<Resource>,
        meta: SourceMeta,
        resolved: &Arc<ResolvedPolicy>,
    ) -> Self {
        let digest = resolved.check.as_ref().map(|check| check.digest);
        Self {
            resolved: Arc::clone(resolved),
            resource: Arc::clone(route),
            targets: Vec::new(),
            checks: BTreeSet::from([AUTHORIZATION]),
            settings: serde_json::json!(digest),
            meta,
        }
    }

    /// Returns whether it is a part of its route. Nothing then remains that could keep lost requests closed.
    pub(crate) fn is_filter(&self) -> bool {
        self.resolved.source.resource.kind != self.resolved.kind
    }

    pub(crate) fn key(&self) -> &ResourceKey {
        &self.meta.key
    }

    /// Returns whether it makes this check or a stricter one.
    pub(crate) fn covers(&self, check: &str) -> bool {
        self.checks.contains(check)
            || check == CREDENTIALS_OR_ADDRESS && self.checks.contains(CREDENTIALS)
    }

    /// Returns whether it limits requests, and does not decide who may send them.
    pub(crate) fn is_limit(&self) -> bool {
        ["BodyLimitPolicy", "RateLimitPolicy"].contains(&self.key().kind.as_str())
    }

    pub(crate) fn confirmation(&self) -> Option<&str> {
        self.resource.label(label::ALLOW_UNPROTECTED)
    }

    pub(crate) fn exempts(&self, rule: &Rule) -> bool {
        self.resolved.exemptions.contains(
            rule.route.kind.as_str(),
            &rule.route.name,
            rule.name.as_deref(),
        )
    }

    /// Returns whether both are versions of one policy, or refuse the same clients.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.key() == other.key()
            || self.key().kind == other.key().kind
                && self.meta.name.namespace == other.meta.name.namespace
                && self.meta.is_global == other.meta.is_global
                && self.settings == other.settings
    }

    /// Returns whether both versions apply the same checks in the same places.
    pub(crate) fn has_same_reach(&self, other: &Self) -> bool {
        self.targets == other.targets
            && self.resolved.exemptions == other.resolved.exemptions
            && self.resolved.is_overridable == other.resolved.is_overridable
            && self.checks == other.checks
    }
}

fn checks(spec: Option<&PolicySpec>, fields: &PolicyFields) -> BTreeSet<&'static str> {
    let all = match spec {
        Some(PolicySpec::Authentication(policy))
            if policy
                .any_of
                .iter()
                .any(|method| !method.source_ips.is_empty()) =>
        {
            vec![(true, CREDENTIALS_OR_ADDRESS)]
        }
        Some(PolicySpec::Authentication(policy)) => vec![(policy.none.is_none(), CREDENTIALS)],
        Some(PolicySpec::Authorization(policy)) => vec![
            // A list of denied addresses does not replace a list of allowed ones.
            match &policy.source_ips {
                Some(ranges) if ranges.allow.is_none() => (true, "a list of denied addresses"),
                ranges => (ranges.is_some(), "an address rule"),
            },
            (
                policy.allow.is_some() || policy.external.is_some(),
                AUTHORIZATION,
            ),
        ],
        Some(PolicySpec::BodyLimit(_)) => vec![(true, "a body limit")],
        Some(PolicySpec::ClientTraffic(policy)) => {
            let has = |role| fields.iter().any(|(_, field)| field.role == role);
            vec![
                (
                    policy.requires_certificate(),
                    "the check of client certificates",
                ),
                (has(FieldRole::Safeguard), "the source of client addresses"),
            ]
        }
        Some(PolicySpec::RateLimit(policy)) => {
            vec![(policy.mode != Some(LimitMode::Shadow), "a rate limit")]
        }
        // An invalid policy refuses every request, unless it has only settings.
        _ => vec![(fields.role() > FieldRole::Setting, "a restriction")],
    };
    all.into_iter()
        .filter_map(|(is_set, name)| is_set.then_some(name))
        .collect()
}
