//! Caches the clusters of a gateway with their endpoints and diagnostics.
//!
//! A cluster exists either while routes hold a [`ClusterLease`] on it, or from one call of
//! [`ClusterCache::set`] to the next. The Gateway API uses the latter, because its resolver already
//! counts the references to each backend.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_index::{GatewayGroupView, ListenerPolicies};
use torii_ir::{self as ir, Category, DiagnosticLocation, Diagnostics, SecretName};
use torii_resource::tags::{SERVICE, Tags};
use torii_status_proto::status::v1::Severity;

use super::diff::difference;
use crate::diagnostics::CachedDiagnostics;
use crate::kuma::backend::{BackendPosition, ClusterRef, RouteResource, UnusableBackend};
use crate::upstream::backend::{self, DestinationInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;

/// All clusters of a gateway group. All maps are keyed by cluster name.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterCache {
    leased: BTreeMap<Arc<str>, LeasedCluster>,
    /// Leased clusters that must be translated again or removed.
    dirty: BTreeSet<Arc<str>>,
    name_conflict: bool,
    /// The clusters that can be served. Leased ones are as of the last [`Self::flush`].
    pub(crate) clusters: OrdMap<Arc<str>, Arc<ir::Cluster>>,
    /// The endpoints of those that have any.
    pub(crate) endpoints: OrdMap<Arc<str>, Arc<ir::Endpoints>>,
    bundles: BTreeMap<Arc<str>, (SecretName, Arc<ir::Secret>)>,
    unusable: BTreeMap<Arc<str>, UnusableBackend>,
    failures: BTreeMap<Arc<str>, (Category, String)>,
    diagnostics: CachedDiagnostics<Arc<str>>,
}

/// Everything that belongs to one cluster. The default removes it.
#[derive(Default)]
pub(crate) struct ClusterParts {
    pub(crate) cluster: Option<ir::Cluster>,
    pub(crate) endpoints: Option<ir::Endpoints>,
    /// The CA bundle that the cluster references, unless it is that of a mesh.
    pub(crate) bundle: Option<(SecretName, Arc<ir::Secret>)>,
    /// Why traffic to the cluster fails. It is reported for each route that holds a lease.
    pub(crate) unusable: Option<UnusableBackend>,
    /// Why traffic to a cluster without leases fails. It is reported for each route that uses it.
    pub(crate) failure: Option<(Category, String)>,
    pub(crate) report: Diagnostics,
}

impl ClusterParts {
    /// Translates the cluster of a mesh service or an external service.
    pub(crate) fn translate(view: &GatewayGroupView, spec: ClusterSpec<'_>) -> Self {
        let mut report = Diagnostics::default();
        let (cluster, endpoints) = cluster::translate(&view.upstreams, spec, &mut report).unzip();
        let endpoints = endpoints.flatten();
        Self {
            unusable: endpoints
                .as_ref()
                .and_then(|endpoints| UnusableBackend::find(view, endpoints)),
            cluster,
            endpoints,
            bundle: None,
            failure: None,
            report,
        }
    }

    /// Prepares the parts for [`ClusterCache::set`]. No lease would report that they are unusable.
    pub(crate) fn without_leases(mut self, service: &str) -> Self {
        if let Some(unusable) = self.unusable.take() {
            let (category, cause) = unusable.cause();
            self.failure = Some((
                category,
                format!("service '{service}': {cause}; traffic to it fails"),
            ));
        }
        self
    }
}

/// A route's reference to a cluster. It must be passed to [`ClusterCache::release`] when the route
/// is no longer served.
#[derive(Clone, Debug)]
pub(crate) struct ClusterLease {
    cluster: Arc<str>,
    usage: ClusterUse,
    route: RouteResource,
    position: BackendPosition,
}

impl ClusterLease {
    /// Returns the name of the cluster.
    pub(super) fn name(&self) -> &str {
        &self.cluster
    }
}

#[derive(Clone, Debug)]
struct LeasedCluster {
    destination: Tags,
    /// Merged tags of the listeners whose routes reference the cluster.
    tags: Arc<Tags>,
    info: DestinationInfo,
    /// Number of references from HTTP routes.
    http_refs: usize,
    /// Number of references from TCP routes.
    tcp_refs: usize,
}

/// The kind of route that references a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterUse {
    /// An HTTP route.
    Http,
    /// A TCP route.
    Tcp,
}

