//! The documents of `POST /bootstrap`, and what its answers mean (control-plane-api §11.2-§11.4).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_api_types::messages::NO_PAGE;

use torii_client::with_flag;

use super::{EnvoyVersion, ProxyType};

/// Features that we announce (control-plane-api §11.7): what our Envoy and this program can do.
const FEATURES: [&str; 2] = ["feature-delta-grpc", "torii-tunnels"];
/// Announced where this program answers questions for names, of which the zone hands it a table (names §2).
const NAMES: &str = "feature-embedded-dns";
/// Announced with a pipe for access logs.
const ACCESS_LOG_PIPE: &str = "feature-tcp-accesslog-via-named-pipe";

/// The proxy, as it describes itself.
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

/// Versions of the two programs.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Versions {
    kuma_dp: ProgramVersion,
    envoy: EnvoyBuild,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ProgramVersion {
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
    /// Versions of this program and of that Envoy.
    pub(crate) fn with(envoy: &EnvoyVersion) -> Self {
        Self {
            kuma_dp: ProgramVersion {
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

/// Limits of the proxy's machine.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResourceLimits {
    /// Memory that Envoy may use, in bytes; 0: unlimited.
    pub(crate) max_heap_size_bytes: u64,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MetricsFiles {
    cert_path: String,
    key_path: String,
}

impl ProxyRequest {
    /// A request for a data plane proxy, with everything that is always the same.
    pub(crate) fn new(mesh: &str, name: &str, envoy: &EnvoyVersion) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
            proxy_type: ProxyType::Dataplane.word(),
            dataplane_token: String::new(),
            dataplane_token_path: String::new(),
            dataplane_resource: String::new(),
            version: Versions::with(envoy),
            ca_cert: String::new(),
            dynamic_metadata: BTreeMap::new(),
            // No question comes to Envoy.
            dns_port: 0,
            // No readiness reporter runs beside Envoy.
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

    /// The same, by which a zone tells this process from another one of the proxy's name, and people find it.
    pub(crate) fn of_this_process(mut self) -> Self {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let this = format!(
            "process {} on {}, started {:.3}",
            std::process::id(),
            host.trim(),
            Timestamp::now()
        );
        self.dynamic_metadata
            .insert("torii.process".to_owned(), this);
        self
    }

    /// The same request of a proxy that answers questions for names. The port is Kuma's word for "names are wanted".
    pub(crate) fn with_names(mut self) -> Self {
        self.dns_port = 15054;
        self.features.push(NAMES);
        self
    }

    /// The same request of a proxy that reads the lines of Envoy's access log for `tcp` backends from this pipe: as both
    /// 2.4 and 2.13 say it.
    pub(crate) fn with_access_log_pipe(mut self, path: String) -> Self {
        self.access_log_socket_path = path;
        self.features.push(ACCESS_LOG_PIPE);
        self
    }
}

/// Meaning of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapOutcome {
    /// Envoy's bootstrap, as YAML.
    Start(Vec<u8>),
    /// Not yet, for this reason.
    Retry(String),
    /// Never, for this reason.
    GiveUp(String),
}

#[derive(Deserialize)]
struct Reply {
    bootstrap: String,
}

/// Decides what an answer means (control-plane-api §11.4).
pub(crate) fn judge(status: u16, body: &[u8]) -> BootstrapOutcome {
    let text: String = String::from_utf8_lossy(body)
        .trim()
        .chars()
        .take(2_000)
        .collect();
    match status {
        200 => match decode(body) {
            Ok(bootstrap) => BootstrapOutcome::Start(bootstrap),
            Err(reason) => BootstrapOutcome::GiveUp(format!(
                "it gives no bootstrap ({reason}): --cp-address must be a zone's port for proxies, 5678"
            )),
        },
        404 if text.is_empty() => BootstrapOutcome::Retry(
            "404: it does not know this proxy or its mesh yet; it may still be waiting for its global".to_owned(),
        ),
        _ if text == NO_PAGE || text.contains("/std-errors") => BootstrapOutcome::GiveUp(
            "this is a REST API: --cp-address must be a zone's port for proxies, 5678".to_owned(),
        ),
        400 | 401 | 403 | 404 | 422 => BootstrapOutcome::GiveUp(if text.is_empty() {
            "it gives no reason".to_owned()
        } else {
            with_flag(&text, "--dataplane-token-file")
        }),
        _ if text.is_empty() => BootstrapOutcome::Retry(format!("HTTP status {status}")),
        _ => BootstrapOutcome::Retry(format!("HTTP status {status}: {text}")),
    }
}

fn decode(body: &[u8]) -> Result<Vec<u8>, String> {
    let reply: Reply = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let bootstrap = STANDARD
        .decode(reply.bootstrap)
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
    fn answers_mean_what_kuma_dp_makes_of_them() {
        assert_eq!(
            judge(
                200,
                br#"{"bootstrap":"YTogMQo=","kumaSidecarConfiguration":{}}"#
            ),
            BootstrapOutcome::Start(b"a: 1\n".to_vec())
        );
        for (status, body) in [(404, ""), (500, ""), (503, "no"), (429, "")] {
            assert!(
                matches!(judge(status, body.as_bytes()), BootstrapOutcome::Retry(_)),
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
                matches!(judge(status, body.as_bytes()), BootstrapOutcome::GiveUp(_)),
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
    fn a_pipe_for_access_logs_is_announced_with_its_path() {
        let request = ProxyRequest::new("default", "gw-1", &envoy());
        let document = serde_json::to_value(&request).unwrap();
        assert!(document.get("accessLogSocketPath").is_none());
        let document =
            serde_json::to_value(request.with_access_log_pipe("/w/al.sock".to_owned())).unwrap();
        assert_eq!(document["accessLogSocketPath"], "/w/al.sock");
        let features = document["features"].as_array().unwrap();
        assert!(features.contains(&ACCESS_LOG_PIPE.into()), "{features:?}");
    }

    #[test]
    fn names_are_wanted_where_questions_are_answered() {
        let request = ProxyRequest::new("default", "app-1", &envoy());
        let document = |request: &ProxyRequest| serde_json::to_value(request).unwrap();
        assert_eq!(document(&request)["dnsPort"], 0);
        let document = document(&request.with_names());
        assert_eq!(document["dnsPort"], 15054);
        let features = document["features"].as_array().unwrap();
        assert!(features.contains(&NAMES.into()), "{features:?}");
    }

    #[test]
    fn the_request_has_the_fields_of_the_reference() {
        let request = ProxyRequest {
            operating_system: "linux",
            ..ProxyRequest::new("default", "gw-1", &envoy())
        };
        let mut document = serde_json::to_value(request).unwrap();
        document["version"]["kumaDp"]["version"] = "VERSION".into();
        insta::assert_snapshot!(serde_json::to_string_pretty(&document).unwrap());
    }
}
