//! Overview: is anything wrong?

mod rollouts;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use maud::{Html, html};
use torii_api_types::rollout::RolloutList;
use torii_api_types::status::{
    ControlPlaneRole, HostnameState, NodeDisk, ProxyState, RaftTiming, Status,
};
use torii_api_types::traffic::TrafficReport;

use crate::page::{ConsolePage, PageRequest, PageResult};
use crate::view::chart;
use crate::view::widgets::{self, Tone, badge, card, count, empty, paged, time};
use crate::{fleet, links, traffic};

const GRID_ZONES: usize = 10;
const GRID_HOSTNAMES: usize = 10;
const GRID_GATEWAYS: usize = 4;

pub(super) async fn page(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let totals = traffic::read(&request, &[("history", "true")]).await?;
    let by_zone = traffic::read(&request, &[("byZone", "true")]).await?;
    let marks = super::history::marks(&request, status.revision).await;
    let list: RolloutList = request
        .rest
        .get("/torii/rollouts?consistency=stale")
        .await?;
    let current = rollouts::current(&list.items, torii_runtime::clock::now());
    let errors = status
        .problems
        .iter()
        .filter(|problem| problem.is_error())
        .count();
    let state = match (errors, status.problems.len()) {
        _ if status.zones.is_empty() && errors == 0 => (Tone::Neutral, "No zones yet"),
        (0, 0) => (Tone::Good, "No problems"),
        (0, _) => (Tone::Warn, "Warnings"),
        _ => (Tone::Bad, "Needs attention"),
    };
    let state = fleet::with_gateways(state, status.zones.iter().flat_map(|zone| &zone.proxies));
    let proxies = status.zones.iter().map(|zone| zone.proxies.len()).sum();
    let body = html! {
        (widgets::problems(&request, &Vec::from_iter(&status.problems)))
        (rollouts::render(&request, &current))
        (traffic::tiles(&totals, &marks))
        (grid(&request, &status, &by_zone))
        (hostnames(&request, &status))
        div.columns { (members(&status)) (expirations(&status)) }
    };
    Ok(ConsolePage {
        summary: badge(rollouts::worst_state(state, &current)),
        actions: html! {
            span.muted {
                (count(status.zones.len(), "zone", "zones")) " · " (count(proxies, "proxy", "proxies")) " · "
                a href="/gui/history" { "revision " (status.revision) }
            }
        },
        ..ConsolePage::new("Overview", "torii status", body)
    })
}

/// Renders the state of each gateway in each zone, worst first.
fn grid(request: &PageRequest, status: &Status, report: &TrafficReport) -> Html {
    let mut zones: Vec<_> = status
        .zones
        .iter()
        .map(|zone| (fleet::zone_state(status, zone), zone))
        .collect();
    zones.sort_by_key(|((tone, _), _)| Reverse(*tone));
    let mut all_gateways = fleet::gateways(&status.zones);
    all_gateways.sort_by_cached_key(|gateway| Reverse(gateway.state().0));
    let gateways = &all_gateways[..all_gateways.len().min(GRID_GATEWAYS)];
    let (zones, pager) = paged(request, "zones", GRID_ZONES, &zones);
    let table = html! {
        @if status.zones.is_empty() {
            (empty("No zone has connected", "Run `torii generate zone-token --zone NAME`, and then `torii zone run` with that token."))
        } @else {
            table.grid {
                thead { tr {
                    th { "Zone" }
                    @for gateway in gateways {
                        th { a href=(links::gateway(gateway.mesh, &gateway.name, "")) { (gateway.name) } small { "mesh " (gateway.mesh) } }
                    }
                } }
                tbody {
                    @for (state, zone) in zones {
                        tr data-zone=(zone.name) {
                            th scope="row" {
                                div.inline { a href=(links::zone(&zone.name)) { (zone.name) } (badge(*state)) }
                                small {
                                    @if fleet::is_reporting(status, zone) { "revision " (zone.revision) } @else { (widgets::data_age(zone)) }
                                }
                            }
                            @for gateway in gateways {
                                @let row = report.rows.iter().find(|row| {
                                    row.key.zone.as_ref() == Some(&zone.name) && row.key.mesh == gateway.mesh && row.key.gateway == gateway.name
                                });
                                @match gateway.zones.get(zone.name.as_str()) {
                                    None if fleet::is_reporting(status, zone) => td.muted { "Not deployed" },
                                    None => td.muted { "Unknown" },
                                    Some(proxies) => td {
                                        @let (tone, label) = fleet::gateway_state(proxies);
                                        a class={ "cell " (tone.class()) } href=(links::gateway(gateway.mesh, &gateway.name, &zone.name)) {
                                            strong { (tone.symbol()) (label) }
                                            @if !fleet::is_reporting(status, zone) {
                                                span { "traffic unknown" }
                                            } @else {
                                                span {
                                                    (proxies.iter().filter(|proxy| proxy.is_serving()).count()) "/" (proxies.len())
                                                    " at revision " (proxies.iter().map(|proxy| proxy.acknowledged).min().unwrap_or(0))
                                                }
                                                // The rate of the last 30 s would suggest that a dead gateway still serves.
                                                @if proxies.iter().any(|proxy| proxy.state != ProxyState::Disconnected) {
                                                    @if let Some(failure) = traffic::error_note(row) { span.failure { (failure) } }
                                                    @if let Some(row) = traffic::current(row) { span.rate { (chart::figure(row.rate)) " req/s" } }
                                                }
                                            }
                                        }
                                    },
                                }
                            }
                        }
                    }
                }
            }
            (pager)
        }
    };
    let aside =
        html! { a href="/gui/gateways" { (count(all_gateways.len(), "gateway", "gateways")) } };
    card("Gateways by zone", &aside, &table)
}

