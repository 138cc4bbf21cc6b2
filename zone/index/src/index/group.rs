//! Gateway groups. A group is the set of gateway proxies in a mesh that have the same tags, namespace and IP
//! version, and are either all on loopback or all not. They select the same MeshGateway and serve
//! the same routes, so these are resolved once per group.

mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use torii_gateway_api::ResolvedGateway;
use torii_gateway_api::edge::MeshEdgePolicies;
use torii_resource::gateway_api::{NamespacedName, claimed_gateway};
use torii_resource::meta::label;
use torii_resource::tags::Tags;
use torii_resource::targetref::{
    Attachment, MatchedPolicies, ProxyAttributes, ProxyRole, ResourceIdentity, RoutePolicies,
};
use torii_status_proto::status::v1::{ServedGateway, ServedListener};

use crate::index::backend_hosts::BackendHosts;
use crate::index::tables::Tables;
use crate::model::{
    ChangedPolicy, Gateway, GatewayProxy, IndexedRoute, ListenerPolicies, PolicySet, certificates,
    parse_ip, secret_name,
};
use crate::select;
use crate::view::GatewayGroupView;

type RoutesByName = OrdMap<Arc<str>, Arc<IndexedRoute>>;

#[derive(Clone, Debug)]
struct BoundListener {
    tags: Arc<Tags>,
    routes: BTreeMap<Arc<str>, Arc<IndexedRoute>>,
    /// The routes that select the listener, but are for another protocol.
    mismatched_routes: RoutesByName,
    target_ref_routes: MatchedPolicies,
}

/// Gateway proxies that share a configuration, with their MeshGateway, routes and policies.
#[derive(Clone, Debug)]
pub(super) struct GatewayGroup {
    name: Arc<str>,
    tags: Arc<Tags>,
    /// Has only the namespace of the members, and whether they are in a cluster.
    identity: ResourceIdentity,
    ipv6: bool,
    loopback: bool,
    members: BTreeMap<Arc<str>, Arc<GatewayProxy>>,
    /// Number of members by address and admin port.
    member_addresses: BTreeMap<(IpAddr, u32), usize>,
    gateway: Option<Arc<Gateway>>,
    /// The Gateway of Gateway API that the tags name. The group then has one listener, with the tags
    /// of the proxies and no routes.
    api_name: Option<NamespacedName>,
    api_gateway: Option<Arc<ResolvedGateway>>,
    backend_hosts: BackendHosts,
    route_policies: RoutePolicies,
    /// Those of the whole mesh, if the group serves a MeshGateway.
    edge_policies: Arc<MeshEdgePolicies>,
    listeners: Vec<BoundListener>,
    /// Policies by merged listener tags. Listeners with the same tags share them.
    policies: BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
    /// Number of route attachments that reference each service.
    services: BTreeMap<Arc<str>, usize>,
    /// The services of the targetRef routes, each of which counts once in `services`.
    target_ref_services: BTreeSet<Arc<str>>,
    /// Built lazily and cached until the group changes.
    cached_view: OnceLock<Arc<GatewayGroupView>>,
}

impl GatewayGroup {
    /// Creates an empty, unbound group for proxies like `proxy`.
    pub(super) fn new(proxy: &GatewayProxy) -> Self {
        Self {
            name: Self::name_for(proxy),
            tags: Arc::new(proxy.tags.clone()),
            identity: ResourceIdentity {
                name: String::new(),
                labels: proxy
                    .namespace
                    .iter()
                    .map(|name| (label::NAMESPACE, name.as_str()))
                    .chain(proxy.is_pod.then_some((label::CLUSTER, "")))
                    .collect(),
            },
            target_ref_services: BTreeSet::new(),
            ipv6: proxy.is_ipv6(),
            loopback: proxy.is_loopback(),
            members: BTreeMap::new(),
            member_addresses: BTreeMap::new(),
            gateway: None,
            api_name: claimed_gateway(&proxy.tags),
            api_gateway: None,
            backend_hosts: BackendHosts::default(),
            route_policies: RoutePolicies::default(),
            edge_policies: Arc::default(),
            listeners: Vec::new(),
            policies: BTreeMap::new(),
            services: BTreeMap::new(),
            cached_view: OnceLock::new(),
        }
    }

