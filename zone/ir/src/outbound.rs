//! The HTTP rules of a sidecar's outbound.

use serde::Serialize;

use crate::{HeaderEdits, HeaderMatch, QueryMatch, Redirect, Source, ValueMatch};

/// The conditions and request changes of one rule. The first rule that matches applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OutboundRule {
    /// The rule in its policy.
    pub source: Source,
    /// `None` matches any path.
    pub path: Option<StringMatch>,
    /// `None` matches any method.
    pub method: Option<StringMatch>,
    /// Conditions on headers, all of which must hold.
    pub headers: Vec<HeaderMatch>,
    /// Conditions on query parameters, all of which must hold.
    pub query: Vec<QueryMatch>,
    /// Set if the sidecar responds with a redirect. A new host also replaces the request's port.
    pub redirect: Option<Redirect>,
    /// Applies to the forwarded request or to the redirect's location. `None` keeps the path.
    pub path_rewrite: Option<OutboundPathRewrite>,
    /// `None` keeps the Host header, except toward external services.
    pub host_rewrite: Option<OutboundHostRewrite>,
    /// Edits of the request.
    pub request: HeaderEdits,
    /// Edits of the response.
    pub response: HeaderEdits,
}

/// A condition on a string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum StringMatch {
    /// Equals this text.
    Exact(String),
    /// Starts with this text, regardless of path segments.
    Prefix(String),
    /// Matches this RE2 expression as a whole.
    Regex(String),
}

impl From<StringMatch> for ValueMatch {
    fn from(condition: StringMatch) -> Self {
        match condition {
            StringMatch::Exact(text) => Self::Exact(text),
            StringMatch::Prefix(text) => Self::Prefix(text),
            StringMatch::Regex(pattern) => Self::Regex(pattern),
        }
    }
}

/// A rewrite of the request path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OutboundPathRewrite {
    /// Replaces the matched prefix.
    Prefix(String),
    /// Replaces every match of an RE2 expression.
    Regex {
        /// The expression.
        pattern: String,
        /// May refer to capture groups as `\1`.
        substitution: String,
    },
}

/// A rewrite of the Host header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OutboundHostRewrite {
    /// Sets this value.
    Literal(String),
    /// Sets the request path, with every match of an RE2 expression replaced.
    FromPath {
        /// The expression.
        pattern: String,
        /// May refer to capture groups as `\1`.
        substitution: String,
    },
}
