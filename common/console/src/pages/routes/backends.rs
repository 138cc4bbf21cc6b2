//! The table of a gateway's backends.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use torii_api_types::explain::{BackendTrace, EndpointTrace};

use super::{
    ZoneRoutes, backend_name, backend_row, distinct_backends, in_each_zone, is_failing, rate,
};
use crate::traffic;
use crate::view::widgets::{Tone, badge};

/// Number of endpoints that are listed for each backend and zone.
const MAX_ENDPOINTS: usize = 6;

/// Renders a row for each backend and zone, failing ones first.
pub(in crate::pages) fn backends(zones: &[&ZoneRoutes]) -> Html {
    let distinct = distinct_backends(&zones[0].list).into_iter();
    let mut all: Vec<_> = distinct
        .map(|backend| in_each_zone(zones, backend))
        .collect();
    all.sort_by_key(|rows| !rows.iter().any(|(_, backend)| is_failing(backend)));
    // A service can have a cluster for each listener. Their rows differ only if their health does.
    let mut seen = BTreeSet::new();
    let rows = all.into_iter().flatten().filter(|(zone_routes, backend)| {
        seen.insert((
            zone_routes.zone.clone(),
            backend_name(backend),
            endpoints(backend).into_string(),
        ))
    });
    html! {
        table.backends {
            thead { tr { th { "Service" } th { "From zone" } th { "Endpoints" } (traffic::headers()) } }
            tbody {
                @for (zone_routes, backend) in rows {
                    tr data-zone=(zone_routes.zone) {
                        th scope="row" { (backend_name(backend)) }
                        td { (zone_routes.zone) }
                        td {
                            (endpoints(backend))
                            @for (source, trace) in senders(zones, zone_routes, backend) {
                                p { (source.zone) " → " strong { (zone_routes.zone) } " " (rate(backend_row(&source.backends, trace))) }
                            }
                        }
                        (traffic::cells(backend_row(&zone_routes.backends, backend)))
                    }
                }
            }
        }
    }
}

/// Returns the zones that fail over to `target` for its `backend`, each with its own view of that.
fn senders<'a>(
    zones: &[&'a ZoneRoutes],
    target: &ZoneRoutes,
    backend: &BackendTrace,
) -> Vec<(&'a ZoneRoutes, &'a BackendTrace)> {
    let mut found = in_each_zone(zones, backend);
    found.retain(|(_, other)| other.zone == target.zone);
    found
}

/// Renders the endpoints of a backend by zone, failing ones first.
pub(in crate::pages) fn endpoints(backend: &BackendTrace) -> Html {
    let mut zones: BTreeMap<&str, Vec<&EndpointTrace>> = BTreeMap::new();
    for endpoint in &backend.addresses {
        zones.entry(&endpoint.zone).or_default().push(endpoint);
    }
    for endpoints in zones.values_mut() {
        endpoints.sort_by_key(|endpoint| endpoint.answers != Some(false));
    }
    html! {
        @if let Some(problem) = &backend.problem { p { (badge((Tone::Bad, "Failing"))) " " (problem.reason) } }
        @if !backend.zone.is_empty() { p { "Fails over to zone " strong { (backend.zone) } } }
        @for (zone, endpoints) in &zones {
            div.chips {
                @if !zone.is_empty() { span.muted { "in " (zone) } }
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
