//! Builds the routes of outbounds, and translates the HTTP rules of a TrafficRoute (policies §4.9).

use std::sync::Arc;

use torii_ir::{
    self as ir, HeaderEdits, HeaderMatch, HostRewrite, HttpMatch, PathMatch, PathRewrite, Source,
    ValueMatch, header,
};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{Headers, host, path};
use torii_resource::re2;

use crate::policy::header_edit;

/// Builds a route without a path rewrite. `position` has the indexes of its rule and its match.
pub(crate) fn route(
    source: Source,
    position: (usize, usize),
    matcher: HttpMatch,
    rule: Arc<ir::Rule>,
) -> ir::Route {
    ir::Route {
        id: ir::RouteId {
            resource: source.resource.clone(),
            rule: position.0,
            r#match: position.1,
        },
        source,
        tie_break: ir::TieBreak::Listed,
        text_prefix: matches!(matcher.path, PathMatch::Prefix(_)),
        matcher,
        rewrite: None,
        rule,
    }
}

/// Builds a rule that redirects, or else fails until it is given backends.
pub(crate) fn without_backends(
    request: HeaderEdits,
    response: HeaderEdits,
    redirect: Option<ir::Redirect>,
) -> Arc<ir::Rule> {
    let fail = || {
        ir::Action::Fail(ir::FailedRule {
            status: 500,
            reason: "all backends of the rule have weight 0".to_owned(),
        })
    };
    Arc::new(ir::Rule {
        request,
        response,
        policies: ir::HttpPolicies::none(),
        protection: None,
        action: redirect.map_or_else(fail, ir::Action::Redirect),
    })
}

/// Returns the match of all requests.
pub(crate) fn match_all() -> HttpMatch {
    HttpMatch {
        path: PathMatch::Prefix("/".to_owned()),
        method: None,
        headers: Vec::new(),
        query: Vec::new(),
    }
}

/// Translates the rule at `index`. Header edits that Envoy would reject are omitted.
///
/// # Errors
/// Returns the field, relative to the rule, and the reason if a regular expression is invalid.
pub(super) fn translate(
    spec: &Http,
    source: Source,
    index: usize,
) -> Result<(ir::Route, Option<HostRewrite>), (String, String)> {
    let criteria = spec.r#match.clone().unwrap_or_default();
    let modify = spec.modify.clone().unwrap_or_default();
    let mut matcher = match_all();
    match value_match("match.path", criteria.path)? {
        Some(ValueMatch::Prefix(text)) => matcher.path = PathMatch::Prefix(text),
        Some(ValueMatch::Exact(text)) => matcher.path = PathMatch::Exact(text),
        Some(ValueMatch::Regex(pattern)) => matcher.path = PathMatch::Regex(pattern),
        Some(ValueMatch::Present | ValueMatch::Absent) | None => {}
    }
    let method = value_match("match.method", criteria.method)?;
    matcher.headers.extend(method.map(|value| HeaderMatch {
        name: ":method".to_owned(),
        value,
    }));
    let rewrite = match modify.path.and_then(|path| path.r#type) {
        None => None,
        Some(path::Type::RewritePrefix(prefix)) => Some(PathRewrite::Prefix(prefix)),
        Some(path::Type::Regex(regex)) => Some(PathRewrite::Regex {
            pattern: checked_regex("modify.path.regex", regex.pattern)?,
            substitution: regex.substitution,
        }),
    };
    let host = match modify.host.and_then(|host| host.r#type) {
        None => None,
        Some(host::Type::Value(value)) => Some(HostRewrite::Literal(value)),
        Some(host::Type::FromPath(regex)) => Some(HostRewrite::FromPath {
            pattern: checked_regex("modify.host.fromPath", regex.pattern)?,
            substitution: regex.substitution,
        }),
    };
    for (name, condition) in criteria.headers {
        let value = value_match(&format!("match.headers[{name:?}]"), Some(condition))?;
        matcher
            .headers
            .extend(value.map(|value| HeaderMatch { name, value }));
    }
    let request = header_edits(modify.request_headers.unwrap_or_default());
    let response = header_edits(modify.response_headers.unwrap_or_default());
    let route = route(
        source,
        (index, 0),
        matcher,
        without_backends(request, response, None),
    );
    Ok((ir::Route { rewrite, ..route }, host))
}

fn value_match(
    field: &str,
    matcher: Option<StringMatcher>,
) -> Result<Option<ValueMatch>, (String, String)> {
    Ok(match matcher.and_then(|matcher| matcher.matcher_type) {
        None => None,
        Some(MatcherType::Prefix(text)) => Some(ValueMatch::Prefix(text)),
        Some(MatcherType::Exact(text)) => Some(ValueMatch::Exact(text)),
        Some(MatcherType::Regex(pattern)) => {
            Some(ValueMatch::Regex(checked_regex(field, pattern)?))
        }
    })
}

fn checked_regex(field: &str, pattern: String) -> Result<String, (String, String)> {
    match re2::check(&pattern) {
        Ok(()) => Ok(pattern),
        Err(reason) => Err((
            field.to_owned(),
            format!("must be a valid RE2 regular expression: {reason}"),
        )),
    }
}

fn header_edits(headers: Headers) -> HeaderEdits {
    let added = headers.add.iter();
    let removed = headers.remove.into_iter().map(|item| item.name);
    HeaderEdits {
        values: added
            .filter_map(|item| header_edit(&item.name, &item.value, item.append))
            .collect(),
        remove: removed
            .filter(|name| header::validate_name(name).is_ok())
            .collect(),
    }
}
