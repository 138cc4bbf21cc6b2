//! Encodes a route table, reusing the bytes of every virtual host and route whose `Arc` is
//! unchanged.
//!
//! The cache holds those `Arc`s, so their addresses cannot be reused. It stores only offsets into
//! the encoded table, so the bytes exist once.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use torii_ir::{self as ir, Action};

use crate::gateway::action::HostContext;
use crate::gateway::route;
use crate::policy::retry;
use crate::resource::XdsResource;
use crate::slot::{SharedValues, SlotFilters};
use crate::wire::view::Node;
use crate::wire::{self, tag};

/// The most recently encoded version of one route table.
#[derive(Clone, Debug, Default)]
pub(super) struct EncodedTable {
    table: Option<Arc<ir::RouteTable>>,
    body: Bytes,
    /// Keyed by domain.
    hosts: BTreeMap<String, EncodedHost>,
    /// Number of references from the routes to each cluster.
    clusters: BTreeMap<Arc<str>, usize>,
    /// Whether no patch will see the table. It then omits the headers that none of its routes needs.
    is_final: bool,
}

/// A virtual host and where it is in the encoded table.
#[derive(Clone, Debug)]
struct EncodedHost {
    host: Arc<ir::VirtualHost>,
    /// The encoded `VirtualHost` message.
    range: Range<usize>,
    /// Where each route starts within the message, followed by the length of the message.
    offsets: Vec<usize>,
    filters: SlotFilters,
    shared: SharedValues,
}

impl EncodedTable {
    /// Creates a table that no patch will see.
    pub(super) fn unpatched() -> Self {
        Self {
            is_final: true,
            ..Self::default()
        }
    }

    /// Encodes a new version of the table. Returns `None` if it is the same `Arc` as the last one.
    pub(super) fn update(
        &mut self,
        name: &str,
        table: &Arc<ir::RouteTable>,
    ) -> Option<XdsResource> {
        match &self.table {
            Some(last) if Arc::ptr_eq(last, table) => return None,
            Some(last) if last.tags_header != table.tags_header => {
                *self = Self {
                    is_final: self.is_final,
                    ..Self::default()
                };
            }
            _ => {}
        }
        let mut previous = std::mem::take(&mut self.hosts);
        let mut routes = table.all_hosts().flat_map(|host| &host.routes);
        let needs_tags = !self.is_final || routes.any(|route| may_stay_in_mesh(route));
        let mut body = route::encode_config_head(name, needs_tags.then_some(&*table.tags_header));
        body.reserve(self.body.len());
        let mut hosts = Vec::with_capacity(table.hosts.len());
        for host in table.all_hosts() {
            let encoded = match previous.remove(&host.domain) {
                Some(old) if Arc::ptr_eq(&old.host, host) => EncodedHost {
                    range: append_host(&mut body, &self.body[old.range.clone()]),
                    ..old
                },
                old => self.encode_host(name, host, old.as_ref(), &table.tags_header, &mut body),
            };
            hosts.push((host.domain.clone(), encoded));
        }
        for removed in previous.values() {
            self.release(&removed.host.routes);
        }
        // The snapshots of all proxies hold these bytes, so spare capacity is not free.
        body.shrink_to_fit();
        self.body = Bytes::from(body);
        self.hosts = hosts.into_iter().collect();
        self.table = Some(table.clone());
        let resource = XdsResource::from_body(name, self.body.clone())
            .with_filters(self.hosts.values().map(|host| host.filters).collect());
        let endpoints = table.all_hosts().filter_map(|host| host.health.as_deref());
        let rules = endpoints.flat_map(ir::HealthEndpoint::rules);
        let probes = rules.filter_map(|rule| rule.probe.as_ref());
        Some(resource.with_clusters(self.clusters.keys().chain(probes).cloned()))
    }

