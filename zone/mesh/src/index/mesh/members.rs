//! Membership of gateway proxies in classes, and who is told when a class may see a difference.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::AffectedProxies;
use crate::index::group::GatewayGroup;
use crate::index::mesh::MeshIndex;
use crate::index::port_conflicts::GatewayAddressChange;
use crate::model::{GatewayProxy, address_of};

impl MeshIndex {
    pub(in crate::index) fn touch_users(&mut self, service: &str, touched: &mut AffectedProxies) {
        for user in self.users.get(service).into_iter().flatten() {
            if let Some(class) = self.classes.get_mut(user) {
                touch(class, touched);
            }
        }
        self.touch_clients_for(service, touched);
    }

    pub(in crate::index) fn touch_sidecars(&self, touched: &mut AffectedProxies) {
        let sidecars = self.tables.dataplanes.sidecars();
        touched
            .sidecars
            .extend(sidecars.map(|(name, _)| self.id(name)));
    }

    pub(super) fn join(
        &mut self,
        name: &Arc<str>,
        proxy: Arc<GatewayProxy>,
        touched: &mut AffectedProxies,
    ) {
        touched.changed(proxy.id.clone());
        let class_name = GatewayGroup::name_of(&proxy);
        if !self.classes.contains_key(&class_name) {
            let mut class = GatewayGroup::new(&proxy);
            let gateway = self.tables.gateways.select(&proxy.tags).cloned();
            class.bind(gateway, &self.tables.routes, &self.tables.policies);
            self.link(&class_name, &class);
            self.classes.insert(class_name.clone(), class);
        }
        if let Some(class) = self.classes.get_mut(&class_name) {
            let new_place = class.add(name.clone(), proxy.clone());
            if class.is_first(name) {
                self.overshadowed.take();
            }
            self.open_changes += u64::from(class.crosses_meshes());
            if new_place && self.tables.leads_to(&proxy) {
                touch(class, touched);
            }
        }
        self.note_move(&proxy, &class_name, true);
        self.proxies.insert(name.clone(), (proxy, class_name));
    }

    pub(super) fn leave(&mut self, name: &Arc<str>, touched: &mut AffectedProxies) {
        let Some((proxy, class_name)) = self.proxies.remove(name) else {
            return;
        };
        self.note_move(&proxy, &class_name, false);
        let emptied = self.classes.get_mut(&class_name).is_some_and(|class| {
            self.open_changes += u64::from(class.crosses_meshes());
            if class.is_first(name) {
                self.overshadowed.take();
            }
            if class.remove(name) && self.tables.leads_to(&proxy) {
                touch(class, touched);
            }
            class.is_empty()
        });
        if emptied && let Some(class) = self.classes.remove(&class_name) {
            self.unlink(&class_name, &class);
        }
    }

    fn note_move(&mut self, proxy: &GatewayProxy, class: &Arc<str>, came: bool) {
        if let Some(address) = address_of(&proxy.address) {
            let class = class.clone();
            self.moves.push(GatewayAddressChange {
                address,
                class,
                came,
            });
        }
    }

    pub(super) fn link(&mut self, name: &Arc<str>, class: &GatewayGroup) {
        self.by_proxy_tags.insert(name, [&**class.tags()]);
        self.by_listener_tags.insert(name, class.listener_tags());
        for service in class.services() {
            set_user(&mut self.users, service, name, true);
        }
    }

    pub(super) fn unlink(&mut self, name: &Arc<str>, class: &GatewayGroup) {
        self.by_proxy_tags.remove(name, [&**class.tags()]);
        self.by_listener_tags.remove(name, class.listener_tags());
        for service in class.services() {
            set_user(&mut self.users, service, name, false);
        }
    }
}

/// The members of a class may see a difference.
pub(super) fn touch(class: &mut GatewayGroup, touched: &mut AffectedProxies) {
    class.stale();
    for proxy in class.members() {
        touched.changed(proxy.id.clone());
    }
}

/// The members of these classes may see a difference.
pub(super) fn touch_where(
    classes: &mut BTreeMap<Arc<str>, GatewayGroup>,
    concerned: impl Fn(&GatewayGroup) -> bool,
    touched: &mut AffectedProxies,
) {
    for class in classes.values_mut().filter(|class| concerned(class)) {
        touch(class, touched);
    }
}

pub(super) fn set_user(
    users: &mut BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    service: &Arc<str>,
    class: &Arc<str>,
    uses: bool,
) {
    if uses {
        users
            .entry(service.clone())
            .or_default()
            .insert(class.clone());
    } else if let Some(classes) = users.get_mut(service) {
        classes.remove(class);
        if classes.is_empty() {
            users.remove(service);
        }
    }
}
