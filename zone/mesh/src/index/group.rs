//! A class of gateway proxies: those of one mesh with the same tags, the same version of IP, and all or none of them on loopback. They select the same MeshGateway and serve the same
//! routes to the same services, so all of it is found once for all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use torii_resource::policy::AttachmentPoint;
use torii_resource::tags::Tags;

use crate::index::route::Routes;
use crate::index::tables::{CrossMeshContext, ReferencedNames, Tables};
use crate::model::{
    ChangedPolicy, Gateway, GatewayProxy, IndexedRoute, ListenerPolicies, LocalAddresses,
    PolicySet, address_of, admin, certificates, secret,
};
use crate::select;
use crate::view::{GatewayGroupView, GatewayView, ListenerView};

#[derive(Debug)]
struct BoundListener {
    tags: Arc<Tags>,
    routes: BTreeMap<Arc<str>, Arc<IndexedRoute>>,
}

/// Proxies with the same tags, and everything found for them.
#[derive(Debug)]
pub(super) struct GatewayGroup {
    name: Arc<str>,
    tags: Arc<Tags>,
    ipv6: bool,
    loopback: bool,
    members: BTreeMap<Arc<str>, Arc<GatewayProxy>>,
    /// Number of members by address and admin port.
    places: BTreeMap<(IpAddr, u32), usize>,
    gateway: Option<Arc<Gateway>>,
    listeners: Vec<BoundListener>,
    /// By merged tags: listeners with the same tags have the same.
    policies: BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
    /// Number of attachments that name a service.
    services: BTreeMap<Arc<str>, usize>,
    /// Made when somebody looks, and for as long as nothing in it changes.
    shape: OnceLock<Arc<GatewayGroupView>>,
}

impl GatewayGroup {
    /// A class without members, bound to nothing.
    pub(super) fn new(proxy: &GatewayProxy) -> Self {
        Self {
            name: Self::name_of(proxy),
            tags: Arc::new(proxy.tags.clone()),
            ipv6: proxy.is_ipv6(),
            loopback: proxy.is_loopback(),
            members: BTreeMap::new(),
            places: BTreeMap::new(),
            gateway: None,
            listeners: Vec::new(),
            policies: BTreeMap::new(),
            services: BTreeMap::new(),
            shape: OnceLock::new(),
        }
    }

    /// The name of the class that a proxy is in.
    pub(super) fn name_of(proxy: &GatewayProxy) -> Arc<str> {
        let mut name = String::from(if proxy.is_ipv6() { "6" } else { "4" });
        name.push_str(if proxy.is_loopback() { "l\n" } else { "\n" });
        for (key, value) in &proxy.tags {
            name.push_str(key);
            name.push('=');
            name.push_str(value);
            // No tag has it.
            name.push('\n');
        }
        Arc::from(name)
    }

    /// Binds the class from scratch.
    pub(super) fn bind(
        &mut self,
        gateway: Option<Arc<Gateway>>,
        routes: &Routes,
        policies: &PolicySet,
    ) {
        self.stale();
        self.services.clear();
        self.policies.clear();
        self.listeners = gateway
            .iter()
            .flat_map(|gateway| {
                let specs = gateway.listeners.iter();
                specs.map(|spec| (gateway.as_ref(), spec))
            })
            .map(|(gateway, listener)| {
                let tags = Arc::new(select::listener_tags(
                    &self.tags,
                    &gateway.tags,
                    &listener.tags,
                ));
                let attached = routes
                    .candidates(&tags)
                    .filter(|route| {
                        route.fits(listener.protocol()) && select::attaches(route, &tags)
                    })
                    .map(|route| (route.name.clone(), route.clone()))
                    .collect();
                BoundListener {
                    tags,
                    routes: attached,
                }
            })
            .collect();
        for listener in &self.listeners {
            self.policies
                .entry(listener.tags.clone())
                .or_insert_with(|| Arc::new(policies.of_listener(&listener.tags)));
            for service in listener.routes.values().flat_map(|route| &route.services) {
                *self.services.entry(service.clone()).or_default() += 1;
            }
        }
        self.gateway = gateway;
    }

