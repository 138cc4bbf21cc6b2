//! Translates the HTTP rules of a TrafficRoute (policies §4.9).

use torii_ir::{
    HeaderEdits, HeaderMatch, OutboundHostRewrite, OutboundPathRewrite, OutboundRule, Source,
    StringMatch, header,
};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{Headers, host, path};
use torii_resource::re2;

use crate::policy::header_edit;

/// Translates a rule. Header edits that Envoy would reject are omitted.
///
/// # Errors
/// Returns the field, relative to the rule, and the reason if a regular expression is invalid.
pub(super) fn translate(spec: &Http, source: Source) -> Result<OutboundRule, (String, String)> {
    let criteria = spec.r#match.clone().unwrap_or_default();
    let modify = spec.modify.clone().unwrap_or_default();
    let path = string_match("match.path", criteria.path)?;
    let method = string_match("match.method", criteria.method)?;
    let path_rewrite = match modify.path.and_then(|path| path.r#type) {
        None => None,
        Some(path::Type::RewritePrefix(prefix)) => Some(OutboundPathRewrite::Prefix(prefix)),
        Some(path::Type::Regex(regex)) => Some(OutboundPathRewrite::Regex {
            pattern: checked_regex("modify.path.regex", regex.pattern)?,
            substitution: regex.substitution,
        }),
    };
    let host_rewrite = match modify.host.and_then(|host| host.r#type) {
        None => None,
        Some(host::Type::Value(value)) => Some(OutboundHostRewrite::Literal(value)),
        Some(host::Type::FromPath(regex)) => Some(OutboundHostRewrite::FromPath {
            pattern: checked_regex("modify.host.fromPath", regex.pattern)?,
            substitution: regex.substitution,
        }),
    };
    let mut headers = Vec::new();
    for (name, matcher) in criteria.headers {
        let value = string_match(&format!("match.headers[{name:?}]"), Some(matcher))?;
        headers.extend(value.map(|value| HeaderMatch {
            name,
            value: value.into(),
        }));
    }
    Ok(OutboundRule {
        source,
        path,
        method,
        headers,
        query: Vec::new(),
        redirect: None,
        path_rewrite,
        host_rewrite,
        request: header_edits(modify.request_headers.unwrap_or_default()),
        response: header_edits(modify.response_headers.unwrap_or_default()),
    })
}

fn string_match(
    field: &str,
    matcher: Option<StringMatcher>,
) -> Result<Option<StringMatch>, (String, String)> {
    Ok(match matcher.and_then(|matcher| matcher.matcher_type) {
        None => None,
        Some(MatcherType::Prefix(text)) => Some(StringMatch::Prefix(text)),
        Some(MatcherType::Exact(text)) => Some(StringMatch::Exact(text)),
        Some(MatcherType::Regex(pattern)) => {
            Some(StringMatch::Regex(checked_regex(field, pattern)?))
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
