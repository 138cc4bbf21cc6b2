//! Request and response types of `POST /bootstrap` (control-plane-api §11.2-§11.4).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_api_types::messages::PAGE_NOT_FOUND;

use torii_client::with_token_flag_hint;

use super::{EnvoyVersion, ProxyType};

/// Features that Envoy and this agent always advertise (control-plane-api §11.7).
const FEATURES: [&str; 3] = [
    "feature-delta-grpc",
    "feature-strict-inbound-ports",
    "torii-tunnels",
];
/// Advertised when the DNS proxy is enabled, so that the zone sends a DNS table (names §2).
const DNS_FEATURE: &str = "feature-embedded-dns";
/// Advertised when the access log pipe exists.
const ACCESS_LOG_PIPE_FEATURE: &str = "feature-tcp-accesslog-via-named-pipe";

/// The bootstrap request, which describes the proxy.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProxyRequest {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_token: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_token_path: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) dataplane_resource: String,
    pub(crate) version: Versions,
    pub(crate) ca_cert: String,
    pub(crate) dynamic_metadata: BTreeMap<String, String>,
    pub(crate) dns_port: u16,
    pub(crate) readiness_port: u16,
    pub(crate) operating_system: &'static str,
    pub(crate) features: Vec<&'static str>,
    pub(crate) resources: ResourceLimits,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) access_log_socket_path: String,
    pub(crate) workdir: String,
    pub(crate) metrics_resources: MetricsFiles,
    pub(crate) system_ca_path: String,
    pub(crate) ipv6_enabled: bool,
}

/// Versions of the agent and Envoy.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Versions {
    kuma_dp: AgentVersion,
    envoy: EnvoyBuild,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AgentVersion {
    version: String,
    git_tag: String,
    git_commit: String,
    build_date: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct EnvoyBuild {
    version: String,
    build: String,
    kuma_dp_compatible: bool,
}

impl Versions {
    /// Returns the versions of this binary and the given Envoy.
    pub(crate) fn new(envoy: &EnvoyVersion) -> Self {
        Self {
            kuma_dp: AgentVersion {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                git_tag: String::new(),
                git_commit: "torii".to_owned(),
                build_date: String::new(),
            },
            envoy: EnvoyBuild {
                version: envoy.version.clone(),
                build: envoy.build.clone(),
                kuma_dp_compatible: true,
            },
        }
    }
}

/// Resource limits of the proxy.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResourceLimits {
    /// Maximum Envoy heap size in bytes; 0 means unlimited.
    pub(crate) max_heap_size_bytes: u64,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MetricsFiles {
    cert_path: String,
    key_path: String,
}

impl ProxyRequest {
    /// Creates a request for a Dataplane with default settings.
    pub(crate) fn new(mesh: &str, name: &str, envoy: &EnvoyVersion) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
            proxy_type: ProxyType::Dataplane.as_str(),
            dataplane_token: String::new(),
            dataplane_token_path: String::new(),
            dataplane_resource: String::new(),
            version: Versions::new(envoy),
            ca_cert: String::new(),
            dynamic_metadata: BTreeMap::new(),
            // Envoy does not serve DNS.
            dns_port: 0,
            // Unlike `kuma-dp`, this agent does not run Kuma's readiness reporter, so there is no
            // port to advertise.
            readiness_port: 0,
            operating_system: std::env::consts::OS,
            features: FEATURES.to_vec(),
            resources: ResourceLimits::default(),
            access_log_socket_path: String::new(),
            workdir: String::new(),
            metrics_resources: MetricsFiles::default(),
            system_ca_path: String::new(),
            ipv6_enabled: false,
        }
    }

    /// Adds the process ID, hostname and start time, so that the zone can distinguish processes
    /// with the same proxy name and operators can find them.
    pub(crate) fn with_process_identity(mut self) -> Self {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let identity = format!(
            "process {} on {}, started {:.3}",
            std::process::id(),
            host.trim(),
            Timestamp::now()
        );
        self.dynamic_metadata
            .insert("torii.process".to_owned(), identity);
        self
    }

    /// Adds the environment variables that `kuma-dp` also reads: the address of the Kubernetes node,
    /// where an OpenTelemetry collector may run, and the certificate of the metrics port. The node's
    /// name selects the nearby endpoints of Services.
    pub(crate) fn with_telemetry_variables(mut self) -> Self {
        let variable = |name: &str| std::env::var(name).ok();
        for name in ["HOST_IP", "NODE_NAME"] {
            let entry = variable(name).map(|value| (name.to_owned(), value));
            self.dynamic_metadata.extend(entry);
        }
        self.metrics_resources = MetricsFiles {
            cert_path: variable("KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH").unwrap_or_default(),
            key_path: variable("KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH").unwrap_or_default(),
        };
        self
    }

    /// Requests a DNS table. In Kuma's protocol, a nonzero DNS port signals this.
    pub(crate) fn with_dns(mut self) -> Self {
        self.dns_port = 15054;
        self.features.push(DNS_FEATURE);
        self
    }

    /// Advertises the pipe for `tcp` access logs, using the fields of both Kuma 2.4 and 2.13.
    pub(crate) fn with_access_log_pipe(mut self, path: String) -> Self {
        self.access_log_socket_path = path;
        self.features.push(ACCESS_LOG_PIPE_FEATURE);
        self
    }
}

