//! Caches the translated routes of one listener by hostname.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_gateway_api::{ListenerProtocol, ResolvedListener, ResolvedRoute, RouteKind};
use torii_ir::{self as ir, Diagnostic, Diagnostics, ResourceRef, Source};
use torii_resource::hostname::specificity;

use super::TableContext;
use super::rule::{self, ListenerAddress};

/// The matches of each route resource that serves a hostname, sorted by resource. Most hostnames
/// have one.
pub(super) type HostnameRoutes = Vec<(ResourceRef, Vec<Arc<ir::Route>>)>;

/// Returns the index of a resource, or the index at which it belongs.
pub(super) fn position(routes: &HostnameRoutes, resource: &ResourceRef) -> Result<usize, usize> {
    routes.binary_search_by_key(&resource, |(other, _)| other)
}

/// The routes of one HTTP or HTTPS listener.
#[derive(Debug)]
pub(super) struct CachedListener {
    pub(super) source: Source,
    pub(super) address: ListenerAddress,
    /// Keyed by the intersection of a route's hostname and the listener's. No value is empty.
    pub(super) by_hostname: BTreeMap<Arc<str>, HostnameRoutes>,
    routes: OrdMap<ResourceRef, Arc<ResolvedRoute>>,
    /// The errors and warnings of the routes that have any.
    diagnostics: BTreeMap<ResourceRef, (Vec<Diagnostic>, Vec<Diagnostic>)>,
    /// The most recently translated traffic policy, for the next rule to share.
    traffic: Arc<ir::TrafficPolicy>,
}

impl CachedListener {
    /// Creates a listener without routes.
    pub(super) fn new(listener: &ResolvedListener) -> Self {
        Self {
            source: listener.source.clone(),
            address: address(listener),
            by_hostname: BTreeMap::new(),
            routes: OrdMap::new(),
            diagnostics: BTreeMap::new(),
            traffic: Arc::default(),
        }
    }

    /// Returns whether this entry is valid for a listener with its hostname, apart from the routes.
    pub(super) fn is_reusable(&self, listener: &ResolvedListener) -> bool {
        self.source == listener.source && self.address == address(listener)
    }

    /// Translates the routes that changed, and adds their old and new hostnames to `changed`.
    pub(super) fn update(
        &mut self,
        listener: &ResolvedListener,
        context: TableContext<'_>,
        changed: &mut BTreeSet<Arc<str>>,
    ) {
        let before = std::mem::replace(&mut self.routes, listener.routes.clone());
        for change in before.diff(&listener.routes) {
            let (old, new) = match change {
                DiffItem::Add(_, new) => (None, Some(new)),
                DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
                DiffItem::Remove(_, old) => (Some(old), None),
            };
            let both = old.into_iter().chain(new);
            let hostnames = both.flat_map(|route| route.hostnames_on(&listener.hostname));
            changed.extend(hostnames.map(|(hostname, _)| hostname.clone()));
            if let Some(old) = old {
                self.detach(old, &listener.hostname);
            }
            if let Some(new) = new {
                self.attach(new, &listener.hostname, context);
            }
        }
    }

    fn detach(&mut self, route: &ResolvedRoute, listener: &Arc<str>) {
        self.diagnostics.remove(&route.resource);
        for (hostname, _) in route.hostnames_on(listener) {
            if let Some(routes) = self.by_hostname.get_mut(hostname)
                && let Ok(index) = position(routes, &route.resource)
            {
                routes.remove(index);
                if routes.is_empty() {
                    self.by_hostname.remove(hostname);
                }
            }
        }
    }

    fn attach(&mut self, route: &ResolvedRoute, listener: &Arc<str>, context: TableContext<'_>) {
        let mut report = Diagnostics::default();
        let rules = (0..route.rules.len()).map(|index| {
            let rule = (route, index);
            rule::translate(rule, self.address, context, &mut self.traffic, &mut report)
        });
        let rules: Vec<_> = rules.map(Arc::new).collect();
        if !report.is_empty() {
            self.diagnostics
                .insert(route.resource.clone(), report.finish());
        }
        // Several of the route's hostnames can have the same intersection. The narrowest counts.
        let mut hostnames: Vec<_> = route.hostnames_on(listener).collect();
        hostnames.sort_by_key(|(_, own)| specificity(own));
        for (hostname, own) in hostnames {
            let routes = self.by_hostname.entry(hostname.clone());
            let routes = routes.or_insert_with(|| Vec::with_capacity(1));
            if let Err(index) = position(routes, &route.resource) {
                routes.insert(index, (route.resource.clone(), matches(route, &rules, own)));
            }
        }
    }

    /// Copies the cached diagnostics into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        for (errors, notes) in self.diagnostics.values() {
            report.extend_errors(errors);
            report.extend_notes(notes);
        }
    }
}

fn address(listener: &ResolvedListener) -> ListenerAddress {
    ListenerAddress {
        secure: listener.protocol == ListenerProtocol::Https,
        port: listener.port,
    }
}

/// Returns one IR route per match, for the requests that the route's `hostname` selects.
fn matches(
    route: &ResolvedRoute,
    rules: &[Arc<ir::Rule>],
    hostname: &Arc<str>,
) -> Vec<Arc<ir::Route>> {
    let name: Arc<str> = route.name.to_string().into();
    let mut routes = Vec::new();
    for (index, (resolved, rule)) in route.rules.iter().zip(rules).enumerate() {
        routes.extend(resolved.matches.iter().map(|found| {
            let field = format!("spec.rules[{index}].matches[{}]", found.index);
            Arc::new(ir::Route {
                id: ir::RouteId {
                    resource: route.resource.clone(),
                    rule: index,
                    r#match: found.index,
                },
                source: route.resource.field(field),
                tie_break: ir::TieBreak::GatewayApi(ir::RouteOrder {
                    hostname: hostname.clone(),
                    grpc: (route.kind == RouteKind::Grpc).then_some(found.grpc_lengths),
                    created: route.created,
                    name: name.clone(),
                }),
                matcher: found.matcher.clone(),
                rewrite: resolved.path.clone(),
                rule: rule.clone(),
            })
        }));
    }
    routes
}
