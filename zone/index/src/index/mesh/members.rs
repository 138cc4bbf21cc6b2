//! Maintains the membership of gateway groups, and invalidates their members when a group changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::index::AffectedProxies;
use crate::index::group::GatewayGroup;
use crate::index::mesh::MeshIndex;
use crate::index::port_conflicts::GatewayAddressChange;
use crate::index::service_users::set_service_user;
use crate::model::{GatewayProxy, parse_ip};

impl MeshIndex {
    pub(in crate::index) fn invalidate_service_users(
        &mut self,
        service: &str,
        affected: &mut AffectedProxies,
    ) {
        self.addresses.invalidate(Arc::from(service));
        for user in self.groups_by_service.get(service).into_iter().flatten() {
            if let Some(group) = self.groups.get_mut(user) {
                invalidate_group(group, affected);
            }
        }
        self.invalidate_service_clients(service, affected);
    }

    pub(in crate::index) fn invalidate_sidecars(&self, affected: &mut AffectedProxies) {
        let sidecars = self.tables.dataplanes.sidecars();
        affected
            .sidecars
            .extend(sidecars.map(|(name, _)| self.id(name)));
    }

    pub(super) fn join_group(
        &mut self,
        name: &Arc<str>,
        proxy: Arc<GatewayProxy>,
        affected: &mut AffectedProxies,
    ) {
        affected.mark_changed(proxy.id.clone());
        let group_name = GatewayGroup::name_for(&proxy);
        if !self.groups.contains_key(&group_name) {
            let mut group = GatewayGroup::new(&proxy);
            let gateway = self
                .tables
                .gateways
                .select(&proxy.tags, group.namespace())
                .cloned();
            group.bind(gateway, &self.tables);
            self.link(&group_name, &group);
            self.groups.insert(group_name.clone(), group);
        }
        if let Some(group) = self.groups.get_mut(&group_name) {
            let is_new_address = group.add(name.clone(), proxy.clone());
            if group.is_first(name) {
                self.shadowed.take();
            }
            self.cross_mesh_version += u64::from(group.is_cross_mesh());
            if is_new_address && self.tables.may_target(&proxy) {
                invalidate_group(group, affected);
            }
        }
        self.record_address_change(&proxy, &group_name, true);
        self.proxies.insert(name.clone(), (proxy, group_name));
    }

    pub(super) fn leave_group(&mut self, name: &Arc<str>, affected: &mut AffectedProxies) {
        let Some((proxy, group_name)) = self.proxies.remove(name) else {
            return;
        };
        self.record_address_change(&proxy, &group_name, false);
        let emptied = self.groups.get_mut(&group_name).is_some_and(|group| {
            self.cross_mesh_version += u64::from(group.is_cross_mesh());
            if group.is_first(name) {
                self.shadowed.take();
            }
            if group.remove(name) && self.tables.may_target(&proxy) {
                invalidate_group(group, affected);
            }
            group.is_empty()
        });
        if emptied && let Some(group) = self.groups.remove(&group_name) {
            self.unlink(&group_name, &group);
        }
    }

    fn record_address_change(&mut self, proxy: &GatewayProxy, group: &Arc<str>, added: bool) {
        if let Some(address) = parse_ip(&proxy.address) {
            let group = group.clone();
            self.address_changes.push(GatewayAddressChange {
                address,
                group,
                added,
            });
        }
    }

    /// Adds a group to the reverse indexes.
    pub(super) fn link(&mut self, name: &Arc<str>, group: &GatewayGroup) {
        self.by_proxy_tags.insert(name, [&**group.tags()]);
        self.by_listener_tags.insert(name, group.listener_tags());
        for service in group.services() {
            set_service_user(&mut self.groups_by_service, service, name, true);
        }
    }

    /// Removes a group from the reverse indexes.
    pub(super) fn unlink(&mut self, name: &Arc<str>, group: &GatewayGroup) {
        self.by_proxy_tags.remove(name, [&**group.tags()]);
        self.by_listener_tags.remove(name, group.listener_tags());
        for service in group.services() {
            set_service_user(&mut self.groups_by_service, service, name, false);
        }
    }
}

/// Drops the group's cached view and marks its members as affected.
pub(super) fn invalidate_group(group: &mut GatewayGroup, affected: &mut AffectedProxies) {
    group.invalidate_view();
    for proxy in group.members() {
        affected.mark_changed(proxy.id.clone());
    }
}

/// Invalidates the groups that match `predicate`.
pub(super) fn invalidate_groups(
    groups: &mut BTreeMap<Arc<str>, GatewayGroup>,
    predicate: impl Fn(&GatewayGroup) -> bool,
    affected: &mut AffectedProxies,
) {
    for group in groups.values_mut().filter(|group| predicate(group)) {
        invalidate_group(group, affected);
    }
}
