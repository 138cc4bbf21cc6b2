//! Keeps the listeners, matches and restrictions of one store. Clones share their memory.

mod dependents;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::edge::{GatewayPort, MatchKind, Requests, RetainedMatches};
use torii_resource::gateway_api::{self as api, SourceMeta};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Mode, Resource, ResourceKey};

use crate::budget::KeyPairs;
use crate::listener::{Listener, PARENT_KINDS};
use crate::overlap::common_segments;
use crate::policy::{RESTRICTION_KINDS, Restriction};
use crate::route::{ROUTE_KINDS, Route, RouteMatch};

pub(crate) const NAMESPACE_KIND: &str = "KubernetesNamespace";

/// The matches of one hostname, by their [`common_segments`], their route and their position in it.
type HostMatches = OrdMap<(String, Option<(ResourceKey, usize)>), Arc<RouteMatch>>;

/// A Gateway, ListenerSet or MeshGateway.
#[derive(Debug)]
pub(crate) struct Parent {
    pub(crate) resource: Arc<Resource>,
    pub(crate) listeners: Vec<Arc<Listener>>,
}

/// A port and a reversed hostname, so that the names below a wildcard are next to each other.
type HostKey = (Arc<GatewayPort>, String);

/// What the decision reads from the resources of one control plane.
#[derive(Clone, Debug, Default)]
pub struct ProtectionIndex {
    is_zone: bool,
    namespaces: OrdMap<ResourceKey, Arc<api::KubernetesNamespace>>,
    pub(crate) parents: OrdMap<ResourceKey, Arc<Parent>>,
    /// Each list is sorted by precedence.
    listeners: OrdMap<HostKey, Vec<Arc<Listener>>>,
    /// The number of matches of MeshHTTPRoutes on a listener. They replace its MeshGatewayRoutes.
    mesh_http_matches: OrdMap<HostKey, usize>,
    pub(crate) routes: OrdMap<ResourceKey, Arc<Route>>,
    /// The routes that name each Gateway or ListenerSet, by the key that it was written with.
    routes_by_parent: KeyPairs,
    /// The ListenerSets that name each Gateway, by the key that it was written with.
    sets_by_gateway: KeyPairs,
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

fn host_key(port: &Arc<GatewayPort>, hostname: &str) -> HostKey {
    (Arc::clone(port), hostname.chars().rev().collect())
}

/// Returns a hostname, and then the wildcards that cover it, from the narrowest.
pub(crate) fn covering(hostname: &str) -> Vec<String> {
    let mut names = vec![hostname.to_owned()];
    names.extend(
        hostname
            .match_indices('.')
            .map(|(dot, _)| format!("*{}", &hostname[dot..])),
    );
    names.push("*".to_owned());
    names.dedup();
    names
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
            ..Self::default()
        }
    }

    /// Returns the kinds that it reads.
    pub fn kinds() -> impl Iterator<Item = &'static str> {
        let others = [NAMESPACE_KIND, RetainedMatches::DESCRIPTOR.name];
        ROUTE_KINDS
            .into_iter()
            .chain(RESTRICTION_KINDS)
            .chain(PARENT_KINDS)
            .chain(others)
    }

    /// Adds, replaces or removes resources, and ignores those of other [kinds](Self::kinds).
    pub fn update(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) {
        self.apply(changes);
    }

    pub(crate) fn apply(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) -> Affected {
        let mut affected = Affected::default();
        let mut routes = Vec::new();
        let mut parents = Vec::new();
        let mut namespaces = BTreeSet::new();
        let mut targets = BTreeSet::new();
        for (key, resource) in changes {
            // Each zone answers for its own resources.
            let resource = resource
                .clone()
                .filter(|stored| self.is_zone || stored.label(label::ORIGIN) != Some(ORIGIN_ZONE));
            let kind = key.kind.as_str();
            if ROUTE_KINDS.contains(&kind) {
                routes.push((key.clone(), resource));
            } else if PARENT_KINDS.contains(&kind) {
                parents.push((key.clone(), resource));
            } else if RESTRICTION_KINDS.contains(&kind) {
                targets.extend(self.put_policy(key, resource.as_ref()));
                affected.policies.insert(key.clone());
            } else if kind == NAMESPACE_KIND {
                let new =
                    resource.and_then(|stored| api::KubernetesNamespace::decode(&stored.spec).ok());
                set(&mut self.namespaces, key, new.map(Arc::new));
                namespaces.insert(api::original_name(kind, &key.name));
            } else if kind == RetainedMatches::DESCRIPTOR.name {
                let new = resource
                    .filter(|stored| !self.meta(stored).is_global)
                    .and_then(|stored| RetainedMatches::decode(&stored.spec).ok());
                set(&mut self.retained, key, new.map(Arc::new));
            }
        }
        affected.parents = self.put_parents(parents, &namespaces);
        for route in self.routes_of(&affected.parents, &namespaces) {
            self.put_route(&route.resource.key, Some(&route.resource), &mut affected);
        }
        for (key, resource) in routes {
            self.put_route(&key, resource.as_ref(), &mut affected);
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
        let new = resource.map(|stored| Arc::new(Restriction::new(stored, self.meta(stored))));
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

    /// Returns the parents whose listeners have changed.
    fn put_parents(
        &mut self,
        mut parents: Vec<(ResourceKey, Option<Arc<Resource>>)>,
        namespaces: &BTreeSet<&str>,
    ) -> BTreeSet<ResourceKey> {
        let attached = self.sets_of(parents.iter().map(|(key, _)| key));
        for key in attached {
            if let Some(parent) = self.parents.get(&key) {
                parents.push((key, Some(Arc::clone(&parent.resource))));
            }
        }
        if !namespaces.is_empty() {
            let sets = self.parents.iter().filter(|(key, _)| {
                let namespace = api::original_name("ListenerSet", &key.name)
                    .rsplit('.')
                    .next();
                key.kind.as_str() == "ListenerSet"
                    && namespace.is_some_and(|name| namespaces.contains(name))
            });
            parents.extend(sets.map(|(key, parent)| (key.clone(), Some(parent.resource.clone()))));
        }
        // This puts Gateways before their ListenerSets, and keeps the new version of each.
        parents.sort_by(|left, right| left.0.cmp(&right.0));
        parents.dedup_by(|next, kept| next.0 == kept.0);
        let mut changed = BTreeSet::new();
        for (key, resource) in parents {
            let listeners = resource
                .as_ref()
                .and_then(|stored| self.read_listeners(stored))
                .unwrap_or_default();
            let new = resource.map(|resource| {
                Arc::new(Parent {
                    resource,
                    listeners: listeners.clone(),
                })
            });
            let old = set(&mut self.parents, &key, new.clone());
            self.link_set(&key, old.as_deref(), new.as_deref());
            if old.as_ref().is_some_and(|old| old.listeners == listeners) {
                continue;
            }
            for listener in old.iter().flat_map(|old| &old.listeners) {
                edit(
                    &mut self.listeners,
                    host_key(&listener.port, &listener.hostname),
                    |all| all.retain(|other| other.owner != key),
                );
            }
            for listener in listeners {
                let all = self
                    .listeners
                    .entry(host_key(&listener.port, &listener.hostname))
                    .or_default();
                all.push(listener);
                all.sort_by_key(|listener| (listener.precedence, listener.owner.clone()));
            }
            changed.insert(key);
        }
        changed
    }

    fn put_route(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
        affected: &mut Affected,
    ) {
        let new = resource.map(|stored| Arc::new(Route::new(stored, self)));
        let old = set(&mut self.routes, key, new.clone());
        self.link_route(key, old.as_deref(), new.as_deref());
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

    /// Returns the parent that a reference finds. A global object never finds one of the zone.
    pub(crate) fn parent(
        &self,
        reference: &api::ParentRef,
        from: &SourceMeta,
    ) -> Option<&Arc<Parent>> {
        let (kind, name) = reference.target(&from.name.namespace)?;
        let name = name.resource_name();
        let get = |name: &str| self.parents.get(&ResourceKey::new(kind, "", name));
        if !from.is_global
            && let Some(parent) = get(&name)
        {
            return Some(parent);
        }
        get(&api::copy_name(&name))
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

    /// Returns whether a selection in `own_namespace` includes the namespace of `candidate`.
    pub(crate) fn selects(
        &self,
        selection: Option<&api::NamespaceSelection>,
        default: &str,
        own_namespace: &str,
        candidate: &SourceMeta,
    ) -> bool {
        let namespace = &*candidate.name.namespace;
        api::acceptance::selects_namespace(selection, default, own_namespace, namespace, || {
            let name = if candidate.is_global {
                api::copy_name(namespace)
            } else {
                namespace.to_owned()
            };
            self.namespaces
                .get(&ResourceKey::new(NAMESPACE_KIND, "", &name))
                .map(Arc::as_ref)
        })
    }

    /// Returns the listener that gets the requests for a hostname.
    pub(crate) fn listener_for(
        &self,
        port: &Arc<GatewayPort>,
        hostname: &str,
    ) -> Option<&Arc<Listener>> {
        covering(hostname)
            .iter()
            .find_map(|name| self.listeners.get(&host_key(port, name))?.first())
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
            let mut narrower = covering(hostname)
                .into_iter()
                .take_while(|name| *name != listener.hostname);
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
        let wider = covering(&requests.hostname);
        let mut hosts: Vec<_> = wider
            .iter()
            .filter_map(|name| self.hosts.get(&host_key(&port, name)))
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
