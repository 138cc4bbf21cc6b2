//! Indexes the routes of one listener by hostname, and translates them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_gateway_api::edge::AttachedPolicy;
use torii_gateway_api::{ListenerProtocol, ResolvedListener, ResolvedRoute, RouteKind};
use torii_index::ListenerPolicies;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef};
use torii_resource::edge::Exemptions;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::hostname::{covers, specificity};
use torii_resource::wildcard::covering;
use torii_status_proto::status::v1::Severity;

use super::TableContext;
use super::rule::{self, ListenerAddress};
use crate::edge::ListenerEdge;
use crate::routing::{RouteSource, TranslatedRoute};
use crate::tls::{certified_hosts, route_mismatch};

/// The routes of one HTTP or HTTPS listener.
#[derive(Clone, Debug, Default)]
pub(super) struct ListenerRoutes {
    address: ListenerAddress,
    pub(super) policies: Arc<ListenerPolicies>,
    /// The hosts of the certificates, if the listener is an HTTPS listener with a wildcard.
    certified: Option<Vec<String>>,
    ordered_hostnames: Vec<String>,
    /// The hostnames that have a certificate of their own.
    server_names: BTreeSet<Arc<str>>,
    /// Keyed by the intersection of a route's hostname and the listener's. Each list is sorted by
    /// resource and not empty. Most have one route.
    by_hostname: BTreeMap<Arc<str>, Vec<Arc<ResolvedRoute>>>,
    routes: OrdMap<ResourceRef, Arc<ResolvedRoute>>,
}

impl ListenerRoutes {
    /// Indexes the routes that changed, and adds their old and new hostnames to `changed`. The
    /// listener must have the same hostname in all calls.
    pub(super) fn update(&mut self, listener: &ResolvedListener, changed: &mut BTreeSet<Arc<str>>) {
        self.address = address(listener);
        let certified = if listener.hostname.starts_with('*') {
            certified_hosts(listener)
        } else {
            None
        };
        if self.certified != certified || self.ordered_hostnames != listener.ordered_hostnames {
            self.ordered_hostnames
                .clone_from(&listener.ordered_hostnames);
            self.certified = certified;
            changed.insert(listener.hostname.clone());
        }
        let server_names: BTreeSet<_> = listener
            .certificates
            .iter()
            .filter_map(|resolved| resolved.server_name.clone())
            .collect();
        changed.extend(
            server_names
                .symmetric_difference(&self.server_names)
                .cloned(),
        );
        self.server_names = server_names;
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
                self.remove(old, &listener.hostname);
            }
            if let Some(new) = new {
                self.insert(new, &listener.hostname);
            }
        }
    }

    /// Has the routes with these names translated again, and adds their hostnames to `changed`.
    /// `listener` is the listener's hostname.
    pub(super) fn invalidate(
        &mut self,
        names: &BTreeSet<NamespacedName>,
        listener: &Arc<str>,
        changed: &mut BTreeSet<Arc<str>>,
    ) {
        if names.is_empty() {
            return;
        }
        let routes = self.routes.clone();
        for route in routes.values().filter(|route| names.contains(&route.name)) {
            changed.extend(
                route
                    .hostnames_on(listener)
                    .map(|(hostname, _)| hostname.clone()),
            );
            self.remove(route, listener);
            // The route table identifies a version of a route by its `Arc`.
            self.insert(&Arc::new(ResolvedRoute::clone(route)), listener);
        }
    }

    fn remove(&mut self, route: &ResolvedRoute, listener: &Arc<str>) {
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

    fn insert(&mut self, route: &Arc<ResolvedRoute>, listener: &Arc<str>) {
        for (hostname, _) in route.hostnames_on(listener) {
            let routes = self
                .by_hostname
                .entry(hostname.clone())
                .or_insert_with(|| Vec::with_capacity(1));
            if let Err(index) = position(routes, &route.resource) {
                routes.insert(index, route.clone());
            }
        }
    }

    /// Warns the routes that name `domain` if no certificate matches it. `table` is the name of the
    /// route table.
    pub(super) fn check_certificates(&self, domain: &str, table: &str, report: &mut Diagnostics) {
        if self.server_names.contains(domain) {
            return;
        }
        let certified = self.certified.as_deref();
        let Some(reason) =
            certified.and_then(|hosts| route_mismatch(hosts, domain, self.address.port))
        else {
            return;
        };
        let is_ordered = !domain.starts_with('*')
            && self
                .ordered_hostnames
                .iter()
                .any(|allowed| covers(allowed, domain));
        for route in self.by_hostname.get(domain).into_iter().flatten() {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &route.resource.key(),
            };
            if is_ordered {
                let pending = (ir::Category::CertificatePending, Severity::Warning);
                let reason = format!(
                    "{domain} has no certificate yet: see `torii get acmecertificates` at the control plane that has the listener"
                );
                report.note_in(pending, location, "spec.hostnames", reason);
            } else {
                report.note_as(Severity::Error, location, "spec.hostnames", &reason);
            }
        }
    }

    /// Returns the hostnames that have routes.
    pub(super) fn hostnames(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_hostname.keys()
    }

    /// Returns whether `domain` is one of [`Self::hostnames`].
    pub(super) fn names(&self, domain: &str) -> bool {
        self.by_hostname.contains_key(domain)
    }

    /// Returns the routes of all hostnames that cover `domain`, sorted by resource.
    pub(super) fn for_domain(&self, domain: &str) -> Vec<&Arc<ResolvedRoute>> {
        let lists: Vec<_> = covering(domain)
            .filter_map(|hostname| self.by_hostname.get(&*hostname))
            .collect();
        let mut routes: Vec<_> = lists.iter().copied().flatten().collect();
        if lists.len() > 1 {
            routes.sort_by(|left, right| left.resource.cmp(&right.resource));
            routes.dedup_by(|next, kept| next.resource == kept.resource);
        }
        routes
    }
}

