//! Translates the tracing settings of a sidecar, per traffic direction.

use torii_index::SidecarView;
use torii_ir::{self as ir, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::kinds::TrafficTrace;
use torii_resource::policy;

use crate::policy::tracing::legacy;

/// The tracing backend that applies to a sidecar.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tracer<'a> {
    backend: &'a TracingBackend,
    mesh: &'a str,
    /// Whether the collector address points to the proxy itself.
    is_loop: bool,
}

impl<'a> Tracer<'a> {
    /// Returns the sidecar's tracer, or `None` if no TrafficTrace selects it or the mesh does not
    /// define the backend.
    pub(crate) fn for_sidecar(view: &'a SidecarView) -> Option<Self> {
        let traces = view.policies::<TrafficTrace>();
        let selected = policy::for_proxy(traces, &view.proxy.tag_sets())?;
        let backend = legacy::backend(&selected.spec, &view.mesh)?;
        Some(Self {
            backend,
            mesh: &view.mesh.name,
            is_loop: legacy::points_to_proxy(backend, &view.proxy.local_addresses()),
        })
    }

    /// Returns the settings for one direction, such as `INBOUND`. Returns `None` if the backend is
    /// unusable, in which case [`Self::collector`] reports the reason.
    pub(crate) fn settings(&self, service: &str, direction: &str) -> Option<ir::Tracing> {
        if self.is_loop {
            return None;
        }
        let service = legacy::span_service_name(self.backend, service, direction);
        let (tracing, _) = legacy::translate(self.backend, self.mesh, &service).ok()?;
        Some(tracing)
    }

    /// Returns the collector, or reports why the backend is unusable.
    pub(crate) fn collector(&self, report: &mut Diagnostics) -> Option<ir::Collector> {
        if self.is_loop {
            legacy::report_unusable(self.backend, self.mesh, legacy::loop_error(), report);
            return None;
        }
        legacy::collector(self.backend, self.mesh, report)
    }
}
