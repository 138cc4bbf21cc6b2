//! Explain: what happens to this request?

use axum::Form;
use axum::extract::Query;
use axum::http::Request;
use axum::response::{IntoResponse as _, Redirect, Response};
use futures::future::join_all;
use maud::{Html, html};
use serde::Deserialize;
use torii_api_types::explain::{
    Choice, EditTrace, ExplainRequest, Explanation, Forwarded, GatewayRequest, GatewaySelector,
    PolicyResult, PolicyTrace, RequestOutcome, RouteChoice,
};
use torii_api_types::status::Status;

use super::routes::{backend_name, endpoints, is_failing};
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult, query_zone};
use crate::view::widgets::{Tone, badge, callout, card, count, empty, version};
use crate::{fleet, links};

const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];
/// Number of candidates that are listed at each step.
const MAX_CANDIDATES: usize = 20;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ExplainForm {
    url: String,
    method: String,
    /// `MESH/NAME`, or empty if there is only one.
    gateway: String,
    zone: String,
    /// Empty if unknown.
    client_ip: String,
    /// One `NAME: VALUE` per line.
    headers: String,
}

pub(super) async fn page(request: PageRequest, Query(form): Query<ExplainForm>) -> PageResult {
    let status = request.rest.status().await?;
    let result = if form.url.is_empty() {
        html! { section.card { (empty("Enter the URL of a request", "The gateway's configuration is evaluated. No request is sent.")) } }
    } else {
        explain_in_zones(&request, &form, &status)
            .await
            .unwrap_or_else(|error| error.markup())
    };
    let body = html! {
        form.card.explain method="post" action="/gui/explain" {
            (request.csrf_field())
            label { "Method" select name="method" { @for method in METHODS { option selected[method == form.method] { (method) } } } }
            label.wide { "URL" input name="url" value=(form.url) placeholder="http://foo.example.com:8080/api" required; }
            label {
                "Gateway"
                select name="gateway" {
                    @for gateway in fleet::gateways(&status.zones) {
                        @let name = format!("{}/{}", gateway.mesh, gateway.name);
                        option selected[name == form.gateway] { (name) }
                    }
                }
            }
            label {
                "Zone"
                select name="zone" {
                    option value="" { "All zones" }
                    @for zone in &status.zones { option selected[zone.name == form.zone] { (zone.name) } }
                }
            }
            label { "Client address" input name="client_ip" value=(form.client_ip) placeholder="192.0.2.7"; }
            label.headers { "Headers, one per line" textarea name="headers" rows="2" placeholder="x-canary: true" spellcheck="false" { (form.headers) } }
            button.primary { "Explain" }
        }
        (result)
    };
    let (mesh, gateway) = form.gateway.split_once('/').unwrap_or_default();
    let mut words = vec![
        "torii",
        "explain",
        if form.url.is_empty() {
            "URL"
        } else {
            &form.url
        },
    ];
    let flags = [
        ("--method", &*form.method),
        ("--mesh", mesh),
        ("--gateway", gateway),
        ("--zone", &form.zone),
        ("--client-ip", form.client_ip.trim()),
    ]
    .into_iter()
    .chain(form.headers.lines().map(|line| ("--header", line)));
    words.extend(
        flags
            .filter(|(_, value)| !value.is_empty())
            .flat_map(<[&str; 2]>::from),
    );
    Ok(ConsolePage {
        is_static: true,
        ..ConsolePage::new("Explain", links::command(&words), body)
    })
}

/// Redirects to a URL that can be shared, unless there are headers, which can hold credentials.
pub(super) async fn submit(request: PageRequest, Form(form): Form<ExplainForm>) -> Response {
    if !form.headers.trim().is_empty() {
        return page(request, Query(form)).await.into_response();
    }
    let query = [
        ("url", &*form.url),
        ("method", &form.method),
        ("gateway", &form.gateway),
        ("zone", &form.zone),
        ("client_ip", &form.client_ip),
    ];
    Redirect::to(&links::with_query("/gui/explain", &query)).into_response()
}

