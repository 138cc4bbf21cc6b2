//! One resource: its state, its YAML, what it affects, what refers to it, and its deletion.

use axum::Form;
use axum::http::header::{CONTENT_TYPE, IF_MATCH};
use axum::http::{HeaderMap, Request};
use axum::response::{Redirect, Response};
use maud::{Html, html};
use serde::Deserialize;
use serde_json::{Value, json};
use torii_api_types::gateway_api::is_written_by_control_plane;
use torii_api_types::resources::{ResourceList, WriteResponse};
use torii_api_types::status::{ResourceStatus, ServedState, WaitRequest, has_status};
use torii_auth::AccessVerb;
use torii_resource::format::{ReadOptions, from_text};
use torii_resource::http_path::encode_segment;
use torii_resource::meta::label;
use torii_resource::{Access, ResourceKey, Scope, gateway_api};

use super::confirmation::{self, Confirmation};
use super::resources::readable_kinds;
use super::zone::proxy_table;
use crate::document::ResourceAddress;
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::code;
use crate::view::widgets::{self, PAGE_SIZE, Tone, callout, card, empty, paged, state_badge};
use crate::{fleet, links};

/// Size of the pages in which resources are searched for references.
const SCAN_SIZE: usize = 1000;

/// Returns a page that is below the list of the resource's kind.
pub(super) fn below_kind(page: ConsolePage, address: &ResourceAddress) -> ConsolePage {
    let list = links::with_query("/gui/resources", &[("kind", address.kind.name)]);
    page.below("Resources", "/gui/resources")
        .below(address.kind.name, list)
}

/// Redirects to the revision that a write created.
pub(super) fn to_revision(headers: &HeaderMap) -> Redirect {
    let revision = crate::rest::revision_of(headers);
    Redirect::to(&revision.map_or_else(|| "/gui/history".to_owned(), links::revision))
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    let address = ResourceAddress::from_request(&request)?;
    let stored = address.read(&request, "").await?;
    let mesh = match address.kind.scope {
        Scope::Mesh => address.mesh.as_str(),
        Scope::Global => "",
    };
    let key = ResourceKey::new(address.kind.name, mesh, &address.name);
    let statuses = request
        .rest
        .resource_statuses(std::slice::from_ref(&key))
        .await?;
    // As in `read`, a zone's own object precedes its copy of a global one.
    let status = statuses.iter().min_by_key(|status| status.resource != key);
    let problems = if let Some(status) = status {
        status.problems.clone()
    } else {
        let mut problems = request.rest.status().await?.problems;
        problems.retain(|problem| problem.involves(&key));
        problems
    };
    let parsed = from_text(&stored.yaml, "", &ReadOptions::default())
        .ok()
        .and_then(|mut documents| documents.pop())
        .map(|document| document.resource);
    let origin = parsed
        .as_ref()
        .and_then(|parsed| parsed.labels.get(label::ORIGIN));
    let is_foreign = origin == Some(if request.is_zone() { "global" } else { "zone" });
    let is_writable = request.can_write(address.kind.name)
        && !is_foreign
        && !is_written_by_control_plane(address.kind.name)
        && address.kind.sync.writable_in(request.mode());
    let can_update = is_writable
        && request
            .check_access(AccessVerb::Update, &address)
            .await?
            .allowed;
    let can_delete = is_writable
        && request
            .check_access(AccessVerb::Delete, &address)
            .await?
            .allowed;
    let view = request.parameter("view");
    let content = match view.as_str() {
        "kubernetes" => code::listing(&address.read(&request, "kubernetes").await?.yaml),
        "affects" => affected(&request, &address, status).await?,
        "references" => references(&request, &address).await?,
        _ => code::listing(&stored.yaml),
    };
    let views = [
        ("", "Universal"),
        ("kubernetes", "Kubernetes"),
        ("affects", "Affects"),
        ("references", "Referenced by"),
    ];
    let body = html! {
        (widgets::problems(&request, &Vec::from_iter(&problems)))
        @if let Some(status) = status { (state_card(&request, status)) }
        @if stored.is_masked {
            (callout(Tone::Neutral, "Secret values are masked", &html! { p { "To read or change them, use the CLI." } }))
        }
        section.card {
            header {
                (widgets::tabs(&request, "view", &views))
                @if let Ok(revision) = stored.etag.trim_matches('"').parse() {
                    a href=(links::revision(revision)) { "last changed in revision " (revision) }
                }
            }
            (content)
        }
    };
    let page = ConsolePage {
        summary: html! {
            @if has_status(address.kind.name) { (state_badge(status.map_or(ServedState::Unknown, |status| status.state))) }
            @if !address.mesh.is_empty() { span.chip { "mesh " (address.mesh) } }
            @if is_foreign { span.chip { "owned by " @if request.is_zone() { "the global control plane" } @else { "its zone" } } }
        },
        actions: html! {
            @if can_delete { a.button href=(address.url("/gui/resource/delete")) { "Delete" } }
            @if can_update && !stored.is_masked { a.button.primary href=(address.url("/gui/edit")) { "Edit" } }
        },
        is_static: matches!(view.as_str(), "affects" | "references"),
        ..ConsolePage::new(address.shown_name(), address.command("describe"), body)
    };
    Ok(below_kind(page, &address))
}