impl LeasedCluster {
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
    /// Adds a reference from `route` to a cluster.
    pub(crate) fn acquire(
        &mut self,
        route: RouteResource,
        reference: &ClusterRef<'_>,
        usage: ClusterUse,
        view: &GatewayGroupView,
    ) -> ClusterLease {
        let name = &reference.cluster;
        let destination = reference.destination;
        let tags = reference.listener_tags;
        let cached = self
            .leased
            .entry(name.clone())
            .or_insert_with(|| LeasedCluster {
                destination: destination.clone(),
                tags: tags.clone(),
                info: backend::destination_info(&view.upstreams, destination),
                http_refs: 0,
                tcp_refs: 0,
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
        ClusterLease {
            cluster: name.clone(),
            usage,
            route,
            position: reference.position,
        }
    }

    /// Removes references.
    pub(crate) fn release(&mut self, leases: impl IntoIterator<Item = ClusterLease>) {
        for lease in leases {
            if let Some(cached) = self.leased.get_mut(&lease.cluster) {
                let count = cached.ref_count_mut(lease.usage);
                *count -= 1;
                if *count == 0 {
                    self.dirty.insert(lease.cluster);
                }
            }
        }
    }

    /// Returns whether two destinations mapped to the same cluster name. The result then depends on
    /// the cache's history.
    pub(crate) fn has_name_conflict(&self) -> bool {
        self.name_conflict
    }

    /// Marks the leased clusters whose policies or services differ between two views as dirty.
    /// Returns those whose routes must be translated again because the destination's properties
    /// changed.
    pub(super) fn invalidate(
        &mut self,
        previous: &GatewayGroupView,
        view: &GatewayGroupView,
    ) -> BTreeSet<Arc<str>> {
        let policies = policies_by_tags(view);
        let with_new_policies: BTreeSet<&Tags> = policies_by_tags(previous)
            .into_iter()
            .filter(|(tags, old)| policies.get(tags).is_some_and(|new| !Arc::ptr_eq(old, new)))
            .map(|(tags, _)| tags)
            .collect();
        let services = changed_services(previous, view);
        let mut changed_clusters = BTreeSet::new();
        if with_new_policies.is_empty() && services.as_ref().is_some_and(BTreeSet::is_empty) {
            return changed_clusters;
        }
        for (name, cached) in &mut self.leased {
            let is_changed = services
                .as_ref()
                .is_none_or(|services| services.contains(cached.service()));
            if is_changed || with_new_policies.contains(&*cached.tags) {
                self.dirty.insert(name.clone());
                let info = backend::destination_info(&view.upstreams, &cached.destination);
                if info != cached.info {
                    cached.info = info;
                    changed_clusters.insert(name.clone());
                }
            }
        }
        changed_clusters
    }

    /// Translates or removes all dirty clusters.
    pub(crate) fn flush(&mut self, view: &GatewayGroupView) {
        let policies = policies_by_tags(view);
        for name in std::mem::take(&mut self.dirty) {
            let Some(cached) = self.leased.get(&name) else {
                continue;
            };
            if cached.http_refs + cached.tcp_refs == 0 {
                self.leased.remove(&name);
                self.set(name, ClusterParts::default());
            } else if let Some(policies) = policies.get(&*cached.tags) {
                let spec = ClusterSpec {
                    name: &name,
                    destination: &cached.destination,
                    info: cached.info,
                    http: cached.http_refs > 0,
                    policy_source: PolicySource::Listener(policies, &view.tags),
                };
                let parts = ClusterParts::translate(view, spec);
                self.set(name, parts);
            }
        }
    }

    /// Replaces or removes a cluster. An equal cluster and equal endpoints keep their `Arc`.
    pub(crate) fn set(&mut self, name: Arc<str>, parts: ClusterParts) {
        set_shared(&mut self.clusters, &name, parts.cluster);
        set_shared(&mut self.endpoints, &name, parts.endpoints);
        match parts.bundle {
            Some(bundle) => self.bundles.insert(name.clone(), bundle),
            None => self.bundles.remove(&name),
        };
        match parts.unusable {
            Some(cause) => self.unusable.insert(name.clone(), cause),
            None => self.unusable.remove(&name),
        };
        match parts.failure {
            Some(failure) => self.failures.insert(name.clone(), failure),
            None => self.failures.remove(&name),
        };
        self.diagnostics.set(name, parts.report);
    }

    /// Returns the CA bundles that the clusters reference, possibly with duplicates.
    pub(crate) fn trust_bundles(&self) -> impl Iterator<Item = (SecretName, Arc<ir::Secret>)> {
        self.bundles.values().cloned()
    }

    /// Returns whether any leased cluster sends traffic into the mesh.
    pub(crate) fn any_in_mesh(&self) -> bool {
        self.leased
            .values()
            .any(|cached| cached.info.kind != UpstreamKind::External)
    }

    /// Reports the backend of each lease whose traffic fails. `xds_name` is the name of the route
    /// table or listener group that holds the leases.
    pub(crate) fn report_unusable<'a>(
        &self,
        xds_name: &str,
        leases: impl IntoIterator<Item = &'a ClusterLease>,
        report: &mut Diagnostics,
    ) {
        if self.unusable.is_empty() {
            return;
        }
        for lease in leases {
            if let Some(cause) = self.unusable.get(&lease.cluster)
                && let Some(cached) = self.leased.get(&lease.cluster)
            {
                let location = DiagnosticLocation {
                    xds_name,
                    resource: lease.route.key(),
                };
                lease
                    .position
                    .report_unusable(location, cached.service(), cause, report);
            }
        }
    }

    /// Reports each backend of `gateway`, and each of the authorization `services`, whose cluster has a
    /// [failure](ClusterParts::failure). One that only mirrors use is a warning about the gateway.
    pub(crate) fn report_failures(
        &self,
        gateway: &ir::Gateway,
        services: &BTreeSet<(Arc<str>, ir::Source)>,
        report: &mut Diagnostics,
    ) {
        if self.failures.is_empty() {
            return;
        }
        let mut users: BTreeMap<&str, BTreeSet<&ir::Source>> = BTreeMap::new();
        let backends = gateway
            .backends()
            .map(|backend| (backend.target.cluster(), &backend.source));
        for (cluster, source) in backends.chain(
            services
                .iter()
                .map(|(cluster, source)| (&**cluster, source)),
        ) {
            if self.failures.contains_key(cluster) {
                users.entry(cluster).or_default().insert(source);
            }
        }
        for (name, (category, reason)) in &self.failures {
            let (sources, severity) = match users.remove(&**name) {
                Some(sources) => (sources, Severity::Error),
                None => (gateway.source.iter().collect(), Severity::Warning),
            };
            for source in sources {
                let location = DiagnosticLocation {
                    xds_name: name,
                    resource: &source.resource.key(),
                };
                report.note_in(
                    (*category, severity),
                    location,
                    &*source.field,
                    reason.clone(),
                );
            }
        }
    }

    /// Returns the destination of each cluster of a service, or of all services if it is `None`.
    pub(crate) fn destinations(&self, service: Option<&str>) -> Vec<Tags> {
        // The name of a cluster starts with its service.
        let prefix = service.unwrap_or_default();
        let clusters = self
            .clusters
            .range(Arc::<str>::from(prefix)..)
            .take_while(|(name, _)| name.starts_with(prefix))
            .filter(|(_, cluster)| service.is_none_or(|service| cluster.service == service));
        let destinations = clusters.map(|(_, cluster)| {
            let mut tags = Tags::from(&cluster.tags);
            tags.insert(SERVICE.to_owned(), cluster.service.clone());
            tags
        });
        destinations.collect()
    }

    /// Copies the cached diagnostics of all clusters and endpoints into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        self.diagnostics.report(report);
    }
}

