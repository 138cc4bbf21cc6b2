//! MeshRetry: retries of requests and connections (targetref §4.2).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::http_match::ValueMatch;
use crate::json_kind::{GoDuration, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::tags::Tags;
use crate::targetref::validate::{TargetRules, route_targets};
use crate::targetref::{TargetItem, TargetRef, TargetRefKind};
use crate::validation::{
    FieldChecker, MAX_ENDPOINT_DRAWS, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, check_spec,
    is_registered_status,
};
use crate::violation::Violations;

const MUST_BE_DEFINED_AND_POSITIVE: &str = "must be defined and greater than zero";

/// The MeshRetry kind.
#[derive(Debug)]
pub struct MeshRetry;

/// Retries of requests and connections.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetrySpec {
    /// The proxies to configure. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// Retries by destination.
    pub to: Vec<TargetItem<MeshRetryConf>>,
}

/// Retries by protocol.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryConf {
    /// Retries of TCP connections.
    pub tcp: Option<MeshRetryTcp>,
    /// Retries of HTTP requests, and of all requests on a builtin gateway.
    pub http: Option<MeshRetryHttp>,
    /// Retries of a sidecar's gRPC calls, and of those of a GRPCRoute that the policy names.
    pub grpc: Option<MeshRetryGrpc>,
}

/// Retries of TCP connections.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryTcp {
    /// Number of connection attempts, at least 1. Required.
    pub max_connect_attempt: Option<u32>,
}

/// The number and timing of attempts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryAttempts {
    /// Maximum number of retries. 0 disables them. Defaults to that of a Retry, or else to 1.
    pub num_retries: Option<u32>,
    /// Timeout of each attempt. Defaults to the request timeout.
    pub per_try_timeout: Option<GoDuration>,
    /// The exponential delay between attempts.
    pub back_off: Option<MeshRetryBackOff>,
    /// The delay after a response that says when to retry.
    pub rate_limited_back_off: Option<MeshRetryRateLimitedBackOff>,
}

/// Retries of HTTP requests.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryHttp {
    /// The number and timing of attempts.
    #[serde(flatten)]
    pub attempts: MeshRetryAttempts,
    /// Conditions such as `5xx` or `ConnectFailure`, status codes such as `"503"`, and methods such
    /// as `HttpMethodGet` to which retries are limited. The conditions default to `GatewayError`,
    /// `ConnectFailure` and `RefusedStream`.
    pub retry_on: Option<Vec<String>>,
    /// A response with any of these headers is retried.
    pub retriable_response_headers: Option<Vec<MeshRetryHeader>>,
    /// Only requests with any of these headers, or a listed method, are retried.
    pub retriable_request_headers: Option<Vec<MeshRetryHeader>>,
    /// The endpoints that a retry avoids. Defaults to those already tried.
    pub host_selection: Option<Vec<MeshRetryPredicate>>,
    /// How often an endpoint is selected again if it is to be avoided.
    pub host_selection_max_attempts: Option<i64>,
}

/// Retries of gRPC calls.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryGrpc {
    /// The number and timing of attempts.
    #[serde(flatten)]
    pub attempts: MeshRetryAttempts,
    /// The statuses to retry. Defaults to `Canceled`, `ResourceExhausted`, `Unavailable`,
    /// connection failures, resets and gateway errors.
    pub retry_on: Option<Vec<MeshRetryGrpcStatus>>,
}

/// A gRPC status that can be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MeshRetryGrpcStatus {
    /// Status 1.
    Canceled,
    /// Status 4.
    DeadlineExceeded,
    /// Status 13.
    Internal,
    /// Status 8.
    ResourceExhausted,
    /// Status 14.
    Unavailable,
}

/// The exponential delay between attempts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryBackOff {
    /// The longest delay before the first retry. Defaults to 25ms.
    pub base_interval: Option<GoDuration>,
    /// The longest delay before any retry. Defaults to ten times `baseInterval`.
    pub max_interval: Option<GoDuration>,
}

/// The delay after a response that says when to retry.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRetryRateLimitedBackOff {
    /// The response headers to try in order, such as `retry-after`.
    pub reset_headers: Option<Vec<MeshRetryResetHeader>>,
    /// Longer delays are ignored. Defaults to 300s.
    pub max_interval: Option<GoDuration>,
}

/// A response header that says when to retry.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshRetryResetHeader {
    /// The name of the header, in lowercase.
    pub name: String,
    /// The format of its value.
    pub format: MeshRetryResetFormat,
}

/// The format of a header that says when to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MeshRetryResetFormat {
    /// A number of seconds.
    Seconds,
    /// Seconds since 1970.
    UnixTimestamp,
}

/// A condition on a header.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshRetryHeader {
    /// How the header is compared.
    #[serde(rename = "type", default)]
    pub match_type: MeshRetryHeaderType,
    /// The name of the header, in lowercase.
    pub name: String,
    /// The value, prefix or RE2 expression.
    #[serde(default)]
    pub value: String,
}

