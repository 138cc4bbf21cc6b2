//! Headers that a policy adds, without those that Envoy refuses (gateway-xds §11.2).

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;

use crate::gateway::{filter, route};
use crate::upstream::format;

/// Name, value as the user wrote it, and whether it stands beside the values that are there or replaces them.
pub(super) type Header<'a> = (&'a str, &'a str, bool);

/// Headers for Envoy, as many as it takes, in their order. Values are its format strings.
pub(super) fn options<'a>(
    headers: impl Iterator<Item = Header<'a>>,
    most: usize,
) -> Vec<HeaderValueOption> {
    headers.filter_map(option).take(most).collect()
}

fn option((name, value, append): Header<'_>) -> Option<HeaderValueOption> {
    let value = format::value(value);
    if filter::is_host(name) || filter::header_name(name).is_err() || filter::text(&value).is_err()
    {
        return None;
    }
    // The boolean `append` says the same and is deprecated.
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
    fn headers_that_envoy_refuses_are_left_out_and_the_others_stay_in_order() {
        // Fits before its percent signs are doubled.
        let long = "% ".repeat(6_000);
        let given = [
            ("a", "1", true),
            ("Host", "x", true),
            (":path", "x", true),
            ("", "x", true),
            ("b\n", "x", true),
            ("c", "x\r", true),
            ("d", long.as_str(), true),
            ("e", "", false),
        ];
        let names: Vec<String> = options(given.into_iter(), 10)
            .into_iter()
            .map(|option| option.header.unwrap().key)
            .collect();
        assert_eq!(names, ["a", "e"]);
    }

    #[test]
    fn more_headers_than_envoy_takes_are_cut_off() {
        let given = std::iter::repeat_n(("a", "1", true), 11);
        assert_eq!(options(given, 10).len(), 10);
    }

    #[test]
    fn a_percent_sign_is_no_format_operator() {
        let options = options([("a", "100%", true)].into_iter(), 10);
        assert_eq!(options[0].header.as_ref().unwrap().value, "100%%");
    }
}
