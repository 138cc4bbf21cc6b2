//! A page of a gateway's routes, as a diagram and as tables.

use std::collections::BTreeMap;

use maud::{Markup, html};
use torii_api_types::explain::{BackendTrace, EndpointTrace};
use torii_api_types::gateway_routes::{GatewayRouteList, ListedRoute};
use torii_api_types::traffic::TrafficRow;

use crate::view::chart;
use crate::view::chart::{DiagramNode, edge};
use crate::view::widgets::{Tone, badge, count};
use crate::{links, traffic};

/// Title, left edge and width of each column of the diagram.
const COLUMNS: [(&str, f64, f64); 4] = [
    ("Listeners", 1.0, 124.0),
    ("Hosts", 165.0, 180.0),
    ("Routes and policies", 385.0, 340.0),
    ("Backends", 815.0, 284.0),
];
const ROW_HEIGHT: f64 = 60.0;
const TOP: f64 = 26.0;
/// Number of endpoints that are listed for each backend and zone.
const MAX_ENDPOINTS: usize = 6;

/// The counters of one gateway.
#[derive(Default)]
pub(super) struct RouteTraffic {
    pub(super) listeners: Vec<TrafficRow>,
    pub(super) routes: Vec<TrafficRow>,
    pub(super) backends: Vec<TrafficRow>,
}

impl RouteTraffic {
    fn listener(&self, port: u32) -> Option<&TrafficRow> {
        self.listeners
            .iter()
            .find(|row| row.key.listener == Some(port))
    }

    fn route(&self, route: &ListedRoute) -> Option<&TrafficRow> {
        self.routes.iter().find(|row| {
            row.key.listener == Some(route.port) && row.key.route.as_ref() == Some(&route.id)
        })
    }

    fn backend(&self, backend: &BackendTrace) -> Option<&TrafficRow> {
        self.backends.iter().find(|row| {
            !backend.service.is_empty() && row.key.backend.as_ref() == Some(&backend.service)
        })
    }
}

fn rate(row: Option<&TrafficRow>) -> String {
    traffic::current(row).map_or_else(String::new, |row| format!("{}/s", chart::figure(row.rate)))
}

fn distinct_backends(list: &GatewayRouteList) -> Vec<&BackendTrace> {
    let mut found: Vec<&BackendTrace> = Vec::new();
    for backend in list.routes.iter().flat_map(|route| &route.backends) {
        if !found.iter().any(|known| known.cluster == backend.cluster) {
            found.push(backend);
        }
    }
    found
}

pub(super) fn backend_name(backend: &BackendTrace) -> String {
    let name = if backend.service.is_empty() {
        "invalid backend"
    } else {
        &backend.service
    };
    if backend.tags.is_empty() {
        name.to_owned()
    } else {
        format!("{name} ({})", backend.tags.join(", "))
    }
}

/// Summarizes the endpoints of a backend. Envoy knows the health only of those that it has used.
fn backend_state(backend: &BackendTrace) -> (Tone, String) {
    let failing = backend
        .addresses
        .iter()
        .filter(|endpoint| endpoint.answers == Some(false));
    let endpoints = count(backend.addresses.len(), "endpoint", "endpoints");
    match (&backend.problem, failing.count()) {
        (Some(problem), _) => (Tone::Bad, problem.reason.clone()),
        (None, 0) => (Tone::Neutral, endpoints),
        (None, failing) => (Tone::Bad, format!("{failing} of {endpoints} failing")),
    }
}

