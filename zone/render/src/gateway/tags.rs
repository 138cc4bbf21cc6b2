//! Builds the `x-kuma-tags` header, which identifies the gateway to mesh services
//! (gateway-xds §3.1, §3.6).
//!
//! Sidecars match their policies against this header. It is never sent outside the mesh, and any
//! value from the client is overwritten. It is set once per route configuration, and routes that
//! leave the mesh remove it.

use std::fmt::Write as _;

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_resource::tags::Tags;

use crate::gateway::route;
use crate::upstream::format;

/// Name of the header.
pub(crate) const HEADER: &str = "x-kuma-tags";

/// Returns the header with the gateway's tags.
pub(crate) fn header(tags: &Tags) -> HeaderValueOption {
    header_with_value(&format::escape_literal(&serialize(tags)))
}

/// Returns the header for a rule that has both mesh backends and `external` clusters. A CEL
/// expression yields an empty value for the external clusters, which makes Envoy omit the header.
pub(crate) fn conditional_header(tags: &Tags, external: &[&str]) -> HeaderValueOption {
    let external: Vec<String> = external.iter().map(|cluster| quote(cluster)).collect();
    let external = external.join(", ");
    let tags = quote(&serialize(tags));
    header_with_value(&format!(
        "%CEL(xds.cluster_name in [{external}] ? '' : {tags})%"
    ))
}

fn header_with_value(value: &str) -> HeaderValueOption {
    route::header(HEADER, value, HeaderAppendAction::OverwriteIfExistsOrAdd)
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

/// Serializes tags in the format that sidecars parse: `&key=value&` for each tag, sorted by key.
fn serialize(tags: &Tags) -> String {
    let mut text = String::new();
    for (key, value) in tags {
        let _ = write!(text, "&{key}={value}&");
    }
    text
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