    pub(super) fn tags(&self) -> &Arc<Tags> {
        &self.tags
    }

    pub(super) fn gateway(&self) -> Option<&Arc<Gateway>> {
        self.gateway.as_ref()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Arc<GatewayProxy>> {
        self.members.values()
    }

    /// Whether this member is the one that stands for all.
    pub(super) fn is_first(&self, name: &str) -> bool {
        let first = self.members.keys().next();
        first.is_some_and(|first| **first == *name)
    }

    /// Takes a member in; whether it is the first one at its place.
    pub(super) fn add(&mut self, name: Arc<str>, proxy: Arc<GatewayProxy>) -> bool {
        let place = place(&proxy);
        self.members.insert(name, proxy);
        let Some(place) = place else { return false };
        let count = self.places.entry(place).or_default();
        *count += 1;
        *count == 1
    }

    /// Takes a member out; whether it was the last one at its place.
    pub(super) fn remove(&mut self, name: &str) -> bool {
        let place = self.members.remove(name).and_then(|proxy| place(&proxy));
        let Some(place) = place else { return false };
        let Some(count) = self.places.get_mut(&place) else {
            return false;
        };
        *count -= 1;
        let last = *count == 0;
        if last {
            self.places.remove(&place);
        }
        last
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Home of the members: their own addresses and ports, as far as anything that they use leads there. So most members come
    /// and go without a difference for the others.
    fn home(&self, tables: &Tables, around: &CrossMeshContext) -> LocalAddresses {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let listeners: BTreeSet<u32> = specs.map(|spec| spec.port).collect();
        let mesh = &*tables.mesh;
        let outside: BTreeSet<(IpAddr, u32)> = self
            .services
            .keys()
            .flat_map(|service| {
                let elsewhere = around.elsewhere(mesh, service).into_iter();
                let remotes = elsewhere.flat_map(|elsewhere| &elsewhere.remotes);
                let remotes = remotes.map(|remote| (&*remote.address, remote.port));
                tables.externals.places(service).chain(remotes)
            })
            .filter_map(|(host, port)| {
                let host = around.hosts.get(host).map_or(host, |address| address);
                Some((address_of(host)?, port))
            })
            .collect();
        let led_to = |ip: IpAddr, port: u32| {
            let own = ip.to_string();
            let names = around.hosts.iter().filter(|(_, at)| ***at == *own);
            let named = names.flat_map(|(name, _)| tables.services.at_name(name));
            let mut inside = tables.services.at(ip).chain(named);
            outside.contains(&(ip, port))
                || inside.any(|(at, service)| at == port && self.services.contains_key(service))
        };
        let members = self.places.keys().flat_map(|&(ip, admin_port)| {
            // Others than those on loopback addresses connect to none of those anyway.
            let admin = admin(admin_port).filter(|_| self.loopback);
            listeners.iter().map(move |port| (ip, *port)).chain(admin)
        });
        let places = members.filter(|&(ip, port)| led_to(ip, port)).collect();
        LocalAddresses {
            loopback: self.loopback,
            places,
        }
    }

    pub(super) fn listener_tags(&self) -> impl Iterator<Item = &Tags> {
        self.listeners.iter().map(|listener| &*listener.tags)
    }

    /// Names of the services that attached routes name.
    pub(super) fn services(&self) -> impl Iterator<Item = &Arc<str>> {
        self.services.keys()
    }

    /// Whether an attached route names this service.
    pub(super) fn uses(&self, service: &str) -> bool {
        self.services.contains_key(service)
    }

    /// Whether a listener is open to other meshes.
    pub(super) fn crosses_meshes(&self) -> bool {
        let listeners = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        listeners.into_iter().any(|listener| listener.cross_mesh)
    }

    /// Port and merged tags of the listeners that are open to other meshes.
    pub(super) fn open_listeners(&self) -> impl Iterator<Item = (u32, &Tags)> {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let listeners = specs.zip(&self.listeners);
        listeners
            .filter(|(spec, _)| spec.cross_mesh)
            .map(|(spec, bound)| (spec.port, &*bound.tags))
    }

    /// Whether a listener, or an external service that is used, names this secret.
    pub(super) fn uses_secret(&self, name: &str, tables: &Tables) -> bool {
        self.secrets(tables).contains(name)
    }

    /// Forgets the shape: something in it has changed.
    pub(super) fn stale(&mut self) {
        self.shape.take();
    }

    /// Puts the new value of a route in the place of the old one; whether these proxies may see a difference, and the
    /// services whose use may have begun or ended.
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
            let after = route.filter(|route| {
                route.fits(spec.protocol()) && select::attaches(route, &listener.tags)
            });
            change.touched |= before.as_ref() != after;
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
        if change.touched {
            self.stale();
        }
        change
    }

    /// Brings the policies of one kind up to date, where the changed one selects a listener; whether it does any.
    pub(super) fn put_policy(
        &mut self,
        kind: &'static str,
        changed: &ChangedPolicy,
        policies: &PolicySet,
    ) -> bool {
        let mut any = false;
        for (tags, of_listener) in &mut self.policies {
            if changed.selects(tags) {
                Arc::make_mut(of_listener).update(kind, tags, policies);
                any = true;
            }
        }
        if any {
            self.stale();
        }
        any
    }

    pub(super) fn view(
        &self,
        proxy: &Arc<GatewayProxy>,
        tables: &Tables,
        around: &CrossMeshContext,
    ) -> GatewayView {
        let shape = self
            .shape
            .get_or_init(|| Arc::new(self.make_shape(tables, around)));
        GatewayView {
            proxy: proxy.clone(),
            shape: shape.clone(),
        }
    }

    fn make_shape(&self, tables: &Tables, around: &CrossMeshContext) -> GatewayGroupView {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let mesh = tables.settings();
        let named = ReferencedNames {
            services: self.services.keys(),
            secrets: self.secrets(tables),
        };
        GatewayGroupView {
            name: self.name.clone(),
            tags: self.tags.clone(),
            reach: tables.reach(
                named,
                &[&self.tags],
                (self.home(tables, around), self.ipv6),
                around,
            ),
            gateway: self.gateway.clone(),
            listeners: specs
                .zip(&self.listeners)
                .enumerate()
                .map(|(index, (spec, bound))| ListenerView {
                    index,
                    spec: spec.clone(),
                    tags: bound.tags.clone(),
                    routes: bound.routes.values().cloned().collect(),
                    policies: self.policies.get(&bound.tags).cloned().unwrap_or_default(),
                })
                .collect(),
            policies: tables
                .policies
                .selecting(AttachmentPoint::Gateway, &self.tags),
            ca: around.cas.get(&*mesh.name).cloned(),
            all_cas: if self.crosses_meshes() {
                around.all_cas(&mesh.name)
            } else {
                Vec::new()
            },
        }
    }

    /// Names of the secrets that are needed.
    fn secrets(&self, tables: &Tables) -> BTreeSet<Arc<str>> {
        let listeners = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let sources = listeners.flat_map(|listener| certificates(listener));
        let mut names: BTreeSet<Arc<str>> = sources.filter_map(secret).collect();
        for service in self.services.keys() {
            names.extend(tables.externals.secrets(service).cloned());
        }
        names
    }
}

/// Address and admin port of a gateway.
fn place(proxy: &GatewayProxy) -> Option<(IpAddr, u32)> {
    Some((address_of(&proxy.address)?, proxy.admin_port))
}

/// Effect of a changed route on one class.
#[derive(Debug, Default)]
pub(super) struct RouteChange {
    pub(super) touched: bool,
    /// Services whose use may have begun or ended.
    pub(super) services: BTreeSet<Arc<str>>,
}