/// How a header is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
pub enum MeshRetryHeaderType {
    /// It has the value.
    #[default]
    Exact,
    /// It has any value.
    Present,
    /// Its value matches the expression as a whole.
    RegularExpression,
    /// It is missing.
    Absent,
    /// Its value starts with the prefix.
    Prefix,
}

/// Endpoints that a retry avoids.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshRetryPredicate {
    /// Which endpoints are avoided.
    pub predicate: MeshRetryPredicateType,
    /// The tags for `OmitHostsWithTags`.
    pub tags: Option<Tags>,
    /// The number of attempts per priority for `OmitPreviousPriorities`.
    #[serde(default = "default_update_frequency")]
    pub update_frequency: i32,
}

const fn default_update_frequency() -> i32 {
    2
}

/// Which endpoints a retry avoids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MeshRetryPredicateType {
    /// Those that the request has already tried.
    OmitPreviousHosts,
    /// Those that have all of the tags.
    OmitHostsWithTags,
    /// Those of the priorities, such as zones, that the request has already tried.
    OmitPreviousPriorities,
}

/// The meaning of an item of `http.retryOn`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeshRetryOn {
    /// A condition, by its name in Envoy.
    Condition(&'static str),
    /// A method to which retries are limited, in uppercase.
    Method(&'static str),
    /// A response status.
    Status(u32),
}

impl MeshRetryOn {
    /// Parses an item. As in Kuma, a status must be a registered one.
    pub fn parse(item: &str) -> Option<Self> {
        Some(match item {
            "5xx" => Self::Condition("5xx"),
            "GatewayError" => Self::Condition("gateway-error"),
            "Reset" => Self::Condition("reset"),
            "Retriable4xx" => Self::Condition("retriable-4xx"),
            "ConnectFailure" => Self::Condition("connect-failure"),
            "EnvoyRatelimited" => Self::Condition("envoy-ratelimited"),
            "RefusedStream" => Self::Condition("refused-stream"),
            "Http3PostConnectFailure" => Self::Condition("http3-post-connect-failure"),
            "HttpMethodConnect" => Self::Method("CONNECT"),
            "HttpMethodDelete" => Self::Method("DELETE"),
            "HttpMethodGet" => Self::Method("GET"),
            "HttpMethodHead" => Self::Method("HEAD"),
            "HttpMethodOptions" => Self::Method("OPTIONS"),
            "HttpMethodPatch" => Self::Method("PATCH"),
            "HttpMethodPost" => Self::Method("POST"),
            "HttpMethodPut" => Self::Method("PUT"),
            "HttpMethodTrace" => Self::Method("TRACE"),
            _ => match item.parse().ok()? {
                status if is_registered_status(status) => Self::Status(status),
                _ => return None,
            },
        })
    }
}

impl JsonKind for MeshRetry {
    type Spec = MeshRetrySpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshRetry", "meshretries", &["mr"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let top = checker.top_level(spec.target_ref.as_ref(), TargetRules::LISTENERS_OR_ROUTES);
            // Kuma's paths have this extra segment.
            checker.items("to", &spec.to, route_targets(top), |conf, checker| {
                conf.check(&mut checker.at("conf"))
            });
        })
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Self::unusable_values(spec)
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| checker.deprecated_target(spec.target_ref.as_ref()))
    }
}

impl TargetRefKind for MeshRetry {
    type Conf = MeshRetryConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
    const LISTENER_FIELDS: &'static [&'static str] = &["http", "tcp"];
    const ROUTE_FIELDS: &'static [&'static str] = &["http", "grpc"];

    fn check_producer(_: &Self::Spec, _: &str) -> Violations {
        Violations::new()
    }

    fn unusable_values(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.defaults("to", &spec.to, |conf, checker| {
                checker.optional("http", conf.http.as_ref(), MeshRetryHttp::check_usable);
                if let Some(grpc) = &conf.grpc {
                    grpc.attempts.check_usable(&mut checker.at("grpc"));
                }
            });
        })
    }
}

impl MeshRetryConf {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let reason = "at least one of the 'tcp', 'http', 'grpc' must be specified";
        checker.reject_if(*self == Self::default(), "", reason);
        if let Some(tcp) = &self.tcp {
            checker.reject_if(tcp.max_connect_attempt.is_none(), "tcp", MUST_NOT_BE_EMPTY);
            checker.positive("tcp.maxConnectAttempt", tcp.max_connect_attempt);
        }
        if let Some(http) = &self.http {
            http.check(&mut checker.at("http"));
        }
        if let Some(grpc) = &self.grpc {
            checker.reject_if(*grpc == MeshRetryGrpc::default(), "grpc", MUST_NOT_BE_EMPTY);
            grpc.attempts.check(&mut checker.at("grpc"));
        }
    }
}

