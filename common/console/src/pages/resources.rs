//! Resources: what is stored?

use maud::{Html, html};
use serde_json::Value;
use torii_api_types::gateway_api::is_written_by_control_plane;
use torii_api_types::resources::ResourceList;
use torii_api_types::status::{ResourceStatus, ServedState, has_status};
use torii_resource::gateway_api::original_name;
use torii_resource::http_path::encode_segment;
use torii_resource::meta::label;
use torii_resource::{KindEntry, ResourceKey, Scope, registry};

use crate::document::find_kind;
use crate::links;
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::widgets::{PAGE_SIZE, empty, pager, state_badge, time};

const GROUPS: [&str; 3] = [
    "Gateways and routes",
    "Policies",
    "Meshes and infrastructure",
];

/// The kinds of HTTP routes, the recommended one first.
const ROUTE_KINDS: [&str; 3] = ["HTTPRoute", "MeshHTTPRoute", "MeshGatewayRoute"];

/// The name of a kind, its group and the number of its resources.
type KindCount = (&'static str, &'static str, usize);

fn group(kind: &KindEntry) -> &'static str {
    let name = kind.descriptor.name;
    if name.contains("Gateway")
        || ["ACMECertificate", "HTTPRouteFilter", "ListenerSet"].contains(&name)
        || name.ends_with("Route") && name != "TrafficRoute"
    {
        GROUPS[0]
    } else if kind.policy.is_some() || kind.is_target_ref_policy() || name.ends_with("Policy") {
        GROUPS[1]
    } else {
        GROUPS[2]
    }
}

/// Returns the kinds that the user can list.
pub(super) fn readable_kinds(
    request: &PageRequest,
) -> impl Iterator<Item = &'static KindEntry> + use<> {
    let kinds = registry::KINDS.iter();
    kinds
        .filter(|kind| request.can_read(kind.descriptor.name))
        .collect::<Vec<_>>()
        .into_iter()
}

pub(super) async fn list(request: PageRequest) -> PageResult {
    let [kind, mesh, search, filter] =
        ["kind", "mesh", "q", "label"].map(|name| request.parameter(name));
    // A role that covers only other kinds would get an empty list.
    let shows_all = !request.parameter("all").is_empty()
        || !readable_kinds(&request).any(|entry| entry.is_always_listed);
    let counts = count_resources(&request, &kind, shows_all).await?;
    let is_chosen = !kind.is_empty();
    let kind = find_kind(if is_chosen {
        &kind
    } else {
        default_kind(&counts)
    })?;
    let new_kind = if !is_chosen && request.can_write(ROUTE_KINDS[0]) {
        ROUTE_KINDS[0]
    } else {
        kind.name
    };
    let has_mesh = kind.scope == Scope::Mesh;
    let path = if has_mesh && !mesh.is_empty() {
        format!("/meshes/{}/{}", encode_segment(&mesh), kind.plural)
    } else {
        format!("/{}", kind.plural)
    };
    let (key, value) = filter.split_once('=').unwrap_or_default();
    let size = PAGE_SIZE.to_string();
    let offset = request.number("offset").to_string();
    let key = format!("filter[labels.{key}]");
    let query = [
        ("consistency", "stale"),
        ("size", &size),
        ("offset", &offset),
        ("name", &search),
        (&key, value),
    ];
    let list = if !filter.is_empty() && value.is_empty() {
        Err(ConsoleError::bad_request(
            "invalid label filter: write it as KEY=VALUE",
        ))
    } else {
        request
            .rest
            .get::<ResourceList<Value>>(&links::with_query(&path, &query))
            .await
    };
    let keys: Vec<_> = list
        .iter()
        .flat_map(|list| &list.items)
        .map(|item| key_of(kind.name, item))
        .collect();
    let statuses = request.rest.resource_statuses(&keys).await?;
    let body = html! {
        div.browser {
            (kinds(counts, kind.name, shows_all))
            section.card {
                header {
                    h2 { (kind.name) }
                    form.search role="search" {
                        input type="hidden" name="kind" value=(kind.name);
                        input type="search" name="q" value=(search) placeholder="Name" aria-label="Name contains";
                        @if has_mesh { input name="mesh" value=(mesh) placeholder="Mesh" aria-label="Mesh"; }
                        input name="label" value=(filter) placeholder="label=value" aria-label="Label";
                        button { "Filter" }
                    }
                }
                @match &list {
                    Err(error) => div.padded { (error.markup()) },
                    Ok(list) if list.items.is_empty() => (empty("No resources found", "Change the filter, or create one here or with `torii apply -f FILE`.")),
                    Ok(list) => { (table(kind.name, has_mesh, &list.items, &statuses)) (pager(&request, "offset", PAGE_SIZE, list.total)) },
                }
            }
        }
    };
    let flag = if has_mesh && !mesh.is_empty() {
        &["--mesh", &mesh][..]
    } else {
        &[]
    };
    Ok(ConsolePage {
        actions: html! {
            @if request.can_write(new_kind) && !is_written_by_control_plane(new_kind) { a.button.primary href=(links::with_query("/gui/edit", &[("kind", new_kind)])) { "New resource" } }
        },
        ..ConsolePage::new(
            "Resources",
            links::command(&[&["torii", "get", kind.plural], flag].concat()),
            body,
        )
    })
}

