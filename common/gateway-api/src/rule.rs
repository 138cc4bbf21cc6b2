//! Validates the rules of routes. The API server accepts much that would make Envoy reject a whole
//! route table, so an invalid rule is replaced here by one that fails its own requests.

mod filter;
pub(crate) mod widen;

use std::time::Duration;

use torii_resource::duration::parse_nanos;
use torii_resource::gateway_api::{self as api, matches};

use crate::backend::RouteBackends;
use crate::dependencies::ResolverInput;
use crate::edge::PolicyLevel;
use crate::model::{ResolvedBackend, ResolvedMatch, ResolvedRetry, ResolvedRule};
use crate::objects::ApiObject;
use crate::route::{RouteSpec, RuleSpecs};

/// The largest weight that the CRDs allow.
const MAX_WEIGHT: u32 = 1_000_000;
const POLICY_LEVELS: [PolicyLevel; 2] = [PolicyLevel::Route, PolicyLevel::Rule];

/// The matches of one rule.
#[derive(Debug, Default)]
struct RuleMatches {
    resolved: Vec<ResolvedMatch>,
    /// Why one of them is wider than it was written. The rule must then fail its requests.
    error: Option<String>,
}

/// The rules of a route, and why some of them are not served as written.
#[derive(Debug, Default)]
pub(crate) struct CheckedRules {
    pub(crate) rules: Vec<ResolvedRule>,
    /// Each starts with the path of the field.
    pub(crate) errors: Vec<String>,
}

impl CheckedRules {
    pub(crate) fn new(route: &ApiObject<RouteSpec>, backends: &mut RouteBackends<'_, '_>) -> Self {
        let mut checked = Self::default();
        let unknown = |index| route.unknown.for_item(index);
        match &route.spec.rules {
            RuleSpecs::Http(rules) => {
                for (index, rule) in rules.iter().enumerate() {
                    backends.enter_rule(rule.name.as_deref());
                    let name = rule.name.as_deref();
                    let is_protected = |backends: &mut RouteBackends<'_, '_>| {
                        unknown(index).is_some()
                            || is_protected(name, &rule.filters, &rule.backend_refs, backends)
                    };
                    let matches = checked.matches(
                        &rule.matches,
                        || is_protected(backends),
                        matches::http,
                        widen::http,
                    );
                    checked.add(matches, unknown(index), |resolved, field| {
                        resolved.name = rule.name.as_deref().map(Box::from);
                        forward(resolved, &rule.filters, &rule.backend_refs, field, backends)?;
                        reject_persistence(rule.session_persistence.is_some(), field)?;
                        timeouts_and_retry(resolved, rule, field)
                    });
                    checked.close_last(|| is_protected(backends));
                }
            }
            RuleSpecs::Grpc(rules) => {
                for (index, rule) in rules.iter().enumerate() {
                    let name = rule.name.as_deref();
                    let is_protected = |backends: &mut RouteBackends<'_, '_>| {
                        unknown(index).is_some()
                            || is_protected(name, &rule.filters, &rule.backend_refs, backends)
                    };
                    let matches = checked.matches(
                        &rule.matches,
                        || is_protected(backends),
                        matches::grpc,
                        widen::grpc,
                    );
                    checked.add(matches, unknown(index), |resolved, field| {
                        resolved.name = rule.name.as_deref().map(Box::from);
                        forward(resolved, &rule.filters, &rule.backend_refs, field, backends)?;
                        reject_persistence(rule.session_persistence.is_some(), field)
                    });
                    checked.close_last(|| is_protected(backends));
                }
            }
            RuleSpecs::Stream(rules) => {
                checked.add(RuleMatches::default(), unknown(0), |resolved, field| {
                    resolved.name = rules
                        .first()
                        .and_then(|rule| rule.name.as_deref())
                        .map(Box::from);
                    let mut references = rules
                        .iter()
                        .take(1)
                        .flat_map(|rule| &rule.backend_refs)
                        .enumerate();
                    resolved.backends = references
                        .clone()
                        .filter_map(|(index, spec)| backend(index, spec, field, backends))
                        .collect();
                    resolved.has_only_zero_weights =
                        resolved.backends.is_empty() && references.next().is_some();
                    Ok(())
                });
                if rules.len() > 1 {
                    checked.errors.push(
                        "spec.rules[1]: only the first rule is served: merge the rules".to_owned(),
                    );
                }
            }
        }
        if checked.rules.is_empty() {
            checked
                .errors
                .extend(route.unknown.in_object().map(str::to_owned));
        }
        for rule in &mut checked.rules {
            let mut attached = backends.edge.attach(
                &backends.route.key,
                rule.name.as_deref(),
                POLICY_LEVELS,
                backends,
            );
            if !attached.is_empty() {
                attached.extend(std::mem::take(&mut rule.policies));
                rule.policies = attached.into();
            }
        }
        backends.finish(&mut checked.rules);
        checked
    }

