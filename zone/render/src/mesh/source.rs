//! Matches the `x-kuma-tags` header, which identifies the source of a request (policies §6.4).

use torii_core::tags::{ANY, Tags};
use torii_ir::header::{GATEWAY_TAG, TAGS};
use torii_ir::{ClientCondition, Clients, SpiffeIdPattern};
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::r#type::matcher::v3::{RegexMatcher, StringMatcher};

/// Builds the matchers for the requests of `clients`, all of which must hold.
pub(super) fn matchers(clients: &Clients) -> Vec<HeaderMatcher> {
    match clients {
        Clients::Selectors(sources) => vec![any_of(sources)],
        Clients::Matching { client, except } => matching(client, except),
    }
}

fn any_of(sources: &[Tags]) -> HeaderMatcher {
    let patterns: Vec<_> = sources.iter().map(pattern).collect();
    let regex = match &patterns[..] {
        [only] => only.clone(),
        several => format!("({})", several.join("|")),
    };
    regex_matcher(TAGS, regex)
}

/// Builds the matchers for requests from `client` that come from none of `except`. Tags match only
/// the requests of sidecars.
fn matching(client: &ClientCondition, except: &[ClientCondition]) -> Vec<HeaderMatcher> {
    let tagged = |client: &ClientCondition| regex_matcher(TAGS, pattern(&client.tags));
    let by_tags = (!client.tags.is_empty()).then(|| tagged(client));
    let others = except.iter().map(|other| HeaderMatcher {
        invert_match: true,
        ..tagged(other)
    });
    let mut matchers: Vec<_> = by_tags.into_iter().chain(others).collect();
    if !matchers.is_empty() {
        matchers.push(lacks(GATEWAY_TAG.to_owned()));
    }
    matchers.extend(client.spiffe_id.as_ref().map(identity));
    matchers
}

/// Builds a matcher for requests from a client with this SPIFFE ID. Envoy replaces the header with
/// the URIs of the verified certificate before any filter runs, and removes it without mTLS.
fn identity(id: &SpiffeIdPattern) -> HeaderMatcher {
    let regex = match id {
        SpiffeIdPattern::Exact(id) => format!(".*;URI={}(;.*)?", escape_regex(id)),
        SpiffeIdPattern::Prefix(prefix) => format!(".*;URI={}.*", escape_regex(prefix)),
    };
    regex_matcher("x-forwarded-client-cert", regex)
}

fn regex_matcher(header: &str, regex: String) -> HeaderMatcher {
    let pattern = MatchPattern::SafeRegex(RegexMatcher {
        regex,
        ..RegexMatcher::default()
    });
    HeaderMatcher {
        name: header.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(pattern),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    }
}

/// Builds a matcher for requests whose header does not contain `entry`.
pub(super) fn lacks(entry: String) -> HeaderMatcher {
    HeaderMatcher {
        name: TAGS.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Contains(entry)),
            ..StringMatcher::default()
        })),
        invert_match: true,
        ..HeaderMatcher::default()
    }
}

/// Builds the regex for one source. The header contains `&<key>=<value>,<value>&` for each key, in
/// order. Values must match in full, whereas Kuma's pattern also matches a suffix, such as `web`
/// for `b` (DEVIATE, policies §6.4).
fn pattern(source: &Tags) -> String {
    let mut pattern = ".*".to_owned();
    for (key, value) in source {
        pattern += &format!("&{}=", escape_regex(key));
        if value != ANY {
            pattern += &format!("([^&]*,)?{}[,&]", escape_regex(value));
        }
        pattern += ".*";
    }
    pattern
}

/// Escapes RE2 metacharacters.
fn escape_regex(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if r"\.+*?()|[]{}^$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

#[cfg(test)]
mod tests;
