//! Keeps the listeners, matches and restrictions of one store. Clones share their memory.

mod dependents;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_gateway_api::{AdmissionResolver, GatewayPorts, OverBudget};
use torii_resource::edge::{GatewayPort, MatchKind, Requests, RetainedMatches, policy_kind};
use torii_resource::gateway_api::{EDGE_KINDS, SourceMeta};
use torii_resource::wildcard::covering;
use torii_resource::{JsonKind as _, Mode, Resource, ResourceKey};

use crate::listener::{Listener, PARENT_KINDS, Parent};
use crate::overlap::common_segments;
use crate::policy::{RESTRICTION_KINDS, Restriction};
use crate::route::{KUMA_ROUTE_KINDS, ROUTE_KINDS, Route, RouteMatch};

/// The matches of one hostname, by their [`common_segments`], their route and their position in it.
type HostMatches = OrdMap<(String, Option<(ResourceKey, usize)>), Arc<RouteMatch>>;

/// A port and a reversed hostname, so that the names below a wildcard are next to each other.
type HostKey = (Arc<GatewayPort>, String);

/// What the decision reads from the resources of one control plane.
#[derive(Clone, Debug)]
pub struct ProtectionIndex {
    is_zone: bool,
    pub(crate) resolver: AdmissionResolver,
    pub(crate) parents: OrdMap<ResourceKey, Arc<Parent>>,
    /// Each list is sorted by precedence.
    listeners: OrdMap<HostKey, Vec<Arc<Listener>>>,
    /// The number of matches of MeshHTTPRoutes on a listener. They replace its MeshGatewayRoutes.
    mesh_http_matches: OrdMap<HostKey, usize>,
    pub(crate) routes: OrdMap<ResourceKey, Arc<Route>>,
    hosts: OrdMap<HostKey, HostMatches>,
    pub(crate) policies: OrdMap<ResourceKey, Arc<Restriction>>,
    pub(crate) by_target: OrdMap<ResourceKey, OrdSet<ResourceKey>>,
    /// The routes whose filters name a policy.
    filter_users: OrdMap<ResourceKey, OrdSet<ResourceKey>>,
    /// Those of this control plane.
    pub(crate) retained: OrdMap<ResourceKey, Arc<RetainedMatches>>,
}

/// What [`ProtectionIndex::apply`] may have changed.
#[derive(Debug, Default)]
pub(crate) struct Affected {
    /// The routes whose matches or restrictions may differ.
    pub(crate) routes: BTreeSet<ResourceKey>,
    pub(crate) policies: BTreeSet<ResourceKey>,
    /// The gateways and ListenerSets whose listeners differ.
    pub(crate) parents: BTreeSet<ResourceKey>,
}

/// A write, and what a store has before and after it.
#[derive(Debug)]
pub struct ResolvedWrite<'a> {
    pub(crate) before: &'a ProtectionIndex,
    pub(crate) after: ProtectionIndex,
    pub(crate) changes: &'a [(ResourceKey, Option<Arc<Resource>>)],
    pub(crate) affected: Affected,
}

impl ResolvedWrite<'_> {
    /// Returns why a ListenerSet may not have one of its ports after the write.
    pub fn forbidden_port(&self, set: &ResourceKey) -> Option<String> {
        self.after.resolver.forbidden_port(set)
    }

    /// Returns the ports of all Gateways, before and after the write.
    pub fn tcp_ports(&self) -> [Vec<GatewayPorts<'_>>; 2] {
        [self.before, &self.after].map(|index| index.resolver.tcp_ports())
    }

    /// Returns an object that the write puts over a budget, or further over it. Only the namespaces of `changed` count.
    pub fn over_budget(
        &self,
        changed: &[(ResourceKey, Option<Arc<Resource>>)],
    ) -> Option<(ResourceKey, OverBudget)> {
        self.before
            .resolver
            .over_budget(&self.after.resolver, changed)
    }
}

fn host_key(port: &Arc<GatewayPort>, hostname: &str) -> HostKey {
    (Arc::clone(port), hostname.chars().rev().collect())
}

