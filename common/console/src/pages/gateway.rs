//! Gateways: where does traffic go?

use std::time::Duration;

use axum::http::StatusCode;
use maud::{Markup, html};
use torii_api_types::gateway_routes::GatewayRouteList;
use torii_api_types::status::{ControlPlaneRole, ReportedProxy, Status};
use torii_api_types::traffic::{RouteName, TrafficReport};
use torii_resource::ResourceKey;
use torii_resource::http_path::encode_segment;

use super::routes::{self, RouteTraffic};
use super::zone::proxy_table;
use crate::fleet::{self, GatewayInstances};
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::widgets::{self, PAGE_SIZE, Tone, badge, card, count, empty, paged, pager};
use crate::{links, traffic};

const ROUTES_PER_PAGE: usize = 10;
/// A zone that hangs must not keep the rest of the page from updating.
const ZONE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn list(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let report = traffic::read(&request, &[]).await?;
    let search = request.parameter("q");
    let mut gateways = fleet::gateways(&status.zones);
    gateways.retain(|gateway| gateway.name.contains(&search));
    let (shown, pager) = paged(&request, "offset", PAGE_SIZE, &gateways);
    let body = html! {
        section.card {
            @if shown.is_empty() {
                (empty("No gateways found", "A gateway appears here once a proxy serves it. Apply a MeshGateway or a Gateway, and start its proxy with `torii dp run`."))
            } @else {
                table {
                    thead { tr { th { "Gateway" } th { "Mesh" } th { "State" } th { "Runs in" } (traffic::headers()) } }
                    tbody {
                        @for gateway in shown {
                            tr {
                                th scope="row" { a href=(links::gateway(gateway.mesh, &gateway.name, "")) { (gateway.name) } }
                                td { (gateway.mesh) }
                                td { (badge(gateway.state())) }
                                td { (count(gateway.zones.len(), "zone", "zones")) ", " (count(gateway.zones.values().flatten().count(), "proxy", "proxies")) }
                                (traffic::cells(report.rows.iter().find(|row| row.key.mesh == gateway.mesh && row.key.gateway == gateway.name)))
                            }
                        }
                    }
                }
            }
            (pager)
        }
    };
    Ok(ConsolePage {
        actions: widgets::search(&request, "Search gateways", &[]),
        ..ConsolePage::new("Gateways", "torii top", body)
    })
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    let [mesh, name, zone] = ["mesh", "name", "zone"].map(|name| request.parameter(name));
    let status = request.rest.status().await?;
    let mut gateways = fleet::gateways(&status.zones).into_iter();
    let gateway = gateways.find(|gateway| gateway.mesh == mesh && gateway.name == name);
    let gateway = gateway
        .ok_or_else(|| ConsoleError::not_found(format!("no proxy serves gateway {mesh}/{name}")))?;
    let zones = gateway
        .zones
        .iter()
        .filter(|(own, _)| zone.is_empty() || **own == zone);
    let proxies = Vec::from_iter(
        zones.flat_map(|(zone, proxies)| proxies.iter().map(|proxy| (*zone, *proxy))),
    );

    let scope = [("mesh", &*mesh), ("gateway", &name), ("zone", &zone)];
    let read = |extra: &[(&str, &str)]| {
        let path = links::with_query("/torii/traffic", &[&scope[..], extra].concat());
        let rest = &request.rest;
        async move { rest.get::<TrafficReport>(&path).await }
    };

    // All proxies of a zone route alike. The healthiest one has the best view of the endpoints.
    let source = proxies.iter().min_by_key(|(_, proxy)| {
        let (tone, _) = fleet::proxy_state(proxy);
        (tone == Tone::Unknown, tone)
    });
    let (source_zone, source) = *source
        .ok_or_else(|| ConsoleError::not_found(format!("{name} has no proxy in zone {zone}")))?;
    let list = read_routes(&request, source_zone, source).await;
    // After the zone has responded, so that all figures are of the same moment.
    let mut totals = read(&[("history", "true")]).await?;
    // The other zones have no traffic of this gateway that could be missing.
    totals
        .zones
        .retain(|zone| gateway.zones.contains_key(zone.name.as_str()));
    let listed = list.iter().flat_map(|list| &list.routes);
    let listed = Vec::from_iter(listed.map(|route| RouteName::parse(&route.id).name)).join(",");
    let mut route_traffic = RouteTraffic::default();
    if list.as_ref().is_ok_and(|list| !list.routes.is_empty()) {
        route_traffic.listeners = read(&[("level", "listener")]).await?.rows;
        route_traffic.routes = read(&[("level", "route"), ("route", &listed)]).await?.rows;
        route_traffic.backends = read(&[("level", "backend")]).await?.rows;
    }
    let definition = list.as_ref().ok().and_then(|list| list.gateway.as_ref());
    let keys = [
        ResourceKey::new("MeshGateway", &mesh, &name),
        ResourceKey::new("Gateway", "", &name),
    ];
    let problems = status.problems.iter().filter(|problem| {
        let is_own = |(zone, proxy): &(&str, &ReportedProxy)| {
            problem.zone == *zone && problem.proxy == proxy.id
        };
        proxies.iter().any(is_own) || keys.iter().any(|key| problem.is_about(key))
    });
    let body = html! {
        (widgets::problems(&request, &Vec::from_iter(problems)))
        (traffic::tiles(&totals))
        @if let Some(row) = traffic::current(totals.rows.first()).filter(|row| row.recent.requests() > 0) {
            (traffic::outcomes(&row.recent))
        }
        @match &list {
            Ok(list) => (route_cards(&request, list, &route_traffic, source_zone)),
            Err(error) => (error.markup()),
        }
        (card("Proxies", &html! {}, &proxy_table(&request, &proxies)))
    };
    let flag = if zone.is_empty() { "" } else { "--zone" };
    let command = links::command(&[
        "torii",
        "top",
        "routes",
        "--mesh",
        &mesh,
        "--gateway",
        &name,
        flag,
        &zone,
    ]);
    let page = ConsolePage {
        summary: badge(fleet::group_state(&Vec::from_iter(
            proxies.iter().map(|(_, proxy)| *proxy),
        ))),
        actions: html! {
            (zone_selector(&request, &status, &gateway))
            @if let Some(definition) = definition { a.button href=(links::listed(definition)) { (definition.kind) " YAML" } }
        },
        ..ConsolePage::new(&name, command, body)
    };
    Ok(page.below("Gateways", "/gui/gateways"))
}

