//! Decides which paths a host refuses, and which headers it removes, so that no other reading of a request
//! avoids a protected route (decision 052).
//!
//! Without `..`, all readings of a path agree up to its first segment that is not plain. They therefore
//! agree on each exact or prefix match that ends before that segment.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_ir::edge::{Guards, PathGuard, RequestRules, header_alias};
use torii_ir::{self as ir, Action, PathMatch, PathRewrite};

/// Bounds the size of a guard's expression.
const MAX_COUNTED_SEGMENTS: u8 = 16;
/// The characters that Envoy neither escapes nor unescapes, other than the separators.
const KEPT_CHARACTERS: &[u8] = b"!$&'()*+,:=@[]";

/// Returns the guards of a host that has all its routes.
pub(crate) fn for_host(host: &ir::VirtualHost, rules: &RequestRules<'_>) -> Guards {
    let mut guards = Guards {
        removes_aliases: rules.removes_aliases,
        ..Guards::default()
    };
    if !rules.rejects_ambiguous_paths && !rules.removes_aliases {
        return guards;
    }
    let protected = protected_routes(host);
    if rules.rejects_ambiguous_paths {
        let segments = protected.iter().copied().map(segments_read).max();
        guards.paths = path_guard(host, segments);
        guards.spellings = other_spellings(&protected);
    }
    if rules.removes_aliases && !protected.is_empty() {
        let conditions = host.routes.iter().flat_map(|route| &route.matcher.headers);
        guards.removed_headers = header_alias::list(conditions.map(|header| header.name.as_str()));
        // One route's match must not take an ordinary header from the backends of the others.
        guards.removed_headers.retain(|name| name.contains('_'));
    }
    guards
}

fn path_guard(host: &ir::VirtualHost, protected: Option<PathGuard>) -> Option<PathGuard> {
    let mut depends_on_path = false;
    for route in &host.routes {
        let read = segments_read(route);
        // An authorization service has rules for paths that the gateway does not know. An expression of
        // an open route can take a request that another reading would leave to a protected one.
        if !route.rule.policies.external_authorization.is_empty()
            || protected.is_some() && read == PathGuard::AllSegments
        {
            return Some(PathGuard::AllSegments);
        }
        depends_on_path |= read != PathGuard::FirstSegments(0) || route.rewrite.is_some();
    }
    depends_on_path.then_some(protected.unwrap_or(PathGuard::FirstSegments(0)))
}

/// Returns the routes that a client could gain something by avoiding.
fn protected_routes(host: &ir::VirtualHost) -> Vec<&ir::Route> {
    let has_equal_restrictions = host.routes.iter().all(|route| {
        let policies = &route.rule.policies;
        Arc::ptr_eq(policies, &host.policies)
            || policies.restrictions().eq(host.policies.restrictions())
    });
    // The route without CORS rules is the stricter one.
    let has_equal_cors = host
        .routes
        .windows(2)
        .all(|pair| pair[0].rule.policies.cors == pair[1].rule.policies.cors);
    let mut protected: Vec<&ir::Route> = Vec::new();
    for route in &host.routes {
        let is_restricted =
            !has_equal_restrictions && route.rule.policies.restrictions().next().is_some();
        let hides_path = matches!(route.rewrite, Some(PathRewrite::Full(_)));
        if is_restricted || !has_equal_cors || hides_path || shields_backend(&route.rule) {
            protected.push(route);
        }
    }
    protected
}

/// Returns the spellings of the characters in the routes' paths that none of them uses. Envoy compares
/// these as they are written, while nearly all backends decode them.
fn other_spellings(routes: &[&ir::Route]) -> BTreeSet<String> {
    let mut written = BTreeSet::new();
    for route in routes {
        let (PathMatch::Exact(path) | PathMatch::Prefix(path)) = &route.matcher.path else {
            continue;
        };
        for (at, byte) in path.bytes().enumerate() {
            if KEPT_CHARACTERS.contains(&byte) {
                written.insert((byte, &path[at..=at]));
            } else if byte == b'%'
                && let Some(escape) = path.get(at..at + 3)
                && let Ok(decoded) = u8::from_str_radix(&escape[1..], 16)
            {
                written.insert((decoded, escape));
            }
        }
    }
    let mut spellings = BTreeSet::new();
    for &(byte, _) in &written {
        let high = byte / 16;
        let low = byte % 16;
        spellings.extend([
            format!("%{high:X}{low:X}"),
            format!("%{high:X}{low:x}"),
            format!("%{high:x}{low:X}"),
            format!("%{high:x}{low:x}"),
        ]);
        if KEPT_CHARACTERS.contains(&byte) {
            spellings.insert(char::from(byte).to_string());
        }
    }
    for (_, text) in written {
        spellings.remove(text);
    }
    spellings
}

/// Returns whether a rule keeps requests or headers from a backend by other means than a restriction.
/// That includes the rule of a restriction that is invalid or lost.
fn shields_backend(rule: &ir::Rule) -> bool {
    let Action::Forward(forward) = &rule.action else {
        return true;
    };
    let pages = rule.policies.error_pages.as_ref();
    pages.is_some_and(|pages| pages.maintenance.is_some())
        || forward.traffic.rate_limit.is_some()
        || forward.traffic.fault.is_some()
        || rule.request != ir::HeaderEdits::default()
        || forward
            .backends
            .iter()
            .any(|backend| backend.edits.is_some() || backend.target == ir::Target::Invalid)
}

/// Returns the segments of a path that the match and the rewrite of a route depend on.
fn segments_read(route: &ir::Route) -> PathGuard {
    let (PathMatch::Exact(path) | PathMatch::Prefix(path)) = &route.matcher.path else {
        return PathGuard::AllSegments;
    };
    let reads_all = matches!(route.rewrite, Some(PathRewrite::Regex { .. }))
        || route
            .matcher
            .headers
            .iter()
            .any(|header| header.name == ":path");
    match u8::try_from(path.matches('/').count()) {
        Ok(count) if count <= MAX_COUNTED_SEGMENTS && !reads_all => PathGuard::FirstSegments(count),
        _ => PathGuard::AllSegments,
    }
}
