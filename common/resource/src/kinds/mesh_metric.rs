//! MeshMetric: how the statistics of proxies are collected (targetref §4.9).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::collector_address::{CollectorEndpoint, OtlpTarget};
use crate::json_kind::{GoDuration, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, check_spec};
use crate::violation::Violations;

/// The MeshMetric kind.
#[derive(Debug)]
pub struct MeshMetric;

/// The metrics of proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MetricSpec {
    /// The proxies that have metrics. Defaults to all.
    pub target_ref: Option<TargetRef>,
    /// The configuration.
    pub default: MetricConf,
}

/// The metrics of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MetricConf {
    /// Which of Envoy's statistics are included.
    pub sidecar: MetricSelection,
    /// Applications whose metrics a proxy in a Kuma zone includes.
    pub applications: Vec<MetricApplication>,
    /// Where the metrics go.
    pub backends: Vec<MetricBackend>,
}

/// Which of Envoy's statistics are included.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MetricSelection {
    /// Filters by name, in Kuma zones.
    pub profiles: MetricProfiles,
    /// Whether statistics that never changed are included.
    pub include_unused: bool,
}

/// Filters by metric name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MetricProfiles {
    /// Predefined sets of metrics.
    pub append_profiles: Vec<MetricProfile>,
    /// Metrics to leave out.
    pub exclude: Vec<MetricSelector>,
    /// Metrics to add, even if they are excluded.
    pub include: Vec<MetricSelector>,
}

/// A predefined set of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct MetricProfile {
    /// The name of the set.
    pub name: MetricProfileName,
}

/// The predefined sets of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MetricProfileName {
    /// All metrics.
    All,
    /// The metrics of Kuma's dashboards.
    Basic,
    /// No metrics.
    None,
}

/// Selects metrics by name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct MetricSelector {
    /// How a name is compared.
    #[serde(rename = "type")]
    pub selector_type: MetricSelectorType,
    /// What it is compared with.
    #[serde(rename = "match")]
    pub pattern: String,
}

/// How a metric name is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MetricSelectorType {
    /// It starts with the text.
    Prefix,
    /// It matches the regular expression.
    Regex,
    /// It equals the text.
    Exact,
    /// It contains the text.
    Contains,
}

/// An application that serves metrics.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct MetricApplication {
    /// The name of the application.
    pub name: Option<String>,
    /// Its address. Defaults to that of the proxy.
    pub address: Option<String>,
    /// Its port.
    pub port: u32,
    /// The path of its metrics.
    #[serde(default = "default_path")]
    pub path: String,
}

/// A destination of metrics.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricBackend {
    /// Which of the other fields applies.
    #[serde(rename = "type")]
    pub backend_type: MetricBackendType,
    /// A port for Prometheus to scrape.
    pub prometheus: Option<MetricPrometheus>,
    /// A collector that proxies in Kuma zones push to.
    pub open_telemetry: Option<MetricOtlp>,
}

/// The types of destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MetricBackendType {
    /// Prometheus.
    Prometheus,
    /// An OpenTelemetry collector.
    OpenTelemetry,
}

/// A port for Prometheus to scrape.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricPrometheus {
    /// Distinguishes several Prometheus servers.
    pub client_id: Option<String>,
    /// The port on the proxy's address.
    #[serde(default = "default_port")]
    pub port: u32,
    /// The path of the metrics.
    #[serde(default = "default_path")]
    pub path: String,
    /// The use of TLS. Defaults to none.
    pub tls: Option<MetricTls>,
}

const fn default_port() -> u32 {
    5670
}

fn default_path() -> String {
    "/metrics".to_owned()
}

/// The use of TLS on a metrics port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct MetricTls {
    /// Where the certificate comes from.
    #[serde(default)]
    pub mode: MetricTlsMode,
}