/// Changes a value, and removes it if that leaves it empty.
fn edit<K: Ord + Clone, V: Clone + Default + PartialEq>(
    map: &mut OrdMap<K, V>,
    key: K,
    change: impl FnOnce(&mut V),
) {
    let mut value = map.remove(&key).unwrap_or_default();
    change(&mut value);
    if value != V::default() {
        map.insert(key, value);
    }
}

fn set<V>(
    map: &mut OrdMap<ResourceKey, Arc<V>>,
    key: &ResourceKey,
    value: Option<Arc<V>>,
) -> Option<Arc<V>> {
    match value {
        Some(value) => map.insert(key.clone(), value),
        None => map.remove(key),
    }
}

impl ProtectionIndex {
    /// Creates an empty index for a control plane.
    pub fn new(mode: &Mode) -> Self {
        Self {
            is_zone: *mode != Mode::Global,
            resolver: AdmissionResolver::new(mode),
            parents: OrdMap::new(),
            listeners: OrdMap::new(),
            mesh_http_matches: OrdMap::new(),
            routes: OrdMap::new(),
            hosts: OrdMap::new(),
            policies: OrdMap::new(),
            by_target: OrdMap::new(),
            filter_users: OrdMap::new(),
            retained: OrdMap::new(),
        }
    }

