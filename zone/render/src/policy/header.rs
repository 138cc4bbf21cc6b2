//! Converts the headers that a policy adds, skipping those that Envoy would reject
//! (gateway-xds §11.2).

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;

use crate::gateway::{filter, route};
use crate::upstream::format;

/// Header name, unescaped value, and whether to append to existing values instead of replacing
/// them.
pub(super) type Header<'a> = (&'a str, &'a str, bool);

/// Converts up to `max` valid headers, keeping their order. Values are converted to Envoy format
/// strings.
pub(super) fn options<'a>(
    headers: impl Iterator<Item = Header<'a>>,
    max: usize,
) -> Vec<HeaderValueOption> {
    headers.filter_map(option).take(max).collect()
}

fn option((name, value, append): Header<'_>) -> Option<HeaderValueOption> {
    let value = format::escape_value(value);
    if filter::is_host(name)
        || filter::validate_header_name(name).is_err()
        || filter::validate_text(&value).is_err()
    {
        return None;
    }
    // Use `append_action` because the equivalent `append` field is deprecated.
    let action = if append {
        HeaderAppendAction::AppendIfExistsOrAdd
    } else {
        HeaderAppendAction::OverwriteIfExistsOrAdd
    };
    Some(route::header(name, &value, action))
}

#[cfg(test)]
mod tests {
    use super::options;

    #[test]
    fn invalid_headers_are_skipped_and_order_is_kept() {
        // Exceeds the length limit only after its percent signs are escaped.
        let long = "% ".repeat(6_000);
        let headers = [
            ("a", "1", true),
            ("Host", "x", true),
            (":path", "x", true),
            ("", "x", true),
            ("b\n", "x", true),
            ("c", "x\r", true),
            ("d", long.as_str(), true),
            ("e", "", false),
        ];
        let names: Vec<String> = options(headers.into_iter(), 10)
            .into_iter()
            .map(|option| option.header.unwrap().key)
            .collect();
        assert_eq!(names, ["a", "e"]);
    }

    #[test]
    fn headers_beyond_limit_are_dropped() {
        let headers = std::iter::repeat_n(("a", "1", true), 11);
        assert_eq!(options(headers, 10).len(), 10);
    }

    #[test]
    fn percent_sign_is_escaped() {
        let options = options([("a", "100%", true)].into_iter(), 10);
        assert_eq!(options[0].header.as_ref().unwrap().value, "100%%");
    }
}
