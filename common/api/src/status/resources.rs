//! The endpoints that list and stream the states of resources, and the conditions of Gateway API.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use torii_api_types::gateway_api::{StatusEvent, changed_entries};
use torii_api_types::status::{ResourceStatus, ResourceStatusEvent, has_status};
use torii_auth::Action;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{NamespacedName, original_name};
use torii_runtime::blocking_pool;
use torii_status::ResourceStatuses;

use super::{StatusEvaluator, json_lines};
use crate::ReportFilter;
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::{Problem, title};

/// How long changes are collected for the watchers. An ACK usually takes less, so most changes are
/// published once, with their final state.
const BATCH_DELAY: Duration = Duration::from_millis(20);

/// Selects resources.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct Selection {
    /// Only these kinds, separated by commas, such as `Gateway,HTTPRoute`.
    kind: Option<String>,
    /// Only the resources of this mesh.
    mesh: Option<String>,
    /// Only the resources with these names, separated by commas. For Gateway API, a name is
    /// `NAME.NAMESPACE`.
    #[param(value_type = Option<String>)]
    name: Option<BTreeSet<String>>,
}

impl Selection {
    fn parse(request: &AuthenticatedRequest) -> Result<Self, Problem> {
        let [kind, mesh, name] =
            ["kind", "mesh", "name"].map(|name| request.parameter(name).map(str::to_owned));
        if !kind
            .iter()
            .flat_map(|kinds| kinds.split(','))
            .all(has_status)
        {
            let reason =
                "must list kinds of gateways, routes or policies, such as Gateway,HTTPRoute";
            return Err(Problem::invalid_field(title::REQUEST, "kind", reason));
        }
        let name = name.map(|names| names.split(',').map(str::to_owned).collect());
        Ok(Self { kind, mesh, name })
    }

    fn contains(&self, key: &ResourceKey) -> bool {
        let kind = key.kind.as_str();
        self.kind
            .as_ref()
            .is_none_or(|kinds| kinds.split(',').any(|wanted| wanted == kind))
            && self.mesh.as_ref().is_none_or(|mesh| *mesh == key.mesh)
            && self.name.as_ref().is_none_or(|names| {
                names.contains(&key.name) || names.contains(original_name(kind, &key.name))
            })
    }
}

/// Returns a status as the caller may see it.
fn visible(status: &ResourceStatus, filter: Option<&ReportFilter>) -> Option<ResourceStatus> {
    let mut status = status.clone();
    filter
        .is_none_or(|filter| filter.resource_status(&mut status))
        .then_some(status)
}

/// Lists whether gateways, routes and policies are served, in total and in each zone.
#[utoipa::path(
    get, path = "/torii/status/resources", operation_id = "listResourceStatuses", tag = "Status",
    params(Selection),
    responses((status = 200, description = "Ordered by kind, mesh and name.", body = [ResourceStatus])),
)]
pub(super) async fn list(
    Extension(evaluator): Extension<StatusEvaluator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let selection = Selection::parse(&request)?;
    let filter = request.api.report_filter(&request.identity);
    let respond = move || {
        let statuses = evaluator
            .evaluate(|evaluated| evaluated.tracker.statuses(|key| selection.contains(key)));
        let shown = statuses
            .values()
            .filter(|status| selection.contains(&status.resource))
            .filter_map(|status| visible(status, filter.as_ref()));
        Json(shown.collect::<Vec<_>>()).into_response()
    };
    Ok(blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, respond).await?)
}

/// Streams whether gateways, routes and policies are served: first all of them, then each change.
#[utoipa::path(
    get, path = "/torii/status/resources/watch", operation_id = "watchResourceStatuses", tag = "Status",
    params(Selection),
    responses(
        (
            status = 200, description = "A stream that does not end.",
            body = [ResourceStatusEvent], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(super) async fn watch(
    Extension(evaluator): Extension<StatusEvaluator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let selection = Selection::parse(&request)?;
    let api = request.api.clone();
    let caller = request.identity.clone();
    let mut last: Option<ResourceStatuses> = None;
    // Whether the caller could read a resource cannot be decided once it is deleted.
    let mut shown = BTreeSet::new();
    let events = evaluator.watch(api.store.clone(), BATCH_DELAY, move |evaluated| {
        if evaluated.is_starting && last.is_none() {
            return None;
        }
        let current = evaluated.tracker.statuses(|key| selection.contains(key));
        let mut event = ResourceStatusEvent {
            full: last.is_none(),
            ..ResourceStatusEvent::default()
        };
        let before = last.replace(current.clone()).unwrap_or_default();
        let filter = api.report_filter(&caller);
        for (key, status) in
            changed_entries(&before, &current).filter(|(key, _)| selection.contains(key))
        {
            if let Some(status) = status.and_then(|status| visible(status, filter.as_ref())) {
                shown.insert(key.clone());
                event.changed.push(status);
            } else if shown.remove(key) {
                event.removed.push(ResourceKey::clone(key));
            }
        }
        (event != ResourceStatusEvent::default()).then_some(event)
    });
    Ok(json_lines(request.while_authorized(events)))
}

/// Streams the conditions of Gateway API objects: first all of them, then each change.
///
/// A zone gives its own view. The global control plane sums up the zones that serve each object.
#[utoipa::path(
    get, path = "/torii/gateway-api/status", operation_id = "watchGatewayApiStatus", tag = "Status",
    responses(
        (
            status = 200, description = "A stream that does not end.",
            body = [StatusEvent], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(super) async fn watch_gateway_api(
    Extension(evaluator): Extension<StatusEvaluator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let api = request.api.clone();
    let caller = request.identity.clone();
    let mut last = None;
    let events = evaluator.watch(api.store.clone(), BATCH_DELAY, move |evaluated| {
        if evaluated.is_starting && last.is_none() {
            return None;
        }
        let current = evaluated.tracker.objects();
        let mut event = StatusEvent::between(last.replace(current.clone()).as_ref(), current);
        if let Some(filter) = api.report_filter(&caller) {
            event.changes.retain(|change| {
                let name = NamespacedName::new(&change.namespace, &change.name).resource_name();
                filter.shows(&ResourceKey::new(&change.kind, "", &name), "")
            });
        }
        (event.full || !event.changes.is_empty()).then_some(event)
    });
    Ok(json_lines(request.while_authorized(events)))
}