    /// Returns the kinds that it reads.
    pub fn kinds() -> BTreeSet<&'static str> {
        AdmissionResolver::kinds()
            .chain(Self::routing_kinds())
            .collect()
    }

    /// Returns the kinds whose changes can take a restriction from requests.
    pub fn routing_kinds() -> impl Iterator<Item = &'static str> {
        let others = ["KubernetesNamespace", RetainedMatches::DESCRIPTOR.name];
        // A rule serves nothing while the policy that its filter names is missing.
        let policies = EDGE_KINDS.into_iter().filter_map(policy_kind);
        policies
            .chain(ROUTE_KINDS)
            .chain(PARENT_KINDS)
            .chain(others)
    }

    /// Adds, replaces or removes resources, and ignores those of other [kinds](Self::kinds).
    pub fn update(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) {
        self.apply(changes);
    }

    /// Resolves a write of `changes`, in which `None` is a delete.
    pub fn resolve<'a>(
        &'a self,
        changes: &'a [(ResourceKey, Option<Arc<Resource>>)],
    ) -> ResolvedWrite<'a> {
        let mut after = self.clone();
        let affected = after.apply(changes);
        ResolvedWrite {
            before: self,
            after,
            changes,
            affected,
        }
    }

    fn apply(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) -> Affected {
        let resolved = self.resolver.update(changes);
        let mut affected = Affected::default();
        let mut owners: BTreeSet<_> = resolved.owners.into_iter().collect();
        // Only Kuma's routes need their resource.
        let mut routes = BTreeMap::new();
        let mut targets = BTreeSet::new();
        for (key, resource) in changes {
            let resource = resource
                .clone()
                .filter(|stored| self.resolver.is_responsible(stored));
            let kind = key.kind.as_str();
            if KUMA_ROUTE_KINDS.contains(&kind) {
                routes.insert(key.clone(), resource);
            } else if kind == "MeshGateway" {
                let new =
                    resource.map(|stored| Parent::of_mesh_gateway(&stored, &self.meta(&stored)));
                self.put_parent(key, new, &mut affected);
            } else if PARENT_KINDS.contains(&kind) {
                owners.insert(key.clone());
            } else if RESTRICTION_KINDS.contains(&kind) {
                targets.extend(self.put_policy(key, resource.as_ref()));
                affected.policies.insert(key.clone());
            } else if kind == RetainedMatches::DESCRIPTOR.name {
                let new = resource
                    .filter(|stored| !self.meta(stored).is_global)
                    .and_then(|stored| RetainedMatches::decode(&stored.spec).ok());
                set(&mut self.retained, key, new.map(Arc::new));
            }
        }
        for key in &owners {
            let new = self.resolver.listeners(key);
            let new = new.as_ref().map(Parent::of_gateway_api);
            self.put_parent(key, new, &mut affected);
        }
        // A match has its listener, so the routes follow the parents.
        let changed = resolved.routes.into_iter().map(Arc::unwrap_or_clone);
        for key in changed.chain(self.routes_of(&affected.parents)) {
            let stored = self
                .routes
                .get(&key)
                .map(|route| Arc::clone(&route.resource));
            routes.entry(key).or_insert(stored);
        }
        for (key, resource) in routes {
            let kind = key.kind.as_str();
            if KUMA_ROUTE_KINDS.contains(&kind) {
                let new = resource.map(|stored| Route::of_kuma(&stored, self));
                self.put_route(&key, new, &mut affected);
            } else if ROUTE_KINDS.contains(&kind) {
                let new = self.resolver.route(&key);
                let new = new.map(|served| Route::of_gateway_api(&served, self));
                self.put_route(&key, new, &mut affected);
            }
        }
        affected.routes.extend(self.routes_on(&targets));
        affected.routes.extend(targets);
        affected
    }

    /// Returns the targets and routes whose restrictions may differ.
    fn put_policy(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
    ) -> Vec<ResourceKey> {
        let versions = resource.zip(self.resolver.policy(key));
        let new = versions.map(|(stored, resolved)| {
            Arc::new(Restriction::new(stored, self.meta(stored), resolved))
        });
        let old = set(&mut self.policies, key, new.clone());
        if old
            .as_ref()
            .zip(new.as_ref())
            .is_some_and(|(old, new)| old.has_same_reach(new))
        {
            return Vec::new();
        }
        let mut changed: Vec<_> = self
            .filter_users
            .get(key)
            .into_iter()
            .flatten()
            .cloned()
            .collect();
        for target in old.iter().flat_map(|policy| &policy.targets) {
            edit(&mut self.by_target, target.key.clone(), |all| {
                drop(all.remove(key))
            });
            changed.push(target.key.clone());
        }
        for target in new.iter().flat_map(|policy| &policy.targets) {
            self.by_target
                .entry(target.key.clone())
                .or_default()
                .insert(key.clone());
            changed.push(target.key.clone());
        }
        changed
    }

    fn put_parent(&mut self, key: &ResourceKey, new: Option<Parent>, affected: &mut Affected) {
        let new = new.map(Arc::new);
        let listeners = new.as_ref().map_or(&[][..], |new| &new.listeners);
        let old = set(&mut self.parents, key, new.clone());
        if old.as_ref().is_some_and(|old| old.listeners == listeners) {
            return;
        }
        for listener in old.iter().flat_map(|old| &old.listeners) {
            edit(
                &mut self.listeners,
                host_key(&listener.port, &listener.hostname),
                |all| all.retain(|other| other.owner != *key),
            );
        }
        for listener in listeners {
            let all = self
                .listeners
                .entry(host_key(&listener.port, &listener.hostname))
                .or_default();
            all.push(Arc::clone(listener));
            all.sort_by_key(|listener| (listener.precedence, listener.owner.clone()));
        }
        affected.parents.insert(key.clone());
    }

    fn put_route(&mut self, key: &ResourceKey, new: Option<Route>, affected: &mut Affected) {
        let new = new.map(Arc::new);
        let old = set(&mut self.routes, key, new.clone());
        if old
            .as_ref()
            .zip(new.as_ref())
            .is_some_and(|(old, new)| old.matches == new.matches && old.rules == new.rules)
        {
            return;
        }
        affected.routes.insert(key.clone());
        for (route, is_added) in [(old, false), (new, true)] {
            let Some(route) = route else { continue };
            for policy in route.rules.iter().flat_map(|rule| &rule.filters) {
                edit(&mut self.filter_users, policy.clone(), |all| {
                    if is_added {
                        all.insert(key.clone())
                    } else {
                        all.remove(key)
                    };
                });
            }
            for (position, entry) in route.matches.iter().enumerate() {
                let port = &entry.listener.port;
                let id = (
                    common_segments(&entry.requests.matcher.path),
                    Some((key.clone(), position)),
                );
                edit(
                    &mut self.hosts,
                    host_key(port, &entry.requests.hostname),
                    |all| {
                        if is_added {
                            all.insert(id, Arc::clone(entry))
                        } else {
                            all.remove(&id)
                        };
                    },
                );
                if entry.requests.kind == MatchKind::MeshHttpRoute {
                    edit(
                        &mut self.mesh_http_matches,
                        host_key(port, &entry.listener.hostname),
                        |count| {
                            *count = if is_added { *count + 1 } else { *count - 1 };
                        },
                    );
                }
            }
        }
    }

    /// In the result, `is_global` means that this is a zone's copy.
    pub(crate) fn meta(&self, resource: &Resource) -> SourceMeta {
        let mut meta = SourceMeta::of(resource);
        meta.is_global &= self.is_zone;
        meta
    }

    pub(crate) const fn is_zone(&self) -> bool {
        self.is_zone
    }

    pub(crate) fn mesh_gateways<'a>(
        &'a self,
        mesh: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Parent>> {
        let all = self
            .parents
            .range(ResourceKey::new("MeshGateway", mesh, "")..);
        all.take_while(move |(key, _)| key.mesh == mesh)
            .map(|(_, parent)| parent)
    }

    /// Returns the listener that gets the requests for a hostname.
    pub(crate) fn listener_for(
        &self,
        port: &Arc<GatewayPort>,
        hostname: &str,
    ) -> Option<&Arc<Listener>> {
        covering(hostname).find_map(|name| self.listeners.get(&host_key(port, &name))?.first())
    }

    /// Returns whether a match is in the virtual host that serves `hostname`, which it must cover.
    pub(crate) fn serves(&self, entry: &RouteMatch, hostname: &str) -> bool {
        let port = &entry.listener.port;
        let Some(listener) = self.listener_for(port, hostname) else {
            return false;
        };
        if entry.requests.kind != MatchKind::MeshGatewayRoute {
            return *listener == entry.listener;
        }
        // gateway-xds §1.7.
        if self
            .mesh_http_matches
            .contains_key(&host_key(port, &listener.hostname))
        {
            return false;
        }
        if *listener == entry.listener && entry.requests.hostname == listener.hostname {
            // A hostname in a route of the listener `*` gets a virtual host of its own.
            let shares_hosts = listener.hostname == "*" || port.protocol == "HTTP";
            let mut narrower = covering(hostname).take_while(|name| *name != listener.hostname);
            return !(shares_hosts
                && narrower.any(|name| self.hosts.contains_key(&host_key(port, &name))));
        }
        *listener == entry.listener
            || port.protocol == "HTTP"
                && entry.listener.hostname == "*"
                && entry.requests.hostname != "*"
                && entry.listener.owner == listener.owner
    }

    /// Returns the matches whose hostname and path may overlap with those of `requests`. Without `has_narrower_hosts`,
    /// their hostname covers it.
    pub(crate) fn near(&self, requests: &Requests, has_narrower_hosts: bool) -> Vec<&RouteMatch> {
        let port = Arc::new(requests.port.clone());
        let mut hosts: Vec<_> = covering(&requests.hostname)
            .filter_map(|name| self.hosts.get(&host_key(&port, &name)))
            .collect();
        if has_narrower_hosts && let Some(suffix) = requests.hostname.strip_prefix('*') {
            let first = host_key(&port, suffix);
            let same_host = host_key(&port, &requests.hostname);
            let below = self
                .hosts
                .range(first.clone()..)
                .take_while(|(key, _)| key.0 == port && key.1.starts_with(&first.1));
            hosts.extend(
                below
                    .filter(|(key, _)| **key != same_host)
                    .map(|(_, all)| all),
            );
        }
        let path = common_segments(&requests.matcher.path);
        let mut found = Vec::new();
        for all in hosts {
            for (slash, _) in path.match_indices('/') {
                let start = &path[..=slash];
                let is_near = |other: &str| {
                    if start == path {
                        other.starts_with(start)
                    } else {
                        other == start
                    }
                };
                let near = all
                    .range((start.to_owned(), None)..)
                    .take_while(|(key, _)| is_near(&key.0));
                found.extend(near.map(|(_, entry)| &**entry));
            }
        }
        found
    }
}
