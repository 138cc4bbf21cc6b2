//! Compares two views of the same proxy, so that a renderer can reuse its output for the parts that
//! did not change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_resource::targetref::TargetRefPolicy;

use crate::model::ExternalServiceView;
use crate::view::{CrossMeshGateways, OutboundView, SidecarView, UpstreamView};

type Names = BTreeSet<Arc<str>>;

/// The differences between two otherwise identical views of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewChanges {
    /// Services whose upstreams or policies changed.
    pub services: BTreeSet<Arc<str>>,
    /// Whether some of `services` are listed because their policies changed.
    pub policies: bool,
    /// Hostnames that were added, removed or retargeted. Lists primary hostnames only, not aliases.
    pub hostnames: BTreeSet<Arc<str>>,
    /// Addresses other than VIPs that were added, removed or retargeted.
    pub addresses: BTreeSet<SocketAddr>,
}

// The views are destructured exhaustively, so that a new field does not compile until it is
// compared.

impl SidecarView {
    /// Returns the changes since an earlier view of the proxy, or `None` if anything may have
    /// changed.
    pub fn changes_since(&self, before: &Self) -> Option<ViewChanges> {
        let Self {
            proxy,
            mesh,
            ca,
            missing_secrets,
            vip_cidrs,
            access,
            outbound,
            otlp_backends,
            zone: _,
            matched,
            policies,
        } = self;
        let rest_unchanged = is_same(proxy, &before.proxy)
            && is_same(mesh, &before.mesh)
            && is_same(access, &before.access)
            && is_same(vip_cidrs, &before.vip_cidrs)
            && *otlp_backends == before.otlp_backends
            && (ca, missing_secrets) == (&before.ca, &before.missing_secrets)
            && matched.service_changes(&before.matched).is_some()
            && policies.ptr_eq(&before.policies);
        match (outbound, &before.outbound) {
            (Some(now), Some(before)) if rest_unchanged => now.changes_since(before),
            (None, None) if rest_unchanged => Some(ViewChanges::default()),
            _ => None,
        }
    }
}

impl OutboundView {
    fn changes_since(&self, before: &Self) -> Option<ViewChanges> {
        let Self {
            upstreams,
            hostnames,
            addresses,
            cross_mesh,
            matched,
            policies,
        } = self;
        // A change of the catalog can change what the backends of any route resolve to.
        let has_routes = matched.iter().any(|policy| policy.is_route());
        if has_routes && upstreams.catalog != before.upstreams.catalog {
            return None;
        }
        if !policies.ptr_eq(&before.policies) || !cross_mesh.keys().eq(before.cross_mesh.keys()) {
            return None;
        }
        let mut changes = ViewChanges::default();
        for policy in matched.service_changes(&before.matched)? {
            changes.policies = true;
            changes.services.extend(upstreams.services_named_by(policy));
        }
        diff_keys(hostnames, &before.hostnames, &mut changes.hostnames);
        diff_keys(addresses, &before.addresses, &mut changes.addresses);
        upstreams.changes_since(&before.upstreams, &mut changes.services)?;
        for (now, before) in cross_mesh.values().zip(before.cross_mesh.values()) {
            let CrossMeshGateways { upstreams, ca } = now;
            (*ca == before.ca).then_some(())?;
            upstreams.changes_since(&before.upstreams, &mut changes.services)?;
        }
        Some(changes)
    }
}

impl UpstreamView {
    /// Returns the service names that the `to` items of a policy may select.
    fn services_named_by(&self, policy: &TargetRefPolicy) -> Names {
        let targets = || policy.to.iter().map(|item| &item.target_ref);
        let ports = self.catalog.ports().keys().filter(|service| {
            let destination = self.catalog.destination(service, &self.zone);
            targets().any(|target| destination.is_selected(target, &policy.identity))
        });
        let tags = targets().map(|target| Arc::from(target.name.as_str()));
        ports.cloned().chain(tags).collect()
    }

