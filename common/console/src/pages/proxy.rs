//! A proxy: its xDS state, its traffic, its certificates and its Envoy configuration.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use maud::{Html, html};
use serde_json::Value;
use torii_api_types::proxy_config::ProxyConfig;
use torii_api_types::status::ProblemCode;
use torii_resource::format::yaml;
use torii_resource::http_path::encode_segment;
use x509_parser::pem::parse_x509_pem;

use super::{envoy_admin, zone};
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::code;
use crate::view::widgets::{self, Tone, badge, callout, card, empty, paged, time};
use crate::{fleet, links};

/// Number of lines that are shown of one xDS resource.
const MAX_LINES: usize = 400;
/// Number of lines that are shown before the first line that matches a search.
const LINES_BEFORE_MATCH: usize = 8;

/// A tab of the page.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProxyView {
    Status,
    Traffic,
    Config,
}

fn views(zone: &str, id: &str, current: ProxyView) -> Html {
    let tabs = [
        (ProxyView::Status, "Status", "/gui/proxy", ""),
        (
            ProxyView::Traffic,
            "Traffic and endpoints",
            "/gui/proxy",
            "traffic",
        ),
        (
            ProxyView::Config,
            "Configuration and certificates",
            "/gui/proxy/config",
            "",
        ),
    ];
    html! {
        div.tabs {
            @for (tab, label, path, view) in tabs {
                a href=(links::with_query(path, &[("zone", zone), ("id", id), ("view", view)])) aria-current=[(tab == current).then_some("true")] { (label) }
            }
        }
    }
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    let status = request.rest.status().await?;
    let zone = zone::find(&status, &request.parameter("zone"))?;
    let id = request.parameter("id");
    let proxy = zone.proxies.iter().find(|proxy| proxy.id == id);
    let proxy = proxy.ok_or_else(|| {
        ConsoleError::not_found(format!("proxy {id} not found in zone {}", zone.name))
    })?;
    if request.parameter("view") == "traffic" {
        let command = links::command(&["torii", "inspect", "proxy", &id, "--type", "clusters"]);
        let body = envoy_admin::cards(&request, &zone.name, &id).await;
        let page = ConsolePage {
            actions: views(&zone.name, &id, ProxyView::Traffic),
            // Each rendering queries the proxy's Envoy.
            is_static: true,
            ..ConsolePage::new(&id, command, body)
        };
        return Ok(page
            .below("Zones", "/gui/zones")
            .below(&zone.name, links::zone(&zone.name)));
    }
    let problems = status
        .problems
        .iter()
        .filter(|problem| problem.zone == zone.name && problem.proxy == id);
    // Rejections are shown in full above the list.
    let problems = problems.filter(|problem| problem.code != ProblemCode::RejectedByEnvoy);
    let tags = html! {
        @for tags in &proxy.tags { div.chips.padded { @for (key, value) in tags { span.chip { (key) ": " (value) } } } }
    };
    let body = html! {
        (zone::staleness(&status, zone))
        @for rejection in &proxy.rejections {
            @let title = format!("Envoy rejected revision {} and keeps its previous configuration", rejection.revision);
            (callout(Tone::Bad, &title, &html! {
                p { (rejection.type_url.rsplit('.').next().unwrap_or_default()) " " (rejection.resources.join(", ")) }
                pre { (rejection.message) }
            }))
        }
        (widgets::problems(&request, &Vec::from_iter(problems)))
        dl.card.facts {
            div {
                dt { "Connection" }
                dd { @match (fleet::from_unix_ms(proxy.connected_since_unix_ms), fleet::from_unix_ms(proxy.disconnected_since_unix_ms)) {
                    _ if !fleet::is_reporting(&status, zone) => "unknown",
                    (_, Some(at)) => { "closed " (time(at)) },
                    (Some(at), None) => { "opened " (time(at)) },
                    (None, None) => "none",
                } }
            }
            div { dt { "Sent" } dd { "revision " (proxy.sent) } }
            div { dt { "Acknowledged" } dd { "revision " (proxy.acknowledged) } }
            div { dt { "Version" } dd { (zone::proxy_version(proxy)) } }
            div { dt { "Envoy" } dd { (proxy.envoy_version) } }
            div { dt { "Agent" } dd { (proxy.agent_version) } }
            div {
                dt { (fleet::proxy_role(proxy)) }
                dd { @match &proxy.gateway {
                    Some(gateway) => a href=(links::gateway(proxy.mesh(), &gateway.name, &zone.name)) { (gateway.name) },
                    None => (proxy.services.join(", ")),
                } }
            }
        }
        @if !proxy.tags.is_empty() { (card("Tags", &html! {}, &tags)) }
    };
    let page = ConsolePage {
        summary: badge(fleet::proxy_state(proxy)),
        actions: views(&zone.name, &id, ProxyView::Status),
        ..ConsolePage::new(&id, "torii status", body)
    };
    Ok(page
        .below("Zones", "/gui/zones")
        .below(&zone.name, links::zone(&zone.name)))
}