/// Renders listeners, hosts, routes and backends from left to right, one route per row.
pub(super) fn diagram(list: &GatewayRouteList, counters: &RouteTraffic) -> Markup {
    let backends = distinct_backends(list);
    let height = list.routes.len().max(backends.len()) as f64 * ROW_HEIGHT;
    let center = |index: f64, of: usize| TOP + (index + 0.5) * height / of as f64;
    // Routes are sorted by port and host, so those of a port or host are adjacent.
    let center_of = |is_member: &dyn Fn(&ListedRoute) -> bool| {
        let first = list.routes.iter().position(is_member).unwrap_or(0);
        let last = list.routes.iter().rposition(is_member).unwrap_or(0);
        center((first + last) as f64 / 2.0, list.routes.len())
    };
    let draw = |column: usize, y: f64, node: DiagramNode| {
        node.draw(COLUMNS[column].1, y, COLUMNS[column].2)
    };
    let connect = |class: &str, column: usize, from: f64, to: f64| {
        edge(
            class,
            (COLUMNS[column].1 + COLUMNS[column].2, from),
            (COLUMNS[column + 1].1, to),
        )
    };
    let node = |class, title: String, detail: String, note: String| DiagramNode {
        class,
        title,
        detail,
        note,
        url: None,
    };
    let is_active = |route: &ListedRoute| {
        traffic::current(counters.route(route)).is_some_and(|row| row.rate > 0.0)
    };
    let flow = |is_active: bool| if is_active { "active" } else { "" };
    let mut parts = Vec::new();
    for routes in list.routes.chunk_by(|a, b| a.port == b.port) {
        let port = routes[0].port;
        let port_y = center_of(&|route| route.port == port);
        let listener = list.listeners.iter().find(|listener| listener.port == port);
        let protocol = listener
            .map(|listener| listener.protocol.clone())
            .unwrap_or_default();
        parts.push(draw(
            0,
            port_y,
            node(
                "",
                format!(":{port}"),
                protocol,
                rate(counters.listener(port)),
            ),
        ));
        for routes in routes.chunk_by(|a, b| a.host == b.host) {
            let host = &routes[0].host;
            let host_y = center_of(&|route| route.port == port && route.host == *host);
            parts.push(connect(
                flow(routes.iter().any(is_active)),
                0,
                port_y,
                host_y,
            ));
            let detail = count(routes.len(), "route shown", "routes shown");
            parts.push(draw(
                1,
                host_y,
                node("", host.clone(), detail, String::new()),
            ));
            for route in routes {
                let y = center_of(&|other| std::ptr::eq(other, route));
                parts.push(connect(flow(is_active(route)), 1, host_y, y));
                let effects = route.policies.iter().map(|policy| policy.effect.as_str());
                let effects = route.response.as_deref().into_iter().chain(effects);
                let effects = Vec::from_iter(effects).join(" · ");
                let failure = traffic::failure(counters.route(route));
                let (class, detail) = match (&route.shadowed, failure) {
                    (Some(_), _) => ("warn shadowed", "Shadowed: never matches".to_owned()),
                    (None, Some(failure)) => ("bad", format!("{failure} · {effects}")),
                    (None, None) => ("", effects),
                };
                let shown = DiagramNode {
                    url: Some(links::listed(&route.resource)),
                    ..node(
                        class,
                        route.condition.clone(),
                        detail,
                        rate(counters.route(route)),
                    )
                };
                parts.push(draw(2, y, shown));
                for backend in &route.backends {
                    let index = backends
                        .iter()
                        .position(|known| known.cluster == backend.cluster);
                    let to = center(index.unwrap_or(0) as f64, backends.len());
                    let is_failing = backend.problem.is_some()
                        || traffic::failure(counters.backend(backend)).is_some();
                    let class = if is_failing {
                        "failing"
                    } else {
                        flow(is_active(route))
                    };
                    parts.push(connect(class, 2, y, to));
                    if route.backends.len() > 1 {
                        let x = f64::midpoint(COLUMNS[2].1 + COLUMNS[2].2, COLUMNS[3].1);
                        let share = format!("{:.0}%", backend.percentage);
                        parts.push(html! { text.share x=(x) y=(format!("{:.0}", f64::midpoint(y, to) + 4.0)) { (share) } });
                    }
                }
            }
        }
    }
    for (index, backend) in backends.iter().enumerate() {
        let (tone, detail) = backend_state(backend);
        let (class, detail) = match traffic::failure(counters.backend(backend)) {
            _ if tone == Tone::Bad => ("bad", detail),
            Some(failure) => ("bad", format!("{failure} · {detail}")),
            None => ("", detail),
        };
        let shown = node(
            class,
            backend_name(backend),
            detail,
            rate(counters.backend(backend)),
        );
        parts.push(draw(3, center(index as f64, backends.len()), shown));
    }
    html! {
        svg.diagram viewBox={ "0 0 1100 " (TOP + height) } role="group" aria-label="Routing diagram. The tables below have the same content." {
            @for (title, x, _) in COLUMNS { text.column x=(x) y="14" { (title) } }
            @for part in parts { (part) }
        }
    }
}