/// Explains the request in the selected zone, or else in the zones of the gateway, failing ones first.
async fn explain_in_zones(
    user: &PageRequest,
    form: &ExplainForm,
    status: &Status,
) -> Result<Html, ConsoleError> {
    let body = request_body(form)?;
    let mut zones = fleet::gateway_zones(status, form.gateway.split_once('/'));
    zones.retain(|gateway_zone| form.zone.is_empty() || gateway_zone.zone.name == form.zone);
    if zones.is_empty() {
        // The API knows why no proxy matches.
        return Ok(render(&explain(user, &body, &form.zone).await?));
    }
    let omitted = zones.len().saturating_sub(fleet::MAX_QUERIED_ZONES);
    zones.truncate(fleet::MAX_QUERIED_ZONES);
    let queries: Vec<_> = zones
        .iter()
        .map(|gateway_zone| explain(user, &body, &gateway_zone.zone.name))
        .collect();
    let results = join_all(queries).await;
    let mut results: Vec<_> = zones.iter().zip(results).collect();
    results.sort_by_key(|(_, result)| {
        result
            .as_ref()
            .is_ok_and(|explanation| explanation.outcome.is_served())
    });
    Ok(html! {
        @for (gateway_zone, result) in &results {
            div.inline data-zone=(gateway_zone.zone.name) { h2 { "Gateway in zone " (gateway_zone.zone.name) } (badge(gateway_zone.state)) }
            @match result {
                Ok(explanation) => (render(explanation)),
                Err(error) => (error.markup()),
            }
        }
        @if omitted > 0 { p.muted { "The gateway runs in " (count(omitted, "more zone", "more zones")) ". Select one to explain the request there." } }
    })
}

async fn explain(user: &PageRequest, body: &str, zone: &str) -> Result<Explanation, ConsoleError> {
    let post = Request::post(links::with_query("/torii/explain", &[("zone", zone)]));
    let query = Box::pin(user.rest.call::<Explanation>(post, body.to_owned()));
    Ok(query_zone(query).await?.1)
}

fn request_body(form: &ExplainForm) -> Result<String, ConsoleError> {
    let mut request = GatewayRequest::get(form.url.trim())
        .map_err(|error| ConsoleError::bad_request(error.to_string()))?;
    if !form.method.is_empty() {
        request.method.clone_from(&form.method);
    }
    if !form.client_ip.trim().is_empty() {
        let invalid = |_| {
            ConsoleError::bad_request(
                "invalid client address: write one IP address, such as 192.0.2.7".to_owned(),
            )
        };
        request.client_ip = Some(form.client_ip.trim().parse().map_err(invalid)?);
    }
    for (line, number) in form
        .headers
        .lines()
        .zip(1..)
        .filter(|(line, _)| !line.trim().is_empty())
    {
        let invalid = || {
            ConsoleError::bad_request(format!(
                "invalid header in line {number}: write it as NAME: VALUE"
            ))
        };
        let (name, value) = line.split_once(':').ok_or_else(invalid)?;
        match name.trim() {
            name if name.eq_ignore_ascii_case("host") => {
                value.trim().clone_into(&mut request.authority)
            }
            name => request
                .headers
                .push((name.to_owned(), value.trim().to_owned())),
        }
    }
    let (mesh, gateway) = form.gateway.split_once('/').unzip();
    let selector = GatewaySelector {
        mesh: mesh.map(str::to_owned),
        gateway: gateway.map(str::to_owned),
        proxy: None,
    };
    serde_json::to_string(&ExplainRequest { selector, request }).map_err(ConsoleError::internal)
}

