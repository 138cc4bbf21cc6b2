//! Translates the policies of a proxy into the ports that Prometheus scrapes (targetref §4.9).

use serde_json::json;
use torii_ir::name::METRICS_PREFIX;
use torii_ir::{Diagnostics, MetricsListener, ResourceRef, Source};
use torii_resource::ignored_fields;
use torii_resource::kinds::MeshMetric;
use torii_resource::kinds::mesh_metric::{MetricBackendType, MetricPrometheus, MetricTlsMode};
use torii_resource::targetref::MatchedPolicies;

use crate::policy::telemetry::{TelemetryProxy, report_error, report_note};

/// Returns a listener for each Prometheus backend that can be served, and reports the others.
/// `inbound_ports` are the ports of a sidecar's inbounds.
pub fn listeners(
    proxy: &TelemetryProxy<'_>,
    matched: &MatchedPolicies,
    inbound_ports: &[u32],
    report: &mut Diagnostics,
) -> Vec<MetricsListener> {
    let Some(merged) = matched.proxy::<MeshMetric>() else {
        return Vec::new();
    };
    for layer in merged.layers() {
        let document = json!({"spec": {"default": layer.item.default}});
        for warning in ignored_fields::find(layer.policy.kind, &document) {
            let source = ResourceRef::from(&**layer.policy).field(warning.field);
            report_note(&source, &warning.reason, report);
        }
    }
    let list = Source::from(merged.origin("backends"));
    let mut listeners: Vec<MetricsListener> = Vec::new();
    for (index, backend) in merged.conf.backends.iter().enumerate() {
        if backend.backend_type != MetricBackendType::Prometheus {
            continue;
        }
        let source = list.resource.field(format!("{}[{index}]", list.field));
        let include_unused = merged.conf.sidecar.include_unused;
        let prometheus = backend.prometheus.as_ref().ok_or("prometheus is missing");
        let new = prometheus.and_then(|backend| listener(proxy, &source, backend, include_unused));
        add(proxy, &source, new, inbound_ports, &mut listeners, report);
    }
    listeners
}

/// Adds the port of a ClientTrafficPolicy to those of a gateway's MeshMetrics.
pub(crate) fn add_port(
    proxy: &TelemetryProxy<'_>,
    source: &Source,
    port: u32,
    listeners: &mut Vec<MetricsListener>,
    report: &mut Diagnostics,
) {
    let backend = MetricPrometheus {
        client_id: Some(format!("port-{port}")),
        port,
        path: "/metrics".to_owned(),
        tls: None,
    };
    let new = listener(proxy, source, &backend, false);
    add(proxy, source, new, &[], listeners, report);
}

/// Adds a listener, or reports why it cannot be served.
fn add(
    proxy: &TelemetryProxy<'_>,
    source: &Source,
    new: Result<MetricsListener, &str>,
    inbound_ports: &[u32],
    listeners: &mut Vec<MetricsListener>,
    report: &mut Diagnostics,
) {
    let is_taken = |port| {
        inbound_ports.contains(&port)
            || proxy.local_addresses.is_own_listener(proxy.address, port)
            || listeners.iter().any(|other| other.port == port)
    };
    let reason = match new {
        Ok(new) if is_taken(new.port) => {
            "the proxy already listens on this port: choose another one"
        }
        Ok(new) if listeners.iter().any(|other| other.name == new.name) => {
            "another backend has the same clientId: give each one its own"
        }
        Ok(new) => return listeners.push(new),
        Err(reason) => reason,
    };
    report_error(source, format!("is not served: {reason}"), report);
}

fn listener(
    proxy: &TelemetryProxy<'_>,
    source: &Source,
    backend: &MetricPrometheus,
    include_unused: bool,
) -> Result<MetricsListener, &'static str> {
    let agent = proxy.host.agent;
    if !(1..=65_535).contains(&backend.port) || !backend.has_valid_path() {
        return Err(
            "the port must be from 1 to 65535, and the path must start with / and have no query",
        );
    }
    // Kuma serves plaintext if it cannot use TLS.
    let tls = match backend.tls.map(|tls| tls.mode).unwrap_or_default() {
        MetricTlsMode::Disabled => None,
        MetricTlsMode::ProvidedTls => Some(agent.certificate.clone().ok_or(
            "ProvidedTLS needs a certificate: start the proxy with KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH and KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH",
        )?),
        MetricTlsMode::ActiveMtlsBackend => {
            return Err("ActiveMTLSBackend is not supported: use ProvidedTLS, or Disabled for the plaintext that Kuma serves in this mode");
        }
    };
    let client = backend.client_id.as_deref().unwrap_or("default-backend");
    Ok(MetricsListener {
        source: source.clone(),
        name: format!("{METRICS_PREFIX}prometheus:{client}"),
        address: proxy.address.parse().map_err(|_| "the Dataplane's address is not an IP address")?,
        port: backend.port,
        path: backend.path.clone(),
        include_unused,
        tls,
        admin: agent.admin.clone().ok_or(
            "the proxy reports no Envoy admin interface: upgrade torii dp run, or give kuma-dp an admin port",
        )?,
    })
}
