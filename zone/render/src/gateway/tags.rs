//! Builds the `x-kuma-tags` header, which identifies the gateway to mesh services
//! (gateway-xds §3.1, §3.6).
//!
//! Sidecars match their policies against this header. It is never sent outside the mesh, and any
//! value from the client is overwritten. It is set once per route configuration, and routes that
//! leave the mesh remove it.

use std::fmt::Write as _;

use torii_ir::header::TAGS;
use torii_ir::{Backend, Forward, Mirror, format};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::Route;

/// Returns the header with the gateway's tags.
pub(super) fn header(tags: &str) -> HeaderValueOption {
    header_with_value(&format::escape_literal(tags))
}

/// Removes the header from the requests of `route` that leave the mesh. For the others, adds the
/// FaultInjection that the route applies, so that the sidecar does not apply it again.
pub(super) fn adjust_for_route(tags: &str, forward: &Forward, route: &mut Route) {
    let backends = &forward.backends;
    let marked = forward
        .traffic
        .fault
        .as_ref()
        .map(|fault| format!("{tags}{}", fault.applied_tag()));
    let targets = backends.iter().map(|backend| &backend.target);
    let external: Vec<&str> = targets
        .filter(|target| target.is_external())
        .map(|target| target.cluster())
        .collect();
    if external.is_empty() {
        let marked = marked.as_deref().map(header);
        route.request_headers_to_add.splice(..0, marked);
        return;
    }
    route.request_headers_to_remove.push(TAGS.to_owned());
    if external.len() < backends.len() {
        route.request_headers_to_add.insert(
            0,
            conditional_header(marked.as_deref().unwrap_or(tags), &external),
        );
    }
}

/// Returns the change to the header of a mirrored request, which inherits the headers of the
/// original.
///
/// An external mirror must not receive the header. A mirror inside the mesh must receive it, even
/// if the original request goes to one of `backends` outside the mesh.
pub(super) fn mirror_mutation(
    tags: &str,
    mirror: &Mirror,
    backends: &[Backend],
) -> Option<HeaderMutation> {
    let action = if mirror.target.is_external() {
        Action::Remove(TAGS.to_owned())
    } else if backends.iter().any(|backend| backend.target.is_external()) {
        Action::Append(header(tags))
    } else {
        return None;
    };
    Some(HeaderMutation {
        action: Some(action),
    })
}

/// Returns the header for a rule that has both mesh backends and `external` clusters. A CEL
/// expression yields an empty value for the external clusters, which makes Envoy omit the header.
fn conditional_header(tags: &str, external: &[&str]) -> HeaderValueOption {
    let external: Vec<String> = external.iter().map(|cluster| quote(cluster)).collect();
    let external = external.join(", ");
    let tags = quote(tags);
    header_with_value(&format!(
        "%CEL(xds.cluster_name in [{external}] ? '' : {tags})%"
    ))
}

fn header_with_value(value: &str) -> HeaderValueOption {
    crate::header::option(TAGS, value, HeaderAppendAction::OverwriteIfExistsOrAdd)
}

/// Quotes a CEL string literal for use inside an Envoy format string. Characters that could
/// terminate either one are written as Unicode escapes.
fn quote(text: &str) -> String {
    let mut quoted = "'".to_owned();
    for c in text.chars() {
        if c.is_ascii_alphanumeric() || "&=.:/_-".contains(c) {
            quoted.push(c);
        } else {
            // Writing to a string cannot fail.
            let _ = write!(quoted, "\\U{:08x}", u32::from(c));
        }
    }
    quoted + "'"
}

#[cfg(test)]
mod tests {
    use super::quote;

    #[test]
    fn quote_escapes_characters_that_could_end_expression() {
        assert_eq!(quote("&a=b/c-1&"), "'&a=b/c-1&'");
        assert_eq!(quote("a')%"), r"'a\U00000027\U00000029\U00000025'");
    }
}