fn render(explanation: &Explanation) -> Html {
    let outcome = &explanation.outcome;
    let backends = outcome
        .backends()
        .iter()
        .map(backend_name)
        .collect::<Vec<_>>()
        .join(", ");
    let (title, detail) = match outcome {
        RequestOutcome::Closed { reason } => {
            ("The connection is closed".to_owned(), reason.clone())
        }
        RequestOutcome::NotServed { reason } => (
            "The configuration is not in effect".to_owned(),
            reason.clone(),
        ),
        RequestOutcome::Answered(reply) => {
            let location = reply
                .location
                .as_ref()
                .map(|location| format!(" (Location: {location})"));
            (
                format!("The gateway responds with {}", reply.status),
                reply.reason.clone() + &location.unwrap_or_default(),
            )
        }
        RequestOutcome::Forwarded(to) => (
            format!("Forwarded to {backends}"),
            format!("The backend receives {}{}", to.host, to.path),
        ),
        RequestOutcome::Connected { .. } => (format!("Connected to {backends}"), String::new()),
        RequestOutcome::Unknown => (
            "Unknown outcome".to_owned(),
            "The zone runs a later version of Torii.".to_owned(),
        ),
    };
    let choice = |route: &RouteChoice| Choice {
        name: format!("{} · {}, rule {}", route.condition, route.route, route.rule),
        reason: route.reason.clone(),
    };
    let route = (
        explanation.route.chosen.as_ref().map(choice),
        explanation
            .route
            .others
            .iter()
            .map(choice)
            .collect::<Vec<_>>(),
    );
    let steps = html! {
        ol.steps {
            (step("Listener", explanation.listener.chosen.as_ref(), &explanation.listener.others))
            (step("Filter chain", explanation.filter_chain.chosen.as_ref(), &explanation.filter_chain.others))
            (step("Host", explanation.virtual_host.chosen.as_ref(), &explanation.virtual_host.others))
            (step("Route", route.0.as_ref(), &route.1))
            (policies(&explanation.policies))
            @if let RequestOutcome::Forwarded(forwarded) = outcome { li.good { h3 { "Filters and limits" } div { (limits(forwarded)) } } }
            @for backend in outcome.backends() {
                li class=(if is_failing(backend) { "bad" } else { "good" }) {
                    h3 { "Backend" }
                    div {
                        p { strong { (backend_name(backend)) } " " span.muted { (format!("{:.0}% of requests", backend.percentage)) } }
                        (endpoints(backend))
                    }
                }
            }
        }
    };
    html! {
        (callout(if outcome.is_served() { Tone::Good } else { Tone::Bad }, &title, &html! { p { (detail) } }))
        (card("Path through the gateway", &html! { span.muted { "proxy " (explanation.proxy) } @if explanation.rollout.is_some() { (version(explanation.rollout.as_deref())) } }, &steps))
        @if !explanation.notes.is_empty() {
            (card("Notes", &html! {}, &html! { @for note in explanation.notes.iter().take(MAX_CANDIDATES) { p.padded { (note) } } }))
        }
    }
}

fn step(title: &str, chosen: Option<&Choice>, others: &[Choice]) -> Html {
    html! {
        @if chosen.is_some() || !others.is_empty() {
            li class=(if chosen.is_some() { "good" } else { "bad" }) {
                h3 { (title) }
                div {
                    @match chosen {
                        Some(chosen) => p { strong { (chosen.name) } small { (chosen.reason) } },
                        None => p { strong { "Nothing matches" } },
                    }
                    @for other in others.iter().take(MAX_CANDIDATES) {
                        div.loser { span.chip { "not chosen" } p { (other.name) small { (other.reason) } } }
                    }
                    @if others.len() > MAX_CANDIDATES { p.muted { "and " (others.len() - MAX_CANDIDATES) " more" } }
                }
            }
        }
    }
}

fn policies(traces: &[PolicyTrace]) -> Html {
    let is_denied = traces
        .iter()
        .any(|trace| trace.result == PolicyResult::Denies);
    html! {
        @if !traces.is_empty() {
            li class=(if is_denied { "bad" } else { "good" }) {
                h3 { "Policies" }
                div {
                    @for trace in traces {
                        div.loser { span.chip { (trace.result) } p { strong { (trace.policy) } " " (trace.effect) small { (trace.reason) } } }
                    }
                }
            }
        }
    }
}

fn limits(forwarded: &Forwarded) -> Html {
    let limits = &forwarded.limits;
    let retries = (limits.retries > 0)
        .then(|| format!("{} on {}", limits.retries, limits.retry_on.join(", ")));
    let mirror = forwarded
        .mirror
        .as_ref()
        .map(|mirror| format!("{}% to {}", mirror.percentage, mirror.service));
    let values = [
        ("Request timeout", &limits.request_timeout),
        ("Connect timeout", &limits.connect_timeout),
        ("Retries", &retries),
        ("Rate limit", &limits.rate),
        ("Faults", &limits.faults),
        ("Mirror", &mirror),
    ];
    let edits = |side: &str, edits: &[EditTrace]| {
        html! {
            @for edit in edits {
                p { span.muted { (side) " header " } (format!("{:?} ", edit.kind).to_lowercase()) code { (edit.name) @if let Some(value) = &edit.value { ": " (value) } } }
            }
        }
    };
    html! {
        @for (name, value) in values { @if let Some(value) = value { p { span.muted { (name) " " } (value) } } }
        (edits("Request", &forwarded.request_edits))
        (edits("Response", &forwarded.response_edits))
        @for line in limits.upstream.iter().chain(&limits.set_by) { p.muted { (line) } }
    }
}
