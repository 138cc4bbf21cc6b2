//! Gateways: where does traffic go?

use std::cmp::Reverse;
use std::collections::BTreeSet;

use axum::http::StatusCode;
use futures::future::join_all;
use maud::{Html, html};
use torii_api_types::gateway_routes::GatewayRouteList;
use torii_api_types::status::{ControlPlaneRole, Status};
use torii_api_types::traffic::{RouteName, TrafficReport};
use torii_resource::ResourceKey;
use torii_resource::http_path::encode_segment;

use super::routes::{self, RouteStates, RouteTraffic, ZoneRoutes};
use super::zone::proxy_table;
use crate::fleet::{self, GatewayInstances, GatewayZone};
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult, query_zone};
use crate::view::widgets::{
    self, PAGE_SIZE, Tone, badge, callout, card, count, empty, paged, pager,
};
use crate::{links, traffic};

const ROUTES_PER_PAGE: usize = 10;

pub(super) async fn list(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let report = traffic::read(&request, &[]).await?;
    let search = request.parameter("q");
    let mut gateways = fleet::gateways(&status.zones);
    gateways.retain(|gateway| gateway.name.contains(&search));
    gateways.sort_by_cached_key(|gateway| Reverse(gateway.state().0));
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
        actions: html! {
            (widgets::search(&request, "Search gateways", &[]))
            a.button href="/gui/failures" { "Failed requests" }
        },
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
    let mut zones = fleet::gateway_zones(&status, Some((mesh.as_str(), name.as_str())));
    zones.retain(|gateway_zone| zone.is_empty() || gateway_zone.zone.name == zone);
    if zones.is_empty() {
        return Err(ConsoleError::not_found(format!(
            "{name} has no proxy in zone {zone}"
        )));
    }
    let mut proxies = Vec::new();
    for gateway_zone in &zones {
        proxies.extend(
            gateway_zone
                .proxies
                .iter()
                .map(|proxy| (gateway_zone.zone.name.as_str(), *proxy)),
        );
    }

    let scope = [("mesh", &*mesh), ("gateway", &name), ("zone", &zone)];
    let read = |extra: &[(&str, &str)]| {
        let path = links::with_query("/torii/traffic", &[&scope[..], extra].concat());
        let rest = &request.rest;
        async move { rest.get::<TrafficReport>(&path).await }
    };

    let (shown, zone_pager) = paged(&request, "zones", fleet::MAX_QUERIED_ZONES, &zones);
    let queries: Vec<_> = shown
        .iter()
        .map(|gateway_zone| read_routes(&request, gateway_zone))
        .collect();
    let results = join_all(queries).await;
    // After the zones have responded, so that all figures are of the same moment.
    let mut totals = read(&[("history", "true")]).await?;
    // The other zones have no traffic of this gateway that could be missing.
    totals
        .zones
        .retain(|zone| gateway.zones.contains_key(zone.name.as_str()));
    let by_zone = read(&[("byZone", "true")]).await?;
    let marks = super::history::marks(&request, status.revision).await;
    let mut keys = Vec::new();
    let mut names = BTreeSet::new();
    for zone_routes in results.iter().flatten() {
        for route in &zone_routes.list.routes {
            keys.push(routes::resource_key(route));
            names.insert(RouteName::parse(&route.id).name);
        }
    }
    let mut route_traffic = RouteTraffic::default();
    if !names.is_empty() {
        let names = names.into_iter().collect::<Vec<_>>().join(",");
        route_traffic.listeners = read(&[("level", "listener")]).await?.rows;
        route_traffic.routes = read(&[("level", "route"), ("route", &names)]).await?.rows;
        route_traffic.backends = read(&[("level", "backend")]).await?.rows;
    }
    let statuses = request.rest.resource_statuses(&keys).await?;
    let states = RouteStates {
        statuses: &statuses,
        problems: &status.problems,
    };
    let definition = results
        .iter()
        .flatten()
        .find_map(|zone_routes| zone_routes.list.gateway.as_ref());
    let denial = results
        .iter()
        .filter_map(|result| result.as_ref().err())
        .find(|error| error.status == StatusCode::FORBIDDEN);
    let ids: BTreeSet<_> = proxies
        .iter()
        .map(|(zone, proxy)| (*zone, proxy.id.as_str()))
        .collect();
    keys.extend([
        ResourceKey::new("MeshGateway", &mesh, &name),
        ResourceKey::new("Gateway", "", &name),
    ]);
    let problems = status.problems.iter().filter(|problem| {
        let is_in_view = zone.is_empty() || problem.zone.is_empty() || problem.zone == zone;
        ids.contains(&(problem.zone.as_str(), problem.proxy.as_str()))
            || is_in_view && keys.iter().any(|key| problem.is_about(key))
    });
    let body = html! {
        (widgets::problems(&request, &Vec::from_iter(problems)))
        (traffic::tiles(&totals, &marks))
        @if let Some(row) = traffic::current(totals.rows.first()).filter(|row| row.recent.requests() > 0) {
            (traffic::outcomes(&row.recent))
        }
        @if zones.len() > 1 { (card("Zones", &html! {}, &html! { (zone_table(&gateway, shown, &by_zone)) (zone_pager) })) }
        @if let Some(error) = denial { (error.markup()) }
        @for (gateway_zone, result) in shown.iter().zip(&results) {
            @if let Some(error) = result.as_ref().err().filter(|error| error.status != StatusCode::FORBIDDEN) {
                (callout(Tone::Unknown, &format!("The routes of zone {} are unknown", gateway_zone.zone.name), &html! { p { (error.detail) } }))
            }
        }
        @for group in routes::group_by_routing(results.iter().flatten()) { (route_cards(&request, &group, &route_traffic, &states)) }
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
        summary: badge(fleet::gateway_state(
            &proxies.iter().map(|(_, proxy)| *proxy).collect::<Vec<_>>(),
        )),
        actions: html! {
            (zone_selector(&request, &status, &gateway))
            a.button href=(links::with_query("/gui/failures", &[("gateway", &name)])) { "Failed requests" }
            @if let Some(definition) = definition { a.button href=(links::listed(definition)) { (definition.kind) " YAML" } }
        },
        ..ConsolePage::new(&name, command, body)
    };
    Ok(page.below("Gateways", "/gui/gateways"))
}

