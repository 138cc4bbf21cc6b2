//! The aliases of a header: the names that differ from it only in `-` and `_`. CGI, and the frameworks
//! that follow it, read them all as one header (RFC 3875 §4.1.18).

use std::collections::BTreeSet;

use super::LimitKey;
use crate::{Action, HeaderAction, Rule};

const SEPARATORS: [char; 2] = ['-', '_'];
/// Maximum total size of the listed spellings of one name, whose number doubles with each separator.
const MAX_LISTED_BYTES: usize = 2048;

/// The headers that frame a request, or that backends expect from a proxy. One that ends in `-` is a prefix.
const PROXY_HEADERS: [&str; 14] = [
    "cf-connecting-ip",
    "content-encoding",
    "content-length",
    "content-type",
    "proxy-authorization",
    "transfer-encoding",
    "true-client-ip",
    "x-auth-request-",
    "x-envoy-",
    "x-forwarded-",
    "x-kuma-",
    "x-real-ip",
    "x-request-id",
    "x-torii-",
];

/// Returns the form that a name shares with its aliases.
pub fn canonical(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

/// Returns whether a name is an alias of a header of proxies, which a listener removes.
pub fn is_of_proxy(name: &str) -> bool {
    let dashed = canonical(name);
    name.contains('_')
        && PROXY_HEADERS
            .into_iter()
            .any(|header| dashed == header || header.ends_with('-') && dashed.starts_with(header))
}

/// Returns the RE2 expression for the lowercase names that pass [`is_of_proxy`].
pub fn proxy_pattern() -> String {
    // One alternative for each place of the first underscore.
    let mut alternatives = Vec::new();
    for header in PROXY_HEADERS {
        let is_prefix = header.ends_with('-');
        let rest = if is_prefix { ".*" } else { "" };
        for (at, _) in header.match_indices('-') {
            alternatives.push(format!(
                "{}_{}{rest}",
                &header[..at],
                pattern(&header[at + 1..])
            ));
        }
        if is_prefix {
            alternatives.push(format!("{header}.*_.*"));
        }
    }
    alternatives.join("|")
}

/// Returns the RE2 expression for a lowercase name and all its aliases.
pub fn pattern(name: &str) -> String {
    let words: Vec<_> = name.split(SEPARATORS).map(regex_syntax::escape).collect();
    words.join("[-_]")
}

/// Lists the aliases of `names` in lowercase, without `names` themselves. It is for the places where
/// Envoy takes no expression. A name with too many has only those that do not mix `-` and `_`.
pub fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> BTreeSet<String> {
    let originals: BTreeSet<_> = names.into_iter().map(str::to_ascii_lowercase).collect();
    let mut aliases = BTreeSet::new();
    // Envoy rejects the removal of a pseudo-header.
    for name in originals.iter().filter(|name| !name.starts_with(':')) {
        aliases.extend(spellings(name));
    }
    &aliases - &originals
}

fn spellings(name: &str) -> Vec<String> {
    let mut all = vec![canonical(name)];
    for (at, _) in name.match_indices(SEPARATORS) {
        if 2 * all.len() * name.len() > MAX_LISTED_BYTES {
            return vec![canonical(name), name.replace('-', "_")];
        }
        let mut changed = all.clone();
        for spelling in &mut changed {
            spelling.replace_range(at..=at, "_");
        }
        all.extend(changed);
    }
    all
}

/// Lists the aliases of the headers that a rule sets or removes, or that its restrictions read.
pub fn of_rule(rule: &Rule) -> BTreeSet<String> {
    let Action::Forward(forward) = &rule.action else {
        return BTreeSet::new();
    };
    let mut names = Vec::new();
    let of_backends = forward
        .backends
        .iter()
        .filter_map(|backend| backend.edits.as_deref());
    for edits in of_backends
        .map(|edits| &edits.request)
        .chain([&rule.request])
    {
        names.extend(edits.remove.iter().map(String::as_str));
        for edit in &edits.values {
            if edit.action() == HeaderAction::Set {
                names.push(edit.name());
            }
        }
    }
    for service in &rule.policies.external_authorization {
        names.extend(service.request_headers.iter().map(String::as_str));
    }
    for limit in &rule.policies.shared_rate_limits {
        for part in &limit.key {
            if let LimitKey::Header(name) = part {
                names.push(name.as_str());
            }
        }
    }
    let mut aliases = list(names);
    // By then, such a header is the policy's and not the client's.
    aliases.retain(|alias| !rule.policies.identity_headers.contains(alias));
    aliases
}
