//! Translates the CORS filter (`HTTPCORSFilter`) and CORSPolicies.

use torii_ir::{CorsRules, HeaderAction, HeaderEdit, HeaderEdits, Source, ValueMatch};
use torii_resource::gateway_api::CorsFilter;

const ANY: &str = "*";
/// The CRD's default of `maxAge`, in seconds.
const DEFAULT_MAX_AGE: u32 = 5;

/// Translates a filter, or the CORSPolicy `source`.
pub(crate) fn translate(filter: &CorsFilter, source: Option<Source>) -> CorsRules {
    let credentials = filter.allow_credentials.unwrap_or(false);
    let any_or_listed = |names: &[String]| {
        if names.iter().any(|name| name == ANY) {
            vec![ANY.to_owned()]
        } else {
            names.to_vec()
        }
    };
    // With credentials, browsers read `*` as the name of a header.
    let exposed = filter
        .expose_headers
        .iter()
        .filter(|name| !credentials || *name != ANY);
    CorsRules {
        origins: filter
            .allow_origins
            .iter()
            .map(|allowed| origin(allowed))
            .collect(),
        methods: any_or_listed(&filter.allow_methods),
        headers: any_or_listed(&filter.allow_headers),
        exposed_headers: exposed.cloned().collect(),
        credentials,
        max_age: filter.max_age.unwrap_or(DEFAULT_MAX_AGE),
        source,
    }
}

/// Adds the edits that Envoy's filter lacks. Without `Vary`, a cache would give one origin the response
/// for another.
pub(super) fn edit_response(rules: &CorsRules, response: &mut HeaderEdits) {
    response
        .values
        .extend(HeaderEdit::new("Vary", "Origin", HeaderAction::Add));
    // Otherwise a backend could still allow an origin that the policy refuses.
    let owned = [
        "access-control-allow-credentials",
        "access-control-allow-origin",
        "access-control-expose-headers",
    ];
    if rules.source.is_some() {
        response.remove.extend(owned.map(str::to_owned));
    }
}

/// Returns the condition for an allowed origin. Browsers send an origin in lowercase and without the
/// default port of its scheme.
fn origin(allowed: &str) -> ValueMatch {
    let allowed = allowed.to_ascii_lowercase();
    let default_port = if allowed.starts_with("https://") {
        ":443"
    } else {
        ":80"
    };
    let allowed = allowed.strip_suffix(default_port).unwrap_or(&allowed);
    if allowed == ANY || !allowed.contains(ANY) {
        return ValueMatch::Exact(allowed.to_owned());
    }
    let literals: Vec<_> = allowed.split(ANY).map(regex_syntax::escape).collect();
    ValueMatch::Regex(literals.join("[^/:]+"))
}

#[cfg(test)]
mod tests {
    use torii_ir::ValueMatch::{Exact, Regex};

    use super::origin;

    #[test]
    fn origins_are_compared_as_browsers_send_them() {
        for (allowed, expected) in [
            ("*", Exact("*".into())),
            ("https://A.com:443", Exact("https://a.com".into())),
            ("https://a.com:80", Exact("https://a.com:80".into())),
            ("http://a.com:8080", Exact("http://a.com:8080".into())),
            ("http://*.a.com:80", Regex(r"http://[^/:]+\.a\.com".into())),
            ("https://*:8443", Regex("https://[^/:]+:8443".into())),
        ] {
            assert_eq!(origin(allowed), expected, "{allowed}");
        }
    }
}
