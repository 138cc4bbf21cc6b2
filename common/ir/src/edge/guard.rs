//! What a virtual host refuses or removes because a backend could read it otherwise than Envoy does
//! (decision 052).

use std::collections::BTreeSet;

use serde::Serialize;

use crate::is_default;

/// The guards of one virtual host. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Guards {
    /// The paths that get 400 before any route or policy.
    #[serde(skip_serializing_if = "is_default")]
    pub paths: Vec<PathGuard>,
    /// Whether the cookies of logins are removed on all routes, because browsers send them for all paths.
    #[serde(skip_serializing_if = "is_default")]
    pub hides_login_cookies: bool,
    /// Whether each route removes the headers of [`of_rule`](super::header_alias::of_rule).
    #[serde(skip_serializing_if = "is_default")]
    pub removes_aliases: bool,
    /// The aliases of the headers that select routes. No backend gets them.
    #[serde(skip_serializing_if = "is_default")]
    pub removed_headers: BTreeSet<String>,
}

/// Some paths that a backend could read as those of a protected route. Both expressions are RE2.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PathGuard {
    /// Matches the normalized path, without the query.
    pub pattern: String,
    /// Matches the paths that pass nevertheless, with their query.
    #[serde(skip_serializing_if = "is_default")]
    pub except: Option<String>,
}

impl PathGuard {
    /// The name of the route in Envoy.
    pub const ROUTE: &str = "ambiguous-path";
    /// The status of a refusal.
    pub const STATUS: u16 = 400;
    /// The body of a refusal.
    pub const REASON: &str = "the path is ambiguous: a backend could read its letter case, escapes, // or ; as the path of another route (ClientTrafficPolicy, ambiguousPaths)";
}
