//! HTTPRoute and GRPCRoute.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{BackendRef, ObjectRef, ParentRef, descriptor, route_regexes};
use crate::json_kind::{self, JsonKind};
use crate::kind::{AdmissionContext, Descriptor};
use crate::violation::Violations;

/// Routes HTTP requests from listeners to backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HTTPRoute {
    /// The Gateways and ListenerSets to attach to.
    pub parent_refs: Vec<ParentRef>,
    /// Hostnames or `*.DOMAIN`. By default, those of the listener.
    pub hostnames: Vec<String>,
    /// The rules. Defaults to one that matches every request and has no backends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<HttpRule>>,
}

impl JsonKind for HTTPRoute {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("HTTPRoute", "httproutes", &[]);

    fn validate_strict(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        route_regexes::check_http(spec)
    }

    fn decode(spec: &[u8]) -> Result<Self, Violations> {
        json_kind::decode_directly::<Self>(spec)
    }
}

/// Matches, and what happens to the requests that meet any of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRule {
    /// Unique within the route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A request must meet all conditions of one entry. If empty, every request matches.
    pub matches: Vec<HttpRouteMatch>,
    /// Changes to the request and the response, for all backends.
    pub filters: Vec<Filter>,
    /// Share the requests by weight.
    pub backend_refs: Vec<HttpBackendRef>,
    /// Timeouts that replace those of policies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<RouteTimeouts>,
    /// Retries that replace those of policies. Standard since Gateway API 1.7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<RouteRetry>,
    /// Experimental. Torii does not serve a rule that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_persistence: Option<Value>,
}

/// Conditions on a request, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteMatch {
    /// A condition on the path. Defaults to the prefix `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathMatch>,
    /// Conditions on headers. Only the first for each header counts.
    pub headers: Vec<NamedMatch>,
    /// Conditions on query parameters. Only the first for each parameter counts.
    pub query_params: Vec<NamedMatch>,
    /// The method, such as `GET`. Defaults to any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// A condition on the path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PathMatch {
    /// `PathPrefix` (the default), `Exact` or `RegularExpression`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    /// An absolute path or an RE2 expression. Defaults to `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// A condition on a header or query parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NamedMatch {
    /// `Exact` (the default) or `RegularExpression`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    /// Name of the header or parameter. Required.
    pub name: String,
    /// The value, or an RE2 expression that matches all of it. Required.
    pub value: String,
}

/// A backend with filters of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpBackendRef {
    /// The backend.
    #[serde(flatten)]
    pub backend: BackendRef,
    /// Apply only to the requests that go to this backend.
    pub filters: Vec<Filter>,
}

/// A step in the handling of a request. The field that `type` names is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Filter {
    /// For example `RequestHeaderModifier`. Required.
    pub r#type: String,
    /// Edits the request headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_header_modifier: Option<HeaderFilter>,
    /// Edits the response headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_header_modifier: Option<HeaderFilter>,
    /// Sends copies of requests to another backend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_mirror: Option<MirrorFilter>,
    /// Responds with a redirect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_redirect: Option<RedirectFilter>,
    /// Changes the host or path of the forwarded request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_rewrite: Option<RewriteFilter>,
    /// Answers preflight requests and adds CORS headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cors: Option<CorsFilter>,
    /// Asks a service whether to allow each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_auth: Option<crate::edge::ExternalAuthFilter>,
    /// Attaches an edge policy of the group `torii.io` to the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension_ref: Option<ObjectRef>,
}

/// Edits of headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HeaderFilter {
    /// Replace existing values.
    pub set: Vec<Header>,
    /// Append to existing values.
    pub add: Vec<Header>,
    /// Names of the headers to remove.
    pub remove: Vec<String>,
}

/// A header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Header {
    /// The name of the header, in any case. Required.
    pub name: String,
    /// Literal text. Required.
    pub value: String,
}

