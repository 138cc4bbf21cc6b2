//! Describes the virtual hosts of a MeshGateway's listener group to the route table builder.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_gateway_api::edge::AttachedPolicy;
use torii_index::{GatewayGroupView, IndexedRoute, ListenerView};
use torii_ir::{self as ir, Diagnostics, Fallback, HeaderAction, HeaderEdit, ResourceRef};
use torii_resource::ResourceKey;
use torii_resource::edge::Exemptions;

use crate::edge::{self, ListenerEdge};
use crate::kuma::backend::RouteResource;
use crate::kuma::listener::{self, ListenerGroup};
use crate::kuma::policies;
use crate::kuma::route::{self, RouteContext};
use crate::kuma::virtual_hosts::Host;
use crate::mesh_routes::http_route;
use crate::mesh_routes::listener_rules::HostRule;
use crate::policy::permission::cross_mesh;
use crate::routing::{RouteSource, TableBuilder, TableListener, TranslatedRoute};

/// The inputs of a route table other than its hosts.
#[derive(Clone, Copy)]
pub(super) struct GroupContext<'a> {
    pub(super) view: &'a GatewayGroupView,
    /// The MeshGateway.
    pub(super) gateway: &'a ResourceRef,
    pub(super) group: &'a ListenerGroup<'a>,
    /// The filter chain of the group.
    pub(super) chain: &'a ir::Chain,
    /// Whether the listeners terminate TLS.
    pub(super) secure: bool,
}

/// Makes `hosts` the virtual hosts of a table. They must be in descending hostname order.
pub(super) fn update(table: &mut TableBuilder<'_>, context: GroupContext<'_>, hosts: &[Host<'_>]) {
    let listeners = &context.group.listeners;
    let hostnames: BTreeMap<usize, Arc<str>> = listeners
        .iter()
        .map(|(hostname, listener)| (listener.index, hostname.as_str().into()))
        .collect();
    table.set_listeners(listeners.iter().map(|(_, listener)| {
        let hostname = hostnames[&listener.index].clone();
        (hostname, settings(context, listener))
    }));
    let removed: Vec<Arc<str>> = table
        .domains()
        .filter(|domain| {
            let found = hosts.binary_search_by(|host| str::cmp(domain, &host.hostname));
            found.is_err()
        })
        .cloned()
        .collect();
    for host in hosts {
        let hostname = &hostnames[&host.listener.index];
        let source = RouteContext {
            table: &context.group.routes,
            listener: host.listener,
            defaults: context.chain.client.route_defaults.as_deref(),
            upstreams: &context.view.upstreams,
            secure: context.secure,
        };
        if host.misdirected {
            let source = listener::source(context.gateway, host.listener);
            table.set_misdirected(&host.hostname, source, Some(hostname));
        } else if host.rules.is_empty() {
            table.set_host(&host.hostname, hostname, &host.routes, &source);
        } else {
            table.set_host(&host.hostname, hostname, &host.rules, &source);
        }
    }
    for domain in removed {
        table.remove_host(&domain);
    }
}

fn settings(context: GroupContext<'_>, listener: &ListenerView) -> TableListener {
    // Browsers cache this for a year, so it does not include subdomains and does not override the
    // service's own header (gateway-xds §3.2).
    let hsts = HeaderEdit::new(
        "Strict-Transport-Security",
        "max-age=31536000",
        HeaderAction::AddIfAbsent,
    );
    let mut response = ir::HeaderEdits::default();
    if context.secure {
        response.values.extend(hsts);
    }
    let zone_failover = context.view.upstreams.prefers_local_zone();
    let defaults = context.chain.client.route_defaults.as_deref();
    TableListener {
        source: listener::source(context.gateway, listener),
        port: listener.spec.port,
        secure: context.secure,
        tags: listener.tags.clone(),
        policies: listener.policies.clone(),
        allowed_clients: cross_mesh::allowed_clients(context.view, listener),
        response,
        common_retry: policies::common_retry(&listener.policies, defaults, zone_failover)
            .map(Arc::new),
        fallback: Some(Fallback::NotFound),
        edge: edge::kuma::listener_edge(context.view, context.group, listener, context.chain),
    }
}

/// MeshGatewayRoutes.
impl RouteSource<IndexedRoute> for RouteContext<'_> {
    fn translate<'a>(
        &'a self,
        route: &'a Arc<IndexedRoute>,
        traffic: &mut Arc<ir::TrafficPolicy>,
        report: &mut Diagnostics,
    ) -> TranslatedRoute<'a> {
        let (matches, references) = route::translate(route, *self, traffic, report);
        let clusters = references
            .into_iter()
            .map(|reference| (RouteResource::Legacy(route.clone()), reference))
            .collect();
        TranslatedRoute { matches, clusters }
    }

    fn policies(
        &self,
        route: &IndexedRoute,
        _: usize,
        listener: &ListenerEdge,
    ) -> Vec<AttachedPolicy> {
        let is_own = || {
            self.listener
                .routes
                .binary_search_by(|other| other.name.cmp(&route.name))
                .is_ok()
        };
        policies_of([&route.key], is_own, listener)
    }

    fn is_exempt(&self, route: &IndexedRoute, _: usize, exemptions: &Exemptions) -> bool {
        exemptions.contains(route.key.kind.as_str(), &route.key.name, None)
    }

    fn redirect_loop_warning(&self) -> String {
        redirect_loop_warning(self.secure)
    }
}

