//! Rewrites kubelet probes to go through `torii dp run`, which forwards them to the application.
//!
//! The kubelet has no mesh certificate, so a sidecar that requires mTLS would reject its probes.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::proxy::READINESS_PORT;

/// JSON pointers to a container's probes and lifecycle hooks.
const PROBE_POINTERS: [&str; 5] = [
    "/livenessProbe",
    "/readinessProbe",
    "/startupProbe",
    "/lifecycle/postStart",
    "/lifecycle/preStop",
];

/// Rewritten probes, and warnings about probes that go through the sidecar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RewrittenProbes {
    /// The value of `--application-probe` for each probe.
    pub(super) allowed: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Rewrites the probes in a pod's `containers` and `initContainers` to bypass the sidecar.
pub(super) fn rewrite_probes(lists: [&mut Value; 2]) -> RewrittenProbes {
    let mut rewritten = RewrittenProbes::default();
    let containers = lists.into_iter().filter_map(Value::as_array_mut).flatten();
    for container in containers {
        let ports = container["ports"].clone();
        for pointer in PROBE_POINTERS {
            let Some(probe) = container.pointer_mut(pointer) else {
                continue;
            };
            let port = |port_ref: &Value| match port_ref.as_str() {
                None => port_ref.as_u64(),
                Some(name) => {
                    let mut ports = ports.as_array().into_iter().flatten();
                    ports.find(|port| port["name"] == name)?["containerPort"].as_u64()
                }
            };
            let (http_get, tcp_socket) = (&probe["httpGet"], &probe["tcpSocket"]);
            let scheme = if http_get["scheme"] == "HTTPS" {
                "https/"
            } else {
                ""
            };
            let allowed = if let Some(port) =
                port(&http_get["port"]).filter(|_| http_get["host"].is_null())
            {
                let path = http_get["path"].as_str().unwrap_or("/");
                let slash = if path.starts_with('/') { "" } else { "/" };
                Some(format!("{scheme}{port}{slash}{path}"))
            } else if let Some(port) = port(&probe["grpc"]["port"]) {
                let service = probe["grpc"]["service"].as_str().unwrap_or_default();
                Some(format!(
                    "grpc/{port}/{}",
                    utf8_percent_encode(service, NON_ALPHANUMERIC)
                ))
            } else {
                // TCP probes need a rewrite too, because the sidecar accepts connections even if
                // the application is not listening.
                let port = port(&tcp_socket["port"]).filter(|_| tcp_socket["host"].is_null());
                port.map(|port| port.to_string())
            };
            if let Some(allowed) = allowed {
                if let Some(probe) = probe.as_object_mut() {
                    probe.remove("tcpSocket");
                    probe.remove("grpc");
                }
                if !scheme.is_empty() {
                    probe["httpGet"]["scheme"] = "HTTP".into();
                }
                probe["httpGet"]["path"] = format!("/{allowed}").into();
                probe["httpGet"]["port"] = json!(READINESS_PORT);
                if !rewritten.allowed.contains(&allowed) {
                    rewritten.allowed.push(allowed);
                }
            }
        }
    }
    rewritten
}

/// Leaves the probes unchanged, as `kuma.io/virtual-probes: disabled` requests, and warns if any of
/// them goes through the sidecar.
pub(super) fn keep_probes(lists: [&Value; 2]) -> RewrittenProbes {
    let has_probes = !rewrite_probes(lists.map(Value::clone).each_mut())
        .allowed
        .is_empty();
    let warning = "kuma.io/virtual-probes is disabled, so probes go through the sidecar and fail in a mesh with STRICT mTLS. \
        Remove the annotation, or list their ports in traffic.kuma.io/exclude-inbound-ports";
    RewrittenProbes {
        allowed: Vec::new(),
        warnings: Vec::from_iter(has_probes.then(|| warning.to_owned())),
    }
}
