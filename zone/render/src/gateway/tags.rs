//! The header that tells services of the mesh who the gateway is. Their own policies go by it; nobody outside of the mesh
//! gets it, and what a client says in it never arrives (gateway-xds §3.1, §3.6).
//!
//! It is written once for a whole route configuration. The routes that leave the mesh take it away again.

use std::fmt::Write as _;

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_resource::tags::Tags;

use crate::gateway::route;
use crate::upstream::format;

/// Name of the header.
pub(crate) const HEADER: &str = "x-kuma-tags";

/// The header with the tags of the gateway's proxies.
pub(crate) fn header(tags: &Tags) -> HeaderValueOption {
    with(&format::literal(&serialised(tags)))
}

/// The header of a rule that sends to these clusters outside of the mesh and to others inside: by an expression of
/// Envoy's (CEL), for which of them it is. An empty value is no header.
pub(crate) fn of_some(tags: &Tags, outside: &[&str]) -> HeaderValueOption {
    let outside: Vec<String> = outside.iter().map(|cluster| quoted(cluster)).collect();
    let outside = outside.join(", ");
    let tags = quoted(&serialised(tags));
    with(&format!(
        "%CEL(xds.cluster_name in [{outside}] ? '' : {tags})%"
    ))
}

fn with(value: &str) -> HeaderValueOption {
    route::header(HEADER, value, HeaderAppendAction::OverwriteIfExistsOrAdd)
}

/// A text in an expression that stands in a format string: whatever could end either is written as a number.
fn quoted(text: &str) -> String {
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

/// A proxy's tags as sidecars read them: `&key=value&` one after the other, keys ascending.
fn serialised(tags: &Tags) -> String {
    let mut text = String::new();
    for (key, value) in tags {
        let _ = write!(text, "&{key}={value}&");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn what_could_end_an_expression_is_a_number_in_it() {
        assert_eq!(quoted("&a=b/c-1&"), "'&a=b/c-1&'");
        assert_eq!(quoted("a')%"), r"'a\U00000027\U00000029\U00000025'");
    }
}
