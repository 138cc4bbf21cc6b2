//! Resolves the hostnames of a gateway's or egress's clusters, and gives Envoy their addresses over EDS.
//!
//! Envoy keeps the result of a lookup in the cluster, so it loses the addresses if the cluster changes or the
//! proxy restarts while DNS is down. Here they belong to the name, and are saved (decision 008).

mod cluster;
mod lookups;
mod service;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Server;

use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_render::TypeUrl;

use cluster::NamedEndpoints;
pub(crate) use cluster::add_to_bootstrap;
pub(crate) use lookups::Lookups;

/// Number of versions of a cluster that Envoy can ask for. It asks a moment after it gets one.
const MAX_VERSIONS: usize = 4;

/// The clusters with hostnames, and their lookups.
#[derive(Debug, Default)]
pub(crate) struct Resolver {
    /// By the name of the cluster, the newest version first.
    clusters: Mutex<BTreeMap<String, VecDeque<Arc<NamedEndpoints>>>>,
    pub(crate) lookups: Arc<Lookups>,
}

impl Resolver {
    /// Serves EDS on `socket` until the result is dropped. It must outlive Envoy.
    ///
    /// # Errors
    /// Fails if the socket cannot be bound.
    pub(crate) fn serve(self: &Arc<Self>, socket: &Path) -> io::Result<AbortOnDropHandle<()>> {
        let server = Server::builder()
            .add_service(service::EndpointService(Arc::clone(self)))
            .serve_with_incoming(UnixListenerStream::new(UnixListener::bind(socket)?));
        Ok(AbortOnDropHandle::new(tokio::spawn(async {
            if let Err(error) = server.await {
                tracing::error!(%error, "failed to serve the addresses of backends");
            }
        })))
    }

    /// Makes the clusters of a response that have hostnames get their endpoints from the agent. Returns
    /// whether there were any.
    pub(crate) fn convert(&self, response: &mut DeltaDiscoveryResponse) -> bool {
        if response.type_url != TypeUrl::Cluster.as_str() {
            return false;
        }
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        for name in &response.removed_resources {
            clusters.remove(name);
        }
        let mut is_changed = false;
        for resource in &mut response.resources {
            if let Some(body) = &mut resource.resource
                && let Some(endpoints) = cluster::convert(&mut body.value)
            {
                let versions = clusters.entry(resource.name.clone()).or_default();
                versions.push_front(Arc::new(endpoints));
                versions.truncate(MAX_VERSIONS);
                is_changed = true;
            }
        }
        is_changed
    }

    fn find(&self, service_name: &str) -> Option<Arc<NamedEndpoints>> {
        let clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        let mut versions = clusters.get(cluster::cluster_of(service_name))?.iter();
        versions
            .find(|version| version.service_name() == service_name)
            .cloned()
    }
}
