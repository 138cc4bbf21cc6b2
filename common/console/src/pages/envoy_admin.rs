//! The endpoints and statistics that a proxy's Envoy reports at `/clusters` and `/stats`.

use maud::{Html, html};
use serde_json::Value;
use torii_resource::http_path::encode_segment;

use crate::fleet::StateLabel;
use crate::links;
use crate::page::{ConsoleError, PageRequest, query_zone};
use crate::view::widgets::{self, PAGE_SIZE, Tone, badge, card, empty, paged};

/// Heading and name of the counters that are shown for each endpoint.
const ENDPOINT_STATS: [(&str, &str); 4] = [
    ("Requests", "rq_total"),
    ("Errors", "rq_error"),
    ("Failed connections", "cx_connect_fail"),
    ("Open connections", "cx_active"),
];

/// Renders the endpoints and the statistics of the proxy `id`, or why they are unavailable.
pub(super) async fn cards(request: &PageRequest, zone: &str, id: &str) -> Html {
    let clusters = read(request, zone, id, "clusters");
    let stats = read(request, zone, id, "stats");
    match futures::future::try_join(clusters, stats).await {
        Ok((clusters, stats)) => {
            html! { (endpoints(request, &clusters)) (statistics(request, &stats)) }
        }
        Err(error) => error.markup(),
    }
}

async fn read(
    request: &PageRequest,
    zone: &str,
    id: &str,
    page: &str,
) -> Result<Value, ConsoleError> {
    let (mesh, name) = id.split_once('/').unwrap_or_default();
    let collection = match mesh {
        "ZoneIngress" => "/zoneingresses".to_owned(),
        "ZoneEgress" => "/zoneegresses".to_owned(),
        mesh => format!("/meshes/{}/dataplanes", encode_segment(mesh)),
    };
    let path = format!("{collection}/{}/{page}", encode_segment(name));
    let path = links::with_query(&path, &[("zone", zone), ("format", "json")]);
    query_zone(Box::pin(request.rest.get(&path))).await
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns whether Envoy's load balancer uses an endpoint, from its `HostHealthStatus`.
fn health(status: &Value) -> StateLabel {
    if status["failed_active_health_check"] == true {
        (Tone::Bad, "Fails health checks")
    } else if status["failed_outlier_check"] == true {
        (Tone::Bad, "Ejected")
    } else {
        match status["eds_health_status"].as_str() {
            Some("UNHEALTHY" | "TIMEOUT") => (Tone::Bad, "Unhealthy"),
            Some("DRAINING") => (Tone::Warn, "Draining"),
            Some("DEGRADED") => (Tone::Warn, "Degraded"),
            // Without a health check, Envoy also uses an endpoint that does not respond.
            _ => (Tone::Neutral, "In use"),
        }
    }
}

/// Returns a counter of an endpoint. Envoy writes it as a string, and omits a zero.
fn counter<'a>(host: &'a Value, name: &str) -> &'a str {
    let stat = items(&host["stats"]).find(|stat| stat["name"] == name);
    stat.and_then(|stat| stat["value"].as_str()).unwrap_or("0")
}

fn endpoints(request: &PageRequest, clusters: &Value) -> Html {
    let mut rows = Vec::new();
    // The static clusters lead to the control plane and the agent.
    for cluster in
        items(&clusters["cluster_statuses"]).filter(|cluster| cluster["added_via_api"] == true)
    {
        let name = cluster["name"].as_str().unwrap_or_default();
        let hosts = items(&cluster["host_statuses"]);
        let before = rows.len();
        rows.extend(hosts.map(|host| (health(&host["health_status"]), name, Some(host))));
        if rows.len() == before {
            rows.push(((Tone::Warn, "No endpoints"), name, None));
        }
    }
    rows.sort_by_key(|((tone, _), name, _)| (*tone == Tone::Neutral, *name));
    let (shown, pager) = paged(request, "endpoints", PAGE_SIZE, &rows);
    let table = html! {
        @if shown.is_empty() {
            (empty("No endpoints", "The proxy has no backend to forward to."))
        } @else {
            table.endpoints {
                thead { tr { th { "Cluster" } th { "State" } @for (title, _) in ENDPOINT_STATS { th.number { (title) } } } }
                tbody {
                    @for (state, name, host) in shown {
                        tr {
                            th scope="row" { (name) @if let Some(host) = host { small { (address(&host["address"])) } } }
                            td { (badge(*state)) }
                            @for (_, stat) in ENDPOINT_STATS { td.number { (host.map_or("–", |host| counter(host, stat))) } }
                        }
                    }
                }
            }
        }
        (pager)
    };
    card(
        "Endpoints",
        &html! { span.muted { "totals when this page was loaded" } },
        &table,
    )
}

fn address(address: &Value) -> String {
    let socket = &address["socket_address"];
    match socket["address"].as_str() {
        Some(ip) if ip.contains(':') => format!("[{ip}]:{}", socket["port_value"]),
        Some(ip) => format!("{ip}:{}", socket["port_value"]),
        None => address["pipe"]["path"]
            .as_str()
            .unwrap_or_default()
            .to_owned(),
    }
}

fn statistics(request: &PageRequest, stats: &Value) -> Html {
    let search = request.parameter("q");
    // Histograms and texts have no number.
    let all = items(&stats["stats"])
        .filter_map(|stat| Some((stat["name"].as_str()?, stat["value"].as_u64()?)));
    let found: Vec<_> = all.filter(|(name, _)| name.contains(&search)).collect();
    let (shown, pager) = paged(request, "stats", PAGE_SIZE, &found);
    let table = html! {
        @if shown.is_empty() {
            (empty("Nothing matches", "Envoy lists only the statistics that it has updated."))
        } @else {
            table { tbody { @for (name, value) in shown { tr { th scope="row" { code { (name) } } td.number { (value) } } } } }
        }
        (pager)
    };
    card(
        "Statistics",
        &widgets::search(request, "Search statistics", &["zone", "id", "view"]),
        &table,
    )
}
