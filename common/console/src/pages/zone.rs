//! Zones: why is this one behind?

use std::cmp::Reverse;

use maud::{Html, html};
use torii_api_types::status::{
    ControlPlaneRole, ProxyState, ReportedProxy, ReportedZone, Status, product_version,
};

use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::widgets::{self, PAGE_SIZE, Tone, badge, callout, card, empty, paged, time};
use crate::{fleet, links, traffic};

pub(super) fn find<'a>(status: &'a Status, name: &str) -> Result<&'a ReportedZone, ConsoleError> {
    let found = status.zones.iter().find(|zone| zone.name == name);
    found.ok_or_else(|| ConsoleError::not_found(format!("zone {name} not found")))
}

pub(super) async fn list(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let search = request.parameter("q");
    let mut zones: Vec<_> = status
        .zones
        .iter()
        .filter(|zone| zone.name.contains(&search))
        .collect();
    zones.sort_by_cached_key(|zone| Reverse(fleet::zone_state(&status, zone).0));
    let (shown, pager) = paged(&request, "offset", PAGE_SIZE, &zones);
    let body = html! {
        section.card {
            @if shown.is_empty() {
                (empty("No zones found", "Run `torii generate zone-token --zone NAME`, and then `torii zone run` with that token."))
            } @else {
                table {
                    thead { tr { th { "Zone" } th { "State" } th { "Connection" } th { "Version" } th.number { "Revision" } th.number { "Proxies in sync" } } }
                    tbody {
                        @for zone in shown {
                            tr {
                                th scope="row" { a href=(links::zone(&zone.name)) { (zone.name) } }
                                td { (badge(fleet::zone_state(&status, zone))) }
                                td { (connection(&status, zone)) }
                                td { (zone.kind.as_str()) " " (product_version(&zone.version)) }
                                td.number { (zone.revision) }
                                td.number {
                                    @if fleet::is_reporting(&status, zone) {
                                        (zone.proxies.iter().filter(|proxy| proxy.is_serving()).count()) " of " (zone.proxies.len())
                                    } @else { span.muted { "unknown" } }
                                }
                            }
                        }
                    }
                }
            }
            (pager)
        }
    };
    Ok(ConsolePage {
        actions: widgets::search(&request, "Search zones", &[]),
        ..ConsolePage::new("Zones", "torii get zones", body)
    })
}

fn connection(status: &Status, zone: &ReportedZone) -> Html {
    html! {
        @if zone.connected == Some(true) {
            "to " (zone.node)
            @if let Some(at) = fleet::from_unix_ms(zone.connected_at_unix_ms) { span.muted { ", opened " (time(at)) } }
        } @else if status.role == ControlPlaneRole::Zone {
            "not connected"
        } @else {
            (widgets::data_age(zone))
        }
    }
}

/// Warns that a page shows the last known state of a zone that does not report.
pub(super) fn staleness(status: &Status, zone: &ReportedZone) -> Html {
    let text = html! { p { "Zone " (zone.name) ": " (widgets::data_age(zone)) ". Its proxies may still be serving. " (zone.disconnect_reason) } };
    html! { @if !fleet::is_reporting(status, zone) { (callout(Tone::Unknown, "The current state is unknown", &text)) } }
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let zone = find(&status, &request.parameter("name"))?;
    let report = traffic::read(&request, &[("zone", &zone.name), ("history", "true")]).await?;
    let marks = super::history::marks(&request, status.revision).await;
    let search = request.parameter("q");
    let proxies: Vec<_> = zone
        .proxies
        .iter()
        .filter(|proxy| proxy.id.contains(&search))
        .map(|proxy| (zone.name.as_str(), proxy))
        .collect();
    let body = html! {
        (staleness(&status, zone))
        (widgets::problems(&request, &Vec::from_iter(status.problems.iter().filter(|problem| problem.zone == zone.name))))
        dl.card.facts {
            div { dt { "Connection" } dd { (connection(&status, zone)) } }
            div { dt { "Stored revision" } dd { (zone.revision) @if !request.is_zone() { span.muted { " of " (status.revision) } } } }
            div { dt { "Version" } dd { (zone.kind.as_str()) " " (product_version(&zone.version)) } }
            div {
                dt { "Zone token" }
                dd { @match zone.token {
                    Some(validity) => { "expires " (time(validity.until)) },
                    None if zone.authenticated => "accepted",
                    None => "none",
                } }
            }
        }
        @if fleet::is_reporting(&status, zone) { (traffic::tiles(&report, &marks)) }
        (card("Proxies", &widgets::search(&request, "Search proxies", &["name"]), &proxy_table(&request, &proxies)))
    };
    let page = ConsolePage {
        summary: badge(fleet::zone_state(&status, zone)),
        ..ConsolePage::new(&zone.name, "torii status", body)
    };
    Ok(page.below("Zones", "/gui/zones"))
}

/// Renders proxies with their zones, worst first.
pub(super) fn proxy_table(request: &PageRequest, proxies: &[(&str, &ReportedProxy)]) -> Html {
    let mut proxies = proxies.to_vec();
    proxies.sort_by_key(|(_, proxy)| Reverse(fleet::proxy_state(proxy).0));
    let (shown, pager) = paged(request, "proxies", 10, &proxies);
    html! {
        @if shown.is_empty() {
            (empty("No proxies found", "Start one with `torii dp run`."))
        } @else {
            table {
                thead { tr { th { "Proxy" } th { "Zone" } th { "Role" } th { "State" } th { "Version" } th { "Envoy" } th.number { "Acknowledged" } } }
                tbody {
                    @for (zone, proxy) in shown {
                        tr {
                            th scope="row" { a href=(links::proxy(zone, &proxy.id)) { (proxy.id) } }
                            td { a href=(links::zone(zone)) { (zone) } }
                            td { (fleet::proxy_role(proxy)) }
                            td { (badge(fleet::proxy_state(proxy))) }
                            td { (proxy_version(proxy)) }
                            td { (proxy.envoy_version) }
                            td.number { "revision " (proxy.acknowledged) }
                        }
                    }
                }
            }
        }
        (pager)
    }
}

/// Names the version that a proxy serves. Without a report, it could be a canary.
pub(super) fn proxy_version(proxy: &ReportedProxy) -> Html {
    match proxy.state {
        ProxyState::Unknown | ProxyState::Disconnected => html! { "unknown" },
        _ => widgets::version(proxy.rollout.as_deref()),
    }
}