    /// Returns the name of the group that `proxy` belongs to.
    pub(super) fn name_for(proxy: &GatewayProxy) -> Arc<str> {
        let mut name = String::from(if proxy.is_ipv6() { "6" } else { "4" });
        name.push_str(if proxy.is_loopback() { "l\n" } else { "\n" });
        for (key, value) in &proxy.tags {
            name.push_str(key);
            name.push('=');
            name.push_str(value);
            // Tags cannot contain a newline.
            name.push('\n');
        }
        name.extend(proxy.namespace.as_deref());
        name.extend(proxy.is_pod.then_some("\npod"));
        Arc::from(name)
    }

    /// Binds the group to `gateway` and recomputes its routes and policies.
    pub(super) fn bind(&mut self, gateway: Option<Arc<Gateway>>, tables: &Tables) {
        let routes = &tables.routes;
        let policies = &tables.policies;
        self.invalidate_view();
        self.target_ref_services.clear();
        self.services.clear();
        self.policies.clear();
        self.listeners = gateway
            .iter()
            .flat_map(|gateway| {
                gateway
                    .listeners
                    .iter()
                    .map(|spec| (gateway.as_ref(), spec))
            })
            .map(|(gateway, listener)| {
                let tags = Arc::new(select::listener_tags(
                    &self.tags,
                    &gateway.tags,
                    &listener.tags,
                ));
                let (attached, mismatched): (Vec<_>, Vec<_>) = routes
                    .candidates(&tags)
                    .filter(|route| select::attaches(route, &tags))
                    .map(|route| (route.name.clone(), route.clone()))
                    .partition(|(_, route)| route.supports(listener.protocol()));
                BoundListener {
                    tags,
                    routes: attached.into_iter().collect(),
                    mismatched_routes: mismatched.into_iter().collect(),
                    target_ref_routes: MatchedPolicies::default(),
                }
            })
            .collect();
        self.listeners
            .extend(self.api_name.as_ref().map(|_| BoundListener {
                tags: self.tags.clone(),
                routes: BTreeMap::new(),
                mismatched_routes: RoutesByName::new(),
                target_ref_routes: MatchedPolicies::default(),
            }));
        for listener in &self.listeners {
            self.policies
                .entry(listener.tags.clone())
                .or_insert_with(|| Arc::new(policies.for_listener(&listener.tags)));
            for service in listener.routes.values().flat_map(|route| &route.services) {
                *self.services.entry(service.clone()).or_default() += 1;
            }
        }
        self.gateway = gateway;
        self.match_target_refs(tables);
    }

