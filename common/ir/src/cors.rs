//! Cross-origin resource sharing (CORS), as in the Fetch standard.

use serde::Serialize;

use crate::{HeaderMatch, HttpMatch, Route, ValueMatch, is_default};

/// The preflight header with the method of the request that the browser wants to send.
pub const REQUEST_METHOD: &str = "access-control-request-method";
/// The preflight header with the names of that request's headers.
pub const REQUEST_HEADERS: &str = "access-control-request-headers";

/// Headers that browsers send in a preflight as in the request itself.
const PREFLIGHT_HEADERS: [&str; 4] = ["host", "origin", "referer", "user-agent"];

/// The origins that may read the responses of a rule. The gateway answers preflights itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CorsRules {
    /// Exact values or regular expressions for the Origin header. The exact value `*` allows all.
    pub origins: Vec<ValueMatch>,
    /// Allowed methods. `*`, which is then the only entry, allows the requested one.
    #[serde(skip_serializing_if = "is_default")]
    pub methods: Vec<String>,
    /// Allowed request headers. `*`, which is then the only entry, allows the requested ones.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: Vec<String>,
    /// Response headers that scripts may read.
    #[serde(skip_serializing_if = "is_default")]
    pub exposed_headers: Vec<String>,
    /// Whether requests may carry cookies and other credentials.
    #[serde(skip_serializing_if = "is_default")]
    pub credentials: bool,
    /// How long browsers may cache the response to a preflight, in seconds.
    pub max_age: u32,
    /// The CORSPolicy, whose headers replace the backend's. `None` for a rule's own filter.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<crate::Source>,
}

impl Route {
    /// Returns the CORS rules of the route, if it has any.
    pub fn cors(&self) -> Option<&CorsRules> {
        self.rule.policies.cors.as_deref()
    }

    /// Returns a match for the preflights of this route's requests, if the route has CORS rules and
    /// its own match can miss them. It applies directly before the route's own match.
    ///
    /// A preflight has the method OPTIONS, and only names the method and the headers of the request.
    pub fn preflight_match(&self) -> Option<HttpMatch> {
        let matcher = &self.matcher;
        if self.cors().is_none() || matcher.method.is_none() && matcher.headers.is_empty() {
            return None;
        }
        let condition = |name: &str, value| HeaderMatch {
            name: name.to_owned(),
            value,
        };
        let any = || ValueMatch::Regex(".+".to_owned());
        let method = matcher.method.map(str::to_owned).map(ValueMatch::Exact);
        let required = [
            condition("origin", any()),
            condition(REQUEST_METHOD, method.unwrap_or_else(any)),
        ];
        let announced = matcher.headers.iter().map(|header| {
            let name = header.name.to_ascii_lowercase();
            if PREFLIGHT_HEADERS.contains(&&*name) || name.starts_with("x-forwarded-") {
                return header.clone();
            }
            let listed = format!(r"(?i)(.*[ ,])?{}([ ,].*)?", regex_syntax::escape(&name));
            condition(REQUEST_HEADERS, ValueMatch::Regex(listed))
        });
        Some(HttpMatch {
            path: matcher.path.clone(),
            method: Some("OPTIONS"),
            headers: required.into_iter().chain(announced).collect(),
            query: matcher.query.clone(),
        })
    }
}