/// Returns the index of a resource, or the index at which it belongs.
fn position(routes: &[Arc<ResolvedRoute>], resource: &ResourceRef) -> Result<usize, usize> {
    routes.binary_search_by(|route| route.resource.cmp(resource))
}

/// The HTTPRoutes and GRPCRoutes of a listener.
pub(super) struct ListenerSource<'a> {
    /// The hostname of the listener.
    pub(super) hostname: &'a Arc<str>,
    pub(super) routes: &'a ListenerRoutes,
    pub(super) context: TableContext<'a>,
}

impl RouteSource<ResolvedRoute> for ListenerSource<'_> {
    /// Repeats the matches for each of the route's hostnames, because the hostname is part of their
    /// precedence.
    fn translate<'a>(
        &'a self,
        route: &'a Arc<ResolvedRoute>,
        traffic: &mut Arc<ir::TrafficPolicy>,
        report: &mut Diagnostics,
    ) -> TranslatedRoute<'a> {
        let rules: Vec<_> = (0..route.rules.len())
            .map(|index| {
                rule::translate(
                    route,
                    index,
                    self.routes.address,
                    self.context,
                    traffic,
                    report,
                )
            })
            .map(Arc::new)
            .collect();
        TranslatedRoute {
            matches: route
                .hostnames_on(self.hostname)
                .flat_map(|(_, hostname)| matches(route, &rules, hostname))
                .collect(),
            clusters: Vec::new(),
        }
    }

    fn policies(
        &self,
        route: &ResolvedRoute,
        rule: usize,
        _: &ListenerEdge,
    ) -> Vec<AttachedPolicy> {
        let rule = route.rules.get(rule).filter(|rule| !rule.is_invalid);
        rule.map(|rule| rule.policies.to_vec()).unwrap_or_default()
    }

    fn is_exempt(&self, route: &ResolvedRoute, rule: usize, exemptions: &Exemptions) -> bool {
        let rule = route.rules.get(rule).and_then(|rule| rule.name.as_deref());
        exemptions.contains(route.resource.kind, &route.resource.name, rule)
    }

    /// Selects the matches for the narrowest of the route's hostnames that covers `domain`.
    fn matches_on<'m>(
        &self,
        domain: &str,
        route: &ResolvedRoute,
        matches: &'m [Arc<ir::Route>],
    ) -> &'m [Arc<ir::Route>] {
        let count: usize = route.rules.iter().map(|rule| rule.matches.len()).sum();
        route
            .hostnames_on(self.hostname)
            .enumerate()
            .filter(|(_, (_, hostname))| covers(hostname, domain))
            .min_by_key(|&(_, (_, hostname))| specificity(hostname))
            .map_or(&[], |(index, _)| &matches[index * count..][..count])
    }

    /// Warns only about the routes that name the host, because a narrower route is meant to take a
    /// broader one's requests.
    fn warns_on(&self, domain: &str, route: &ir::Route) -> bool {
        let routes = self.routes.by_hostname.get(domain);
        routes.is_some_and(|routes| position(routes, &route.id.resource).is_ok())
    }

    fn redirect_loop_warning(&self) -> String {
        format!(
            "redirect loop: requests to port {} are redirected to their own URL. Attach the route only to the other listeners with sectionName, or set a different scheme, hostname, port or path",
            self.routes.address.port
        )
    }
}

pub(super) fn address(listener: &ResolvedListener) -> ListenerAddress {
    ListenerAddress {
        secure: listener.protocol == ListenerProtocol::Https,
        port: listener.port,
    }
}

/// Returns one IR route per match, for the requests that the route's `hostname` selects.
fn matches(route: &ResolvedRoute, rules: &[Arc<ir::Rule>], hostname: &Arc<str>) -> Vec<ir::Route> {
    let name: Arc<str> = route.name.to_string().into();
    let mut routes = Vec::new();
    for (index, (resolved, rule)) in route.rules.iter().zip(rules).enumerate() {
        routes.extend(resolved.matches.iter().map(|found| {
            let field = format!("spec.rules[{index}].matches[{}]", found.index);
            ir::Route {
                id: ir::RouteId {
                    resource: route.resource.clone(),
                    rule: index,
                    r#match: found.index,
                },
                source: route.resource.field(field),
                text_prefix: false,
                tie_break: ir::TieBreak::GatewayApi(ir::RouteOrder {
                    hostname: hostname.clone(),
                    grpc: (route.kind == RouteKind::Grpc).then_some(found.grpc_lengths),
                    created: route.created,
                    name: name.clone(),
                    rule: resolved.name.as_deref().map(Arc::from),
                }),
                matcher: found.matcher.clone(),
                rewrite: resolved.path.clone(),
                rule: rule.clone(),
            }
        }));
    }
    routes
}