/// A receiver of copies of requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MirrorFilter {
    /// Where the copies go. Required.
    pub backend_ref: BackendRef,
    /// From 0 to 100. By default, all requests are copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<u32>,
    /// A finer alternative to `percent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fraction: Option<Fraction>,
}

/// A number from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Fraction {
    /// At most the denominator. Required.
    pub numerator: u32,
    /// The total that the numerator is a part of. Defaults to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denominator: Option<u32>,
}

/// The status and location of a redirect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RedirectFilter {
    /// `http` or `https`. Defaults to that of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheme: Option<String>,
    /// The new host. Defaults to that of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Defaults to that of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathModifier>,
    /// Defaults to the port of `scheme` if that is set, and otherwise to the listener's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
    /// 301, 302 (the default), 303, 307 or 308.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_code: Option<u32>,
}

/// Changes to a forwarded request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RewriteFilter {
    /// Replaces the Host header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Replaces all or part of the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathModifier>,
}

/// A change to the path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PathModifier {
    /// `ReplaceFullPath` or `ReplacePrefixMatch`. Required.
    pub r#type: String,
    /// The new path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_full_path: Option<String>,
    /// Replaces the matched prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_prefix_match: Option<String>,
}

/// The cross-origin requests that browsers may send.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CorsFilter {
    /// `SCHEME://HOST[:PORT]`, where the host may start with `*`, or `*` for any.
    pub allow_origins: Vec<String>,
    /// Whether requests may carry cookies and other credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_credentials: Option<bool>,
    /// Methods, or `*`.
    pub allow_methods: Vec<String>,
    /// Request headers, or `*`.
    pub allow_headers: Vec<String>,
    /// Response headers that scripts may read, or `*`.
    pub expose_headers: Vec<String>,
    /// Seconds for which a preflight response is cached. Defaults to 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<u32>,
}

/// Timeouts such as `1m30s`. `0s` disables one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteTimeouts {
    /// Time from the request to the end of the response, including retries, such as `30s`. `0s`
    /// disables it. Defaults to that of a policy, or else to no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The same for each attempt. By default, only `request` applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_request: Option<String>,
}

/// When a failed request is sent again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteRetry {
    /// Response statuses to retry, besides connection errors.
    pub codes: Vec<u32>,
    /// Maximum number of retries. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// Minimum time between attempts, such as `100ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff: Option<String>,
}

/// Routes gRPC calls from listeners to backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GRPCRoute {
    /// The Gateways and ListenerSets to attach to.
    pub parent_refs: Vec<ParentRef>,
    /// Hostnames or `*.DOMAIN`. By default, those of the listener.
    pub hostnames: Vec<String>,
    /// The rules, at most 16.
    pub rules: Vec<GrpcRule>,
}

impl JsonKind for GRPCRoute {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("GRPCRoute", "grpcroutes", &[]);

    fn validate_strict(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        route_regexes::check_grpc(spec)
    }

    fn decode(spec: &[u8]) -> Result<Self, Violations> {
        json_kind::decode_directly::<Self>(spec)
    }
}

/// Matches, and what happens to the calls that meet any of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GrpcRule {
    /// Unique within the route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// If empty, every call matches.
    pub matches: Vec<GrpcMatch>,
    /// Header edits and mirrors.
    pub filters: Vec<Filter>,
    /// Share the calls by weight.
    pub backend_refs: Vec<HttpBackendRef>,
    /// Experimental. Torii does not serve a rule that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_persistence: Option<Value>,
}

/// Conditions on a call, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GrpcMatch {
    /// A condition on the service and method. Defaults to any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<GrpcMethodMatch>,
    /// Conditions on headers. Only the first for each header counts.
    pub headers: Vec<NamedMatch>,
}

/// A condition on the service and method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GrpcMethodMatch {
    /// `Exact` (the default) or `RegularExpression`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    /// The full name of the service. By default any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The name of the method. By default any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}