/// The merged rules of MeshHTTPRoutes.
impl RouteSource<HostRule> for RouteContext<'_> {
    fn translate<'a>(
        &'a self,
        rule: &'a Arc<HostRule>,
        traffic: &mut Arc<ir::TrafficPolicy>,
        report: &mut Diagnostics,
    ) -> TranslatedRoute<'a> {
        let (matches, references) = http_route::translate(rule, *self, traffic, report);
        let clusters = references
            .into_iter()
            .map(|(backend, reference)| (RouteResource::Policy(backend.policy.clone()), reference))
            .collect();
        TranslatedRoute { matches, clusters }
    }

    /// Another route must not gain the exemption by repeating the match.
    fn is_exempt(&self, rule: &HostRule, _: usize, exemptions: &Exemptions) -> bool {
        let mut routes = rule.merged.routes.iter();
        routes.all(|route| exemptions.contains(route.kind, &route.key.name, None))
    }

    fn policies(&self, rule: &HostRule, _: usize, listener: &ListenerEdge) -> Vec<AttachedPolicy> {
        let origin = &rule.merged.origin.policy;
        let is_own = || {
            self.listener
                .target_ref_routes
                .iter()
                .any(|other| other.key == origin.key)
        };
        policies_of(
            rule.merged.routes.iter().map(|route| &route.key),
            is_own,
            listener,
        )
    }

    fn redirect_loop_warning(&self) -> String {
        redirect_loop_warning(self.secure)
    }
}

/// Returns the edge policies of the routes that a rule is made of. A rule of the `*` listener keeps that
/// listener's policies on the hosts of others.
fn policies_of<'a>(
    routes: impl IntoIterator<Item = &'a ResourceKey>,
    is_own: impl Fn() -> bool,
    listener: &ListenerEdge,
) -> Vec<AttachedPolicy> {
    let of_routes = routes.into_iter().flat_map(|route| {
        listener
            .of_mesh
            .iter()
            .flat_map(|all| edge::kuma::of_route(all, route))
    });
    let of_wildcard = if listener.of_wildcard.is_empty() || is_own() {
        &[][..]
    } else {
        &listener.of_wildcard
    };
    of_routes.chain(of_wildcard).cloned().collect()
}

fn redirect_loop_warning(secure: bool) -> String {
    let scheme = if secure { "HTTPS" } else { "HTTP" };
    format!(
        "redirect loop: {scheme} requests are redirected to their own URL. Restrict the selectors to the other listeners, or set a different scheme, hostname, port or path"
    )
}