pub(super) fn table(list: &GatewayRouteList, counters: &RouteTraffic) -> Markup {
    html! {
        table.routes {
            thead { tr { th { "#" } th { "Match" } th { "Policies" } th { "Destination" } (traffic::headers()) } }
            @for routes in list.routes.chunk_by(|a, b| (a.port, &a.host) == (b.port, &b.host)) {
                tbody {
                    tr.group { th colspan="7" scope="rowgroup" { (routes[0].host) ":" (routes[0].port) } }
                    @for route in routes {
                        tr {
                            td.muted { (route.position) }
                            td {
                                code { (route.condition) }
                                @if route.shadowed.is_some() { " " (badge((Tone::Warn, "Shadowed"))) }
                                small { (route.resource.kind) " " a href=(links::listed(&route.resource)) { (route.resource.name) } ", rule " (route.rule) }
                                @if let Some(reason) = &route.shadowed { small { (reason) } }
                            }
                            td { div.chips {
                                @for policy in &route.policies {
                                    @match &policy.resource {
                                        Some(source) => a.chip href=(links::listed(source)) title={ (source.kind) " " (source.name) } { (policy.effect) },
                                        None => span.chip { (policy.effect) },
                                    }
                                }
                            } }
                            td {
                                @if let Some(response) = &route.response { (response) }
                                @for backend in &route.backends {
                                    div { (backend_name(backend)) @if route.backends.len() > 1 { span.muted { " " (format!("{:.0}%", backend.percentage)) } } }
                                }
                            }
                            (traffic::cells(counters.route(route)))
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn backends(list: &GatewayRouteList, counters: &RouteTraffic, zone: &str) -> Markup {
    html! {
        table {
            thead { tr { th { "Service" } th { "Endpoints" } (traffic::headers()) } }
            tbody {
                @for backend in distinct_backends(list) {
                    tr {
                        th scope="row" { (backend_name(backend)) }
                        td { (endpoints(backend, zone)) }
                        (traffic::cells(counters.backend(backend)))
                    }
                }
            }
        }
    }
}

/// Renders the endpoints of a backend by zone, failing ones first.
pub(super) fn endpoints(backend: &BackendTrace, local_zone: &str) -> Markup {
    let mut zones: BTreeMap<&str, Vec<&EndpointTrace>> = BTreeMap::new();
    for endpoint in &backend.addresses {
        zones.entry(&endpoint.zone).or_default().push(endpoint);
    }
    for endpoints in zones.values_mut() {
        endpoints.sort_by_key(|endpoint| endpoint.answers != Some(false));
    }
    html! {
        @if let Some(problem) = &backend.problem { p { (badge((Tone::Bad, "Failing"))) " " (problem.reason) } }
        @for (zone, endpoints) in &zones {
            div.chips {
                span.muted { @if zone.is_empty() { (local_zone) } @else { (zone) } }
                @for endpoint in endpoints.iter().take(MAX_ENDPOINTS) {
                    @let (tone, health) = match endpoint.answers {
                        Some(true) => (Tone::Good, "responding"),
                        Some(false) => (Tone::Bad, "failing"),
                        None => (Tone::Unknown, "health unknown"),
                    };
                    span class={ "badge " (tone.class()) } title=(endpoint.health) { (tone.symbol()) (endpoint.address) " " (health) }
                }
                @if endpoints.len() > MAX_ENDPOINTS { span.muted { "and " (endpoints.len() - MAX_ENDPOINTS) " more" } }
            }
        }
    }
}
