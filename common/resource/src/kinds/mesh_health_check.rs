//! MeshHealthCheck: active health checking (targetref §4.4).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{CLUSTER_TARGETS, TargetRules};
use crate::targetref::{TargetItem, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, check_spec};
use crate::violation::Violations;

/// Maximum number of headers in `set` and in `add`, from Kuma's schema.
const MAX_HEADERS: usize = 16;

/// The MeshHealthCheck kind.
#[derive(Debug)]
pub struct MeshHealthCheck;

/// Active health checks, which each client proxy sends to each endpoint.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshHealthCheckSpec {
    /// The proxies that send the checks. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The checks by destination.
    pub to: Vec<TargetItem<MeshHealthCheckConf>>,
}

/// A health check. The destination's protocol selects `http`, `grpc` or `tcp`, of which at least
/// one is required.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshHealthCheckConf {
    /// Time between checks. Defaults to 1m.
    pub interval: Option<GoDuration>,
    /// Timeout of a check. Defaults to 15s.
    pub timeout: Option<GoDuration>,
    /// Failed checks that make an endpoint unhealthy. Defaults to 5.
    pub unhealthy_threshold: Option<i32>,
    /// Passed checks that make it healthy again. Defaults to 1.
    pub healthy_threshold: Option<i32>,
    /// Maximum random delay of the first check.
    pub initial_jitter: Option<GoDuration>,
    /// Maximum random addition to each interval.
    pub interval_jitter: Option<GoDuration>,
    /// A further random addition, in percent of the interval.
    pub interval_jitter_percent: Option<i32>,
    /// The percentage of healthy endpoints below which all endpoints get traffic. Deprecated: set
    /// it in a MeshCircuitBreaker.
    pub healthy_panic_threshold: Option<IntOrString>,
    /// Whether requests fail below that threshold instead.
    pub fail_traffic_on_panic: Option<bool>,
    /// The absolute path of a file that receives health check events.
    pub event_log_path: Option<String>,
    /// Whether every failure is logged, not only the first.
    pub always_log_health_check_failures: bool,
    /// Time between checks until the service has had traffic. Defaults to 1m.
    pub no_traffic_interval: Option<GoDuration>,
    /// The check of TCP services, and of others whose own check is disabled.
    pub tcp: Option<MeshTcpCheck>,
    /// The check of HTTP services.
    pub http: Option<MeshHttpCheck>,
    /// The check of gRPC services.
    pub grpc: Option<MeshGrpcCheck>,
    /// Whether checks share a connection. Defaults to true.
    pub reuse_connection: Option<bool>,
}

/// A check that opens a connection and exchanges text.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTcpCheck {
    /// Whether the check is off.
    pub disabled: bool,
    /// The text to send.
    pub send: Option<String>,
    /// The texts to expect, in this order.
    pub receive: Vec<String>,
}

/// A check that sends a GET request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshHttpCheck {
    /// Whether the check is off.
    pub disabled: bool,
    /// The path of the request. Defaults to `/`.
    pub path: Option<String>,
    /// The headers of the request.
    pub request_headers_to_add: MeshCheckHeaders,
    /// The statuses of a healthy endpoint. Defaults to 200.
    pub expected_statuses: Vec<i32>,
}

/// The headers of a health check. Commas separate several values.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshCheckHeaders {
    /// Headers that replace existing ones, at most 16.
    pub set: Vec<MeshCheckHeader>,
    /// Headers that are appended, at most 16.
    pub add: Vec<MeshCheckHeader>,
}

/// A header of a health check.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshCheckHeader {
    /// The name, in lowercase.
    pub name: String,
    /// The value.
    pub value: String,
}

/// A check that calls `grpc.health.v1.Health/Check`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshGrpcCheck {
    /// Whether the check is off.
    pub disabled: bool,
    /// The service to ask about. Defaults to the whole server.
    pub service_name: String,
    /// The `:authority` header. Defaults to the name of the Envoy cluster.
    pub authority: String,
}

impl JsonKind for MeshHealthCheck {
    type Spec = MeshHealthCheckSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshHealthCheck",
        "meshhealthchecks",
        &["mhc"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.top_level(spec.target_ref.as_ref(), TargetRules::LISTENERS);
            checker.items("to", &spec.to, CLUSTER_TARGETS, MeshHealthCheckConf::check);
        })
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Self::unusable_values(spec)
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_target(spec.target_ref.as_ref());
            checker.each("to", &spec.to, |item, checker| {
                let reason = "healthyPanicThreshold for 'to[].default' is deprecated. The setting has been moved to MeshCircuitBreaker policy, please use MeshCircuitBreaker policy instead.";
                let is_set = item.default.healthy_panic_threshold.is_some();
                checker.reject_if(is_set, "default.healthyPanicThreshold", reason);
            });
        })
    }
}