async fn read_routes(
    request: &PageRequest,
    zone: &str,
    proxy: &ReportedProxy,
) -> Result<GatewayRouteList, ConsoleError> {
    let (mesh, name) = proxy.id.split_once('/').unwrap_or_default();
    let path = format!(
        "/torii/proxies/{}/{}/routes",
        encode_segment(mesh),
        encode_segment(name)
    );
    let (offset, size) = (
        request.number("routes").to_string(),
        ROUTES_PER_PAGE.to_string(),
    );
    let search = request.parameter("q");
    let query = [
        ("zone", zone),
        ("offset", &offset),
        ("size", &size),
        ("search", &search),
    ];
    let path = links::with_query(&path, &query);
    let list = tokio::time::timeout(ZONE_TIMEOUT, request.rest.get(&path)).await;
    list.map_err(|_| {
        let detail = format!("zone {zone} did not list its routes in time; select another zone");
        ConsoleError::new(StatusCode::GATEWAY_TIMEOUT, "Zone unreachable", detail)
    })?
}

fn route_cards(
    request: &PageRequest,
    list: &GatewayRouteList,
    traffic: &RouteTraffic,
    zone: &str,
) -> Markup {
    let aside = html! {
        span.muted { (count(list.total, "route", "routes")) " as zone " (zone) " serves them" }
        (widgets::search(request, "Host, path or backend", &["mesh", "name", "zone"]))
    };
    let pager = pager(request, "routes", ROUTES_PER_PAGE, list.total);
    html! {
        @if list.routes.is_empty() {
            @let advice = "Clear the search, or attach a MeshGatewayRoute, a MeshHTTPRoute or an HTTPRoute to this gateway.";
            (card("Routing", &aside, &html! { (empty("No routes found", advice)) (pager) }))
        } @else {
            (card("Routing", &aside, &html! { (routes::diagram(list, traffic)) (pager) }))
            (card("Routes in match order", &html! {}, &routes::table(list, traffic)))
            (card("Backends", &html! { span.muted { "endpoints as zone " (zone) " sees them" } }, &routes::backends(list, traffic, zone)))
        }
    }
}

fn zone_selector(request: &PageRequest, status: &Status, gateway: &GatewayInstances<'_>) -> Markup {
    let selected = request.parameter("zone");
    html! {
        @if status.role != ControlPlaneRole::Zone {
            form {
                input type="hidden" name="mesh" value=(gateway.mesh);
                input type="hidden" name="name" value=(gateway.name);
                select name="zone" aria-label="Zone" data-submit {
                    option value="" { "All zones" }
                    @for zone in gateway.zones.keys() { option selected[*zone == selected] { (zone) } }
                }
            }
        }
    }
}
