//! Decides the tracing of a proxy. A MeshTrace with a usable backend replaces the TrafficTrace
//! (targetref §2.9). The problems of both are reported.

pub mod legacy;
pub mod mesh;

use torii_index::SidecarView;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::ResourceKey;
use torii_resource::kinds::Mesh;
use torii_resource::targetref::MatchedPolicies;

use crate::policy::telemetry::TelemetryProxy;

use legacy::Tracer;
use mesh::ProxyTracing;

/// The tracing of a sidecar's HTTP listeners.
#[derive(Clone, Debug)]
pub struct SidecarTracing<'a> {
    mesh: Option<ProxyTracing>,
    legacy: Option<Tracer<'a>>,
}

impl<'a> SidecarTracing<'a> {
    /// Selects the policies of a sidecar, and reports the problems of its MeshTraces.
    pub fn new(
        view: &'a SidecarView,
        proxy: &TelemetryProxy<'_>,
        report: &mut Diagnostics,
    ) -> Self {
        Self {
            mesh: ProxyTracing::new(proxy, &view.matched, report),
            legacy: Tracer::for_sidecar(view),
        }
    }

    /// Returns the settings of an inbound of `service`.
    pub fn for_inbound(&self, service: &str) -> Option<ir::Tracing> {
        self.settings(service, "INBOUND")
    }

    /// Returns the settings of the outbound from the proxy's `service` to `destination`.
    pub fn for_outbound(&self, service: &str, destination: &str) -> Option<ir::Tracing> {
        self.settings(service, &format!("OUTBOUND_{destination}"))
    }

    /// Returns the collectors that the settings may refer to, and reports an unusable backend of the
    /// TrafficTrace.
    pub fn collectors(&self, report: &mut Diagnostics) -> Vec<ir::Collector> {
        let legacy = self.legacy.and_then(|tracer| tracer.collector(report));
        let mesh = self.mesh.as_ref().map(|tracing| tracing.collector.clone());
        legacy.into_iter().chain(mesh).collect()
    }

    fn settings(&self, service: &str, direction: &str) -> Option<ir::Tracing> {
        match &self.mesh {
            Some(tracing) => Some(tracing.for_sidecar(direction)),
            None => self.legacy?.settings(service, direction),
        }
    }
}

/// Returns the tracing of a gateway's proxy, and its collector if that is a MeshTrace's. `backend` is
/// that of the gateway's TrafficTrace, whose [collector](legacy::collector) all proxies share.
pub(crate) fn for_gateway(
    proxy: &TelemetryProxy<'_>,
    matched: &MatchedPolicies,
    backend: Option<&TracingBackend>,
    report: &mut Diagnostics,
) -> (Option<ir::Tracing>, Option<ir::Collector>) {
    let legacy = backend.and_then(|backend| legacy_for_gateway(proxy, backend, report));
    match ProxyTracing::new(proxy, matched, report) {
        Some(tracing) => (Some(tracing.for_gateway()), Some(tracing.collector)),
        None => (legacy, None),
    }
}

fn legacy_for_gateway(
    proxy: &TelemetryProxy<'_>,
    backend: &TracingBackend,
    report: &mut Diagnostics,
) -> Option<ir::Tracing> {
    if legacy::points_to_proxy(backend, &proxy.local_addresses) {
        let location = DiagnosticLocation {
            xds_name: "all listeners",
            resource: &ResourceKey::of::<Mesh>("", proxy.mesh),
        };
        let field = format!("tracing.backends[{}]", backend.name);
        report.error(location, field, legacy::loop_error());
        return None;
    }
    // The group's translation reports an invalid backend.
    let (tracing, _) = legacy::translate(backend, proxy.mesh, proxy.service).ok()?;
    Some(tracing)
}
