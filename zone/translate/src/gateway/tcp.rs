//! Tracks the cluster references of a group of TCP or TLS listeners.

use torii_index::GatewayGroupView;
use torii_ir::{self as ir, Diagnostics};

use crate::kuma::listener::ListenerGroup;
use crate::kuma::tcp;
use crate::mesh_routes::gateway_routes::GatewayRoutes;
use crate::routing::{ClusterCache, ClusterLease, ClusterUse};

/// The cluster references held by one group of TCP or TLS listeners.
#[derive(Clone, Debug, Default)]
pub(super) struct CachedTcpRoute {
    leases: Vec<ClusterLease>,
}

impl CachedTcpRoute {
    /// Translates the group's routes and updates its cluster references. Returns `None` if there
    /// are no backends.
    pub(super) fn update(
        &mut self,
        group: &ListenerGroup<'_>,
        view: &GatewayGroupView,
        policy_routes: &GatewayRoutes,
        clusters: &mut ClusterCache,
        report: &mut Diagnostics,
    ) -> Option<ir::TcpRoute> {
        let before = std::mem::take(self);
        let (route, references) = tcp::translate(group, policy_routes, &view.upstreams, report);
        self.leases = references
            .into_iter()
            .map(|(route, reference)| clusters.acquire(route, &reference, ClusterUse::Tcp, view))
            .collect();
        // Release the old references after acquiring the new ones, so that clusters still in use
        // are not translated again.
        before.release_clusters(clusters);
        route
    }

    /// Reports unusable backends. `group` is the name of the listener group.
    pub(super) fn report_unusable(
        &self,
        group: &str,
        clusters: &ClusterCache,
        report: &mut Diagnostics,
    ) {
        clusters.report_unusable(group, &self.leases, report);
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        clusters.release(self.leases);
    }
}
