//! The decisions about routes that validation and the resolver have in common.

use std::ops::RangeInclusive;

use super::{BackendRef, Filter, HttpBackendRef, KubernetesNamespace, NamespaceSelection};
use crate::hostname::covers;
use crate::re2;

/// The filters that refuse no request.
const OPEN_FILTERS: [&str; 6] = [
    "RequestHeaderModifier",
    "ResponseHeaderModifier",
    "RequestMirror",
    "RequestRedirect",
    "URLRewrite",
    "CORS",
];

/// Returns whether a filter of a rule, or of its backends, may refuse a request.
pub fn may_refuse(filters: &[Filter], backends: &[HttpBackendRef]) -> bool {
    let of_backends = backends.iter().flat_map(|backend| &backend.filters);
    let mut all = filters.iter().chain(of_backends);
    all.any(|filter| !OPEN_FILTERS.contains(&filter.r#type.as_str()))
}

/// Returns the narrower of two normalized hostnames if the other covers it.
pub fn intersection<'a, T: AsRef<str>>(a: &'a T, b: &'a T) -> Option<&'a T> {
    covers(a.as_ref(), b.as_ref())
        .then_some(b)
        .or_else(|| covers(b.as_ref(), a.as_ref()).then_some(a))
}

/// Returns whether a selection in `own_namespace` includes `namespace`. `default` stands for a missing
/// `from`. `stored` is called only if the labels of that namespace decide.
pub fn selects_namespace<'a>(
    selection: Option<&NamespaceSelection>,
    default: &str,
    own_namespace: &str,
    namespace: &str,
    stored: impl FnOnce() -> Option<&'a KubernetesNamespace>,
) -> bool {
    match selection
        .and_then(|selection| selection.from.as_deref())
        .unwrap_or(default)
    {
        "All" => true,
        "Same" => namespace == own_namespace,
        "Selector" => {
            let stored = stored();
            let value_of = |key: &str| match key {
                "kubernetes.io/metadata.name" => Some(namespace),
                _ => stored?.labels.get(key).map(String::as_str),
            };
            let selector = selection.and_then(|selection| selection.selector.as_ref());
            selector.is_some_and(|selector| selector.matches(value_of))
        }
        _ => false,
    }
}

/// Returns the weight of a backend. One with weight 0 gets no requests.
pub fn weight(backend: &BackendRef) -> u32 {
    backend.weight.unwrap_or(1)
}

/// Checks the regular expression of a match.
///
/// # Errors
/// Returns why Envoy would reject it.
pub fn check_regex(pattern: &str) -> Result<(), String> {
    if pattern.is_empty() {
        return Err("the regular expression cannot be empty".to_owned());
    }
    re2::check(pattern).map_err(|cause| format!("invalid RE2 expression: {cause}"))
}

/// Finds an edit of the Host header, which makes a rule invalid. Returns its path in the filter, and
/// the cause with its fix.
pub fn host_edit(filter: &Filter, is_grpc: bool) -> Option<(String, String)> {
    let (field, spec, fix) = match filter.r#type.as_str() {
        "RequestHeaderModifier" => (
            "requestHeaderModifier",
            filter.request_header_modifier.as_ref()?,
            if is_grpc {
                "use set instead"
            } else {
                "use set, or set hostname in a URLRewrite filter of the rule"
            },
        ),
        "ResponseHeaderModifier" => (
            "responseHeaderModifier",
            filter.response_header_modifier.as_ref()?,
            "responses have none, so remove this entry",
        ),
        _ => return None,
    };
    // A request's host can be set, as URLRewrite does.
    let can_set = field == "requestHeaderModifier";
    let written = [("set", &spec.set), ("add", &spec.add)]
        .into_iter()
        .skip(usize::from(can_set))
        .find_map(|(list, headers)| {
            let index = headers.iter().position(|header| is_host(&header.name))?;
            Some(format!("{field}.{list}[{index}].name"))
        });
    let path = written.or_else(|| {
        let index = spec.remove.iter().position(|name| is_host(name))?;
        Some(format!("{field}.remove[{index}]"))
    })?;
    Some((path, format!("cannot modify the Host header: {fix}")))
}

/// Returns whether a header name is that of the Host header.
pub fn is_host(name: &str) -> bool {
    name.eq_ignore_ascii_case("host") || name == ":authority"
}

/// Parses the value of the label `torii.io/listener-set-ports`: ports or ranges, separated by `_`.
///
/// # Errors
/// Returns the form that it must have.
pub fn parse_ports(text: &str) -> Result<Vec<RangeInclusive<u32>>, &'static str> {
    let mut ranges = Vec::new();
    for part in text.split('_') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        match (first.parse::<u16>(), last.parse::<u16>()) {
            (Ok(first), Ok(last)) if first <= last => ranges.push(first.into()..=last.into()),
            _ => return Err("must be ports or ranges, separated by '_', such as 8443_9000-9099"),
        }
    }
    Ok(ranges)
}
