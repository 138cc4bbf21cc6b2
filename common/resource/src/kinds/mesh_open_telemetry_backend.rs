//! MeshOpenTelemetryBackend: the address of an OpenTelemetry collector, which MeshAccessLogs and
//! MeshTraces refer to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::collector_address::CollectorEndpoint;
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::validation::{MUST_NOT_BE_EMPTY, check_spec};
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
        check_spec(|checker| {
            let (endpoint, mut checker) = (&spec.endpoint, checker.at("endpoint"));
            match endpoint.address.as_deref() {
                Some("") => checker.reject("address", MUST_NOT_BE_EMPTY),
                Some(host) if CollectorEndpoint::new(host, 1).is_none() => {
                    checker.reject("address", "address has to be a valid IP or hostname");
                }
                _ => {}
            }
            checker.json_port("port", endpoint.port);
            checker.reject_if_some("path", path_error(&endpoint.path, spec.protocol));
        })
    }

    fn warnings(spec: &OtlpBackendSpec) -> Violations {
        check_spec(|checker| {
            let reason = "is not set, so proxies export to 127.0.0.1 unless their agent has the variable HOST_IP, which Torii does not set in pods";
            checker.reject_if(spec.endpoint.address.is_none(), "endpoint.address", reason);
        })
    }
}

fn path_error(path: &str, protocol: Option<OtlpProtocol>) -> Option<&'static str> {
    if path.is_empty() {
        None
    } else if protocol != Some(OtlpProtocol::Http) {
        Some("must not be set when protocol is grpc")
    } else if !path.starts_with('/') {
        Some("must start with /")
    } else if path.contains(['?', '#']) {
        Some("must not contain query or fragment")
    } else if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        Some("must contain only printable ASCII without spaces")
    } else {
        None
    }
}
