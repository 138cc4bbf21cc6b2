//! Refuses a write that gives two Gateways the same port on a host of `torii run`. Their Envoys would share it, and
//! each would get half of the other's connections.

use std::collections::{BTreeMap, BTreeSet};

use torii_protection::{GatewayPorts, ResolvedWrite};
use torii_resource::gateway_api::{Gateway, ListenerSet};
use torii_resource::kinds::Mesh;
use torii_resource::{JsonKind as _, Resource, ResourceKey, ZoneSelection};
use torii_store::{Change, View};

use super::Versions;
use crate::server::problem::Problem;

/// A port, and two Gateways that have it on one host.
type Conflict<'a> = (u32, [&'a ResourceKey; 2]);

/// Returns whether a write needs the [`check`], which resolves all gateways and routes.
pub(super) fn may_conflict(view: &View, changes: &[Change]) -> bool {
    let kind = Gateway::DESCRIPTOR.name;
    let mut gateways = BTreeSet::new();
    let mut changes_listeners = false;
    for Change { key, .. } in changes {
        if key.kind.as_str() == kind {
            gateways.insert(key);
        }
        changes_listeners |= [kind, ListenerSet::DESCRIPTOR.name].contains(&key.kind.as_str());
    }
    gateways.extend(view.list(kind).take(2).map(|stored| &stored.key));
    changes_listeners && gateways.len() > 1
}

/// Returns 409 for a conflict that is new. An older one, from before a host has joined, is in status.
pub(super) fn check(
    view: &View,
    resolved: &ResolvedWrite<'_>,
    versions: &Versions,
    hosts: &[String],
    can_read: impl Fn(&ResourceKey) -> bool,
) -> Result<(), Problem> {
    let written: BTreeMap<_, _> = versions.iter().map(|(key, new)| (key, new)).collect();
    let [before, after] = resolved.tcp_ports();
    let before = conflicts(&before, hosts, |key| view.get(key).map(|old| &**old));
    let after = conflicts(&after, hosts, |key| match written.get(key) {
        Some(new) => new.as_deref(),
        None => view.get(key).map(|old| &**old),
    });
    let Some((port, gateways)) = after.difference(&before).next() else {
        return Ok(());
    };
    let [first, second] = gateways.map(|key| {
        if can_read(key) {
            key.to_string()
        } else {
            "a Gateway that you may not read".to_owned()
        }
    });
    Err(Problem::conflict(format!(
        "{first} and {second} would both have port {port} on the hosts of `torii run`. Give the listener to one of them, choose another port, or separate them with torii.io/zones. Nothing was stored"
    )))
}

fn conflicts<'a, 'b>(
    gateways: &[GatewayPorts<'a>],
    hosts: &[String],
    resource: impl Fn(&ResourceKey) -> Option<&'b Resource>,
) -> BTreeSet<Conflict<'a>> {
    let zones = |key: &ResourceKey| {
        resource(key).map_or(ZoneSelection::All, |found| {
            ZoneSelection::from_labels(&found.labels)
        })
    };
    let mut owners = BTreeMap::new();
    let mut conflicts = BTreeSet::new();
    for gateway in gateways {
        let of_gateway = zones(gateway.key);
        let of_mesh = zones(&ResourceKey::of::<Mesh>("", gateway.mesh));
        for host in hosts {
            if !of_gateway.contains(host) || !of_mesh.contains(host) {
                continue;
            }
            for port in &gateway.ports {
                let owner = *owners.entry((host, *port)).or_insert(gateway.key);
                if owner != gateway.key {
                    conflicts.insert((*port, [owner, gateway.key]));
                }
            }
        }
    }
    conflicts
}
