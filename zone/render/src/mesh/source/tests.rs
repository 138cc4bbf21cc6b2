//! Tests the `x-kuma-tags` regex against headers in the format that proxies send.

use torii_core::tags::SERVICE;

use super::*;

fn selector(pairs: &[(&str, &str)]) -> Tags {
    let pairs = pairs.iter();
    pairs
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn regex(sources: &[Tags]) -> String {
    match any_of(sources).header_match_specifier {
        Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::SafeRegex(pattern)),
            ..
        })) => pattern.regex,
        other => panic!("{other:?}"),
    }
}

#[test]
fn source_regex_lists_tags_in_order() {
    for (pairs, expected) in [
        (&[][..], ".*"),
        (
            &[(SERVICE, "web")],
            r".*&kuma\.io/service=([^&]*,)?web[,&].*",
        ),
        (&[(SERVICE, "*")], r".*&kuma\.io/service=.*"),
        (
            &[("version", "1.0"), (SERVICE, "web")],
            r".*&kuma\.io/service=([^&]*,)?web[,&].*&version=([^&]*,)?1\.0[,&].*",
        ),
        (&[("a", "(b|c)+$")], r".*&a=([^&]*,)?\(b\|c\)\+\$[,&].*"),
    ] {
        assert_eq!(regex(&[selector(pairs)]), expected);
    }
    assert_eq!(
        regex(&[selector(&[("a", "1")]), selector(&[("b", "*")])]),
        "(.*&a=([^&]*,)?1[,&].*|.*&b=.*)"
    );
    assert_eq!(any_of(&[selector(&[])]).name, "x-kuma-tags");
}

/// RE2 and the `regex` crate agree on all syntax used in these patterns.
#[test]
fn source_regex_matches_only_its_source() {
    let header = "&kuma.io/protocol=http&&kuma.io/service=web,api&&version=1.0,2&";
    for (pairs, expected) in [
        (&[(SERVICE, "web")][..], true),
        (&[(SERVICE, "api"), ("version", "1.0")], true),
        (&[(SERVICE, "api"), ("version", "2")], true),
        (&[(SERVICE, "*"), ("kuma.io/protocol", "http")], true),
        (&[], true),
        // Partial values and keys must not match.
        (&[(SERVICE, "b")], false),
        (&[(SERVICE, "pi")], false),
        (&[("version", "0")], false),
        (&[("version", "1x0")], false),
        (&[(SERVICE, "we")], false),
        (&[("zone", "*")], false),
        (&[("ersion", "2")], false),
    ] {
        let anchored = format!("^(?:{})$", regex(&[selector(pairs)]));
        let matches = regex::Regex::new(&anchored).unwrap().is_match(header);
        assert_eq!(matches, expected, "{anchored}");
    }
}