    /// Adds the services whose upstreams changed. Returns `None` if anything else may have changed
    /// too.
    fn changes_since(&self, before: &Self, services: &mut Names) -> Option<()> {
        let Self {
            zone,
            mesh,
            own_mesh,
            namespace,
            ipv6,
            local_addresses,
            services: local_services,
            last_protocols,
            externals,
            remote_services,
            catalog,
            backends,
            remote_ingress_count,
            egresses,
            hosts,
            secrets,
            missing_secrets,
        } = self;
        let rest_unchanged = (
            zone,
            own_mesh,
            ipv6,
            local_addresses,
            remote_ingress_count,
            missing_secrets,
        ) == (
            &before.zone,
            &before.own_mesh,
            &before.ipv6,
            &before.local_addresses,
            &before.remote_ingress_count,
            &before.missing_secrets,
        ) && is_same(mesh, &before.mesh)
            && *namespace == before.namespace
            && is_same(hosts, &before.hosts)
            && (egresses, secrets) == (&before.egresses, &before.secrets);
        if !rest_unchanged {
            return None;
        }
        diff_keys(local_services, &before.services, services);
        diff_keys(last_protocols, &before.last_protocols, services);
        diff_keys(remote_services, &before.remote_services, services);
        diff_keys(catalog.ports(), before.catalog.ports(), services);
        diff_keys(backends, &before.backends, services);
        diff_external_keys(externals, &before.externals, services);
        Some(())
    }
}

/// Compares by value, with a fast path for identical pointers.
fn is_same<T: PartialEq>(left: &Arc<T>, right: &Arc<T>) -> bool {
    Arc::ptr_eq(left, right) || left == right
}

/// Like [`is_same`] for ExternalService views, which are rebuilt for every view.
fn is_same_external(left: &Arc<ExternalServiceView>, right: &Arc<ExternalServiceView>) -> bool {
    let mut services = left.services.iter().zip(&right.services);
    left.permitted == right.permitted
        && left.services.len() == right.services.len()
        && services.all(|(left, right)| is_same(left, right))
}

/// Adds the keys whose values differ between the maps. Skips the subtrees that they share.
fn diff_keys<K: Ord + Clone, T: PartialEq>(
    now: &OrdMap<K, T>,
    before: &OrdMap<K, T>,
    names: &mut BTreeSet<K>,
) {
    let changed_keys = before.diff(now).map(|item| match item {
        DiffItem::Add(name, _) | DiffItem::Remove(name, _) => name,
        DiffItem::Update { new: (name, _), .. } => name,
    });
    names.extend(changed_keys.cloned());
}

/// Like [`diff_keys`] for ExternalServices, of which there are few.
fn diff_external_keys(
    now: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    before: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    names: &mut Names,
) {
    let contains_same = |all: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>, name: &str, left| {
        all.get(name)
            .is_some_and(|right| is_same_external(left, right))
    };
    let changed = now
        .iter()
        .filter(|(name, left)| !contains_same(before, name, left));
    let removed = before.keys().filter(|name| !now.contains_key(*name));
    names.extend(changed.map(|(name, _)| name).chain(removed).cloned());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_reports_added_removed_and_changed_keys() {
        let map = |pairs: &[(&str, u8)]| -> OrdMap<Arc<str>, u8> {
            pairs
                .iter()
                .map(|(name, value)| (Arc::from(*name), *value))
                .collect()
        };
        let now = map(&[("a", 1), ("b", 2), ("d", 4), ("f", 6)]);
        let before = map(&[("b", 2), ("c", 3), ("d", 0), ("e", 5)]);
        let mut names = Names::new();
        diff_keys(&now, &before, &mut names);
        let names: Vec<&str> = names.iter().map(|name| &**name).collect();
        assert_eq!(names, ["a", "c", "d", "e", "f"]);
    }

    /// The diff skips shared subtrees, but must not skip a change next to them.
    #[test]
    fn diff_finds_single_change_at_any_position() {
        let name = |number: u16| -> Arc<str> { Arc::from(format!("{number:03}")) };
        let before: OrdMap<Arc<str>, u8> = (0..300).map(|number| (name(number), 0)).collect();
        for number in 0..300 {
            let changed = before.update(name(number), 1);
            let without = before.without(&name(number));
            for now in [changed, without] {
                let mut names = Names::new();
                diff_keys(&now, &before, &mut names);
                assert_eq!(names, Names::from([name(number)]));
            }
        }
    }
}
