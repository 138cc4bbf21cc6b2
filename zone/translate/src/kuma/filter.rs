//! Validates and merges the filters of one route rule (gateway-xds §3.5, resources §6.2).
//!
//! Header filters accumulate. If there are several mirrors, redirects or rewrites, the last one
//! wins. Values that Envoy would reject are reported as errors, with a field path relative to the
//! rule.

use torii_ir::header::{is_host, validate_name, validate_text};
use torii_ir::{HeaderAction, HeaderEdit, HeaderEdits, Percentage};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Filter;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    Filter as Kind, HeaderFilter, Mirror as MirrorSpec, Redirect, Rewrite,
};
use torii_resource::tags::Tags;

use crate::upstream::name;

/// A field path relative to the rule, and the reason why the field is invalid.
pub(crate) type FieldError = (String, String);

/// Mirrors requests to another destination.
#[derive(Clone, Debug)]
pub(super) struct Mirror<'a> {
    pub(crate) destination: &'a Tags,
    /// Index in the rule's filter list.
    pub(crate) index: usize,
    pub(crate) percentage: Percentage,
}

/// The merged filters of a rule.
#[derive(Clone, Debug, Default)]
pub(super) struct Filters<'a> {
    /// In both directions, the headers to set come before the headers to add.
    pub(crate) request: HeaderEdits,
    pub(crate) response: HeaderEdits,
    /// The `Host` value set by a request header filter.
    pub(crate) host: Option<String>,
    pub(crate) mirror: Option<Mirror<'a>>,
    pub(crate) rewrite: Option<&'a Rewrite>,
    pub(crate) redirect: Option<(usize, &'a Redirect)>,
}

impl<'a> Filters<'a> {
    /// Parses the filters of a rule and appends any errors to `errors`.
    pub(crate) fn parse(filters: &'a [Filter], errors: &mut Vec<FieldError>) -> Self {
        let mut parsed = Self::default();
        for (i, filter) in filters.iter().enumerate() {
            match &filter.filter {
                Some(Kind::RequestHeader(headers)) => {
                    let path = format!("filters[{i}].request_header");
                    parse_header_filter(
                        headers,
                        &path,
                        &mut parsed.request,
                        Some(&mut parsed.host),
                        errors,
                    );
                }
                Some(Kind::ResponseHeader(headers)) => {
                    let path = format!("filters[{i}].response_header");
                    parse_header_filter(headers, &path, &mut parsed.response, None, errors);
                }
                Some(Kind::Mirror(mirror)) => parsed.mirror = parse_mirror(i, mirror, errors),
                Some(Kind::Redirect(redirect)) => parsed.redirect = Some((i, redirect)),
                Some(Kind::Rewrite(rewrite)) => parsed.rewrite = Some(rewrite),
                None => {}
            }
        }
        for edits in [&mut parsed.request, &mut parsed.response] {
            edits
                .values
                .sort_by_key(|edit| edit.action() != HeaderAction::Set);
        }
        parsed
    }
}

fn parse_header_filter(
    spec: &HeaderFilter,
    path: &str,
    mutations: &mut HeaderEdits,
    mut host: Option<&mut Option<String>>,
    errors: &mut Vec<FieldError>,
) {
    for (list, action) in [
        (&spec.set, HeaderAction::Set),
        (&spec.add, HeaderAction::Add),
    ] {
        let is_set = action == HeaderAction::Set;
        let operation = if is_set { "set" } else { "add" };
        for (n, header) in list.iter().enumerate() {
            let mut add_error = |field: &str, reason: String| {
                errors.push((format!("{path}.{operation}[{n}].{field}"), reason))
            };
            if let Err(reason) = validate_text(&header.value) {
                add_error("value", reason);
            } else if is_host(&header.name) {
                match host.as_deref_mut() {
                    Some(host) if is_set => *host = Some(header.value.clone()),
                    Some(_) => add_error(
                        "name",
                        "cannot add to the Host header: use 'set'".to_owned(),
                    ),
                    None => add_error(
                        "name",
                        "responses have no Host header: remove it".to_owned(),
                    ),
                }
            } else {
                match HeaderEdit::new(&canonical_header_name(&header.name), &header.value, action) {
                    Ok(edit) => mutations.values.push(edit),
                    Err((field, reason)) => add_error(field, reason),
                }
            }
        }
    }
    for (n, name) in spec.remove.iter().enumerate() {
        let checked = if name.eq_ignore_ascii_case("host") {
            Err("cannot remove the Host header".to_owned())
        } else {
            validate_name(name)
        };
        match checked {
            Ok(()) => mutations.remove.push(name.clone()),
            Err(reason) => errors.push((format!("{path}.remove[{n}]"), reason)),
        }
    }
}

fn parse_mirror<'a>(
    i: usize,
    mirror: &'a MirrorSpec,
    errors: &mut Vec<FieldError>,
) -> Option<Mirror<'a>> {
    let destination = mirror.backend.as_ref().map(|backend| &backend.destination);
    let Some(destination) = destination.filter(|destination| name::service(destination).is_some())
    else {
        let field = format!("filters[{i}].mirror.backend");
        errors.push((
            field,
            "mandatory tag \"kuma.io/service\" is missing".to_owned(),
        ));
        return None;
    };
    Some(Mirror {
        destination,
        index: i,
        percentage: Percentage::new(mirror.percentage.unwrap_or_default())?,
    })
}

/// Converts a header name to canonical MIME case. A name with an invalid character is returned
/// unchanged.
fn canonical_header_name(name: &str) -> String {
    let is_token_char = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    if !name.bytes().all(is_token_char) {
        return name.to_owned();
    }
    let mut at_word_start = true;
    name.chars()
        .map(|c| {
            let cased = if at_word_start {
                c.to_ascii_uppercase()
            } else {
                c.to_ascii_lowercase()
            };
            at_word_start = c == '-';
            cased
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::canonical_header_name;

    #[test]
    fn canonical_capitalizes_valid_names_and_keeps_invalid_ones() {
        assert_eq!(canonical_header_name("set-header-one"), "Set-Header-One");
        assert_eq!(canonical_header_name("X-KUMA"), "X-Kuma");
        assert_eq!(canonical_header_name("a b"), "a b");
    }
}