/// Where the certificate of a metrics port comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MetricTlsMode {
    /// The port serves plaintext.
    #[default]
    Disabled,
    /// From the files in `KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH` and
    /// `KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH`.
    #[serde(rename = "ProvidedTLS")]
    ProvidedTls,
    /// From the mesh's CA.
    #[serde(rename = "ActiveMTLSBackend")]
    ActiveMtlsBackend,
}

/// An OpenTelemetry collector.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricOtlp {
    /// The address.
    #[serde(flatten)]
    pub target: OtlpTarget,
    /// The time between pushes. Defaults to 1m.
    pub refresh_interval: Option<GoDuration>,
}

impl MetricPrometheus {
    /// Why a path cannot be served.
    pub const INVALID_PATH: &str =
        "must start with / and contain only printable ASCII without spaces, ? and #";

    /// Returns whether Envoy can serve the path.
    pub fn has_valid_path(&self) -> bool {
        let is_allowed = |c: char| c.is_ascii_graphic() && !"?#".contains(c);
        self.path.starts_with('/') && self.path.chars().all(is_allowed)
    }
}

impl TargetRefKind for MeshMetric {
    type Conf = MetricConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
}

impl JsonKind for MeshMetric {
    type Spec = MetricSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshMetric", "meshmetrics", &["mm"], SyncFlags::BOTH);

    /// The paths of applications and backends have an extra segment, as in Kuma.
    fn validate(spec: &MetricSpec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.top_level(spec.target_ref.as_ref(), TargetRules::LISTENERS);
            let conf = &spec.default;
            let mut checker = checker.at("default");
            let profiles = &conf.sidecar.profiles;
            for (field, selectors) in [
                ("sidecar.profiles.exclude", &profiles.exclude),
                ("sidecar.profiles.include", &profiles.include),
            ] {
                checker.each(field, selectors, |selector, checker| {
                    let is_invalid = selector.selector_type == MetricSelectorType::Regex
                        && regex_syntax::parse(&selector.pattern).is_err();
                    checker.reject_if(is_invalid, "match", "invalid regex");
                });
            }
            let ports = conf.applications.iter().map(|application| application.port);
            checker.each("applications.application", ports, |port, checker| {
                checker.json_port("", Some(port))
            });
            checker.each("backends.backend", &conf.backends, check_backend);
        })
    }

    fn validate_strict(spec: &MetricSpec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let backends = &spec.default.backends;
            checker.each("default.backends", backends, |backend, checker| {
                if let Some(prometheus) = &backend.prometheus
                    && !prometheus.has_valid_path()
                {
                    checker.reject("prometheus.path", MetricPrometheus::INVALID_PATH);
                }
            });
        })
    }

    fn warnings(spec: &MetricSpec) -> Violations {
        check_spec(|checker| {
            let conf = &spec.default;
            checker.each("default.backends", &conf.backends, |backend, checker| {
                if let Some(backend) = &backend.open_telemetry {
                    backend.target.warn(&mut checker.at("openTelemetry"));
                }
            });
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

fn check_backend(backend: &MetricBackend, checker: &mut FieldChecker<'_>) {
    match backend.backend_type {
        MetricBackendType::Prometheus => {
            let prometheus = backend.prometheus.as_ref();
            checker.reject_if(prometheus.is_none(), "prometheus", MUST_BE_DEFINED);
            checker.json_port("port", prometheus.map(|prometheus| prometheus.port));
        }
        MetricBackendType::OpenTelemetry => {
            let otlp = backend.open_telemetry.as_ref();
            checker.required("openTelemetry", otlp, MUST_BE_DEFINED, check_otlp);
        }
    }
}

fn check_otlp(otlp: &MetricOtlp, checker: &mut FieldChecker<'_>) {
    let target = &otlp.target;
    target.check(checker);
    // Unlike in the other policies, the port has no default.
    let has_port = CollectorEndpoint::parse(&target.endpoint, None).is_some();
    if target.parse_endpoint().is_some() && !has_port {
        checker.reject("endpoint", OtlpTarget::INVALID_ENDPOINT);
    }
}