/// What to do after a bootstrap response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapOutcome {
    /// Start Envoy with this YAML bootstrap.
    Start(Vec<u8>),
    /// Retry after a temporary failure.
    Retry(String),
    /// Stop after a permanent failure.
    GiveUp(String),
}

#[derive(Deserialize)]
struct BootstrapResponse {
    bootstrap: String,
}

/// Classifies a bootstrap response (control-plane-api §11.4).
pub(crate) fn classify(status: u16, body: &[u8]) -> BootstrapOutcome {
    let text: String = String::from_utf8_lossy(body)
        .trim()
        .chars()
        .take(2_000)
        .collect();
    match status {
        200 => match decode(body) {
            Ok(bootstrap) => BootstrapOutcome::Start(bootstrap),
            Err(reason) => BootstrapOutcome::GiveUp(format!(
                "invalid bootstrap response ({reason}); --cp-address must be a zone's xDS port (5678)"
            )),
        },
        404 if text.is_empty() => BootstrapOutcome::Retry(
            "404: the zone does not know this proxy or its mesh yet; it may still be syncing from the global control plane".to_owned(),
        ),
        // A zone that is starting or electing a leader answers 503 in the format of the REST API.
        400..500 if text == PAGE_NOT_FOUND || text.contains("/std-errors") => BootstrapOutcome::GiveUp(
            "this is a REST API; --cp-address must be a zone's xDS port (5678)".to_owned(),
        ),
        400 | 401 | 403 | 404 | 422 => BootstrapOutcome::GiveUp(if text.is_empty() {
            "no reason given".to_owned()
        } else {
            with_token_flag_hint(&text, "--dataplane-token-file")
        }),
        _ if text.is_empty() => BootstrapOutcome::Retry(format!("HTTP status {status}")),
        _ => BootstrapOutcome::Retry(format!("HTTP status {status}: {text}")),
    }
}

fn decode(body: &[u8]) -> Result<Vec<u8>, String> {
    let response: BootstrapResponse =
        serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let bootstrap = STANDARD
        .decode(response.bootstrap)
        .map_err(|error| error.to_string())?;
    if bootstrap.is_empty() {
        return Err("the bootstrap is empty".to_owned());
    }
    Ok(bootstrap)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_classified_like_kuma_dp() {
        assert_eq!(
            classify(
                200,
                br#"{"bootstrap":"YTogMQo=","kumaSidecarConfiguration":{}}"#
            ),
            BootstrapOutcome::Start(b"a: 1\n".to_vec())
        );
        for (status, body) in [
            (404, ""),
            (500, ""),
            (503, "no"),
            (503, r#"{"type": "/std-errors", "status": 503}"#),
            (429, ""),
        ] {
            assert!(
                matches!(
                    classify(status, body.as_bytes()),
                    BootstrapOutcome::Retry(_)
                ),
                "{status}"
            );
        }
        for (status, body) in [
            (404, "404: Page Not Found"),
            (401, r#"{"type": "/std-errors", "status": 401}"#),
            (422, "mesh: no"),
            (400, ""),
            (404, "gone"),
            (401, ""),
            (403, ""),
            (200, "{}"),
        ] {
            assert!(
                matches!(
                    classify(status, body.as_bytes()),
                    BootstrapOutcome::GiveUp(_)
                ),
                "{status}"
            );
        }
    }

    fn envoy() -> EnvoyVersion {
        EnvoyVersion {
            version: "1.40.0".to_owned(),
            build: "x/1.40.0/Clean/RELEASE/BoringSSL".to_owned(),
        }
    }

    #[test]
    fn access_log_pipe_is_advertised_with_path() {
        let request = ProxyRequest::new("default", "gw-1", &envoy());
        let document = serde_json::to_value(&request).unwrap();
        assert!(document.get("accessLogSocketPath").is_none());
        let document =
            serde_json::to_value(request.with_access_log_pipe("/w/al.sock".to_owned())).unwrap();
        assert_eq!(document["accessLogSocketPath"], "/w/al.sock");
        let features = document["features"].as_array().unwrap();
        assert!(
            features.contains(&ACCESS_LOG_PIPE_FEATURE.into()),
            "{features:?}"
        );
    }

    #[test]
    fn with_dns_sets_port_and_feature() {
        let request = ProxyRequest::new("default", "app-1", &envoy());
        let document = |request: &ProxyRequest| serde_json::to_value(request).unwrap();
        assert_eq!(document(&request)["dnsPort"], 0);
        let document = document(&request.with_dns());
        assert_eq!(document["dnsPort"], 15054);
        let features = document["features"].as_array().unwrap();
        assert!(features.contains(&DNS_FEATURE.into()), "{features:?}");
    }

    #[test]
    fn request_matches_kuma_format() {
        let request = ProxyRequest {
            operating_system: "linux",
            ..ProxyRequest::new("default", "gw-1", &envoy())
        };
        let mut document = serde_json::to_value(request).unwrap();
        document["version"]["kumaDp"]["version"] = "VERSION".into();
        insta::assert_snapshot!(serde_json::to_string_pretty(&document).unwrap());
    }
}
