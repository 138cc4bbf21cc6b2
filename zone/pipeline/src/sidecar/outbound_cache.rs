//! Tracks the rendered outbounds of a sidecar so that individual outbounds can be rendered again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::Diagnostic;
use torii_ir::Diagnostics;
use torii_translate::outbound::OutboundKey;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// The resources that one outbound adds to its proxy's snapshot.
#[derive(Debug, Default)]
pub(crate) struct RenderedOutbound {
    /// The clusters with their endpoints, followed by the listener. A cluster may appear more than
    /// once.
    pub(crate) resources: Vec<(TypeUrl, XdsResource)>,
    /// The services that the outbound routes to.
    pub(crate) services: BTreeSet<Arc<str>>,
    pub(crate) report: Diagnostics,
}

impl RenderedOutbound {
    /// Returns whether both have the same resource names, dependencies and services, so that
    /// replacing one with the other affects nothing else.
    pub(crate) fn has_same_layout(&self, other: &Self) -> bool {
        fn references(resource: &XdsResource) -> [&[Arc<str>]; 4] {
            [
                &resource.clusters,
                &resource.routes,
                &resource.extensions,
                &resource.secrets,
            ]
        }
        let mut pairs = self.resources.iter().zip(&other.resources);
        self.services == other.services
            && self.resources.len() == other.resources.len()
            && pairs.all(|((type_url, resource), (other_type, other))| {
                (type_url, &resource.name, references(resource))
                    == (other_type, &other.name, references(other))
            })
    }
}

impl RenderedOutbound {
    /// Returns the secrets and clusters that the outbound references but does not define. These are
    /// in the snapshot only while something references them.
    fn dependencies(&self) -> BTreeSet<Dependency> {
        let is_defined = |name: &str| {
            self.resources
                .iter()
                .any(|(type_url, resource)| *type_url == TypeUrl::Cluster && resource.name == name)
        };
        let resources = self.resources.iter().map(|(_, resource)| resource);
        let referenced = resources.flat_map(|resource| {
            let secrets = resource.secrets.iter().map(|name| (TypeUrl::Secret, name));
            let clusters = resource.clusters.iter().filter(|name| !is_defined(name));
            secrets.chain(clusters.map(|name| (TypeUrl::Cluster, name)))
        });
        referenced
            .map(|(type_url, name)| (type_url, name.clone()))
            .collect()
    }
}

/// A secret or cluster that an outbound references but does not define.
type Dependency = (TypeUrl, Arc<str>);

/// Errors and warnings.
type OutboundDiagnostics = (Vec<Diagnostic>, Vec<Diagnostic>);

/// Tracks all outbounds of a proxy.
#[derive(Debug, Default)]
pub(crate) struct OutboundCache {
    len: usize,
    /// `(service, outbound)` pairs for each service that an outbound routes to. Sorted by
    /// [`Self::finish`].
    by_service: Vec<(Arc<str>, OutboundKey)>,
    /// The owner of each resource that is or was defined by several outbounds.
    shared_owners: BTreeMap<(TypeUrl, String), OutboundKey>,
    /// Reference count of each dependency.
    dependency_counts: BTreeMap<Dependency, usize>,
    /// Diagnostics of the outbounds that have any.
    diagnostics: BTreeMap<OutboundKey, OutboundDiagnostics>,
}

impl OutboundCache {
    /// Records an outbound and adds its resources to `snapshot`. Must be called in key order.
    pub(crate) fn insert(
        &mut self,
        key: OutboundKey,
        rendered: RenderedOutbound,
        snapshot: &mut XdsSnapshot,
    ) {
        self.len += 1;
        for dependency in rendered.dependencies() {
            *self.dependency_counts.entry(dependency).or_default() += 1;
        }
        self.set_diagnostics(&key, rendered.report);
        let services = rendered.services.into_iter();
        self.by_service
            .extend(services.map(|service| (service, key.clone())));
        for (type_url, resource) in rendered.resources {
            if let Some(before) = snapshot.insert(type_url, resource) {
                self.shared_owners
                    .insert((type_url, before.name.clone()), key.clone());
            }
        }
    }

