//! Rewrites kubelet probes to go through `torii dp run`, which forwards them to the application.
//!
//! The kubelet has no mesh certificate, so a sidecar that requires mTLS would reject its probes.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::probe_path::request_target;
use crate::proxy::READINESS_PORT;

/// Maximum length of a forwarded probe, which is well below the agent's limit for a request target.
const MAX_PROBE_BYTES: usize = 8 << 10;
/// JSON pointers to a container's probes and lifecycle hooks.
const PROBE_POINTERS: [&str; 5] = [
    "/livenessProbe",
    "/readinessProbe",
    "/startupProbe",
    "/lifecycle/postStart",
    "/lifecycle/preStop",
];

/// Rewritten probes, and warnings about probes that still go through the sidecar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RewrittenProbes {
    /// The `--application-probe` value of each rewritten probe.
    pub(super) allowed: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Rewrites the probes in a pod's `containers` and `initContainers` to bypass the sidecar.
pub(super) fn rewrite_probes(lists: [&mut Value; 2]) -> RewrittenProbes {
    let mut rewritten = RewrittenProbes::default();
    let containers = lists.into_iter().filter_map(Value::as_array_mut).flatten();
    for container in containers {
        let name = container["name"].clone();
        let ports = container["ports"].clone();
        for pointer in PROBE_POINTERS {
            let Some(probe) = container.pointer_mut(pointer) else {
                continue;
            };
            match forwarded_probe(probe, &ports) {
                Ok(None) => {}
                Ok(Some(allowed)) => {
                    if let Some(probe) = probe.as_object_mut() {
                        probe.retain(|field, _| field != "tcpSocket" && field != "grpc");
                    }
                    let http_get = &mut probe["httpGet"];
                    http_get["path"] = format!("/{allowed}").into();
                    http_get["port"] = json!(READINESS_PORT);
                    if let Some(scheme) = http_get.get_mut("scheme") {
                        *scheme = "HTTP".into();
                    }
                    if !rewritten.allowed.contains(&allowed) {
                        rewritten.allowed.push(allowed);
                    }
                }
                Err(cause) => {
                    let field = pointer.rsplit('/').next().unwrap_or_default();
                    rewritten.warnings.push(format!(
                        "{field} of container {name} goes through the sidecar and fails in a mesh with mTLS, because {cause}. Change that, or use exec"
                    ));
                }
            }
        }
    }
    rewritten
}

/// Returns the `--application-probe` value for a probe, or `None` if it does not connect to a port
/// of the pod. `ports` are the container's ports.
///
/// # Errors
/// Returns the reason why `torii dp run` cannot forward the probe.
fn forwarded_probe(probe: &Value, ports: &Value) -> Result<Option<String>, &'static str> {
    let port = |action: &Value| {
        let mut ports = ports.as_array().into_iter().flatten();
        let number = match action["port"].as_str() {
            None => &action["port"],
            Some(name) => &ports.find(|port| port["name"] == name)?["containerPort"],
        };
        if !action["host"].is_null() {
            return None;
        }
        number.as_u64()
    };
    let http_get = &probe["httpGet"];
    let grpc = &probe["grpc"];
    let forwarded = if let Some(port) = port(http_get) {
        if http_get["protocol"] == "HTTP2" {
            return Err("it uses HTTP/2");
        }
        let is_tls = http_get["scheme"] == "HTTPS";
        let prefix = if is_tls { "https/" } else { "" };
        let target = request_target(http_get["path"].as_str().unwrap_or_default());
        format!("{prefix}{port}{target}")
    } else if let Some(port) = port(grpc) {
        if grpc["mode"] == "TLS" {
            return Err("it uses gRPC over TLS");
        }
        let service = grpc["service"].as_str().unwrap_or_default();
        let service = utf8_percent_encode(service, NON_ALPHANUMERIC);
        format!("grpc/{port}/{service}")
    } else if let Some(port) = port(&probe["tcpSocket"]) {
        // TCP probes need a rewrite too, because the sidecar accepts connections even if the
        // application is not listening.
        port.to_string()
    } else {
        return Ok(None);
    };
    if forwarded.len() > MAX_PROBE_BYTES {
        return Err("its path or service name is too long");
    }
    Ok(Some(forwarded))
}

/// Leaves the probes unchanged, as `kuma.io/virtual-probes: disabled` requests, and warns if any of
/// them goes through the sidecar.
pub(super) fn keep_probes(lists: [&Value; 2]) -> RewrittenProbes {
    let has_probes =
        rewrite_probes(lists.map(Value::clone).each_mut()) != RewrittenProbes::default();
    let warning = "kuma.io/virtual-probes is disabled, so probes go through the sidecar and fail in a mesh with STRICT mTLS. \
        Remove the annotation, or list their ports in traffic.kuma.io/exclude-inbound-ports";
    RewrittenProbes {
        allowed: Vec::new(),
        warnings: has_probes.then(|| warning.to_owned()).into_iter().collect(),
    }
}
