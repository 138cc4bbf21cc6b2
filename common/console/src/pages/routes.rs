//! A page of a gateway's routes, as a diagram and as tables.

mod backends;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use maud::{Html, html};
use torii_api_types::explain::{BackendTrace, EndpointTrace};
use torii_api_types::gateway_routes::{GatewayRouteList, ListedRoute};
use torii_api_types::status::{ReportedProblem, ResourceStatus, original_key};
use torii_api_types::traffic::TrafficRow;
use torii_resource::ResourceKey;

use crate::fleet::{self, StateLabel};
use crate::view::chart;
use crate::view::chart::{DiagramNode, edge};
use crate::view::widgets::{Tone, badge, count};
use crate::{links, traffic};

pub(super) use backends::{backends, endpoints};

/// Title, left edge and width of each column of the diagram.
const COLUMNS: [(&str, f64, f64); 4] = [
    ("Listeners", 1.0, 124.0),
    ("Hosts", 165.0, 180.0),
    ("Routes and policies", 385.0, 340.0),
    ("Backends", 815.0, 284.0),
];
const ROW_HEIGHT: f64 = 60.0;
const TOP: f64 = 26.0;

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
}

fn backend_row<'a>(rows: &'a [TrafficRow], backend: &BackendTrace) -> Option<&'a TrafficRow> {
    rows.iter().find(|row| {
        !backend.service.is_empty() && row.key.backend.as_ref() == Some(&backend.service)
    })
}

/// A page of the routes in one zone, and the counters of its backends there.
pub(super) struct ZoneRoutes {
    pub(super) zone: String,
    pub(super) list: GatewayRouteList,
    pub(super) backends: Vec<TrafficRow>,
}

/// Groups the zones that differ only in their endpoints, and keeps their order. No group is empty.
pub(super) fn group_by_routing<'a>(
    zones: impl Iterator<Item = &'a ZoneRoutes>,
) -> Vec<Vec<&'a ZoneRoutes>> {
    let mut groups: Vec<(GatewayRouteList, Vec<&ZoneRoutes>)> = Vec::new();
    for zone in zones {
        let mut routing = zone.list.clone();
        for listener in &mut routing.listeners {
            listener.name.clear();
        }
        for backend in routing
            .routes
            .iter_mut()
            .flat_map(|route| &mut route.backends)
        {
            backend.cluster.clear();
            backend.addresses.clear();
            backend.zone.clear();
            (backend.endpoints, backend.problem, backend.gateway) = (0, None, None);
        }
        match groups.iter().position(|(known, _)| *known == routing) {
            Some(index) => groups[index].1.push(zone),
            None => groups.push((routing, vec![zone])),
        }
    }
    groups.into_iter().map(|(_, zones)| zones).collect()
}

/// Returns the key with which the resource of a route was written.
pub(super) fn resource_key(route: &ListedRoute) -> ResourceKey {
    let listed = &route.resource;
    original_key(&ResourceKey::new(&listed.kind, &listed.mesh, &listed.name))
}

/// What the control plane reports about the routes of a page.
pub(super) struct RouteStates<'a> {
    pub(super) statuses: &'a [ResourceStatus],
    pub(super) problems: &'a [ReportedProblem],
}

impl RouteStates<'_> {
    fn in_zone(&self, key: &ResourceKey, zone: &str) -> StateLabel {
        let state = self
            .statuses
            .iter()
            .filter(|status| original_key(&status.resource) == *key)
            .filter_map(|status| Some(status.zones.iter().find(|entry| entry.zone == zone)?.state))
            .max();
        // For a route that was written in a zone, the global control plane has only problems under
        // this key.
        let has_error = self.problems.iter().any(|problem| {
            (state.is_none() || problem.local)
                && problem.is_error()
                && problem.zone == zone
                && problem.is_about(key)
        });
        match state.map(fleet::state_label) {
            Some(label) if !has_error || label.0 == Tone::Bad => label,
            _ if has_error => (Tone::Bad, "Has errors"),
            _ => (Tone::Neutral, "No errors reported"),
        }
    }

    /// Returns the worst state of a route, and the names of the zones in which it has that state.
    fn worst(&self, route: &ListedRoute, zones: &[&ZoneRoutes]) -> (StateLabel, String) {
        let key = resource_key(route);
        let mut states: BTreeMap<StateLabel, Vec<&str>> = BTreeMap::new();
        for zone_routes in zones {
            states
                .entry(self.in_zone(&key, &zone_routes.zone))
                .or_default()
                .push(&zone_routes.zone);
        }
        let (state, names) = states.pop_last().unzip();
        (
            state.unwrap_or((Tone::Unknown, "Unknown")),
            names.unwrap_or_default().join(", "),
        )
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

/// Returns whether a zone reports a failure of the backend, or of an endpoint that still gets its requests.
pub(super) fn is_failing(backend: &BackendTrace) -> bool {
    let has_failing = first_endpoints(backend).any(|endpoint| endpoint.answers == Some(false));
    backend.problem.is_some() || backend.zone.is_empty() && has_failing
}

/// Returns the zone's own endpoints of a backend, or else those of other zones.
fn first_endpoints(backend: &BackendTrace) -> impl Iterator<Item = &EndpointTrace> {
    let has_local = backend
        .addresses
        .iter()
        .any(|endpoint| endpoint.zone.is_empty());
    backend
        .addresses
        .iter()
        .filter(move |endpoint| endpoint.zone.is_empty() == has_local)
}

/// Returns a backend of a group's first zone as each of its zones sees it, failing ones first.
fn in_each_zone<'a>(
    zones: &[&'a ZoneRoutes],
    backend: &BackendTrace,
) -> Vec<(&'a ZoneRoutes, &'a BackendTrace)> {
    let all = |zone_routes: &'a ZoneRoutes| {
        zone_routes
            .list
            .routes
            .iter()
            .flat_map(|route| &route.backends)
    };
    let index = all(zones[0]).position(|known| known.cluster == backend.cluster);
    let mut found: Vec<_> = zones
        .iter()
        .filter_map(|&zone_routes| Some((zone_routes, all(zone_routes).nth(index?)?)))
        .collect();
    found.sort_by_cached_key(|(zone_routes, backend)| {
        let has_errors = traffic::error_note(backend_row(&zone_routes.backends, backend)).is_some();
        Reverse((is_failing(backend), has_errors, !backend.zone.is_empty()))
    });
    found
}