fn zone_table(
    gateway: &GatewayInstances<'_>,
    zones: &[GatewayZone<'_>],
    report: &TrafficReport,
) -> Html {
    html! {
        table {
            thead { tr { th { "Zone" } th { "State" } (traffic::headers()) } }
            tbody {
                @for gateway_zone in zones {
                    tr {
                        th scope="row" { a href=(links::gateway(gateway.mesh, &gateway.name, &gateway_zone.zone.name)) { (gateway_zone.zone.name) } }
                        td { (badge(gateway_zone.state)) }
                        (traffic::cells(report.rows.iter().find(|row| row.key.zone.as_ref() == Some(&gateway_zone.zone.name))))
                    }
                }
            }
        }
    }
}

async fn read_routes(
    request: &PageRequest,
    gateway_zone: &GatewayZone<'_>,
) -> Result<ZoneRoutes, ConsoleError> {
    let zone = gateway_zone.zone.name.as_str();
    // Except for canaries, all proxies of a zone route alike. One that is in sync has the best view of
    // the endpoints.
    let proxy = gateway_zone
        .proxies
        .iter()
        .min_by_key(|proxy| (!proxy.is_serving(), proxy.rollout.is_some(), proxy.state));
    let proxy = proxy.ok_or_else(|| ConsoleError::not_found("the zone has no proxy"))?;
    let (mesh, name) = proxy.id.split_once('/').unwrap_or_default();
    let path = format!(
        "/torii/proxies/{}/{}/routes",
        encode_segment(mesh),
        encode_segment(name)
    );
    let offset = request.number("routes").to_string();
    let size = ROUTES_PER_PAGE.to_string();
    let search = request.parameter("q");
    let query = [
        ("zone", zone),
        ("offset", &offset),
        ("size", &size),
        ("search", &search),
    ];
    let path = links::with_query(&path, &query);
    let list = query_zone(Box::pin(request.rest.get::<GatewayRouteList>(&path))).await?;
    let gateway = request.parameter("name");
    let query = [
        ("level", "backend"),
        ("mesh", mesh),
        ("gateway", gateway.as_str()),
        ("zone", zone),
    ];
    let backends = traffic::read(request, &query).await?.rows;
    Ok(ZoneRoutes {
        zone: zone.to_owned(),
        list,
        backends,
    })
}

/// Renders the routes of one or more zones that route alike.
fn route_cards(
    request: &PageRequest,
    zones: &[&ZoneRoutes],
    traffic: &RouteTraffic,
    states: &RouteStates<'_>,
) -> Html {
    let list = &zones[0].list;
    let names = zones
        .iter()
        .map(|zone_routes| zone_routes.zone.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    let aside = html! {
        @if list.rollout.is_some() { (widgets::version(list.rollout.as_deref())) }
        span.muted { (count(list.total, "route", "routes")) " in " (names) }
        (widgets::search(request, "Host, path or backend", &["mesh", "name", "zone"]))
    };
    let pager = pager(request, "routes", ROUTES_PER_PAGE, list.total);
    html! {
        @if list.routes.is_empty() {
            @let advice = "Clear the search, or attach a MeshGatewayRoute, a MeshHTTPRoute or an HTTPRoute to this gateway.";
            (card("Routing", &aside, &html! { (empty("No routes found", advice)) (pager) }))
        } @else {
            (card("Routing", &aside, &html! { (routes::diagram(zones, traffic, states)) (pager) }))
            (card("Routes in match order", &html! {}, &routes::table(zones, traffic, states)))
            (card("Backends", &html! {}, &routes::backends(zones)))
        }
    }
}

fn zone_selector(request: &PageRequest, status: &Status, gateway: &GatewayInstances<'_>) -> Html {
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
