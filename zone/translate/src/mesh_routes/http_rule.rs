//! Merges the rules of MeshHTTPRoutes that have equal matches (targetref §3.4, §3.7). Gateways and
//! sidecars share the result.

use std::cmp::Ordering;
use std::sync::Arc;

use torii_index::UpstreamView;
use torii_ir::{
    DiagnosticLocation, Diagnostics, HeaderAction, HeaderEdit, HeaderEdits, HostRewrite,
    PathRewrite, Percentage, ResourceRef, Source,
};
use torii_resource::kinds::MeshHTTPRoute;
use torii_resource::kinds::mesh_http_route::{
    HttpRouteAction, HttpRouteHeaderModifier, HttpRouteItem, HttpRouteMatch, HttpRoutePathRewrite,
    HttpRoutePathRewriteType, HttpRouteRedirect, HttpRouteRule,
};
use torii_resource::targetref::TargetRefPolicy;

use crate::kuma::backend::BackendPosition;
use crate::mesh_routes::backend::RouteBackend;

/// A rule of a MeshHTTPRoute that can be served.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RuleOrigin {
    pub(crate) policy: Arc<TargetRefPolicy>,
    /// Index in `to`.
    pub(crate) item: usize,
    /// Index in the item's rules.
    pub(crate) rule: usize,
}

/// Returns the `to` items of a MeshHTTPRoute.
pub(crate) fn items(policy: &TargetRefPolicy) -> &[HttpRouteItem] {
    let spec = policy.spec::<MeshHTTPRoute>();
    spec.map_or(&[], |spec| &spec.to)
}

/// Returns the rules of the item at index `item` that can be served, each with its merge key, and
/// reports the others. Routes from a Kuma global control plane have not passed Torii's validation.
pub(crate) fn valid_rules(
    policy: &Arc<TargetRefPolicy>,
    item: usize,
    is_gateway: bool,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Vec<(String, RuleOrigin)> {
    let location = DiagnosticLocation {
        xds_name,
        resource: &policy.key,
    };
    let rules = items(policy)
        .get(item)
        .into_iter()
        .flat_map(|item| &item.rules)
        .enumerate();
    let valid = rules.filter_map(|(rule, spec)| {
        let violations = spec.check(&format!("spec.to[{item}].rules[{rule}]"), is_gateway);
        for violation in violations.iter() {
            let reason = format!("{}; the rule is not served", violation.reason);
            report.error(location, &violation.field, reason);
        }
        let policy = policy.clone();
        violations
            .is_empty()
            .then(|| (spec.merge_key(), RuleOrigin { policy, item, rule }))
    });
    valid.collect()
}

impl RuleOrigin {
    /// Orders rules from strongest to weakest: by policy, then the later item, then the earlier
    /// rule.
    pub(crate) fn cmp_strength(&self, other: &Self) -> Ordering {
        let by_policy = other.policy.cmp_precedence(&self.policy);
        by_policy.then((other.item, self.rule).cmp(&(self.item, other.rule)))
    }

    /// Returns the position of the rule among all rules of its policy.
    pub(crate) fn number(&self) -> usize {
        let earlier = items(&self.policy).iter().take(self.item);
        earlier.map(|item| item.rules.len()).sum::<usize>() + self.rule
    }

    /// Returns the source of the match at `index`.
    pub(crate) fn match_source(&self, index: usize) -> Source {
        let Self { item, rule, .. } = self;
        let field = format!("spec.to[{item}].rules[{rule}].matches[{index}]");
        ResourceRef::from(&*self.policy).field(field)
    }

    fn spec(&self) -> Option<&HttpRouteRule> {
        items(&self.policy).get(self.item)?.rules.get(self.rule)
    }
}

/// The result of merging rules with equal matches.
#[derive(Debug, PartialEq)]
pub(crate) struct MergedRule {
    /// The strongest of the rules.
    pub(crate) origin: RuleOrigin,
    /// The policies of all the rules.
    pub(crate) routes: Vec<Arc<TargetRefPolicy>>,
    pub(crate) filters: RuleFilters,
    pub(crate) backends: Vec<RouteBackend>,
}

/// The filters of a rule. Header edits and mirrors add up. Otherwise the last filter wins.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RuleFilters {
    pub(crate) request: HeaderEdits,
    pub(crate) response: HeaderEdits,
    pub(crate) host: Option<HostRewrite>,
    /// That of the redirect, if there is one. A prefix may end in a slash.
    pub(crate) path: Option<PathRewrite>,
    pub(crate) redirect: Option<HttpRouteRedirect>,
    pub(crate) mirrors: Vec<(RouteBackend, Percentage)>,
}

