//! Converts the matches of HTTPRoutes and GRPCRoutes. An error starts with the field's path within
//! the match.

use torii_core::http_match::{HeaderMatch, HttpMatch, METHODS, PathMatch, QueryMatch, ValueMatch};

use crate::gateway_api::{self as api, acceptance::check_regex};

/// Matches any service or method name in the path of a gRPC call.
const ANY_SEGMENT: &str = "[^/]+";

/// A match of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedMatch {
    /// Index in the rule's `matches`.
    pub index: usize,
    /// The conditions. A gRPC method is a condition on the path.
    pub matcher: HttpMatch,
    /// For a GRPCRoute, the lengths of the service and of the method. Longer ones win, before the
    /// number of headers counts. `(0, 0)` for an HTTPRoute.
    pub grpc_lengths: (usize, usize),
}

/// Converts the match of an HTTPRoute that has this `index` in its rule.
///
/// # Errors
/// Returns the invalid field and the cause.
pub fn http(index: usize, spec: &api::HttpRouteMatch) -> Result<ResolvedMatch, String> {
    let path = spec.path.clone().unwrap_or_default();
    let value = path.value.unwrap_or_else(|| "/".to_owned());
    let path = match path.r#type.as_deref().unwrap_or("PathPrefix") {
        "RegularExpression" => PathMatch::Regex(regex(value, "path.value")?),
        "Exact" => PathMatch::Exact(literal_path(value, "path.value")?),
        "PathPrefix" => PathMatch::Prefix(
            literal_path(value, "path.value")?
                .trim_end_matches('/')
                .to_owned(),
        ),
        other => return Err(format!("path.type: unsupported value {other:?}")),
    };
    let method = spec.method.as_deref().map(|method| {
        let known = METHODS.into_iter().find(|known| *known == method);
        known.ok_or_else(|| format!("method: unsupported value {method:?}"))
    });
    let query = named(&spec.query_params, "queryParams", str::eq)?.into_iter();
    Ok(ResolvedMatch {
        index,
        matcher: HttpMatch {
            path,
            method: method.transpose()?,
            headers: headers(&spec.headers)?,
            query: query
                .map(|(name, value)| QueryMatch { name, value })
                .collect(),
        },
        grpc_lengths: (0, 0),
    })
}

/// Converts the match of a GRPCRoute that has this `index` in its rule.
///
/// # Errors
/// Returns the invalid field and the cause.
pub fn grpc(index: usize, spec: &api::GrpcMatch) -> Result<ResolvedMatch, String> {
    let call = spec.method.clone().unwrap_or_default();
    let [service, method] =
        [&call.service, &call.method].map(|name| name.as_deref().filter(|name| !name.is_empty()));
    let path = match (call.r#type.as_deref().unwrap_or("Exact"), service, method) {
        ("Exact" | "RegularExpression", None, None) => PathMatch::Prefix(String::new()),
        ("Exact", Some(service), Some(method)) => {
            PathMatch::Exact(literal_path(format!("/{service}/{method}"), "method")?)
        }
        ("Exact", Some(service), None) => {
            let path = literal_path(format!("/{service}"), "method")?;
            PathMatch::Prefix(path.trim_end_matches('/').to_owned())
        }
        ("Exact", None, Some(method)) => {
            if !method
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            {
                return Err(
                    "method.method: must consist of letters, digits and underscores".to_owned(),
                );
            }
            PathMatch::Regex(format!("/{ANY_SEGMENT}/{method}"))
        }
        ("RegularExpression", service, method) => {
            // Each is checked alone, so that it cannot close the group around it.
            let part = |pattern: Option<&str>, field| {
                regex(pattern.unwrap_or(ANY_SEGMENT).to_owned(), field)
            };
            let service = part(service, "method.service")?;
            let method = part(method, "method.method")?;
            let [service, method] = [&service, &method].map(|pattern| without_anchors(pattern));
            PathMatch::Regex(regex(format!("/(?:{service})/(?:{method})"), "method")?)
        }
        (other, ..) => return Err(format!("method.type: unsupported value {other:?}")),
    };
    Ok(ResolvedMatch {
        index,
        matcher: HttpMatch {
            path,
            method: None,
            headers: headers(&spec.headers)?,
            query: Vec::new(),
        },
        grpc_lengths: (service.map_or(0, str::len), method.map_or(0, str::len)),
    })
}

/// Removes anchors, which cannot match in the middle of the path.
fn without_anchors(pattern: &str) -> &str {
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    pattern
        .strip_suffix('$')
        .filter(|rest| !rest.ends_with('\\'))
        .unwrap_or(pattern)
}

fn regex(pattern: String, field: &str) -> Result<String, String> {
    check_regex(&pattern).map_err(|cause| format!("{field}: {cause}"))?;
    Ok(pattern)
}

/// Checks a path that is compared with a request's or that replaces it.
///
/// # Errors
/// Returns the invalid field and the cause.
pub fn literal_path(path: String, field: &str) -> Result<String, String> {
    if !path.starts_with('/') {
        return Err(format!("{field}: must start with a slash"));
    }
    if path
        .bytes()
        .any(|byte| !byte.is_ascii_graphic() || b"?#\\".contains(&byte))
    {
        return Err(format!(
            "{field}: must be a path without a query, with special characters percent-encoded"
        ));
    }
    Ok(path)
}

fn headers(specs: &[api::NamedMatch]) -> Result<Vec<HeaderMatch>, String> {
    let headers = named(specs, "headers", str::eq_ignore_ascii_case)?.into_iter();
    Ok(headers
        .map(|(name, value)| HeaderMatch { name, value })
        .collect())
}

/// Converts conditions, of which only the first on each name counts.
fn named(
    specs: &[api::NamedMatch],
    field: &str,
    is_same: fn(&str, &str) -> bool,
) -> Result<Vec<(String, ValueMatch)>, String> {
    let mut conditions: Vec<(String, ValueMatch)> = Vec::new();
    for (index, spec) in specs.iter().enumerate() {
        if conditions.iter().any(|(name, _)| is_same(name, &spec.name)) {
            continue;
        }
        if spec.name.is_empty() || spec.name.len() > 256 || spec.name.contains(['\0', '\r', '\n']) {
            return Err(format!(
                "{field}[{index}].name: must be a name of 1 to 256 characters"
            ));
        }
        let value = match spec.r#type.as_deref().unwrap_or("Exact") {
            "Exact" => ValueMatch::Exact(spec.value.clone()),
            "RegularExpression" => ValueMatch::Regex(regex(
                spec.value.clone(),
                &format!("{field}[{index}].value"),
            )?),
            other => {
                return Err(format!(
                    "{field}[{index}].type: unsupported value {other:?}"
                ));
            }
        };
        conditions.push((spec.name.clone(), value));
    }
    Ok(conditions)
}
