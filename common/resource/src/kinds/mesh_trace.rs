//! MeshTrace: tracing of HTTP requests with Zipkin, Datadog or OpenTelemetry (targetref §4.8).

use http::{HeaderName, Uri};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::collector_address::{CollectorUrl, OtlpTarget};
use crate::json_kind::{IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, check_spec};
use crate::violation::Violations;

/// The MeshTrace kind.
#[derive(Debug)]
pub struct MeshTrace;

/// Tracing of the HTTP requests of proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TraceSpec {
    /// The proxies that trace. Defaults to all.
    pub target_ref: Option<TargetRef>,
    /// The configuration.
    pub default: TraceConf,
}

/// The tracing of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TraceConf {
    /// One collector, or none to turn off the tracing of a broader policy.
    pub backends: Option<Vec<TraceBackend>>,
    /// Which requests are traced.
    pub sampling: TraceSampling,
    /// Tags that are added to each span.
    pub tags: Vec<TraceTag>,
}

/// A collector of spans.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceBackend {
    /// Which of the other fields applies.
    #[serde(rename = "type")]
    pub backend_type: TraceBackendType,
    /// A Zipkin collector.
    pub zipkin: Option<TraceZipkin>,
    /// A Datadog agent.
    pub datadog: Option<TraceDatadog>,
    /// An OpenTelemetry collector.
    pub open_telemetry: Option<OtlpTarget>,
}

/// The types of collector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum TraceBackendType {
    /// A Zipkin collector.
    Zipkin,
    /// A Datadog agent.
    Datadog,
    /// An OpenTelemetry collector.
    OpenTelemetry,
}

/// A Zipkin collector.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceZipkin {
    /// Such as `http://zipkin:9411/api/v2/spans`.
    pub url: String,
    /// Whether trace IDs have 128 bits instead of 64.
    #[serde(default, rename = "traceId128bit")]
    pub trace_id_128bit: bool,
    /// The encoding of spans.
    #[serde(default)]
    pub api_version: ZipkinEncoding,
    /// Whether client and server spans share a context.
    #[serde(default = "default_shared_span_context")]
    pub shared_span_context: bool,
}

const fn default_shared_span_context() -> bool {
    true
}

/// The encoding of Zipkin spans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ZipkinEncoding {
    /// JSON.
    #[default]
    HttpJson,
    /// Protobuf.
    HttpProto,
}

/// A Datadog agent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceDatadog {
    /// `http://HOST:PORT`.
    pub url: String,
    /// Whether the service name includes the direction and the destination, as in
    /// `web_OUTBOUND_db`.
    #[serde(default)]
    pub split_service: bool,
}

/// Percentages of requests to trace. Each defaults to 100, and a fraction must be quoted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct TraceSampling {
    /// The upper limit for all requests.
    pub overall: Option<IntOrString>,
    /// For requests with an `x-client-trace-id` header.
    pub client: Option<IntOrString>,
    /// For other requests.
    pub random: Option<IntOrString>,
}

/// A tag of a span, with exactly one of `literal` and `header`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct TraceTag {
    /// The name of the tag.
    pub name: String,
    /// A fixed value.
    pub literal: Option<String>,
    /// A request header that has the value.
    pub header: Option<TraceTagHeader>,
}

/// A request header that has the value of a tag.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct TraceTagHeader {
    /// The name of the header.
    pub name: String,
    /// The value if the header is missing. By default, the tag is then left out.
    #[serde(default)]
    pub default: String,
}

impl TraceTag {
    /// Checks that Envoy accepts the tag.
    ///
    /// # Errors
    /// Returns the path of a field relative to the tag, and the reason.
    pub fn check(&self) -> Result<(), (&'static str, &'static str)> {
        let is_header =
            |name: &str| HeaderName::try_from(name.strip_prefix(':').unwrap_or(name)).is_ok();
        match (&self.literal, &self.header) {
            _ if self.name.is_empty() => Err((".name", "must not be empty")),
            (Some(literal), None) if literal.is_empty() => Err((".literal", "must not be empty")),
            (None, Some(header)) if !is_header(&header.name) => {
                Err((".header.name", "must be a valid header name"))
            }
            (Some(_), None) | (None, Some(_)) => Ok(()),
            _ => Err(("", "tag must have only one type defined: header, literal")),
        }
    }
}

