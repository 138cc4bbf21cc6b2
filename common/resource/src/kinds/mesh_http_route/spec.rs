//! The spec of a MeshHTTPRoute (targetref §3.2).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http_match::{HeaderMatch, HttpMatch, PathMatch, QueryMatch, ValueMatch};
use crate::json_kind::IntOrString;
use crate::targetref::{BackendRef, TargetRef};

/// Routes the HTTP requests of builtin gateways or sidecars.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteSpec {
    /// The gateway listeners or sidecars that get the rules. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The rules, by destination or hostname.
    pub to: Vec<HttpRouteItem>,
}

/// The rules for one destination.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRouteItem {
    /// Mesh for a gateway. For sidecars, the service that the application calls.
    pub target_ref: TargetRef,
    /// For a gateway, the hosts that the rules apply to. May start with `*.`. Defaults to all.
    #[serde(default)]
    pub hostnames: Vec<String>,
    /// The rules. The one with the most specific match handles a request.
    pub rules: Vec<HttpRouteRule>,
}

/// The handling of the requests that satisfy any of the matches.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct HttpRouteRule {
    /// At least one. Rules of different routes with equal matches are merged.
    pub matches: Vec<HttpRouteMatch>,
    /// The filters and backends.
    pub default: HttpRouteConf,
}

/// The filters and backends of a rule. Each list replaces that of a weaker rule with equal matches.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteConf {
    /// Changes to the request and the response.
    pub filters: Option<Vec<HttpRouteFilter>>,
    /// The destinations. On a sidecar, defaults to the service that the application called.
    pub backend_refs: Option<Vec<BackendRef>>,
}

/// Conditions on a request, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteMatch {
    /// Defaults to any path.
    pub path: Option<HttpRoutePath>,
    /// Defaults to any method.
    pub method: Option<HttpRouteMethod>,
    /// Conditions on query parameters.
    pub query_params: Vec<HttpRouteQuery>,
    /// Conditions on headers.
    pub headers: Vec<HttpRouteHeader>,
}

/// A condition on the path, without the query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HttpRoutePath {
    /// How the value is compared.
    pub r#type: HttpRoutePathType,
    /// An absolute path or an RE2 expression.
    pub value: String,
}

/// How a path is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpRoutePathType {
    /// The path equals the value.
    Exact,
    /// The path equals the value or is below it.
    PathPrefix,
    /// The whole path matches the expression.
    RegularExpression,
}

/// A request method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[allow(missing_docs, reason = "the variants are the methods of RFC 9110")]
pub enum HttpRouteMethod {
    Connect,
    Delete,
    Get,
    Head,
    Options,
    Patch,
    Post,
    Put,
    Trace,
}

/// A condition on a query parameter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HttpRouteQuery {
    /// How the value is compared.
    pub r#type: HttpRouteQueryType,
    /// The name of the parameter.
    pub name: String,
    /// The text or an RE2 expression.
    pub value: String,
}

/// How a query parameter is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpRouteQueryType {
    /// The parameter equals the value.
    Exact,
    /// The whole parameter matches the expression.
    RegularExpression,
}

/// A condition on a header.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HttpRouteHeader {
    /// How the value is compared.
    #[serde(default)]
    pub r#type: HttpRouteHeaderType,
    /// The name of the header, in lowercase.
    pub name: String,
    /// The text or an RE2 expression. Not allowed with Present and Absent.
    #[serde(default)]
    pub value: String,
}

/// How a header is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpRouteHeaderType {
    /// The header equals the value.
    #[default]
    Exact,
    /// The request has the header.
    Present,
    /// The whole header matches the expression.
    RegularExpression,
    /// The request does not have the header.
    Absent,
    /// The header starts with the value.
    Prefix,
}

/// A change to a request or its response. Only the field that `type` names is used.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRouteFilter {
    /// The kind of filter.
    pub r#type: HttpRouteFilterType,
    /// Edits the headers of the request.
    pub request_header_modifier: Option<HttpRouteHeaderModifier>,
    /// Edits the headers of the response.
    pub response_header_modifier: Option<HttpRouteHeaderModifier>,
    /// Responds with a redirect.
    pub request_redirect: Option<HttpRouteRedirect>,
    /// Changes the host or path of the forwarded request.
    pub url_rewrite: Option<HttpRouteRewrite>,
    /// Sends copies of requests to another service.
    pub request_mirror: Option<HttpRouteMirror>,
}