    /// Records a new outbound without updating [`Self::shared_owners`]. Returns `false` if it has a
    /// dependency that no other outbound has.
    pub(crate) fn track(&mut self, key: &OutboundKey, rendered: &RenderedOutbound) -> bool {
        self.len += 1;
        for service in &rendered.services {
            let entry = (service.clone(), key.clone());
            if let Err(at) = self.by_service.binary_search(&entry) {
                self.by_service.insert(at, entry);
            }
        }
        rendered.dependencies().into_iter().all(|dependency| {
            let count = self.dependency_counts.entry(dependency).or_default();
            *count += 1;
            *count > 1
        })
    }

    /// Removes an outbound without updating [`Self::shared_owners`]. Returns `false` if it was the
    /// last user of a dependency.
    pub(crate) fn untrack(&mut self, key: &OutboundKey, rendered: &RenderedOutbound) -> bool {
        self.len -= 1;
        self.diagnostics.remove(key);
        for service in &rendered.services {
            let entry = (service.clone(), key.clone());
            if let Ok(at) = self.by_service.binary_search(&entry) {
                self.by_service.remove(at);
            }
        }
        rendered.dependencies().into_iter().all(|dependency| {
            let count = self.dependency_counts.entry(dependency).or_default();
            *count = count.saturating_sub(1);
            *count > 0
        })
    }

    /// Returns the owner of a resource that several outbounds define or defined. Returns `None` if
    /// at most one outbound ever defined it, or none does now.
    pub(crate) fn owner(&self, type_url: TypeUrl, name: &str) -> Option<&OutboundKey> {
        self.shared_owners.get(&(type_url, name.to_owned()))
    }

    /// Sets the owner of a resource. `None` means that no outbound defines it now.
    pub(crate) fn set_owner(&mut self, type_url: TypeUrl, name: &str, owner: Option<OutboundKey>) {
        let key = (type_url, name.to_owned());
        match owner {
            Some(owner) => self.shared_owners.insert(key, owner),
            None => self.shared_owners.remove(&key),
        };
    }

    /// Sorts the service index. Call this after the last [`Self::insert`].
    pub(crate) fn finish(&mut self) {
        self.by_service.sort_unstable();
        self.by_service.shrink_to_fit();
    }

    /// Replaces the diagnostics of an outbound.
    pub(crate) fn set_diagnostics(&mut self, key: &OutboundKey, report: Diagnostics) {
        let diagnostics = report.finish();
        if diagnostics == OutboundDiagnostics::default() {
            self.diagnostics.remove(key);
        } else {
            self.diagnostics.insert(key.clone(), diagnostics);
        }
    }

    /// Returns the names of this type that outbounds reference but do not define.
    pub(crate) fn dependencies(&self, type_url: TypeUrl) -> impl Iterator<Item = &Arc<str>> {
        self.dependency_counts
            .keys()
            .filter_map(move |(other, name)| (*other == type_url).then_some(name))
    }

    /// Returns whether an outbound has diagnostics.
    pub(crate) fn has_diagnostics(&self, key: &OutboundKey) -> bool {
        self.diagnostics.contains_key(key)
    }

    /// Copies the diagnostics of all outbounds into `report`.
    pub(crate) fn replay_diagnostics(&self, report: &mut Diagnostics) {
        for (errors, notes) in self.diagnostics.values() {
            report.extend_errors(errors);
            report.extend_notes(notes);
        }
    }

    /// Returns the outbounds that route to any of these services, or `None` if there are so many
    /// that a full render is cheaper.
    pub(crate) fn keys_for_services(
        &self,
        services: &BTreeSet<Arc<str>>,
    ) -> Option<BTreeSet<OutboundKey>> {
        let keys: BTreeSet<_> = services
            .iter()
            .flat_map(|service| {
                let first = self
                    .by_service
                    .partition_point(|(other, _)| other < service);
                self.by_service[first..]
                    .iter()
                    .take_while(move |(other, _)| other == service)
            })
            .map(|(_, key)| key.clone())
            .collect();
        self.prefers_incremental(keys.len()).then_some(keys)
    }

    /// Returns whether rendering `count` outbounds again is cheaper than a full render.
    pub(crate) fn prefers_incremental(&self, count: usize) -> bool {
        count <= self.len.div_ceil(2)
    }

    /// Returns whether the snapshot holds this outbound's version of a resource.
    pub(crate) fn is_owned_by(&self, key: &OutboundKey, type_url: TypeUrl, name: &str) -> bool {
        let owner = self.owner(type_url, name);
        owner.is_none_or(|owner| owner == key)
    }
}