/// Counts the resources of each kind that the user can list, sorted by kind. Without `shows_all`, it
/// leaves out those that are neither always listed, in use nor `selected`.
async fn count_resources(
    request: &PageRequest,
    selected: &str,
    shows_all: bool,
) -> Result<Vec<KindCount>, ConsoleError> {
    let mut kinds = Vec::new();
    for kind in readable_kinds(request) {
        let path = format!("/{}?size=1&consistency=stale", kind.descriptor.plural);
        let list: ResourceList<Value> = request.rest.get(&path).await?;
        if shows_all
            || kind.is_always_listed
            || kind.descriptor.name == selected
            || kind.is_in_use(list.total, list.items.first())
        {
            kinds.push((kind.descriptor.name, group(kind), list.total));
        }
    }
    kinds.sort_unstable();
    Ok(kinds)
}

/// Returns the kind that the page opens with: the first kind of route that is in use.
fn default_kind(counts: &[KindCount]) -> &'static str {
    let find = |kind: &&str| counts.iter().find(|(name, ..)| name == kind);
    let routes = ROUTE_KINDS.iter().filter_map(find);
    let first = routes.min_by_key(|(.., total)| *total == 0);
    first
        .or_else(|| counts.first())
        .map_or(ROUTE_KINDS[0], |(name, ..)| name)
}

/// Renders the kinds that have resources by group, and the others in a closed list.
fn kinds(kinds: Vec<KindCount>, selected: &str, shows_all: bool) -> Html {
    let (used, unused): (Vec<_>, Vec<_>) = kinds
        .into_iter()
        .partition(|(name, _, total)| *total > 0 || *name == selected);
    let link = |name: &str, total: usize| {
        html! {
            a href=(links::with_query("/gui/resources", &[("kind", name)])) aria-current=[(name == selected).then_some("true")] {
                (name) @if total > 0 { span { (total) } }
            }
        }
    };
    html! {
        nav.kinds aria-label="Kinds" {
            @for title in GROUPS {
                @let members = Vec::from_iter(used.iter().filter(|(_, group, _)| *group == title));
                @if !members.is_empty() { p { (title) } }
                @for (name, _, total) in members { (link(name, *total)) }
            }
            details open[shows_all] { summary { (unused.len()) " unused kinds" } @for (name, ..) in &unused { (link(name, 0)) } }
            @if !shows_all { a href=(links::with_query("/gui/resources", &[("kind", selected), ("all", "true")])) { "Show all kinds" } }
        }
    }
}

fn key_of(kind: &str, item: &Value) -> ResourceKey {
    let [mesh, name] = ["mesh", "name"].map(|field| item[field].as_str().unwrap_or_default());
    ResourceKey::new(kind, mesh, name)
}

fn table(kind: &str, has_mesh: bool, items: &[Value], statuses: &[ResourceStatus]) -> Html {
    html! {
        table {
            thead { tr { th { "Name" } @if has_mesh { th { "Mesh" } } @if has_status(kind) { th { "State" } } th { "Origin" } th.number { "Modified" } } }
            tbody {
                @for item in items {
                    @let [mesh, name, modified] = ["mesh", "name", "modificationTime"].map(|field| item[field].as_str().unwrap_or_default());
                    tr {
                        th scope="row" { a href=(links::resource(kind, mesh, name)) { (original_name(kind, name)) } }
                        @if has_mesh { td { (mesh) } }
                        @if has_status(kind) {
                            @let key = key_of(kind, item);
                            @let status = statuses.iter().find(|status| status.resource == key);
                            td {
                                (state_badge(status.map_or(ServedState::Unknown, |status| status.state)))
                                @if let Some(status) = status.filter(|status| status.state > ServedState::Pending) { small { (status.reason.as_str()) } }
                            }
                        }
                        td { @match item["labels"][label::ZONE].as_str() {
                            Some(zone) => { "zone " (zone) },
                            None => (item["labels"][label::ORIGIN].as_str().unwrap_or("global")),
                        } }
                        td.number { @if let Ok(at) = modified.parse() { (time(at)) } }
                    }
                }
            }
        }
    }
}
