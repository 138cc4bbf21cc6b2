//! Rewrites kubelet probes to go through `torii dp run`, which forwards them to the application.
//!
//! The kubelet has no mesh certificate, so a sidecar that requires mTLS would reject its probes.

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

/// Rewritten probes, and warnings about probes that still go through the sidecar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RewrittenProbes {
    /// `PORT/PATH` of each HTTP probe, or `PORT` for a TCP probe.
    pub(super) allowed: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Rewrites the probes in a pod's `containers` and `initContainers` to bypass the sidecar.
pub(super) fn rewrite_probes(lists: [&mut Value; 2]) -> RewrittenProbes {
    let mut rewritten = RewrittenProbes::default();
    let containers = lists.into_iter().filter_map(Value::as_array_mut).flatten();
    for container in containers {
        let (name, ports) = (container["name"].clone(), container["ports"].clone());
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
            let is_plain = http_get["host"].is_null() && http_get["scheme"] != "HTTPS";
            let allowed = if let Some(port) = port(&http_get["port"]).filter(|_| is_plain) {
                let path = http_get["path"].as_str().unwrap_or("/");
                let slash = if path.starts_with('/') { "" } else { "/" };
                Some(format!("{port}{slash}{path}"))
            } else {
                // TCP probes need a rewrite too, because the sidecar accepts connections even if
                // the application is not listening.
                let port = port(&tcp_socket["port"]).filter(|_| tcp_socket["host"].is_null());
                port.map(|port| port.to_string())
            };
            if let Some(allowed) = allowed {
                if let Some(probe) = probe.as_object_mut() {
                    probe.remove("tcpSocket");
                }
                probe["httpGet"]["path"] = format!("/{allowed}").into();
                probe["httpGet"]["port"] = json!(READINESS_PORT);
                if !rewritten.allowed.contains(&allowed) {
                    rewritten.allowed.push(allowed);
                }
            } else if !probe["grpc"].is_null() || http_get["scheme"] == "HTTPS" {
                let field = pointer.rsplit('/').next().unwrap_or_default();
                rewritten.warnings.push(format!(
                    "{field} of container {name} goes through the sidecar and fails in a mesh with mTLS. Use httpGet without TLS, or exec"
                ));
            }
        }
    }
    rewritten
}