/// Renders the reason of a state, the effect of a policy, and the state in each zone.
fn state_card(request: &PageRequest, status: &ResourceStatus) -> Html {
    let (zones, pager) = paged(request, "zones", 10, &status.zones);
    let table = html! {
        table {
            thead { tr { th { "Zone" } th { "State" } th { "Reason" } th.number { "Acknowledged" } } }
            tbody {
                @for zone in zones {
                    tr data-zone=(zone.zone) {
                        th scope="row" { a href=(links::zone(&zone.zone)) { (zone.zone) } }
                        td { (state_badge(zone.state)) }
                        td { (zone.reason.as_str()) }
                        td.number { (zone.acknowledged) " of " (zone.expected) }
                    }
                }
            }
        }
        (pager)
    };
    html! {
        dl.card.facts {
            div { dt { "Reason" } dd { (status.reason.as_str()) } }
            div { dt { "Acknowledged" } dd { (status.acknowledged) " of " (status.expected) " proxies" } }
            @if let Some(effect) = &status.effect { div { dt { "Changes" } dd { (effect) } } }
        }
        @if !status.zones.is_empty() { (card("State by zone", &html! {}, &table)) }
    }
}

/// Lists the proxies that have acknowledged the current version of a resource.
async fn acknowledging_proxies(
    request: &PageRequest,
    resource: &ResourceStatus,
) -> Result<Html, ConsoleError> {
    let change = WaitRequest {
        resources: vec![resource.resource.clone()],
        ..WaitRequest::default()
    };
    let body = serde_json::to_string(&change).map_err(ConsoleError::internal)?;
    let post = Request::post(format!("/torii/propagation/{}", resource.revision));
    let change = request.rest.propagation(post, body).await?;
    let status = request.rest.status().await?;
    Ok(html! {
        p.padded.muted { "The proxies that have acknowledged revision " (resource.revision) "." }
        (proxy_table(request, &fleet::served_by(&status, &change.served_by)))
    })
}

async fn affected(
    request: &PageRequest,
    address: &ResourceAddress,
    status: Option<&ResourceStatus>,
) -> Result<Html, ConsoleError> {
    const KINDS_WITH_PROXIES: [&str; 5] = [
        "Mesh",
        "MeshGateway",
        "MeshGatewayRoute",
        "MeshHTTPRoute",
        "MeshTCPRoute",
    ];
    let is_policy = status.is_some_and(|status| status.effect.is_some());
    if !is_policy {
        let kind = address.kind.name;
        if let Some(status) = status
            && (gateway_api::is_kind(kind) || KINDS_WITH_PROXIES.contains(&kind))
        {
            return acknowledging_proxies(request, status).await;
        }
        return Ok(empty(
            "This kind selects no proxies",
            "It takes effect through the resources that refer to it.",
        ));
    }
    let path = format!("{}/_resources/dataplanes?consistency=stale", address.path());
    let list: ResourceList<Value> = request.rest.get(&path).await?;
    let found: Vec<_> = list.items.iter().map(|item| ("Dataplane", item)).collect();
    Ok(resource_table(
        request,
        &found,
        "No proxy matches. Check the selectors or the `targetRef`.",
    ))
}