impl TargetRefKind for MeshHealthCheck {
    type Conf = MeshHealthCheckConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;

    fn check_producer(spec: &Self::Spec, _: &str) -> Violations {
        check_spec(|checker| {
            checker.defaults("to", &spec.to, |conf: &MeshHealthCheckConf, checker| {
                checker.producer_log_path("eventLogPath", conf.event_log_path.as_deref());
                checker.producer_interval("interval", conf.interval);
                checker.producer_interval("noTrafficInterval", conf.no_traffic_interval);
            });
        })
    }

    fn unusable_values(spec: &Self::Spec) -> Violations {
        check_spec(|checker| checker.defaults("to", &spec.to, MeshHealthCheckConf::check_usable))
    }
}

impl MeshHealthCheckConf {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.positive_duration("interval", self.interval);
        checker.positive_duration("timeout", self.timeout);
        checker.positive_signed("unhealthyThreshold", self.unhealthy_threshold);
        checker.positive_signed("healthyThreshold", self.healthy_threshold);
        checker.positive_duration("initialJitter", self.initial_jitter);
        checker.positive_duration("intervalJitter", self.interval_jitter);
        checker.range(
            "intervalJitterPercent",
            self.interval_jitter_percent,
            0,
            100,
        );
        checker.percentage(
            "healthyPanicThreshold",
            self.healthy_panic_threshold.as_ref(),
        );
        checker.positive_duration("noTrafficInterval", self.no_traffic_interval);
        let is_invalid = |path: &str| !path.starts_with('/') || path.contains('\0');
        let is_invalid = self.event_log_path.as_deref().is_some_and(is_invalid);
        checker.reject_if(
            is_invalid,
            "eventLogPath",
            "must be a valid path when defined",
        );
        if let Some(http) = &self.http {
            let mut checker = checker.at("http");
            checker.reject_if(http.path.as_deref() == Some(""), "path", MUST_BE_DEFINED);
            checker.each(
                "expectedStatuses",
                &http.expected_statuses,
                |status, checker| checker.range("", Some(*status), 100, 599),
            );
            for (field, headers) in http.header_lists() {
                checker.reject_if(
                    headers.len() > MAX_HEADERS,
                    field,
                    format_args!("must have at most {MAX_HEADERS} items"),
                );
                checker.each(field, headers, |header, checker| {
                    checker.header_name("name", &header.name)
                });
            }
        }
        let is_empty = self.http.is_none() && self.tcp.is_none() && self.grpc.is_none();
        checker.reject_if(
            is_empty,
            "",
            "must have at least one defined: http, tcp, grpc",
        );
    }

    fn check_usable(&self, checker: &mut FieldChecker<'_>) {
        if let Some(tcp) = &self.tcp {
            checker.reject_if(
                tcp.send.as_deref() == Some(""),
                "tcp.send",
                MUST_NOT_BE_EMPTY,
            );
            checker.each("tcp.receive", &tcp.receive, |text, checker| {
                checker.reject_if(text.is_empty(), "", MUST_NOT_BE_EMPTY)
            });
        }
        if let Some(grpc) = &self.grpc {
            checker.header_text("grpc.authority", &grpc.authority);
        }
        let Some(http) = &self.http else {
            return;
        };
        let mut checker = checker.at("http");
        checker.header_text("path", http.path.as_deref().unwrap_or_default());
        for (field, headers) in http.header_lists() {
            checker.each(field, headers, |header, checker| {
                // Translation moves `host` to the field that Envoy has for it.
                if header.name != "host" {
                    checker.envoy_header_name("name", &header.name);
                }
                checker.envoy_header_value("value", &header.value);
            });
        }
    }
}

impl MeshHttpCheck {
    fn header_lists(&self) -> [(&'static str, &[MeshCheckHeader]); 2] {
        let headers = &self.request_headers_to_add;
        [
            ("requestHeadersToAdd.add", &headers.add),
            ("requestHeadersToAdd.set", &headers.set),
        ]
    }
}

#[cfg(test)]
mod tests;
