//! Difference between two views of one proxy, for whoever remembers what it made of the former one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use crate::view::{
    CrossMeshGateways, ExternalServiceView, OutboundView, SidecarView, UpstreamView,
};

type Names = BTreeSet<Arc<str>>;

/// Changes in a view of a proxy that is otherwise as before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewChanges {
    /// The services behind which there is not what there was.
    pub services: BTreeSet<Arc<str>>,
    /// The names that have come, gone, or lead elsewhere: the first of each.
    pub names: BTreeSet<Arc<str>>,
}

// Every field is named below: a new one has to get its place among those that are compared.

impl SidecarView {
    /// Returns the changes since a former view of the proxy; none when anything may be different.
    pub fn changes_since(&self, before: &Self) -> Option<ViewChanges> {
        let Self {
            proxy,
            mesh,
            ca,
            absent,
            ranges,
            client,
            policies,
        } = self;
        let rest = is_same(proxy, &before.proxy)
            && is_same(mesh, &before.mesh)
            && is_same(ranges, &before.ranges)
            && (ca, absent) == (&before.ca, &before.absent)
            && policies.shares(&before.policies);
        match (client, &before.client) {
            (Some(now), Some(before)) if rest => now.changes_since(before),
            (None, None) if rest => Some(ViewChanges::default()),
            _ => None,
        }
    }
}

impl OutboundView {
    fn changes_since(&self, before: &Self) -> Option<ViewChanges> {
        let Self {
            reach,
            names,
            across,
            policies,
        } = self;
        if !policies.shares(&before.policies) || !across.keys().eq(before.across.keys()) {
            return None;
        }
        let mut changes = ViewChanges::default();
        differing(names, &before.names, &mut changes.names);
        reach.changes_since(&before.reach, &mut changes.services)?;
        for (now, before) in across.values().zip(before.across.values()) {
            let CrossMeshGateways { reach, ca } = now;
            (*ca == before.ca).then_some(())?;
            reach.changes_since(&before.reach, &mut changes.services)?;
        }
        Some(changes)
    }
}

impl UpstreamView {
    /// Adds the services behind which there is something else; none when anything else may differ, too.
    fn changes_since(&self, before: &Self, services: &mut Names) -> Option<()> {
        let Self {
            zone,
            mesh,
            own_mesh,
            ipv6,
            home,
            services: here,
            departed,
            externals,
            elsewhere,
            ways,
            egresses,
            hosts,
            secrets,
            absent,
        } = self;
        let rest = (zone, own_mesh, ipv6, home, ways, absent)
            == (
                &before.zone,
                &before.own_mesh,
                &before.ipv6,
                &before.home,
                &before.ways,
                &before.absent,
            )
            && is_same(mesh, &before.mesh)
            && is_same(hosts, &before.hosts)
            && (egresses, secrets) == (&before.egresses, &before.secrets);
        if !rest {
            return None;
        }
        differing(here, &before.services, services);
        differing(departed, &before.departed, services);
        differing(elsewhere, &before.elsewhere, services);
        differing_outside(externals, &before.externals, services);
        Some(())
    }
}

/// Whether both are the same; that is told at once when they are one.
fn is_same<T: PartialEq>(one: &Arc<T>, other: &Arc<T>) -> bool {
    Arc::ptr_eq(one, other) || one == other
}

/// The same for what is outside, which each view puts together anew.
fn is_like(one: &Arc<ExternalServiceView>, other: &Arc<ExternalServiceView>) -> bool {
    let mut services = one.services.iter().zip(&other.services);
    one.permitted == other.permitted
        && one.services.len() == other.services.len()
        && services.all(|(one, other)| is_same(one, other))
}

/// Adds the names under which there is not the same in both. What they share is passed over.
fn differing<T: PartialEq>(
    now: &OrdMap<Arc<str>, T>,
    before: &OrdMap<Arc<str>, T>,
    names: &mut Names,
) {
    let differs = before.diff(now).map(|item| match item {
        DiffItem::Add(name, _) | DiffItem::Remove(name, _) => name,
        DiffItem::Update { new: (name, _), .. } => name,
    });
    names.extend(differs.cloned());
}

/// The same for what is outside of the mesh: a few.
fn differing_outside(
    now: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    before: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    names: &mut Names,
) {
    let has = |all: &BTreeMap<Arc<str>, Arc<ExternalServiceView>>, name: &str, one| {
        all.get(name).is_some_and(|other| is_like(one, other))
    };
    let here = now.iter().filter(|(name, one)| !has(before, name, one));
    let gone = before.keys().filter(|name| !now.contains_key(*name));
    names.extend(here.map(|(name, _)| name).chain(gone).cloned());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_came_went_or_changed_differs() {
        let map = |pairs: &[(&str, u8)]| -> OrdMap<Arc<str>, u8> {
            let pairs = pairs.iter();
            pairs
                .map(|(name, value)| (Arc::from(*name), *value))
                .collect()
        };
        let now = map(&[("a", 1), ("b", 2), ("d", 4), ("f", 6)]);
        let before = map(&[("b", 2), ("c", 3), ("d", 0), ("e", 5)]);
        let mut names = Names::new();
        differing(&now, &before, &mut names);
        let names: Vec<&str> = names.iter().map(|name| &**name).collect();
        assert_eq!(names, ["a", "c", "d", "e", "f"]);
    }

    /// Parts that both maps share are passed over, and nothing beside them.
    #[test]
    fn one_change_among_many_differs_wherever_it_is() {
        let name = |number: u16| -> Arc<str> { Arc::from(format!("{number:03}")) };
        let before: OrdMap<Arc<str>, u8> = (0..300).map(|number| (name(number), 0)).collect();
        for number in 0..300 {
            let changed = before.update(name(number), 1);
            let without = before.without(&name(number));
            for now in [changed, without] {
                let mut names = Names::new();
                differing(&now, &before, &mut names);
                assert_eq!(names, Names::from([name(number)]));
            }
        }
    }
}