/// The kind of a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum HttpRouteFilterType {
    /// Uses `requestHeaderModifier`.
    RequestHeaderModifier,
    /// Uses `responseHeaderModifier`.
    ResponseHeaderModifier,
    /// Uses `requestRedirect`.
    RequestRedirect,
    /// Uses `urlRewrite`.
    #[serde(rename = "URLRewrite")]
    UrlRewrite,
    /// Uses `requestMirror`.
    RequestMirror,
}

/// The field of a filter that its type selects.
#[derive(Clone, Copy, Debug)]
pub enum HttpRouteAction<'a> {
    /// `requestHeaderModifier`.
    RequestHeaders(&'a HttpRouteHeaderModifier),
    /// `responseHeaderModifier`.
    ResponseHeaders(&'a HttpRouteHeaderModifier),
    /// `requestRedirect`.
    Redirect(&'a HttpRouteRedirect),
    /// `urlRewrite`.
    Rewrite(&'a HttpRouteRewrite),
    /// `requestMirror`.
    Mirror(&'a HttpRouteMirror),
}

/// Header edits. A header may appear in only one list, and each list has at most 16 entries.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HttpRouteHeaderModifier {
    /// Headers that replace existing values.
    pub set: Option<Vec<HttpRouteHeaderValue>>,
    /// Headers that are added to existing values.
    pub add: Option<Vec<HttpRouteHeaderValue>>,
    /// Names of the headers to remove.
    pub remove: Option<Vec<String>>,
}

/// A header to set or add.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct HttpRouteHeaderValue {
    /// The name, in lowercase.
    pub name: String,
    /// The value.
    pub value: String,
}

/// A redirect. The parts of the URL that it omits are those of the request.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRouteRedirect {
    /// `http` or `https`.
    pub scheme: Option<String>,
    /// A lowercase DNS name.
    pub hostname: Option<String>,
    /// The change to the path.
    pub path: Option<HttpRoutePathRewrite>,
    /// From 1 to 65535. On a gateway, defaults to the listener's port unless the scheme changes.
    pub port: Option<u32>,
    /// 301, 302, 303, 307 or 308.
    #[serde(default = "default_status")]
    pub status_code: u32,
}

const fn default_status() -> u32 {
    302
}

/// A change to the URL of the forwarded request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteRewrite {
    /// The new Host header, a lowercase DNS name.
    pub hostname: Option<String>,
    /// The change to the path.
    pub path: Option<HttpRoutePathRewrite>,
    /// Sets the Host header to the hostname of the endpoint. Only for gateways.
    pub host_to_backend_hostname: bool,
}

/// A change to the path. The query is kept.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRoutePathRewrite {
    /// Which of the other fields is used.
    pub r#type: HttpRoutePathRewriteType,
    /// The new path.
    pub replace_full_path: Option<String>,
    /// Replaces the matched prefix. All matches of the rule must be of type PathPrefix.
    pub replace_prefix_match: Option<String>,
}

/// The part of a path that is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum HttpRoutePathRewriteType {
    /// Uses `replaceFullPath`.
    ReplaceFullPath,
    /// Uses `replacePrefixMatch`.
    ReplacePrefixMatch,
}

/// Sends copies of requests to another service and ignores its responses.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRouteMirror {
    /// The share of requests, from 0 to 100. Quote a fraction. Defaults to 100.
    pub percentage: Option<IntOrString>,
    /// A MeshService or MeshServiceSubset.
    pub backend_ref: BackendRef,
}

impl HttpRouteRule {
    /// Returns a text that is equal for rules with equal matches.
    pub fn merge_key(&self) -> String {
        serde_json::to_string(&self.matches).unwrap_or_default()
    }

    /// Returns the filters.
    pub fn filters(&self) -> &[HttpRouteFilter] {
        self.default.filters.as_deref().unwrap_or_default()
    }

