//! Decides the tracing of a proxy. A MeshTrace with a usable backend replaces the TrafficTrace
//! (targetref §2.9). The problems of both are reported.

pub mod legacy;
pub mod mesh;

use torii_index::SidecarView;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::ResourceKey;
use torii_resource::kinds::Mesh;
use torii_resource::kinds::collector_address::CollectorEndpoint;
use torii_resource::targetref::MatchedPolicies;

use crate::policy::telemetry::{TelemetryProxy, report_error, report_note};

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

/// Adds the tracing of a chain's ClientTrafficPolicy to `node`, which already has that of Kuma's policies.
pub(crate) fn add_to_chain(
    proxy: &TelemetryProxy<'_>,
    chain: &ir::Chain,
    node: &mut ir::Proxy,
    report: &mut Diagnostics,
) {
    let (Some(wanted), ir::Traffic::Http { .. }) =
        (chain.client.tracing.as_deref(), &chain.traffic)
    else {
        return;
    };
    let endpoint = CollectorEndpoint {
        host: wanted.host.clone(),
        port: wanted.port,
    };
    let cluster = format!(
        "{}{}",
        ir::name::MESH_TRACE_PREFIX,
        wanted.source.resource.name
    );
    let mut collector = match proxy.collector(&wanted.source, cluster, &endpoint) {
        Ok(collector) => collector,
        Err(reason) => return report_error(&wanted.source, reason, report),
    };
    collector.http2 = wanted.path.is_empty();
    if wanted.tls {
        let Some(system_ca) = proxy.host.system_ca else {
            return report_error(
                &wanted.source,
                "needs TLS, but the proxy's host has no CA certificates: install them",
                report,
            );
        };
        collector.tls = true;
        collector.trusted_ca = Some(system_ca.into());
    }
    if let Some(other) = &node.tracing {
        let reason = format!(
            "is overridden by {} on the listeners of that policy",
            wanted.source.resource
        );
        report_note(&other.source, &reason, report);
    }
    let scheme = if wanted.tls { "https" } else { "http" };
    let tracing = ir::Tracing {
        source: wanted.source.clone(),
        cluster: collector.cluster.clone(),
        sampling: None,
        // Any client can send `x-client-trace-id`.
        client_sampling: Some(0.0),
        random_sampling: Some(f64::from(wanted.per_million) / 10_000.0),
        sampling_sources: Vec::new(),
        single_span: false,
        tags: Vec::new(),
        provider: ir::TracingProvider::OpenTelemetry {
            service: proxy.service.to_owned(),
            url: (!collector.http2).then(|| format!("{scheme}://{endpoint}{}", wanted.path)),
        },
    };
    node.chain_tracing.insert(chain.log_key(), tracing);
    if !node.collectors.contains(&collector) {
        node.collectors.push(collector);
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