/// Renders the health of each hostname in each zone, worst first.
fn hostnames(request: &PageRequest, status: &Status) -> Html {
    let entries = &status.hostnames;
    let zones: BTreeSet<&str> = entries.iter().map(|entry| &*entry.zone).collect();
    let mut rows: Vec<_> = entries
        .chunk_by(|left, right| left.hostname == right.hostname)
        .collect();
    let search = request.parameter("q");
    rows.retain(|row| row[0].hostname.contains(&search));
    rows.sort_by_key(|row| Reverse(row.iter().map(|entry| entry.state).max()));
    let (shown, pager) = paged(request, "hostnames", GRID_HOSTNAMES, &rows);
    let table = html! {
        table.hostnames {
            thead { tr { th { "Hostname" } @for zone in &zones { th { a href=(links::zone(zone)) { (zone) } } } } }
            tbody {
                @for row in shown {
                    tr data-hostname=(row[0].hostname) {
                        th scope="row" { (row[0].hostname) }
                        @for zone in &zones {
                            @match row.iter().find(|entry| entry.zone == *zone) {
                                None => td.muted { "Not served" },
                                Some(entry) => td {
                                    (badge(match entry.state {
                                        HostnameState::Healthy => (Tone::Good, "Healthy"),
                                        HostnameState::Drained => (Tone::Neutral, "Drained"),
                                        HostnameState::FailingOver => (Tone::Warn, "Failing over"),
                                        HostnameState::Unknown => (Tone::Unknown, "Unknown"),
                                        HostnameState::Unhealthy => (Tone::Bad, "Unhealthy"),
                                    }))
                                    @if !entry.failover_zones.is_empty() { " to " (entry.failover_zones.join(", ")) }
                                    @if !entry.reason.is_empty() { small { (entry.reason) } }
                                },
                            }
                        }
                    }
                }
            }
        }
        (pager)
    };
    let aside = html! {
        span.muted { (count(rows.len(), "hostname", "hostnames")) }
        (widgets::search(request, "Search hostnames", &[]))
    };
    html! { @if !entries.is_empty() { (card("Hostnames by zone", &aside, &table)) } }
}

fn members(status: &Status) -> Html {
    let round_trip = |name: &str| status.raft.as_ref()?.round_trip_ms.get(name);
    let mut nodes: Vec<_> = status.nodes.iter().collect();
    nodes.sort_by_key(|node| &node.name);
    let table = html! {
        table { tbody {
            @for node in nodes {
                tr {
                    th scope="row" { (node.name) small { (node.address) } }
                    td { @if node.leader { span.chip.accent { "Leader" } } @else if node.voter { "Follower" } @else { "Learner" } }
                    td.muted {
                        @if node.name == status.name && status.role == ControlPlaneRole::Global { "this node" }
                        @else if let Some(millis) = round_trip(&node.name) { (millis) " ms away" }
                    }
                    td.number { (badge(match (node.reachable, node.disk) {
                        (Some(false), _) => (Tone::Bad, "Unreachable"),
                        (_, NodeDisk::Full) => (Tone::Bad, "Disk full"),
                        (_, NodeDisk::Stalled) => (Tone::Bad, "Disk stalled"),
                        (_, NodeDisk::Low) => (Tone::Warn, "Disk low"),
                        (Some(true), NodeDisk::Healthy) => (Tone::Good, "Reachable"),
                        (None, _) | (_, NodeDisk::Unknown) => (Tone::Unknown, "Unknown"),
                    })) }
                }
            }
        } }
    };
    let tolerance = if status.nodes.len() > 1 {
        status
            .raft
            .as_ref()
            .and_then(RaftTiming::describe_failure_tolerance)
    } else {
        None
    };
    let aside = html! { span.muted { @if let Some(tolerance) = tolerance { (tolerance) ", " } "Torii " (status.version) } };
    html! { @if !status.nodes.is_empty() { (card("Raft members", &aside, &table)) } }
}

fn expirations(status: &Status) -> Html {
    let mut expirations: Vec<_> = status.expirations.iter().collect();
    expirations.sort_by_key(|next| next.expires_at);
    let table = html! {
        table.expirations { tbody {
            @for next in expirations {
                tr { th scope="row" { (next.kind) small { (next.owner) } } td.number { (time(next.expires_at)) } }
            }
        } }
    };
    html! { @if !status.expirations.is_empty() { (card("Next to expire", &html! {}, &table)) } }
}
