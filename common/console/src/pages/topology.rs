//! Topology: how do zones and meshes connect?

use std::cmp::Reverse;

use maud::{Html, html};
use serde_json::Value;
use torii_api_types::hostnames::HostnameList;
use torii_api_types::resources::ResourceList;
use torii_api_types::status::{ControlPlaneRole, ReportedProxyType, ReportedZone, Status};
use torii_resource::meta::label;

use crate::page::{ConsolePage, PageRequest, PageResult};
use crate::view::chart::DiagramNode;
use crate::view::widgets::{self, PAGE_SIZE, Tone, badge, card, count, empty, paged};
use crate::{fleet, links};

const ZONES_PER_PAGE: usize = 4;
const WIDTH: f64 = 1100.0;
const ZONE_WIDTH: f64 = 252.0;
/// Greatest distance between the centers of two zones.
const MAX_ZONE_DISTANCE: f64 = 440.0;
const ZONE_TOP: f64 = 124.0;
const ROW_HEIGHT: f64 = 56.0;
/// The rows of a zone's box, below its control plane. The ingress is last, next to its connections.
const ROLES: [(&str, &[ReportedProxyType]); 4] = [
    (
        "Gateways",
        &[
            ReportedProxyType::BuiltinGateway,
            ReportedProxyType::DelegatedGateway,
        ],
    ),
    ("Sidecars", &[ReportedProxyType::Sidecar]),
    ("Zone egress", &[ReportedProxyType::Egress]),
    ("Zone ingress", &[ReportedProxyType::Ingress]),
];

/// A ZoneIngress resource.
struct Ingress<'a> {
    name: &'a str,
    zone: &'a str,
    address: String,
    /// The zone to which it opens reverse tunnels.
    tunnel: Option<&'a str>,
    services: usize,
}

impl<'a> Ingress<'a> {
    fn from_document(document: &'a Value) -> Self {
        let labels = &document["labels"];
        let networking = &document["networking"];
        let advertised = networking["advertisedAddress"].as_str();
        Self {
            name: document["name"].as_str().unwrap_or_default(),
            zone: labels[label::ZONE]
                .as_str()
                .or_else(|| document["zone"].as_str())
                .unwrap_or_default(),
            address: advertised
                .map(|host| format!("{host}:{}", networking["advertisedPort"]))
                .unwrap_or_default(),
            tunnel: labels[label::TUNNEL_TARGET_ZONE].as_str(),
            services: document["availableServices"].as_array().map_or(0, Vec::len),
        }
    }
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let documents: ResourceList<Value> = request
        .rest
        .get("/zoneingresses?size=1000&consistency=stale")
        .await?;
    let hostnames: HostnameList = request
        .rest
        .get("/torii/hostnames?consistency=stale")
        .await?;
    let ingresses: Vec<_> = documents.items.iter().map(Ingress::from_document).collect();
    let mut zones: Vec<_> = status.zones.iter().collect();
    zones.sort_by_cached_key(|zone| Reverse(fleet::zone_state(&status, zone).0));
    let (zones, pager) = paged(&request, "zones", ZONES_PER_PAGE, &zones);
    let picture = html! {
        @if zones.is_empty() {
            (empty("No zone has connected", "Start one with `torii zone run`."))
        } @else {
            (diagram(&status, zones, &ingresses))
        }
        (pager)
    };
    let body = html! {
        (card("Zones", &html! {}, &picture))
        (card("Zone ingresses", &html! {}, &ingress_table(&request, &ingresses)))
        (card("Mesh hostnames", &widgets::search(&request, "Search hostnames", &[]), &hostname_table(&request, &hostnames)))
    };
    Ok(ConsolePage::new("Topology", "torii get hostnames", body))
}

