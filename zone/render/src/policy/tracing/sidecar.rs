//! Tracing of a proxy beside an application, a direction of its traffic at a time.

use std::sync::Arc;

use torii_mesh::SidecarView;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing;
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::kinds::TrafficTrace;
use torii_resource::policy;

use crate::policy::tracing;

/// Settings that HTTP connection managers need to trace.
#[derive(Clone, Debug)]
pub(crate) struct TracingSettings {
    pub(crate) tracing: Tracing,
    /// Cluster of the collector.
    pub(crate) collector: Arc<str>,
}

/// The backend of a proxy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tracer<'a> {
    backend: &'a TracingBackend,
    /// Whether its collector is the proxy itself.
    led_back: bool,
}

impl<'a> Tracer<'a> {
    /// None when no TrafficTrace selects the proxy, or the mesh does not have its backend.
    pub(crate) fn of(view: &'a SidecarView) -> Option<Self> {
        let traces = view.policies::<TrafficTrace>();
        let governing = policy::for_proxy(traces, &view.proxy.tag_sets())?;
        let backend = tracing::backend(&governing.spec, &view.mesh)?;
        Some(Self {
            backend,
            led_back: tracing::leads_back(backend, &view.proxy.home()),
        })
    }

    /// The tracing of one direction, e.g. `INBOUND`; none when the backend is of no use, which [`Self::cluster`] tells.
    pub(crate) fn traced(&self, service: &str, direction: &str) -> Option<TracingSettings> {
        if self.led_back {
            return None;
        }
        let service = tracing::service_in(self.backend, service, direction);
        Some(TracingSettings {
            tracing: tracing::tracing(self.backend, &service).ok()?,
            collector: Arc::from(self.collector()),
        })
    }

    /// Name of the cluster of the collector.
    pub(crate) fn collector(&self) -> String {
        tracing::cluster_name(self.backend)
    }

    /// The cluster of the collector.
    ///
    /// # Errors
    /// The reason why the backend is of no use.
    pub(crate) fn cluster(&self) -> Result<Cluster, String> {
        if self.led_back {
            return Err(tracing::led_back());
        }
        tracing::tracing(self.backend, "")?;
        tracing::cluster(self.backend)
    }
}