    /// Returns the listeners with these merged tags as targetRef policies select them.
    pub(super) fn attachment<'a>(&'a self, tags: &'a Tags, tables: &'a Tables) -> Attachment<'a> {
        let name = self.gateway.as_ref().map(|gateway| &*gateway.display_name);
        Attachment {
            proxy: ProxyAttributes {
                identity: &self.identity,
                zone: &tables.zone,
                role: match &self.api_name {
                    Some(gateway) => ProxyRole::ApiGateway(gateway),
                    None => ProxyRole::BuiltinGateway(name.unwrap_or_default()),
                },
            },
            tags,
            inbound: None,
        }
    }

    /// Returns the targetRef policies, other than routes, that select any listener.
    fn matched(&self, tables: &Tables) -> MatchedPolicies {
        let listeners: Vec<_> = self
            .listener_tags()
            .map(|tags| self.attachment(tags, tables))
            .collect();
        let matched = tables.target_refs.matching(&listeners);
        matched.filter(|policy| !policy.is_route())
    }

    /// Recomputes the targetRef policies and routes of the listeners, or the Gateway of Gateway API
    /// that takes the place of those routes.
    pub(super) fn match_target_refs(&mut self, tables: &Tables) -> RouteChange {
        let mut change = RouteChange::default();
        let matched: Vec<_> = self
            .listener_tags()
            .map(|tags| {
                tables
                    .target_refs
                    .matching(&[self.attachment(tags, tables)])
            })
            .collect();
        for (listener, matched) in self.listeners.iter_mut().zip(matched) {
            let routes = matched.filter(|policy| policy.is_route() && self.api_name.is_none());
            let others = matched.filter(|policy| !policy.is_route());
            if routes != listener.target_ref_routes {
                listener.target_ref_routes = routes;
                change.affected = true;
            }
            if let Some(policies) = self.policies.get_mut(&listener.tags)
                && policies.matched != others
            {
                Arc::make_mut(policies).matched = others;
                change.affected = true;
            }
        }
        let routes = self
            .listeners
            .iter()
            .flat_map(|listener| listener.target_ref_routes.iter());
        let mut now = tables.backend_services(routes);
        if self.gateway.is_some() {
            change.affected |= self.edge_policies != tables.edge_policies;
            self.edge_policies = tables.edge_policies.clone();
            now.extend(self.edge_policies.services.iter().cloned());
        }
        let api_gateway = self
            .api_name
            .as_ref()
            .and_then(|name| tables.api_gateways.get(name));
        if api_gateway.is_some() {
            let current = tables.target_refs.for_routes();
            change.affected |= self.route_policies != *current;
            self.route_policies = current.clone();
        }
        let used = api_gateway
            .iter()
            .flat_map(|gateway| gateway.mesh_services.keys());
        now.extend(used.map(|(service, _)| service.clone()));
        self.backend_hosts
            .update(self.api_gateway.as_deref(), api_gateway.map(Arc::as_ref));
        self.api_gateway = api_gateway.cloned();
        for service in now.symmetric_difference(&self.target_ref_services) {
            let count = self.services.entry(service.clone()).or_default();
            *count = if now.contains(service) {
                *count + 1
            } else {
                *count - 1
            };
            if *count == 0 {
                self.services.remove(service);
            }
            change.services.insert(service.clone());
        }
        self.target_ref_services = now;
        change
    }

    /// Returns whether a MeshHTTPRoute or MeshTCPRoute selects a listener.
    pub(super) fn has_target_ref_routes(&self) -> bool {
        self.listeners
            .iter()
            .any(|listener| !listener.target_ref_routes.is_empty())
    }

    pub(super) fn tags(&self) -> &Arc<Tags> {
        &self.tags
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.identity.namespace()
    }

    pub(super) fn gateway(&self) -> Option<&Arc<Gateway>> {
        self.gateway.as_ref()
    }

    pub(super) fn api_gateway(&self) -> Option<&Arc<ResolvedGateway>> {
        self.api_gateway.as_ref()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Arc<GatewayProxy>> {
        self.members.values()
    }

    /// Returns whether `name` is the first member, which represents the group.
    pub(super) fn is_first(&self, name: &str) -> bool {
        let first = self.members.keys().next();
        first.is_some_and(|first| **first == *name)
    }

    /// Adds a member. Returns whether it is the first with its address and admin port.
    pub(super) fn add(&mut self, name: Arc<str>, proxy: Arc<GatewayProxy>) -> bool {
        let address = admin_address(&proxy);
        self.members.insert(name, proxy);
        let Some(address) = address else { return false };
        let count = self.member_addresses.entry(address).or_default();
        *count += 1;
        *count == 1
    }

    /// Removes a member. Returns whether it was the last with its address and admin port.
    pub(super) fn remove(&mut self, name: &str) -> bool {
        let address = self
            .members
            .remove(name)
            .and_then(|proxy| admin_address(&proxy));
        let Some(address) = address else { return false };
        let Some(count) = self.member_addresses.get_mut(&address) else {
            return false;
        };
        *count -= 1;
        let last = *count == 0;
        if last {
            self.member_addresses.remove(&address);
        }
        last
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Describes the group's MeshGateway for status reports.
    pub(super) fn served_gateway(&self) -> Option<ServedGateway> {
        if let Some(gateway) = &self.api_gateway {
            return Some(ServedGateway {
                name: gateway.meta.name.resource_name(),
                listeners: Vec::new(),
            });
        }
        let gateway = self.gateway.as_ref()?;
        let listeners = gateway
            .listeners
            .iter()
            .zip(&self.listeners)
            .map(|(spec, bound)| {
                let secrets = certificates(spec).iter().filter_map(secret_name);
                ServedListener {
                    port: spec.port,
                    tags: Tags::clone(&bound.tags),
                    secrets: secrets.map(|name| name.to_string()).collect(),
                }
            });
        Some(ServedGateway {
            name: gateway.key.name.clone(),
            listeners: listeners.collect(),
        })
    }

    pub(super) fn listener_tags(&self) -> impl Iterator<Item = &Tags> {
        self.listeners.iter().map(|listener| &*listener.tags)
    }

    /// Returns the services that the attached routes reference.
    pub(super) fn services(&self) -> impl Iterator<Item = &Arc<str>> {
        self.services.keys()
    }

    /// Returns whether an attached route references `service`.
    pub(super) fn uses(&self, service: &str) -> bool {
        self.services.contains_key(service)
    }

    /// Returns whether the group has a cross-mesh listener.
    pub(super) fn is_cross_mesh(&self) -> bool {
        let listeners = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        listeners.into_iter().any(|listener| listener.cross_mesh)
    }

    /// Returns the port and merged tags of each cross-mesh listener.
    pub(super) fn cross_mesh_listeners(&self) -> impl Iterator<Item = (u32, &Tags)> {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let listeners = specs.zip(&self.listeners);
        listeners
            .filter(|(spec, _)| spec.cross_mesh)
            .map(|(spec, bound)| (spec.port, &*bound.tags))
    }

    /// Returns whether a listener or a referenced ExternalService uses the secret.
    pub(super) fn uses_secret(&self, name: &str, tables: &Tables) -> bool {
        self.secrets(tables).contains(name)
    }

    /// Drops the cached view.
    pub(super) fn invalidate_view(&mut self) {
        self.cached_view.take();
    }

    /// Replaces or removes a route. Returns whether the group is affected, and the services that it
    /// may have started or stopped using.
    pub(super) fn put_route(
        &mut self,
        name: &Arc<str>,
        route: Option<&Arc<IndexedRoute>>,
    ) -> RouteChange {
        let mut change = RouteChange::default();
        let Some(gateway) = &self.gateway else {
            return change;
        };
        for (listener, spec) in self.listeners.iter_mut().zip(&gateway.listeners) {
            let before = listener.routes.remove(name);
            let selecting = route.filter(|route| select::attaches(route, &listener.tags));
            let after = selecting.filter(|route| route.supports(spec.protocol()));
            change.affected |= before.as_ref() != after;
            let mismatched = if after.is_none() { selecting } else { None };
            if listener.mismatched_routes.get(name) != mismatched {
                change.affected = true;
                match mismatched {
                    Some(route) => listener
                        .mismatched_routes
                        .insert(name.clone(), route.clone()),
                    None => listener.mismatched_routes.remove(name),
                };
            }
            if let Some(after) = after {
                listener.routes.insert(name.clone(), after.clone());
                for service in &after.services {
                    *self.services.entry(service.clone()).or_default() += 1;
                    change.services.insert(service.clone());
                }
            }
            for service in before.iter().flat_map(|before| &before.services) {
                if let Some(count) = self.services.get_mut(service) {
                    *count -= 1;
                    if *count == 0 {
                        self.services.remove(service);
                        change.services.insert(service.clone());
                    }
                }
            }
        }
        if change.affected {
            self.invalidate_view();
        }
        change
    }

    /// Recomputes the policies of `kind` for the listeners that `changed` selects. Returns whether
    /// it selects any.
    pub(super) fn put_policy(
        &mut self,
        kind: &'static str,
        changed: &ChangedPolicy,
        policies: &PolicySet,
    ) -> bool {
        let mut selected = false;
        for (tags, listener_policies) in &mut self.policies {
            if changed.selects(tags) {
                Arc::make_mut(listener_policies).update(kind, tags, policies);
                selected = true;
            }
        }
        if selected {
            self.invalidate_view();
        }
        selected
    }
}

/// Returns the IP address and admin port of a gateway.
fn admin_address(proxy: &GatewayProxy) -> Option<(IpAddr, u32)> {
    Some((parse_ip(&proxy.address)?, proxy.admin_port))
}

/// The effect of a route change on one group.
#[derive(Debug, Default)]
pub(super) struct RouteChange {
    pub(super) affected: bool,
    /// Services that the group may have started or stopped using.
    pub(super) services: BTreeSet<Arc<str>>,
}