impl TraceSampling {
    /// Returns the field name and the percentage of `overall`, `client` and `random`, or the reason
    /// why it is invalid.
    pub fn percentages(&self) -> [(&'static str, Result<Option<f64>, &'static str>); 3] {
        let parse = |value: &IntOrString| match value.to_f64() {
            Some(percentage) if (0.0..=100.0).contains(&percentage) => Ok(percentage),
            Some(_) => Err("must be between 0 and 100"),
            None => Err("string is not a number"),
        };
        [
            ("overall", &self.overall),
            ("client", &self.client),
            ("random", &self.random),
        ]
        .map(|(name, value)| (name, value.as_ref().map(parse).transpose()))
    }
}

impl TargetRefKind for MeshTrace {
    type Conf = TraceConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
}

impl JsonKind for MeshTrace {
    type Spec = TraceSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTrace", "meshtraces", &["mtr"], SyncFlags::BOTH);

    fn validate(spec: &TraceSpec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.top_level(spec.target_ref.as_ref(), TargetRules::PROXIES);
            let conf = &spec.default;
            let mut checker = checker.at("default");
            match conf.backends.as_deref() {
                None => checker.reject("backends", MUST_BE_DEFINED),
                Some([_, _, ..]) => {
                    checker.reject("backends", "must have zero or one backend defined")
                }
                Some(backends) => checker.each("backends", backends, check_backend),
            }
            checker.each("tags", &conf.tags, |tag, checker| {
                if let Err((field, reason)) = tag.check() {
                    checker.reject(field.trim_start_matches('.'), reason);
                }
            });
            for (name, percentage) in conf.sampling.percentages() {
                checker
                    .at("sampling")
                    .reject_if_some(name, percentage.err());
            }
        })
    }

    fn warnings(spec: &TraceSpec) -> Violations {
        check_spec(|checker| {
            let first = spec.default.backends.iter().flatten().take(1);
            checker.each("default.backends", first, |backend, checker| {
                let otlp = backend.open_telemetry.as_ref();
                checker.optional("openTelemetry", otlp, OtlpTarget::warn);
            });
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

fn check_backend(backend: &TraceBackend, checker: &mut FieldChecker<'_>) {
    match backend.backend_type {
        TraceBackendType::Zipkin => match backend.zipkin.as_ref().map(|zipkin| &*zipkin.url) {
            None => checker.reject("zipkin", MUST_BE_DEFINED),
            Some("") => checker.reject("zipkin.url", MUST_NOT_BE_EMPTY),
            Some(url) if CollectorUrl::parse(url).is_none() => {
                checker.reject("zipkin.url", "must be a valid url")
            }
            Some(_) => {}
        },
        TraceBackendType::Datadog => match &backend.datadog {
            None => checker.reject("datadog", MUST_BE_DEFINED),
            Some(datadog) => {
                checker.reject_if_some("datadog.url", check_datadog_url(&datadog.url).err())
            }
        },
        TraceBackendType::OpenTelemetry => {
            let otlp = backend.open_telemetry.as_ref();
            checker.required("openTelemetry", otlp, MUST_BE_DEFINED, OtlpTarget::check);
        }
    }
}

fn check_datadog_url(text: &str) -> Result<(), &'static str> {
    let url: Uri = text.parse().map_err(|_| "must be a valid url")?;
    let (Some(scheme), Some(authority)) = (url.scheme_str(), url.authority()) else {
        return Err("must be a valid url");
    };
    let rest = text
        .split_once(authority.as_str())
        .map_or("", |(_, rest)| rest);
    Err(match rest.chars().next() {
        _ if scheme != "http" => "scheme must be http",
        _ if authority.as_str().contains('@') => "user must not be defined",
        _ if authority.as_str() == authority.host() => "port must be defined",
        _ if url.port_u16().is_none_or(|port| port == 0) => "port must be a valid (1-65535)",
        Some('?') => "query must not be defined",
        Some('#') => "fragment must not be defined",
        Some(_) => "path must not be defined",
        None if CollectorUrl::parse(text).is_none() => "must be a valid url",
        None => return Ok(()),
    })
}