/// Finds the resources in whose spec a field for names has the name of this resource.
async fn references(
    request: &PageRequest,
    address: &ResourceAddress,
) -> Result<Html, ConsoleError> {
    // A resource from Kubernetes is stored as `NAME.NAMESPACE` and referred to as `NAME`.
    let short = address
        .name
        .rsplit_once('.')
        .map_or(&*address.name, |(name, _)| name);
    let mut found = Vec::new();
    for kind in readable_kinds(request)
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access == Access::Open)
    {
        let collection = if kind.scope == Scope::Mesh && !address.mesh.is_empty() {
            format!("/meshes/{}/{}", encode_segment(&address.mesh), kind.plural)
        } else {
            format!("/{}", kind.plural)
        };
        for offset in (0..).step_by(SCAN_SIZE) {
            let path = format!("{collection}?size={SCAN_SIZE}&offset={offset}&consistency=stale");
            let list: ResourceList<Value> = request.rest.get(&path).await?;
            let referring = list.items.into_iter().filter(|item| {
                let mut spec = item
                    .as_object()
                    .into_iter()
                    .flatten()
                    .filter(|(field, _)| !["name", "labels"].contains(&field.as_str()));
                let is_self = kind.name == address.kind.name && item["name"] == address.name;
                !is_self
                    && spec.any(|(field, value)| {
                        mentions(field, value, address.kind.name, [&address.name, short])
                    })
            });
            found.extend(referring.map(|item| (kind.name, item)));
            if list.next.is_none() {
                break;
            }
        }
    }
    let found: Vec<_> = found.iter().map(|(kind, item)| (*kind, item)).collect();
    Ok(resource_table(
        request,
        &found,
        "No resource has this name in a reference or a service selector.",
    ))
}

fn mentions(field: &str, value: &Value, kind: &str, names: [&str; 2]) -> bool {
    match value {
        Value::String(text) if names.contains(&text.as_str()) => match field {
            "mesh" => kind == "Mesh",
            _ => ["name", "secret", "secretName", "kuma.io/service"].contains(&field),
        },
        Value::Array(items) => items.iter().any(|item| mentions(field, item, kind, names)),
        Value::Object(fields) => fields
            .iter()
            .any(|(field, value)| mentions(field, value, kind, names)),
        _ => false,
    }
}

fn resource_table(request: &PageRequest, resources: &[(&str, &Value)], advice: &str) -> Html {
    let (shown, pager) = paged(request, "offset", PAGE_SIZE, resources);
    html! {
        @if shown.is_empty() { (empty("Nothing found", advice)) } @else {
            table {
                thead { tr { th { "Name" } th { "Kind" } th { "Mesh" } } }
                tbody {
                    @for (kind, item) in shown {
                        @let [mesh, name] = ["mesh", "name"].map(|field| item[field].as_str().unwrap_or_default());
                        tr { th scope="row" { a href=(links::resource(kind, mesh, name)) { (name) } } td { (kind) } td { (mesh) } }
                    }
                }
            }
        }
        (pager)
    }
}

pub(super) async fn confirm_delete(request: PageRequest) -> PageResult {
    let address = ResourceAddress::from_request(&request)?;
    let stored = address.read(&request, "").await?;
    let can_delete = request
        .check_access(AccessVerb::Delete, &address)
        .await?
        .allowed;
    let mesh = match address.kind.scope {
        Scope::Mesh => address.mesh.as_str(),
        Scope::Global => "",
    };
    let keys = json!([{ "kind": address.kind.name, "mesh": mesh, "name": address.name }]);
    let post = Request::post("/torii/delete-preview").header(CONTENT_TYPE, "application/json");
    let (_, preview) = request
        .rest
        .call::<WriteResponse>(post, keys.to_string())
        .await?;
    let body = html! {
        @for warning in &preview.warnings { (callout(Tone::Warn, "Warning", &html! { p { (warning) } })) }
        @if address.kind.name == "Mesh" {
            (callout(Tone::Warn, "This also deletes the resources of the mesh", &html! {}))
        }
        (card("Stored resource", &html! {}, &code::listing(&stored.yaml)))
        form.buttons method="post" {
            (request.csrf_field())
            input type="hidden" name="etag" value=(stored.etag);
            @if can_delete { button.danger { "Delete" } }
            a.button href=(address.url("/gui/resource")) { "Cancel" }
        }
    };
    let page = ConsolePage {
        is_static: true,
        ..ConsolePage::new(
            format!("Delete {}?", address.name),
            address.command("delete"),
            body,
        )
    };
    Ok(below_kind(page, &address))
}

#[derive(Deserialize)]
pub(super) struct DeleteForm {
    etag: String,
    #[serde(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn delete(
    request: PageRequest,
    Form(form): Form<DeleteForm>,
) -> Result<Response, ConsoleError> {
    let path = ResourceAddress::from_request(&request)?.path();
    let delete = Request::delete(path).header(IF_MATCH, &form.etag);
    let hidden = html! { input type="hidden" name="etag" value=(form.etag); };
    Ok(confirmation::send_or_ask(
        &request,
        delete,
        &form.confirmation,
        "Delete without a rollout",
        hidden,
        to_revision,
    )
    .await)
}
