//! Translates Timeout and MeshTimeout.

pub mod legacy;
pub(crate) mod mesh;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Sourced};
use torii_mesh::Protocol;
use torii_resource::Kind as _;
use torii_resource::kinds::Timeout;

use legacy::Timeouts;

/// Warns if a policy allows a request more time than it may be idle. A backend that is still
/// working on its response looks idle, so the longer timeout would not help it.
pub(crate) fn report_shorter_idle_timeout(
    traffic: &ir::TrafficPolicy,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    let (Some(request), Some(idle)) = (&traffic.request_timeout, &traffic.stream_idle_timeout)
    else {
        return;
    };
    let is_shorter = idle
        .value
        .nonzero()
        .is_some_and(|idle| idle < request.value);
    let source = request.source.as_ref();
    let Some(source) = source.filter(|_| is_shorter && !repeats_default(request)) else {
        return;
    };
    let origin = match &idle.source {
        Some(source) => format!("set by {}", source.resource),
        None => "the default".to_owned(),
    };
    let location = DiagnosticLocation {
        xds_name,
        resource: &source.resource.key(),
    };
    let reason = format!(
        "exceeds the stream idle timeout of {} ({origin}), so a request fails if its backend sends nothing for that long: set http.streamIdleTimeout to at least {}",
        idle.value, request.value
    );
    report.note(location, &*source.field, reason);
}

/// Returns whether a Timeout has the default request timeout, as the one of every new mesh does.
fn repeats_default(request: &Sourced<Duration>) -> bool {
    let source = request.source.as_ref();
    source.is_some_and(|source| source.resource.kind == Timeout::DESCRIPTOR.name)
        && request.value == Timeouts::for_gateway(&[], Protocol::Http).request.value
}