impl MergedRule {
    /// Merges rules that are ordered from strongest to weakest. Returns `None` if there are none.
    pub(crate) fn new(origins: &[RuleOrigin], upstreams: &UpstreamView) -> Option<Self> {
        let confs = || {
            origins
                .iter()
                .filter_map(|origin| Some((origin, origin.spec()?)))
        };
        let filters = confs().find(|(_, rule)| rule.default.filters.is_some());
        let backends = confs()
            .find(|(_, rule)| rule.default.backend_refs.is_some())
            .map(|(origin, rule)| {
                let position = |n| BackendPosition::RuleHttp(origin.item, origin.rule, n);
                RouteBackend::resolve_all(rule.backend_refs(), &origin.policy, position, upstreams)
            });
        let mut routes: Vec<_> = origins.iter().map(|origin| origin.policy.clone()).collect();
        routes.dedup_by(|next, kept| Arc::ptr_eq(next, kept));
        Some(Self {
            origin: origins.first()?.clone(),
            routes,
            filters: filters.map_or_else(RuleFilters::default, |(origin, rule)| {
                RuleFilters::new(origin, rule, upstreams)
            }),
            backends: backends.unwrap_or_default(),
        })
    }

    /// Returns the matches, which all merged rules have.
    pub(crate) fn matches(&self) -> &[HttpRouteMatch] {
        self.origin.spec().map_or(&[], |rule| &rule.matches)
    }
}

impl RuleFilters {
    fn new(origin: &RuleOrigin, rule: &HttpRouteRule, upstreams: &UpstreamView) -> Self {
        let mut merged = Self::default();
        for (index, filter) in rule.filters().iter().enumerate() {
            match filter.action().1 {
                Some(HttpRouteAction::RequestHeaders(edits)) => {
                    let mut set = edits.set.iter().flatten();
                    if let Some(host) = set.find(|header| header.name == "host") {
                        merged.host = Some(HostRewrite::Literal(host.value.clone()));
                    }
                    append_edits(edits, &mut merged.request);
                }
                Some(HttpRouteAction::ResponseHeaders(edits)) => {
                    append_edits(edits, &mut merged.response);
                }
                Some(HttpRouteAction::Redirect(redirect)) => {
                    merged.redirect = Some(redirect.clone());
                }
                Some(HttpRouteAction::Rewrite(rewrite)) => {
                    merged.path = rewrite.path.as_ref().and_then(path_rewrite);
                    if rewrite.host_to_backend_hostname {
                        merged.host = Some(HostRewrite::Backend);
                    } else if let Some(hostname) = &rewrite.hostname {
                        merged.host = Some(HostRewrite::Literal(hostname.clone()));
                    }
                }
                Some(HttpRouteAction::Mirror(mirror)) => {
                    let position = BackendPosition::RuleMirror(origin.item, origin.rule, index);
                    let backend = RouteBackend::resolve(
                        &mirror.backend_ref,
                        &origin.policy,
                        position,
                        upstreams,
                    );
                    let share = mirror.percent().and_then(Percentage::new);
                    merged.mirrors.extend(share.map(|share| (backend, share)));
                }
                None => {}
            }
        }
        if let Some(redirect) = &merged.redirect {
            merged.path = redirect.path.as_ref().and_then(path_rewrite);
        }
        merged
    }
}

fn append_edits(spec: &HttpRouteHeaderModifier, edits: &mut HeaderEdits) {
    for (headers, action) in [
        (&spec.set, HeaderAction::Set),
        (&spec.add, HeaderAction::Add),
    ] {
        // In a valid rule this fails only for the Host header, which is a host rewrite.
        let headers = headers.iter().flatten();
        let valid = headers.flat_map(|header| HeaderEdit::new(&header.name, &header.value, action));
        edits.values.extend(valid);
    }
    edits.remove.extend(spec.remove.iter().flatten().cloned());
}

fn path_rewrite(spec: &HttpRoutePathRewrite) -> Option<PathRewrite> {
    Some(match (spec.r#type, spec.replacement().1?) {
        (HttpRoutePathRewriteType::ReplaceFullPath, "") => PathRewrite::Full("/".to_owned()),
        (HttpRoutePathRewriteType::ReplaceFullPath, path) => PathRewrite::Full(path.to_owned()),
        (HttpRoutePathRewriteType::ReplacePrefixMatch, prefix) => {
            PathRewrite::Prefix(prefix.to_owned())
        }
    })
}
