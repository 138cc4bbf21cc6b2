//! MeshOpenTelemetryBackend: the address of an OpenTelemetry collector, which MeshAccessLogs and
//! MeshTraces refer to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::collector_address::CollectorEndpoint;
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::violation::Violations;

/// The MeshOpenTelemetryBackend kind.
#[derive(Debug)]
pub struct MeshOpenTelemetryBackend;

/// An OpenTelemetry collector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OtlpBackendSpec {
    /// The address of the collector.
    pub endpoint: OtlpBackendEndpoint,
    /// The transport. Defaults to `grpc`.
    pub protocol: Option<OtlpProtocol>,
    /// How `kuma-dp` uses its `OTEL_EXPORTER_OTLP_*` variables in a Kuma zone.
    pub env: Option<OtlpEnvironment>,
}

/// The address of a collector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OtlpBackendEndpoint {
    /// A hostname or an IP address. Defaults to the `HOST_IP` variable of the proxy's agent, or to
    /// 127.0.0.1.
    pub address: Option<String>,
    /// Defaults to 4317.
    pub port: Option<u32>,
    /// The prefix of `/v1/traces` and `/v1/logs`, if the protocol is `http`.
    pub path: String,
}

/// The transport of OTLP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OtlpProtocol {
    /// gRPC without TLS.
    Grpc,
    /// Protobuf over HTTP, with TLS if the port is 443.
    Http,
}

/// The use of the `OTEL_EXPORTER_OTLP_*` variables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OtlpEnvironment {
    /// Whether the variables are used.
    pub mode: OtlpEnvironmentMode,
    /// Whether a variable overrides a field.
    pub precedence: OtlpPrecedence,
    /// Whether the variables for one signal override the shared ones. Defaults to true.
    pub allow_signal_overrides: Option<bool>,
}

/// Whether the variables are used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OtlpEnvironmentMode {
    /// Never.
    Disabled,
    /// If they are set.
    #[default]
    Optional,
    /// Nothing is exported without them.
    Required,
}

/// Whether a variable overrides a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OtlpPrecedence {
    /// The field wins.
    ExplicitFirst,
    /// The variable wins.
    #[default]
    EnvFirst,
}

impl JsonKind for MeshOpenTelemetryBackend {
    type Spec = OtlpBackendSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshOpenTelemetryBackend",
        "meshopentelemetrybackends",
        &["motb"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &OtlpBackendSpec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        let mut add = |field, reason| violations.add(format!("spec.endpoint.{field}"), reason);
        let OtlpBackendEndpoint {
            address,
            port,
            path,
        } = &spec.endpoint;
        match address.as_deref() {
            Some("") => add("address", "must not be empty"),
            Some(host) if CollectorEndpoint::new(host, 1).is_none() => {
                add("address", "address has to be a valid IP or hostname");
            }
            _ => {}
        }
        if port.is_some_and(|port| !(1..=65_535).contains(&port)) {
            add("port", "port must be a valid (1-65535)");
        }
        if path.is_empty() {
            return violations;
        }
        if spec.protocol != Some(OtlpProtocol::Http) {
            add("path", "must not be set when protocol is grpc");
        } else if !path.starts_with('/') {
            add("path", "must start with /");
        } else if path.contains(['?', '#']) {
            add("path", "must not contain query or fragment");
        } else if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
            add("path", "must contain only printable ASCII without spaces");
        }
        violations
    }

    fn warnings(spec: &OtlpBackendSpec) -> Violations {
        let mut warnings = Violations::new();
        if spec
            .env
            .as_ref()
            .is_some_and(|env| env.mode != OtlpEnvironmentMode::Disabled)
        {
            let reason = "has no effect in Torii zones: Envoy exports to spec.endpoint, and does not read OTEL_EXPORTER_OTLP_* variables";
            warnings.add("spec.env", reason);
        }
        if spec.endpoint.address.is_none() {
            let reason = "is not set, so proxies export to 127.0.0.1 unless their agent has the variable HOST_IP, which Torii does not set in pods";
            warnings.add("spec.endpoint.address", reason);
        }
        warnings
    }
}