/// Returns the policies of a MeshGateway's listeners by their merged tags.
fn policies_by_tags(view: &GatewayGroupView) -> BTreeMap<&Tags, &Arc<ListenerPolicies>> {
    view.listeners
        .iter()
        .map(|listener| (&*listener.tags, &listener.policies))
        .collect()
}

/// Returns the mesh services whose clusters or endpoints may differ between two views, or `None` if
/// those of all services may.
pub(crate) fn changed_services(
    previous: &GatewayGroupView,
    view: &GatewayGroupView,
) -> Option<BTreeSet<Arc<str>>> {
    let all_changed = previous.upstreams.mesh != view.upstreams.mesh
        || previous.upstreams.egresses != view.upstreams.egresses
        || previous.upstreams.remote_ingress_count != view.upstreams.remote_ingress_count
        || previous.upstreams.local_addresses != view.upstreams.local_addresses
        || previous.upstreams.hosts != view.upstreams.hosts
        || previous.upstreams.secrets != view.upstreams.secrets
        || previous.upstreams.externals != view.upstreams.externals
        || !previous.has_same_permissions(view);
    let local = difference(&previous.upstreams.services, &view.upstreams.services);
    let remote = difference(
        &previous.upstreams.remote_services,
        &view.upstreams.remote_services,
    );
    let backends = difference(&previous.upstreams.backends, &view.upstreams.backends);
    let services: BTreeSet<Arc<str>> = local
        .into_iter()
        .map(|(service, _)| service)
        .chain(remote.into_iter().map(|(service, _)| service))
        .chain(backends.into_iter().map(|(service, _)| service))
        .collect();
    (!all_changed).then_some(services)
}

/// Sets or removes an entry. An equal entry keeps its `Arc`.
fn set_shared<T: PartialEq>(map: &mut OrdMap<Arc<str>, Arc<T>>, name: &Arc<str>, value: Option<T>) {
    if map.get(name).map(|existing| &**existing) != value.as_ref() {
        match value {
            Some(value) => map.insert(name.clone(), Arc::new(value)),
            None => map.remove(name),
        };
    }
}
