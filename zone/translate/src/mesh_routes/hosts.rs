//! Gives the listeners that MeshHTTPRoutes select their virtual hosts (targetref §3.3).

use std::collections::{BTreeMap, BTreeSet};
use torii_resource::wildcard::{best_match, covering};

use crate::kuma::listener::ListenerGroup;
use crate::kuma::virtual_hosts::Host;
use crate::mesh_routes::gateway_routes::GatewayRoutes;

/// Adds the hosts of MeshHTTPRoutes to `hosts`, which are those of the listeners and their
/// MeshGatewayRoutes in descending hostname order.
///
/// A host belongs to the most specific listener that covers it. If MeshHTTPRoutes select that
/// listener, the host has only their rules.
pub(crate) fn add<'a>(
    hosts: Vec<Host<'a>>,
    group: &ListenerGroup<'a>,
    routes: &'a GatewayRoutes,
    served: &BTreeSet<&str>,
) -> Vec<Host<'a>> {
    let all = group.listeners.iter();
    let mut selected = all
        .clone()
        .filter_map(|(_, listener)| Some((*listener, routes.http(listener.index)?)))
        .peekable();
    if selected.peek().is_none() {
        return hosts;
    }
    let listeners: BTreeMap<&str, _> = all.map(|(name, listener)| (&**name, *listener)).collect();
    let owner = |domain: &str| covering(domain).find_map(|name| listeners.get(&*name).copied());
    let mut hosts = hosts;
    for (listener, rules) in selected {
        let domains = rules.hostnames();
        let of_listener =
            domains.filter(|domain| owner(domain).is_some_and(|o| o.index == listener.index));
        hosts.extend(of_listener.map(|domain| Host {
            hostname: domain.to_owned(),
            listener,
            routes: Vec::new(),
            rules: Vec::new(),
            misdirected: best_match(domain, served) != Some(&*group.hostname),
        }));
    }
    hosts.sort_by(|left, right| right.hostname.cmp(&left.hostname));
    hosts.dedup_by(|next, kept| next.hostname == kept.hostname);
    for host in hosts.iter_mut().filter(|host| !host.misdirected) {
        if let Some(listener) = owner(&host.hostname)
            && let Some(rules) = routes.http(listener.index)
        {
            host.listener = listener;
            host.routes.clear();
            host.rules = rules.for_domain(&host.hostname);
        }
    }
    hosts
}