    /// Encodes a virtual host whose previous version is `old`, and appends it to `body`.
    fn encode_host(
        &mut self,
        table: &str,
        host: &Arc<ir::VirtualHost>,
        old: Option<&EncodedHost>,
        tags: &str,
        body: &mut Vec<u8>,
    ) -> EncodedHost {
        let retry = host.common_retry.as_deref().map(retry::policy);
        let method_retry = route::method_retry(host);
        let shared = SharedValues::new(host);
        let context = HostContext {
            shared: &shared,
            tags,
            retry: retry.as_ref(),
            host,
            method_retry,
            may_add_retries: !self.is_final || method_retry.is_some(),
            removes_aliases: host.guards.removes_aliases,
        };
        let (old_routes, old_offsets, old_message) = match old {
            Some(old)
                if old.host.common_retry == host.common_retry
                    && old.host.policies == host.policies
                    && old.host.guards.removes_aliases == context.removes_aliases
                    && old.shared == shared
                    && route::method_retry(&old.host) == method_retry =>
            {
                (
                    &*old.host.routes,
                    &*old.offsets,
                    self.body.slice(old.range.clone()),
                )
            }
            _ => {
                self.release(old.map_or(&[], |old| &old.host.routes));
                (&[][..], &[][..], Bytes::new())
            }
        };
        let mut message = route::encode_host_head(table, host, context);
        message.reserve(old_message.len());
        let mut offsets = Vec::with_capacity(host.routes.len() + 1);
        // Both lists are in order of precedence, so one pass finds the routes that they share.
        let mut next = 0;
        for route in &host.routes {
            let is_same = |index: usize| {
                old_routes
                    .get(index)
                    .is_some_and(|old| Arc::ptr_eq(old, route))
            };
            while !is_same(next)
                && old_routes
                    .get(next)
                    .is_some_and(|old| old.precedence(route).is_le())
            {
                self.release(&old_routes[next..=next]);
                next += 1;
            }
            offsets.push(message.len());
            if is_same(next) {
                message.extend_from_slice(&old_message[old_offsets[next]..old_offsets[next + 1]]);
                next += 1;
            } else {
                route::write(route, context, &mut message);
                for cluster in clusters(route) {
                    *self.clusters.entry(cluster.clone()).or_default() += 1;
                }
            }
        }
        self.release(&old_routes[next..]);
        offsets.push(message.len());
        route::write_host_tail(host, &mut message);
        EncodedHost {
            host: host.clone(),
            range: append_host(body, &message),
            filters: slot_filters(host, &message, &offsets),
            offsets,
            shared,
        }
    }

    /// Removes the cluster references of routes that are no longer in the table.
    fn release(&mut self, routes: &[Arc<ir::Route>]) {
        for cluster in routes.iter().flat_map(|route| clusters(route)) {
            if let Some(count) = self.clusters.get_mut(cluster) {
                *count -= 1;
                if *count == 0 {
                    self.clusters.remove(cluster);
                }
            }
        }
    }
}

/// Appends an encoded virtual host to a table, and returns where it is.
fn append_host(body: &mut Vec<u8>, host: &[u8]) -> Range<usize> {
    wire::append(body, tag::table::VIRTUAL_HOSTS, host);
    body.len() - host.len()..body.len()
}

/// Returns the filters that an encoded host configures. Most routes share their policies with the host
/// or the previous route, and are not read.
fn slot_filters(host: &ir::VirtualHost, message: &[u8], offsets: &[usize]) -> SlotFilters {
    let mut filters = SlotFilters::configured_by(Node::Host, &message[..offsets[0]]);
    let mut last = &host.policies;
    for (route, range) in host.routes.iter().zip(offsets.windows(2)) {
        let encoded = &message[range[0]..range[1]];
        if !Arc::ptr_eq(&route.rule.policies, last) && !encoded.is_empty() {
            filters = filters | SlotFilters::configured_by(Node::Host, encoded);
            last = &route.rule.policies;
        }
    }
    filters
}

/// Returns whether a receiver of a route's requests may need the tags header.
fn may_stay_in_mesh(route: &ir::Route) -> bool {
    matches!(&route.rule.action, Action::Forward(forward)
        if !forward.mirrors.is_empty() || forward.backends.iter().any(|backend| !backend.target.is_external()))
}

/// Returns the clusters of a route's backends, mirrors and policies.
pub(crate) fn clusters(route: &ir::Route) -> impl Iterator<Item = &Arc<str>> {
    let rule = &route.rule;
    rule.action.clusters().chain(rule.policies.clusters())
}