pub(super) async fn config(request: PageRequest) -> PageResult {
    let [zone, id, search] = ["zone", "id", "q"].map(|name| request.parameter(name));
    let (mesh, name) = id.split_once('/').unwrap_or_default();
    let path = format!(
        "/torii/proxies/{}/{}/config",
        encode_segment(mesh),
        encode_segment(name)
    );
    let config: Result<ProxyConfig, _> = request
        .rest
        .get(&links::with_query(&path, &[("zone", &zone)]))
        .await;
    let body = match &config {
        Ok(config) => {
            html! { (certificates(&request, config)) (xds_resources(&request, config, &search)) }
        }
        Err(error) => error.markup(),
    };
    let page = ConsolePage {
        actions: views(&zone, &id, ProxyView::Config),
        is_static: true,
        ..ConsolePage::new(
            &id,
            links::command(&["torii", "inspect", "proxy", &id]),
            body,
        )
    };
    Ok(page
        .below("Zones", "/gui/zones")
        .below(&zone, links::zone(&zone)))
}

fn xds_resources(request: &PageRequest, config: &ProxyConfig, search: &str) -> Html {
    let types = [
        ("Listener", &config.listeners),
        ("Routes", &config.routes),
        ("Scope", &config.scoped_routes),
        ("Cluster", &config.clusters),
        ("Endpoints", &config.endpoints),
        ("Filter", &config.extension_configs),
        ("Secret", &config.secrets),
        ("Runtime", &config.runtimes),
    ];
    let all = types
        .into_iter()
        .flat_map(|(kind, all)| all.iter().map(move |(name, value)| (kind, name, value)));
    let found: Vec<_> = all
        .filter(|(.., value)| search.is_empty() || value.to_string().contains(search))
        .collect();
    let (shown, pager) = paged(request, "offset", 15, &found);
    let list = html! {
        @if shown.is_empty() { (empty("Nothing matches", "The search is case-sensitive and covers field names and values.")) }
        @for (kind, name, value) in shown {
            @let text = yaml::to_text(value).unwrap_or_else(|error| error.to_string());
            @let first = text.lines().position(|line| line.contains(search)).unwrap_or(0).saturating_sub(LINES_BEFORE_MATCH);
            details open[!search.is_empty()] {
                summary { span.chip { (kind) } " " (name) }
                (code::excerpt(&text, first..first + MAX_LINES, search))
            }
        }
        (pager)
    };
    let aside = html! {
        @if config.rollout.is_some() { (widgets::version(config.rollout.as_deref())) }
        span.muted { "private keys are masked" }
        (widgets::search(request, "Search the configuration", &["zone", "id"]))
    };
    card("Envoy configuration", &aside, &list)
}

fn certificates(request: &PageRequest, config: &ProxyConfig) -> Html {
    let all: Vec<_> = config
        .secrets
        .iter()
        .filter_map(|(name, secret)| Some((name, certificate(secret)?)))
        .collect();
    let (shown, pager) = paged(request, "certificates", 10, &all);
    let table = html! {
        table {
            thead { tr { th { "Secret" } th { "Issuer" } th.number { "Expires" } } }
            tbody { @for (name, (issuer, expires)) in shown { tr { th scope="row" { (name) } td { (issuer) } td.number { (time(*expires)) } } } }
        }
        (pager)
    };
    html! { @if !all.is_empty() { (card("Certificates", &html! {}, &table)) } }
}

/// Returns the issuer and the expiry of the first certificate in an SDS resource.
fn certificate(secret: &Value) -> Option<(String, Timestamp)> {
    let source = secret
        .pointer("/tlsCertificate/certificateChain")
        .or_else(|| secret.pointer("/validationContext/trustedCa"))?;
    let pem = match source["inlineString"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => STANDARD.decode(source["inlineBytes"].as_str()?).ok()?,
    };
    let (_, pem) = parse_x509_pem(&pem).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let expires = Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()?;
    Some((certificate.issuer().to_string(), expires))
}