    /// Returns whether there are errors and no rule that works.
    pub(crate) fn is_invalid(&self, specs: &RuleSpecs) -> bool {
        let works = |rule: &ResolvedRule| {
            !rule.is_invalid && (matches!(specs, RuleSpecs::Stream(_)) || !rule.matches.is_empty())
        };
        !self.errors.is_empty() && !self.rules.iter().any(works)
    }

    /// Converts the matches of the next rule. No matches means one that every request meets.
    ///
    /// An invalid match is dropped. If the rule `is_protected`, `widen` replaces it instead.
    fn matches<T: Default>(
        &mut self,
        specs: &[T],
        mut is_protected: impl FnMut() -> bool,
        convert: fn(usize, &T) -> Result<ResolvedMatch, String>,
        widen: fn(usize, &T) -> ResolvedMatch,
    ) -> RuleMatches {
        let any = [T::default()];
        let specs = if specs.is_empty() { &any } else { specs };
        let mut matches = RuleMatches::default();
        for (index, spec) in specs.iter().enumerate() {
            let cause = match convert(index, spec) {
                Ok(resolved) => {
                    matches.resolved.push(resolved);
                    continue;
                }
                Err(cause) => format!("spec.rules[{}].matches[{index}].{cause}", self.rules.len()),
            };
            if is_protected() {
                matches.resolved.push(widen(index, spec));
                matches.error.get_or_insert_with(|| format!(
                    "{cause}; a policy protects the rule, so it keeps every request that could match"
                ));
            } else {
                self.errors.push(format!("{cause}; it matches no request"));
            }
        }
        matches
    }

    /// Marks the last rule as closed if it is invalid and `is_protected`.
    fn close_last(&mut self, is_protected: impl FnOnce() -> bool) {
        if let Some(rule) = self.rules.last_mut() {
            rule.is_closed = rule.is_invalid && is_protected();
        }
    }

    /// Adds the next rule. `unknown` describes a field that it cannot be served without.
    fn add(
        &mut self,
        matches: RuleMatches,
        unknown: Option<&str>,
        fill: impl FnOnce(&mut ResolvedRule, &str) -> Result<(), String>,
    ) {
        let mut rule = ResolvedRule {
            matches: matches.resolved,
            ..ResolvedRule::default()
        };
        let filled = fill(&mut rule, &format!("spec.rules[{}]", self.rules.len()));
        let error = unknown.map(str::to_owned).or(matches.error);
        if let Some(cause) = error.or_else(|| filled.err()) {
            let effect = if rule.matches.is_empty() {
                "serves nothing"
            } else {
                "answers 500"
            };
            self.errors.push(format!("{cause}; the rule {effect}"));
            // Admission must still see which restrictions the requests had.
            let mut policies = rule.policies.into_vec();
            policies.retain(|attached| attached.policy.fails_closed());
            rule = ResolvedRule {
                name: rule.name,
                policies: policies.into(),
                matches: rule.matches,
                is_invalid: true,
                ..ResolvedRule::default()
            };
        }
        self.rules.push(rule);
    }
}

