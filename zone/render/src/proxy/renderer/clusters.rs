//! Caches the clusters that a gateway's routes reference, with reference counts.
//!
//! The cache does not record which routes hold the references.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ListenerPolicies};
use torii_resource::tags::{SERVICE, Tags};

use crate::diagnostics::RenderDiagnostics;
use crate::proxy::renderer::upsert;
use crate::resource::{TypeUrl, XdsResourceError, XdsSnapshot};
use crate::upstream::backend::{self, DestinationInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterResources, ClusterSpec};
use crate::upstream::policies::PolicySource;
use crate::upstream::resolve::NoEndpointsReason;

/// All clusters of a gateway group, by name.
#[derive(Debug, Default)]
pub(super) struct ClusterCache {
    by_name: BTreeMap<Arc<str>, CachedCluster>,
    /// Clusters that must be rendered again or removed.
    dirty: BTreeSet<Arc<str>>,
    name_conflict: bool,
}

#[derive(Debug)]
struct CachedCluster {
    destination: Tags,
    /// Merged tags of the listeners whose routes reference the cluster.
    tags: Arc<Tags>,
    info: DestinationInfo,
    /// Number of references from HTTP routes.
    http_refs: usize,
    /// Number of references from TCP routes.
    tcp_refs: usize,
    /// Why the cluster has no endpoints, if it has none.
    no_endpoints: Option<NoEndpointsReason>,
    errors: Vec<XdsResourceError>,
}

/// The kind of route that references a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterUse {
    /// An HTTP route.
    Http,
    /// A TCP route.
    Tcp,
}

impl CachedCluster {
    fn service(&self) -> &str {
        self.destination.get(SERVICE).map_or("", String::as_str)
    }

    fn ref_count_mut(&mut self, usage: ClusterUse) -> &mut usize {
        match usage {
            ClusterUse::Http => &mut self.http_refs,
            ClusterUse::Tcp => &mut self.tcp_refs,
        }
    }
}

impl ClusterCache {
    /// Adds a reference to the cluster `name`, which serves `destination` on a virtual host with
    /// these tags.
    pub(super) fn acquire(
        &mut self,
        (name, usage): (&Arc<str>, ClusterUse),
        destination: &Tags,
        tags: &Arc<Tags>,
        view: &GatewayGroupView,
    ) {
        let cached = self
            .by_name
            .entry(name.clone())
            .or_insert_with(|| CachedCluster {
                destination: destination.clone(),
                tags: tags.clone(),
                info: backend::destination_info(&view.upstreams, destination),
                http_refs: 0,
                tcp_refs: 0,
                no_endpoints: None,
                errors: Vec::new(),
            });
        if cached.destination != *destination || cached.tags != *tags {
            // The first destination that a render with an empty cache encounters keeps the name.
            self.name_conflict = true;
        }
        let count = cached.ref_count_mut(usage);
        if *count == 0 {
            self.dirty.insert(name.clone());
        }
        *count += 1;
    }

    /// Removes one reference.
    pub(super) fn release(&mut self, name: &Arc<str>, usage: ClusterUse) {
        if let Some(cached) = self.by_name.get_mut(name) {
            let count = cached.ref_count_mut(usage);
            *count -= 1;
            if *count == 0 {
                self.dirty.insert(name.clone());
            }
        }
    }

    /// Returns whether two destinations mapped to the same cluster name. The result then depends on
    /// the cache's history.
    pub(super) fn has_name_conflict(&self) -> bool {
        self.name_conflict
    }

    /// Marks the clusters of `services` as dirty, or all clusters if it is `None`. Returns the
    /// clusters whose routes must be rendered again because the destination's properties changed.
    pub(super) fn invalidate_services(
        &mut self,
        services: Option<&BTreeSet<Arc<str>>>,
        view: &GatewayGroupView,
    ) -> BTreeSet<Arc<str>> {
        let mut changed_clusters = BTreeSet::new();
        for (name, cached) in &mut self.by_name {
            if services.is_some_and(|services| !services.contains(cached.service())) {
                continue;
            }
            self.dirty.insert(name.clone());
            let info = backend::destination_info(&view.upstreams, &cached.destination);
            if info != cached.info {
                cached.info = info;
                changed_clusters.insert(name.clone());
            }
        }
        changed_clusters
    }

    /// Marks the clusters of listeners with these tags as dirty, because their policies changed.
    pub(super) fn invalidate_policies(&mut self, tags: &Tags) {
        let affected = self
            .by_name
            .iter()
            .filter(|(_, cached)| *cached.tags == *tags);
        self.dirty.extend(affected.map(|(name, _)| name.clone()));
    }

    /// Renders or removes all dirty clusters in `snapshot`.
    pub(super) fn flush(
        &mut self,
        view: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
        snapshot: &mut XdsSnapshot,
    ) {
        for name in std::mem::take(&mut self.dirty) {
            self.flush_cluster(view, policies, &name, snapshot);
        }
    }

    fn flush_cluster(
        &mut self,
        view: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
        name: &Arc<str>,
        snapshot: &mut XdsSnapshot,
    ) {
        let Some(cached) = self.by_name.get_mut(name) else {
            return;
        };
        if cached.http_refs + cached.tcp_refs == 0 {
            self.by_name.remove(name);
            snapshot.remove(TypeUrl::Cluster, name);
            snapshot.remove(TypeUrl::Endpoint, name);
            return;
        }
        let Some(policies) = policies.get(&cached.tags) else {
            return;
        };
        let mut report = RenderDiagnostics::default();
        let spec = ClusterSpec {
            name,
            destination: &cached.destination,
            info: cached.info,
            http: cached.http_refs > 0,
            policy_source: PolicySource::Listener(policies),
        };
        match cluster::build(&view.upstreams, spec, &mut report) {
            Some(ClusterResources {
                cluster,
                endpoints,
                no_endpoints,
            }) => {
                upsert(snapshot, TypeUrl::Cluster, cluster);
                match endpoints {
                    Some(endpoints) => upsert(snapshot, TypeUrl::Endpoint, endpoints),
                    None => {
                        snapshot.remove(TypeUrl::Endpoint, name);
                    }
                }
                cached.no_endpoints = no_endpoints;
            }
            None => {
                snapshot.remove(TypeUrl::Cluster, name);
                snapshot.remove(TypeUrl::Endpoint, name);
                cached.no_endpoints = None;
            }
        }
        (cached.errors, _) = report.finish();
    }

    /// Returns whether any cluster sends traffic into the mesh.
    pub(super) fn any_in_mesh(&self) -> bool {
        self.by_name
            .values()
            .any(|cached| cached.info.kind != UpstreamKind::External)
    }

    /// Returns whether any cluster has no endpoints.
    pub(super) fn any_without_endpoints(&self) -> bool {
        self.by_name
            .values()
            .any(|cached| cached.no_endpoints.is_some())
    }

    /// Returns the cluster's service and the reason if the cluster has no endpoints.
    pub(super) fn no_endpoints_reason(&self, name: &str) -> Option<(&str, NoEndpointsReason)> {
        let cached = self.by_name.get(name)?;
        Some((cached.service(), cached.no_endpoints?))
    }

    /// Copies the cached errors of all clusters and endpoints into `report`.
    pub(super) fn report(&self, report: &mut RenderDiagnostics) {
        for cached in self.by_name.values() {
            report.extend_errors(&cached.errors);
        }
    }
}
