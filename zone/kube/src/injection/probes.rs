//! The node asks applications whether they serve, without a certificate of the mesh: their proxies would refuse it. So it asks
//! `torii dp run`, which asks them.

use serde_json::{Value, json};

use crate::proxy::READINESS_PORT;

/// Places in a container of its probes and lifecycle hooks, by which the node asks it.
const PLACES: [&str; 5] = [
    "/livenessProbe",
    "/readinessProbe",
    "/startupProbe",
    "/lifecycle/postStart",
    "/lifecycle/preStop",
];

/// Probes that are led past the proxy, and warnings about those that go through it all the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RewrittenProbes {
    /// `PORT/PATH` of each question; `PORT` when a connection is the answer.
    pub(super) allowed: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Leads the node's questions to containers past their proxy. Those of a pod are in two lists.
pub(super) fn lead(lists: [&mut Value; 2]) -> RewrittenProbes {
    let mut led = RewrittenProbes::default();
    let containers = lists.into_iter().filter_map(Value::as_array_mut).flatten();
    for container in containers {
        let (name, ports) = (container["name"].clone(), container["ports"].clone());
        for place in PLACES {
            let Some(probe) = container.pointer_mut(place) else {
                continue;
            };
            let port = |asked: &Value| match asked.as_str() {
                None => asked.as_u64(),
                Some(name) => {
                    let mut ports = ports.as_array().into_iter().flatten();
                    ports.find(|port| port["name"] == name)?["containerPort"].as_u64()
                }
            };
            let (asked, connected) = (&probe["httpGet"], &probe["tcpSocket"]);
            let is_plain = asked["host"].is_null() && asked["scheme"] != "HTTPS";
            let allowed = if let Some(port) = port(&asked["port"]).filter(|_| is_plain) {
                let path = asked["path"].as_str().unwrap_or("/");
                let slash = if path.starts_with('/') { "" } else { "/" };
                Some(format!("{port}{slash}{path}"))
            } else {
                // The proxy takes every connection, whether somebody listens behind it or not.
                let port = port(&connected["port"]).filter(|_| connected["host"].is_null());
                port.map(|port| port.to_string())
            };
            if let Some(allowed) = allowed {
                if let Some(probe) = probe.as_object_mut() {
                    probe.remove("tcpSocket");
                }
                probe["httpGet"]["path"] = format!("/{allowed}").into();
                probe["httpGet"]["port"] = json!(READINESS_PORT);
                if !led.allowed.contains(&allowed) {
                    led.allowed.push(allowed);
                }
            } else if !probe["grpc"].is_null() || asked["scheme"] == "HTTPS" {
                let what = place.rsplit('/').next().unwrap_or_default();
                led.warnings.push(format!(
                    "{what} of container {name} goes through the proxy: in a mesh with mTLS it fails; ask by httpGet without TLS, or by exec"
                ));
            }
        }
    }
    led
}
