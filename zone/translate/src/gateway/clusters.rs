//! Caches the clusters that a gateway's routes reference, with reference counts.
//!
//! The cache does not record which routes hold the references.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_ir::{self as ir, Diagnostic, Diagnostics};
use torii_mesh::{GatewayGroupView, ListenerPolicies};
use torii_resource::tags::{SERVICE, Tags};

use crate::kuma::backend::{ClusterRef, UnusableBackend};
use crate::upstream::backend::{self, DestinationInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;

/// All clusters of a gateway group, by name.
#[derive(Debug, Default)]
pub(super) struct ClusterCache {
    by_name: BTreeMap<Arc<str>, CachedCluster>,
    /// Clusters that must be translated again or removed.
    dirty: BTreeSet<Arc<str>>,
    name_conflict: bool,
    /// The clusters that can be served, as of the last [`Self::flush`].
    pub(super) clusters: OrdMap<Arc<str>, Arc<ir::Cluster>>,
    /// The endpoints of those that are in the mesh.
    pub(super) endpoints: OrdMap<Arc<str>, Arc<ir::Endpoints>>,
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
    /// Why traffic to the cluster fails, if it does.
    unusable: Option<UnusableBackend>,
    errors: Vec<Diagnostic>,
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
    /// Adds a reference to a cluster and returns the cluster's name.
    pub(super) fn acquire(
        &mut self,
        reference: &ClusterRef<'_>,
        usage: ClusterUse,
        view: &GatewayGroupView,
    ) -> Arc<str> {
        let ClusterRef {
            cluster: name,
            destination,
            listener_tags: tags,
            ..
        } = reference;
        let (destination, tags) = (*destination, *tags);
        let cached = self
            .by_name
            .entry(name.clone())
            .or_insert_with(|| CachedCluster {
                destination: destination.clone(),
                tags: tags.clone(),
                info: backend::destination_info(&view.upstreams, destination),
                http_refs: 0,
                tcp_refs: 0,
                unusable: None,
                errors: Vec::new(),
            });
        if cached.destination != *destination || cached.tags != *tags {
            // The first destination that a translation with an empty cache encounters keeps the
            // name.
            self.name_conflict = true;
        }
        let count = cached.ref_count_mut(usage);
        if *count == 0 {
            self.dirty.insert(name.clone());
        }
        *count += 1;
        name.clone()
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
    /// clusters whose routes must be translated again because the destination's properties changed.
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

    /// Translates or removes all dirty clusters.
    pub(super) fn flush(
        &mut self,
        view: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
    ) {
        for name in std::mem::take(&mut self.dirty) {
            self.flush_cluster(view, policies, &name);
        }
    }

    fn flush_cluster(
        &mut self,
        view: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
        name: &Arc<str>,
    ) {
        let Some(cached) = self.by_name.get_mut(name) else {
            return;
        };
        if cached.http_refs + cached.tcp_refs == 0 {
            self.by_name.remove(name);
            self.clusters.remove(name);
            self.endpoints.remove(name);
            return;
        }
        let Some(policies) = policies.get(&cached.tags) else {
            return;
        };
        let mut report = Diagnostics::default();
        let spec = ClusterSpec {
            name,
            destination: &cached.destination,
            info: cached.info,
            http: cached.http_refs > 0,
            policy_source: PolicySource::Listener(policies, &view.tags),
        };
        let (cluster, endpoints) = cluster::translate(&view.upstreams, spec, &mut report).unzip();
        let endpoints = endpoints.flatten();
        cached.unusable = endpoints
            .as_ref()
            .and_then(|endpoints| UnusableBackend::find(view, endpoints));
        set(&mut self.clusters, name, cluster);
        set(&mut self.endpoints, name, endpoints);
        (cached.errors, _) = report.finish();
    }

    /// Returns whether any cluster sends traffic into the mesh.
    pub(super) fn any_in_mesh(&self) -> bool {
        self.by_name
            .values()
            .any(|cached| cached.info.kind != UpstreamKind::External)
    }

    /// Returns whether traffic to any cluster fails.
    pub(super) fn any_unusable(&self) -> bool {
        self.by_name
            .values()
            .any(|cached| cached.unusable.is_some())
    }

    /// Returns the cluster's service and the reason if traffic to the cluster fails.
    pub(super) fn unusable_backend(&self, name: &str) -> Option<(&str, &UnusableBackend)> {
        let cached = self.by_name.get(name)?;
        Some((cached.service(), cached.unusable.as_ref()?))
    }

    /// Copies the cached errors of all clusters and endpoints into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        for cached in self.by_name.values() {
            report.extend_errors(&cached.errors);
        }
    }
}

/// Sets or removes an entry. An equal entry keeps its `Arc`.
pub(crate) fn set<T: PartialEq>(
    map: &mut OrdMap<Arc<str>, Arc<T>>,
    name: &Arc<str>,
    value: Option<T>,
) {
    if map.get(name).map(|existing| &**existing) != value.as_ref() {
        match value {
            Some(value) => map.insert(name.clone(), Arc::new(value)),
            None => map.remove(name),
        };
    }
}
