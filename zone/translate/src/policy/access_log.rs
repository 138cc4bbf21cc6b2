//! Decides the access logs of a proxy. Neither kind overrides the other: the log of the TrafficLog is
//! followed by those of the MeshAccessLogs. A TrafficLog does not apply to a sidecar's inbounds or to
//! its passthrough traffic.

pub mod legacy;
pub mod mesh;

use torii_index::MeshSettings;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::LoggingBackend;
use torii_resource::ResourceKey;
use torii_resource::kinds::{Mesh, TrafficLog};
use torii_resource::tags::SERVICE;
use torii_resource::targetref::{Destination, MatchedPolicies};

use crate::outbound::{ServedOutbound, TargetRule};
use crate::policy::telemetry::TelemetryProxy;
use crate::upstream::policies::SidecarPolicies;

use legacy::LogOrigin;

/// Returns the logs of a sidecar's outbound. `http_rules` is `None` for TCP traffic.
pub fn for_outbound(
    proxy: &TelemetryProxy<'_>,
    settings: &MeshSettings,
    policies: SidecarPolicies<'_>,
    outbound: ServedOutbound<'_>,
    http_rules: Option<&[TargetRule]>,
    report: &mut Diagnostics,
) -> Vec<ir::AccessLog> {
    let backend = policies
        .select::<TrafficLog>(outbound.service)
        .and_then(|log| legacy::backend(&log.spec, settings));
    let first = backend.and_then(|backend| {
        let services = policies.proxy.iter().filter_map(|tags| tags.get(SERVICE));
        let origin = LogOrigin {
            service: services.min().map_or("", String::as_str),
            ..origin(proxy, outbound.service, "OUTBOUND")
        };
        let log = if http_rules.is_some() {
            legacy::http(backend, &origin)
        } else {
            legacy::tcp(backend, &origin)
        };
        usable(proxy, backend, log, "all outbounds", report)
    });
    let client = policies.client;
    let destination = client.upstreams.destination(outbound.tags);
    let others = mesh::outbound(
        proxy,
        &client.matched,
        destination,
        outbound.service,
        http_rules,
        report,
    );
    first.into_iter().chain(others).collect()
}

/// Returns the HTTP log and the TCP log of the backend of a gateway's TrafficLog. Each filter chain
/// has one of them, followed by [its own logs](for_gateway_chain).
pub(crate) fn for_gateway(
    proxy: &TelemetryProxy<'_>,
    backend: &LoggingBackend,
    report: &mut Diagnostics,
) -> Option<(ir::AccessLog, ir::AccessLog)> {
    let origin = origin(proxy, "*", "INBOUND");
    let logs =
        legacy::http(backend, &origin).and_then(|http| Ok((http, legacy::tcp(backend, &origin)?)));
    usable(proxy, backend, logs, "all listeners", report)
}

/// Returns the logs of the MeshAccessLogs that select a gateway's filter chain. Both their outbound
/// and their inbound items apply.
pub(crate) fn for_gateway_chain(
    proxy: &TelemetryProxy<'_>,
    matched: &MatchedPolicies,
    is_http: bool,
    report: &mut Diagnostics,
) -> Vec<ir::AccessLog> {
    let http_rules = is_http.then_some(&[][..]);
    let mut logs = mesh::outbound(proxy, matched, Destination::Any, "*", http_rules, report);
    logs.extend(mesh::inbound(proxy, matched, is_http, report));
    logs
}

fn origin<'a>(
    proxy: &TelemetryProxy<'a>,
    destination: &'a str,
    direction: &'a str,
) -> LogOrigin<'a> {
    LogOrigin {
        mesh: proxy.mesh,
        service: proxy.service,
        address: proxy.address,
        destination,
        direction,
        pipe: proxy.host.log_pipe,
    }
}

/// Returns what a TrafficLog's backend was translated into, or reports that the backend is invalid
/// or points to the proxy itself.
fn usable<T>(
    proxy: &TelemetryProxy<'_>,
    backend: &LoggingBackend,
    translated: Result<T, String>,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<T> {
    let reason = match translated {
        _ if legacy::points_to_proxy(backend, &proxy.local_addresses) => legacy::loop_error(),
        Ok(logs) => return Some(logs),
        Err(reason) => reason,
    };
    let location = DiagnosticLocation {
        xds_name,
        resource: &ResourceKey::of::<Mesh>("", proxy.mesh),
    };
    report.error(
        location,
        format!("logging.backends[{}]", backend.name),
        reason,
    );
    None
}