/// Returns whether a backend fails in any zone, and a summary of its endpoints in each.
fn backend_summary(zones: &[&ZoneRoutes], backend: &BackendTrace) -> (bool, String) {
    let found = in_each_zone(zones, backend);
    let parts = found.iter().map(|(zone_routes, backend)| {
        if is_failing(backend) {
            format!("{}: failing", zone_routes.zone)
        } else if !backend.zone.is_empty() {
            let rate = rate(backend_row(&zone_routes.backends, backend));
            format!("{} → {} {rate}", zone_routes.zone, backend.zone)
        } else {
            format!(
                "{}: {}",
                zone_routes.zone,
                count(
                    backend
                        .endpoints
                        .saturating_sub(backend.addresses.len() - first_endpoints(backend).count()),
                    "endpoint",
                    "endpoints"
                )
            )
        }
    });
    let summary = parts.collect::<Vec<_>>().join(" · ");
    (
        found.iter().any(|(_, backend)| is_failing(backend)),
        summary,
    )
}

/// Renders listeners, hosts, routes and backends from left to right, one route per row.
pub(super) fn diagram(
    zones: &[&ZoneRoutes],
    counters: &RouteTraffic,
    states: &RouteStates<'_>,
) -> Html {
    let list = &zones[0].list;
    let backends = distinct_backends(list);
    let summaries: Vec<_> = backends
        .iter()
        .map(|backend| backend_summary(zones, backend))
        .collect();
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
                let effects = route
                    .response
                    .as_deref()
                    .into_iter()
                    .chain(effects)
                    .collect::<Vec<_>>()
                    .join(" · ");
                let failure = traffic::error_note(counters.route(route));
                let ((tone, label), names) = states.worst(route, zones);
                let (class, detail) = match (&route.shadowed, failure) {
                    _ if tone >= Tone::Unknown => (tone.class(), format!("{label} in {names}")),
                    (Some(_), _) => ("warn shadowed", "Shadowed: never matches".to_owned()),
                    (None, Some(failure)) => ("warn", format!("{failure} · {effects}")),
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
                    let class = if index.is_some_and(|index| summaries[index].0) {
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
    for (index, (backend, (fails, detail))) in backends.iter().zip(summaries).enumerate() {
        let row = backend_row(&counters.backends, backend);
        let (class, detail) = match traffic::error_note(row) {
            _ if fails => ("bad", detail),
            Some(failure) => ("warn", format!("{failure} · {detail}")),
            None => ("", detail),
        };
        let shown = node(class, backend_name(backend), detail, rate(row));
        parts.push(draw(3, center(index as f64, backends.len()), shown));
    }
    html! {
        svg.diagram viewBox={ "0 0 1100 " (TOP + height) } role="group" aria-label="Routing diagram. The tables below have the same content." {
            @for (title, x, _) in COLUMNS { text.column x=(x) y="14" { (title) } }
            @for part in parts { (part) }
        }
    }
}

pub(super) fn table(
    zones: &[&ZoneRoutes],
    counters: &RouteTraffic,
    states: &RouteStates<'_>,
) -> Html {
    let list = &zones[0].list;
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
                                @let (state, names) = states.worst(route, zones);
                                @if route.shadowed.is_none() || state.0 > Tone::Neutral { " " (badge(state)) }
                                @if state.0 > Tone::Neutral { span.muted { " in " (names) } }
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

#[cfg(test)]
mod tests;
