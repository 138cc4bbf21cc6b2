//! Tracks the cluster references of a group of TCP or TLS listeners.

use std::sync::Arc;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_mesh::GatewayGroupView;
use torii_resource::ResourceKey;

use crate::gateway::clusters::{ClusterCache, ClusterUse};
use crate::kuma::backend::BackendPosition;
use crate::kuma::listener::ListenerGroup;
use crate::kuma::tcp;
use crate::mesh_routes::gateway_routes::GatewayRoutes;

/// The cluster references held by one group of TCP or TLS listeners.
#[derive(Debug, Default)]
pub(super) struct CachedTcpRoute {
    /// Each referenced cluster with the route and the backend that reference it.
    references: Vec<(Arc<str>, ResourceKey, BackendPosition)>,
}

impl CachedTcpRoute {
    /// Translates the group's routes and updates its cluster references. Returns `None` if there
    /// are no backends.
    pub(super) fn update(
        &mut self,
        group: &ListenerGroup<'_>,
        (view, policy_routes): (&GatewayGroupView, &GatewayRoutes),
        clusters: &mut ClusterCache,
        report: &mut Diagnostics,
    ) -> Option<ir::TcpRoute> {
        let before = std::mem::take(self);
        let (route, references) = tcp::translate(group, policy_routes, &view.upstreams, report);
        for (key, reference) in references {
            let cluster = clusters.acquire(&reference, ClusterUse::Tcp, view);
            self.references
                .push((cluster, key.clone(), reference.position));
        }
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
        for (cluster, resource, position) in &self.references {
            if let Some((service, reason)) = clusters.unusable_backend(cluster) {
                let location = DiagnosticLocation {
                    xds_name: group,
                    resource,
                };
                position.report_unusable(location, service, reason, report);
            }
        }
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        for (cluster, ..) in self.references {
            clusters.release(&cluster, ClusterUse::Tcp);
        }
    }
}