    /// Returns the backends.
    pub fn backend_refs(&self) -> &[BackendRef] {
        self.default.backend_refs.as_deref().unwrap_or_default()
    }
}

impl HttpRouteFilter {
    /// Returns the name of the field that the type selects, and its value if it is set.
    pub fn action(&self) -> (&'static str, Option<HttpRouteAction<'_>>) {
        use {HttpRouteAction as Action, HttpRouteFilterType as Type};
        match self.r#type {
            Type::RequestHeaderModifier => (
                "requestHeaderModifier",
                self.request_header_modifier
                    .as_ref()
                    .map(Action::RequestHeaders),
            ),
            Type::ResponseHeaderModifier => (
                "responseHeaderModifier",
                self.response_header_modifier
                    .as_ref()
                    .map(Action::ResponseHeaders),
            ),
            Type::RequestRedirect => (
                "requestRedirect",
                self.request_redirect.as_ref().map(Action::Redirect),
            ),
            Type::UrlRewrite => ("urlRewrite", self.url_rewrite.as_ref().map(Action::Rewrite)),
            Type::RequestMirror => (
                "requestMirror",
                self.request_mirror.as_ref().map(Action::Mirror),
            ),
        }
    }
}

impl HttpRoutePathRewrite {
    /// Returns the name of the field that the type selects, and its value if it is set.
    pub fn replacement(&self) -> (&'static str, Option<&str>) {
        match self.r#type {
            HttpRoutePathRewriteType::ReplaceFullPath => {
                ("replaceFullPath", self.replace_full_path.as_deref())
            }
            HttpRoutePathRewriteType::ReplacePrefixMatch => {
                ("replacePrefixMatch", self.replace_prefix_match.as_deref())
            }
        }
    }
}

impl HttpRouteMirror {
    /// Returns the share of requests in percent, or `None` if it is not a number.
    pub fn percent(&self) -> Option<f64> {
        self.percentage
            .as_ref()
            .map_or(Some(100.0), IntOrString::to_f64)
    }
}

impl From<&HttpRouteMatch> for HttpMatch {
    fn from(spec: &HttpRouteMatch) -> Self {
        let path = spec.path.as_ref().map(|path| match path.r#type {
            HttpRoutePathType::Exact => PathMatch::Exact(path.value.clone()),
            HttpRoutePathType::PathPrefix => {
                PathMatch::Prefix(path.value.trim_end_matches('/').to_owned())
            }
            HttpRoutePathType::RegularExpression => PathMatch::Regex(path.value.clone()),
        });
        let headers = spec.headers.iter().map(|header| HeaderMatch {
            name: header.name.clone(),
            value: match header.r#type {
                HttpRouteHeaderType::Exact => ValueMatch::Exact(header.value.clone()),
                HttpRouteHeaderType::Prefix => ValueMatch::Prefix(header.value.clone()),
                HttpRouteHeaderType::RegularExpression => ValueMatch::Regex(header.value.clone()),
                HttpRouteHeaderType::Present => ValueMatch::Present,
                HttpRouteHeaderType::Absent => ValueMatch::Absent,
            },
        });
        let query = spec.query_params.iter().map(|query| QueryMatch {
            name: query.name.clone(),
            value: match query.r#type {
                HttpRouteQueryType::Exact => ValueMatch::Exact(query.value.clone()),
                HttpRouteQueryType::RegularExpression => ValueMatch::Regex(query.value.clone()),
            },
        });
        Self {
            path: path.unwrap_or(PathMatch::Prefix(String::new())),
            method: spec.method.map(|method| match method {
                HttpRouteMethod::Connect => "CONNECT",
                HttpRouteMethod::Delete => "DELETE",
                HttpRouteMethod::Get => "GET",
                HttpRouteMethod::Head => "HEAD",
                HttpRouteMethod::Options => "OPTIONS",
                HttpRouteMethod::Patch => "PATCH",
                HttpRouteMethod::Post => "POST",
                HttpRouteMethod::Put => "PUT",
                HttpRouteMethod::Trace => "TRACE",
            }),
            headers: headers.collect(),
            query: query.collect(),
        }
    }
}