/// Returns whether something may refuse the rule's requests that need not apply to another rule: a
/// filter, a policy of the rule or its route, or a policy of a parent that has exceptions.
fn is_protected(
    name: Option<&str>,
    filters: &[api::Filter],
    references: &[api::HttpBackendRef],
    backends: &mut RouteBackends<'_, '_>,
) -> bool {
    if api::acceptance::may_refuse(filters, references) {
        return true;
    }
    let mut policies = backends
        .edge
        .levels(&backends.route.key, name, POLICY_LEVELS);
    if policies.any(|(policy, _)| policy.resolved.fails_closed()) {
        return true;
    }
    for parent in backends.parents {
        let gateway = backends
            .reader
            .objects
            .gateways
            .find(&parent.gateway, true)
            .map(|gateway| &gateway.meta.key);
        for key in gateway.into_iter().chain([&parent.key]) {
            backends
                .reader
                .inputs
                .insert(ResolverInput::Policies(key.clone()));
            let mut policies = backends.edge.targeting(key);
            if policies.any(|(policy, _)| {
                policy.resolved.has_exceptions() && policy.resolved.fails_closed()
            }) {
                return true;
            }
        }
    }
    false
}

/// Resolves a backend. Returns `None` if its weight is zero.
fn backend(
    index: usize,
    spec: &api::BackendRef,
    rule: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Option<ResolvedBackend> {
    let target = backends.resolve(spec, &format!("{rule}.backendRefs[{index}]"));
    let weight = api::acceptance::weight(spec).min(MAX_WEIGHT);
    (weight > 0).then(|| ResolvedBackend {
        index,
        target,
        weight,
        request: torii_ir::HeaderEdits::default(),
        response: torii_ir::HeaderEdits::default(),
    })
}

/// Adds the filters and backends of an HTTP or gRPC rule.
fn forward(
    rule: &mut ResolvedRule,
    filters: &[api::Filter],
    references: &[api::HttpBackendRef],
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<(), String> {
    // All references are resolved first, so that an invalid filter hides none from the status.
    let specs = references.iter().map(|spec| &spec.backend).enumerate();
    let resolved: Vec<_> = specs
        .filter_map(|(index, spec)| backend(index, spec, field, backends))
        .collect();
    rule.has_only_zero_weights = resolved.is_empty() && !references.is_empty();
    filter::add_policies(rule, filters, field, backends)?;
    for mut backend in resolved {
        let index = backend.index;
        let field = format!("{field}.backendRefs[{index}]");
        filter::add_to_backend(&mut backend, &references[index].filters, &field, backends)?;
        rule.backends.push(backend);
    }
    filter::add_to_rule(rule, filters, field, backends)?;
    if rule.redirect.is_some() && !references.is_empty() {
        return Err(format!(
            "{field}.backendRefs: must be empty with a RequestRedirect filter"
        ));
    }
    Ok(())
}

fn reject_persistence(is_set: bool, field: &str) -> Result<(), String> {
    if is_set {
        Err(format!(
            "{field}.sessionPersistence: is not supported: use a SessionPersistencePolicy"
        ))
    } else {
        Ok(())
    }
}

fn timeouts_and_retry(
    rule: &mut ResolvedRule,
    spec: &api::HttpRule,
    field: &str,
) -> Result<(), String> {
    let duration = |text: &Option<String>, name: &str| {
        let parsed = text.as_deref().map(|text| {
            let nanos = parse_nanos(text)
                .ok()
                .and_then(|nanos| u64::try_from(nanos).ok());
            nanos
                .map(Duration::from_nanos)
                .ok_or_else(|| format!("{field}.{name}: must be a duration such as 1m30s"))
        });
        parsed.transpose()
    };
    if let Some(timeouts) = &spec.timeouts {
        rule.request_timeout = duration(&timeouts.request, "timeouts.request")?;
        rule.backend_timeout = duration(&timeouts.backend_request, "timeouts.backendRequest")?;
    }
    if let Some(retry) = &spec.retry {
        if retry.codes.iter().any(|code| !(400..600).contains(code)) {
            return Err(format!("{field}.retry.codes: must be from 400 to 599"));
        }
        rule.retry = Some(Box::new(ResolvedRetry {
            codes: retry.codes.clone(),
            attempts: retry.attempts.unwrap_or(1),
            backoff: duration(&retry.backoff, "retry.backoff")?.filter(|time| !time.is_zero()),
        }));
    }
    Ok(())
}
