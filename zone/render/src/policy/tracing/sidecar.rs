//! Builds the tracing configuration of a sidecar, per traffic direction.

use std::sync::Arc;

use torii_mesh::SidecarView;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing;
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::kinds::TrafficTrace;
use torii_resource::policy;

use crate::policy::tracing;

/// The tracing settings of an HTTP connection manager.
#[derive(Clone, Debug)]
pub(crate) struct TracingSettings {
    pub(crate) tracing: Tracing,
    /// Name of the collector's cluster.
    pub(crate) collector: Arc<str>,
}

/// The tracing backend that applies to a sidecar.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tracer<'a> {
    backend: &'a TracingBackend,
    /// Whether the collector address points to the proxy itself.
    is_loop: bool,
}

impl<'a> Tracer<'a> {
    /// Returns the sidecar's tracer, or `None` if no TrafficTrace selects it or the mesh does not
    /// define the backend.
    pub(crate) fn for_sidecar(view: &'a SidecarView) -> Option<Self> {
        let traces = view.policies::<TrafficTrace>();
        let selected = policy::for_proxy(traces, &view.proxy.tag_sets())?;
        let backend = tracing::backend(&selected.spec, &view.mesh)?;
        Some(Self {
            backend,
            is_loop: tracing::points_to_proxy(backend, &view.proxy.local_addresses()),
        })
    }

    /// Returns the settings for one direction, such as `INBOUND`. Returns `None` if the backend is
    /// unusable, in which case [`Self::cluster`] gives the reason.
    pub(crate) fn settings(&self, service: &str, direction: &str) -> Option<TracingSettings> {
        if self.is_loop {
            return None;
        }
        let service = tracing::span_service_name(self.backend, service, direction);
        Some(TracingSettings {
            tracing: tracing::tracing(self.backend, &service).ok()?,
            collector: Arc::from(self.collector()),
        })
    }

    /// Returns the name of the collector's cluster.
    pub(crate) fn collector(&self) -> String {
        tracing::cluster_name(self.backend)
    }

    /// Builds the collector's cluster.
    ///
    /// # Errors
    /// Returns the reason why the backend is unusable.
    pub(crate) fn cluster(&self) -> Result<Cluster, String> {
        if self.is_loop {
            return Err(tracing::loop_error());
        }
        tracing::tracing(self.backend, "")?;
        tracing::cluster(self.backend)
    }
}