impl MeshRetryHttp {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let empty = Self {
            host_selection_max_attempts: self.host_selection_max_attempts,
            ..Self::default()
        };
        checker.reject_if(*self == empty, "", MUST_NOT_BE_EMPTY);
        self.attempts.check(checker);
        checker.each(
            "retryOn",
            self.retry_on.iter().flatten(),
            |item, checker| {
                checker.reject_if(
                    MeshRetryOn::parse(item).is_none(),
                    "",
                    format_args!("unknown item '{item}'"),
                );
            },
        );
        for (field, headers) in self.header_lists() {
            checker.each(field, headers, |header, checker| {
                checker.header_name("name", &header.name)
            });
        }
        let mut has_priorities = false;
        checker.each(
            "hostSelection",
            self.host_selection.iter().flatten(),
            |item, checker| match item.predicate {
                MeshRetryPredicateType::OmitPreviousHosts => {}
                MeshRetryPredicateType::OmitHostsWithTags => {
                    checker.reject_if(item.tags.is_none(), "tags", MUST_BE_DEFINED)
                }
                MeshRetryPredicateType::OmitPreviousPriorities => {
                    checker.reject_if(
                        has_priorities,
                        "predicate",
                        "OmitPreviousPriorities must only be specified once",
                    );
                    checker.reject_if(
                        item.update_frequency <= 0,
                        "updateFrequency",
                        MUST_BE_DEFINED_AND_POSITIVE,
                    );
                    has_priorities = true;
                }
            },
        );
    }

    fn check_usable(&self, checker: &mut FieldChecker<'_>) {
        self.attempts.check_usable(checker);
        checker.range(
            "hostSelectionMaxAttempts",
            self.host_selection_max_attempts,
            0,
            MAX_ENDPOINT_DRAWS,
        );
        for (field, headers) in self.header_lists() {
            checker.each(field, headers, |header, checker| {
                checker.reject_if(header.name.is_empty(), "name", MUST_BE_DEFINED);
                checker.header_text("name", &header.name);
                match header.condition() {
                    ValueMatch::Prefix(text) | ValueMatch::Regex(text) if text.is_empty() => {
                        checker.reject("value", MUST_BE_DEFINED);
                    }
                    ValueMatch::Regex(pattern) => checker.regex("value", &pattern),
                    _ => {}
                }
            });
        }
    }

    fn header_lists(&self) -> [(&'static str, &[MeshRetryHeader]); 2] {
        [
            ("retriableRequestHeaders", &self.retriable_request_headers),
            ("retriableResponseHeaders", &self.retriable_response_headers),
        ]
        .map(|(field, headers)| (field, headers.as_deref().unwrap_or_default()))
    }
}

impl MeshRetryHeader {
    /// Returns the condition on the header's value.
    pub fn condition(&self) -> ValueMatch {
        let value = self.value.clone();
        match self.match_type {
            MeshRetryHeaderType::Exact => ValueMatch::Exact(value),
            MeshRetryHeaderType::Prefix => ValueMatch::Prefix(value),
            MeshRetryHeaderType::RegularExpression => ValueMatch::Regex(value),
            MeshRetryHeaderType::Present => ValueMatch::Present,
            MeshRetryHeaderType::Absent => ValueMatch::Absent,
        }
    }
}

impl MeshRetryAttempts {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if(
            self.back_off == Some(MeshRetryBackOff::default()),
            "backOff",
            MUST_NOT_BE_EMPTY,
        );
        if let Some(back_off) = &self.rate_limited_back_off {
            let mut checker = checker.at("rateLimitedBackOff");
            let is_invalid = back_off.max_interval.is_some_and(|max| max.nanos <= 0);
            checker.reject_if(is_invalid, "maxInterval", MUST_BE_DEFINED_AND_POSITIVE);
            checker.reject_if(
                back_off.reset_headers.is_none(),
                "resetHeaders",
                MUST_BE_DEFINED,
            );
            checker.each(
                "resetHeaders",
                back_off.reset_headers.iter().flatten(),
                |header, checker| {
                    checker.header_name("name", &header.name);
                },
            );
        }
    }

    fn check_usable(&self, checker: &mut FieldChecker<'_>) {
        checker.non_negative_duration("perTryTimeout", self.per_try_timeout);
        if let Some(MeshRetryBackOff {
            base_interval,
            max_interval,
        }) = self.back_off
        {
            checker.positive_duration("backOff.baseInterval", base_interval);
            checker.positive_duration("backOff.maxInterval", max_interval);
            let is_reversed = base_interval
                .zip(max_interval)
                .is_some_and(|(base, max)| max < base);
            checker.reject_if(
                is_reversed,
                "backOff.maxInterval",
                "must not be less than baseInterval",
            );
        }
        if let Some(headers) = self
            .rate_limited_back_off
            .as_ref()
            .and_then(|back_off| back_off.reset_headers.as_ref())
        {
            let field = "rateLimitedBackOff.resetHeaders";
            checker.reject_if(headers.is_empty(), field, MUST_NOT_BE_EMPTY);
            checker.each(field, headers, |header, checker| {
                checker.reject_if(header.name.is_empty(), "name", MUST_BE_DEFINED);
                checker.header_text("name", &header.name);
            });
        }
    }
}

#[cfg(test)]
mod tests;