fn diagram(status: &Status, zones: &[&ReportedZone], ingresses: &[Ingress<'_>]) -> Html {
    let distance = (WIDTH / zones.len() as f64).min(MAX_ZONE_DISTANCE);
    let center =
        |index: usize| WIDTH / 2.0 + (index as f64 - (zones.len() - 1) as f64 / 2.0) * distance;
    let bottom = ZONE_TOP + 5.0 * ROW_HEIGHT + 16.0;
    let ingress_of =
        |zone: &ReportedZone| ingresses.iter().find(|ingress| ingress.zone == zone.name);
    let has_ingress = zones.iter().any(|zone| ingress_of(zone).is_some());
    let global_nodes = if status.role == ControlPlaneRole::Zone {
        &[]
    } else {
        status.nodes.as_slice()
    };
    let reachable = global_nodes
        .iter()
        .filter(|node| node.reachable == Some(true))
        .count();
    let global = DiagramNode {
        class: if reachable < global_nodes.len() {
            "bad"
        } else {
            "accent"
        },
        title: "Global control plane".to_owned(),
        detail: match global_nodes.len() {
            0 => "as this zone sees it".to_owned(),
            nodes => format!("{reachable} of {} reachable", count(nodes, "node", "nodes")),
        },
        note: String::new(),
        url: None,
    };
    html! {
        svg.diagram viewBox={ "0 0 " (WIDTH) " " (bottom + if has_ingress { 104.0 } else { 4.0 }) } role="group" aria-label="Topology of the zones" {
            (global.draw(WIDTH / 2.0 - 110.0, 26.0, 220.0))
            @if has_ingress {
                rect.region x="1" y=(bottom + 68.0) width=(WIDTH - 2.0) height="32" rx="16" {}
                text.share x=(WIDTH / 2.0) y=(bottom + 88.0) { "Traffic between zones (mTLS)" }
            }
            @for (index, zone) in zones.iter().enumerate() {
                @let x = center(index);
                @let is_connected = zone.connected == Some(true);
                path.edge.active[is_connected].failing[!is_connected] d=(format!("M{} 50C{0} 84 {x} 66 {x} 100V{ZONE_TOP}", WIDTH / 2.0)) {}
                text.share x=(x) y=(ZONE_TOP - 10.0) { @if is_connected { "KDS" } @else { "not connected" } }
                rect.region x=(x - ZONE_WIDTH / 2.0) y=(ZONE_TOP) width=(ZONE_WIDTH) height=(bottom - ZONE_TOP) rx="12" {}
                @for (row, node) in zone_nodes(status, zone).iter().enumerate() {
                    (node.draw(x - ZONE_WIDTH / 2.0 + 12.0, ZONE_TOP + 36.0 + row as f64 * ROW_HEIGHT, ZONE_WIDTH - 24.0))
                }
            }
            @for (index, zone) in zones.iter().enumerate() {
                @if let Some(ingress) = ingress_of(zone) {
                    @let acceptor = zones.iter().position(|zone| Some(zone.name.as_str()) == ingress.tunnel);
                    (ingress_link(ingress, (center(index), bottom), acceptor.map(center)))
                }
            }
        }
    }
}

/// Renders how other zones reach the ingress whose zone ends at `x` and `bottom`: directly, or through
/// a tunnel to the zone at `acceptor_x`, if that is on the page.
fn ingress_link(ingress: &Ingress<'_>, (x, bottom): (f64, f64), acceptor_x: Option<f64>) -> Html {
    let top = bottom - 12.0;
    let (path, label_x, label_y) = match acceptor_x {
        Some(acceptor) => {
            // Next to the acceptor's own line.
            let end = acceptor + 80.0_f64.copysign(x - acceptor);
            let low = bottom + 40.0;
            let path = format!("M{x} {top}C{x} {low} {end} {low} {end} {top}");
            (path, f64::midpoint(x, end), bottom + 46.0)
        }
        None => (format!("M{x} {top}v80"), x, bottom + 58.0),
    };
    html! {
        path.edge.tunnel[ingress.tunnel.is_some()] d=(path) {}
        text.share x=(label_x) y=(label_y) {
            @match ingress.tunnel { Some(target) => { "reverse tunnel to " (target) }, None => (ingress.address) }
        }
    }
}

fn zone_nodes(status: &Status, zone: &ReportedZone) -> Vec<DiagramNode> {
    let (tone, state) = fleet::zone_state(status, zone);
    let mut nodes = vec![DiagramNode {
        class: tone.class(),
        title: zone.name.clone(),
        detail: format!("{state} · revision {}", zone.revision),
        note: String::new(),
        url: Some(links::zone(&zone.name)),
    }];
    nodes.extend(ROLES.map(|(title, types)| {
        let proxies: Vec<_> = zone
            .proxies
            .iter()
            .filter(|proxy| types.contains(&proxy.r#type))
            .collect();
        let (class, detail) = match fleet::group_state(&proxies) {
            _ if !fleet::is_reporting(status, zone) => ("absent", "Unknown"),
            _ if proxies.is_empty() => ("absent", "None"),
            (Tone::Good, label) => ("", label),
            (tone, label) => (tone.class(), label),
        };
        DiagramNode {
            class,
            title: title.to_owned(),
            detail: detail.to_owned(),
            note: if proxies.is_empty() {
                String::new()
            } else {
                proxies.len().to_string()
            },
            url: None,
        }
    }));
    nodes
}

fn ingress_table(request: &PageRequest, ingresses: &[Ingress<'_>]) -> Html {
    let (shown, pager) = paged(request, "ingresses", 10, ingresses);
    html! {
        @if shown.is_empty() {
            (empty("No zone ingresses", "Only mesh services need one to reach another zone. The failover of a Gateway does not."))
        } @else {
            table {
                thead { tr { th { "Ingress" } th { "Zone" } th { "Reached" } th.number { "Services" } } }
                tbody {
                    @for ingress in shown {
                        tr {
                            th scope="row" { a href=(links::resource("ZoneIngress", "", ingress.name)) { (ingress.name) } }
                            td { (ingress.zone) }
                            td { @match ingress.tunnel { Some(target) => { "through a reverse tunnel to " (target) }, None => { "at " (ingress.address) } } }
                            td.number { (ingress.services) }
                        }
                    }
                }
            }
        }
        (pager)
    }
}

fn hostname_table(request: &PageRequest, hostnames: &HostnameList) -> Html {
    let search = request.parameter("q");
    let names: Vec<_> = hostnames
        .names
        .iter()
        .filter(|entry| entry.name.contains(&search))
        .collect();
    let (shown, pager) = paged(request, "names", PAGE_SIZE, &names);
    let unassigned: Vec<_> = hostnames
        .unassigned
        .iter()
        .filter(|entry| entry.name.contains(&search))
        .collect();
    let (unassigned, unassigned_pager) = paged(request, "unassigned", 5, &unassigned);
    html! {
        @for entry in unassigned {
            p.padded { (badge((Tone::Warn, "Not assigned"))) " " strong { (entry.name) } " for " (entry.provider) ": " (entry.reason) }
        }
        (unassigned_pager)
        @if shown.is_empty() {
            (empty("No hostnames found", "Each service and each cross-mesh gateway gets a `.mesh` name and a VIP."))
        } @else {
            table {
                thead { tr { th { "Hostname" } th { "VIP" } th { "Port and target" } } }
                tbody {
                    @for entry in shown {
                        tr {
                            th scope="row" { (entry.name) }
                            td { @for address in &entry.addresses { div { code { (address) } } } }
                            td {
                                @for port in &entry.ports {
                                    div {
                                        (port.port) " → " (port.provider) " "
                                        @if port.cross_mesh { span.chip.accent { "cross-mesh" } " " }
                                        span.muted { "for " (if port.meshes.len() == 1 { "mesh " } else { "meshes " }) (port.meshes.join(", ")) }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
        (pager)
    }
}
