//! What a restriction checks, and what it names.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use torii_resource::edge::{
    self, EdgeTarget, Exemptions, FieldRole, LimitMode, PolicyFields, PolicySpec,
};
use torii_resource::gateway_api::{self as api, SourceMeta, label};
use torii_resource::{Resource, ResourceKey};

use crate::route::Rule;

/// The kinds of policies whose loss is noticed.
pub const RESTRICTION_KINDS: [&str; 5] = [
    AUTHENTICATION,
    "AuthorizationPolicy",
    "BodyLimitPolicy",
    "ClientTrafficPolicy",
    "RateLimitPolicy",
];
pub(crate) const AUTHENTICATION: &str = "AuthenticationPolicy";
const CREDENTIALS: &str = "authentication";
const CREDENTIALS_OR_ADDRESS: &str = "authentication outside some addresses";

#[derive(Debug)]
pub(crate) struct Restriction {
    pub(crate) resource: Arc<Resource>,
    pub(crate) meta: SourceMeta,
    /// Each with the key that it has in this store.
    pub(crate) targets: Vec<EdgeTarget>,
    pub(crate) exemptions: Exemptions,
    pub(crate) is_overridable: bool,
    /// What it checks, in words. Empty if it refuses no request.
    pub(crate) checks: BTreeSet<&'static str>,
    /// The spec, without the fields that say where it applies.
    settings: Value,
}

impl Restriction {
    pub(crate) fn new(resource: &Arc<Resource>, meta: SourceMeta) -> Self {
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
        let exemptions = spec
            .as_ref()
            .map(|spec| Exemptions::of(spec, &meta.name.namespace));
        Self {
            resource: Arc::clone(resource),
            targets,
            exemptions: exemptions.unwrap_or_default(),
            is_overridable: matches!(&spec, Some(PolicySpec::Authentication(policy)) if policy.overridable),
            checks: checks(spec.as_ref(), &PolicyFields::of(resource)),
            settings,
            meta,
        }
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
        self.exemptions.contains(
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
            && self.exemptions == other.exemptions
            && self.is_overridable == other.is_overridable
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
                "authorization",
            ),
        ],
        Some(PolicySpec::BodyLimit(_)) => vec![(true, "a body limit")],
        Some(PolicySpec::ClientTraffic(_)) => {
            let has = |role| fields.iter().any(|(_, field)| field.role == role);
            vec![
                (
                    has(FieldRole::Restriction),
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
