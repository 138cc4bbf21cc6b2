//! The endpoints that show rollouts.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use futures::stream;
use http::StatusCode;
use torii_api_types::batch::{AppliedBatch, AppliedDocument};
use torii_api_types::parameters::ConsistencyParameter;
use torii_api_types::rollout::{RolloutList, RolloutPhase, RolloutStatus};
use torii_auth::{Identity, Permissions};
use torii_resource::{Mode, Resource, Revision};
use torii_rollout::{
    Content, Document, Record as _, Rollout, RolloutDocuments, RunningRollout, Staging,
    ZoneVerdict, is_record_kind,
};
use torii_runtime::{blocking_pool, clock};
use torii_store::{StoreEvent, View, Watch};

use super::REPORT_INTERVAL;
use super::admission::user_name;
use crate::api::Api;
use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::inspect::InsightSource;
use crate::resources::read::current_view;
use crate::resources::redact;
use crate::server::path::UrlPath;
use crate::server::problem::Problem;
use crate::status::json_lines;

/// Reads the rollouts that one caller may see.
pub(crate) struct RolloutReader {
    api: Api,
    caller: Identity,
    zones: InsightSource,
    /// The decoded records by name, with their revisions. `None` is hidden.
    decoded: BTreeMap<String, (Revision, Option<Rollout>)>,
}

impl RolloutReader {
    pub(crate) fn new(request: &AuthenticatedRequest, zones: InsightSource) -> Self {
        Self {
            api: request.api.clone(),
            caller: request.identity.clone(),
            zones,
            decoded: BTreeMap::new(),
        }
    }

    /// Returns one rollout.
    ///
    /// # Errors
    /// Returns 404 if it does not exist or is hidden.
    pub(crate) fn get(&mut self, view: &View, name: &str) -> Result<RolloutStatus, Problem> {
        let found = self.select(view, |listed| listed == name).items.pop();
        found.ok_or_else(|| {
            let detail =
                format!("rollout {name} not found; `torii rollout list` shows the rollouts");
            Problem::new(
                StatusCode::NOT_FOUND,
                "Could not retrieve a rollout",
                detail,
            )
        })
    }

    async fn list(mut self, view: View) -> Result<(RolloutList, Self), Problem> {
        let read = move || (self.select(&view, |_| true), self);
        Ok(blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, read).await?)
    }

    fn select(&mut self, view: &View, has_name: impl Fn(&str) -> bool) -> RolloutList {
        let mut earlier = std::mem::take(&mut self.decoded);
        let records = view
            .list(Rollout::KIND)
            .chain(view.list(RunningRollout::KIND));
        for record in records.filter(|record| has_name(&record.key.name)) {
            let name = &record.key.name;
            let revision = record.modified.revision;
            let known = earlier
                .remove(name)
                .filter(|(decoded_at, _)| *decoded_at == revision);
            let entry = known.unwrap_or_else(|| (revision, self.decode(view, record)));
            self.decoded.insert(name.clone(), entry);
        }
        let zones = LazyCell::new(|| self.zones.0.zones());
        let filter = self.api.report_filter(&self.caller);
        let visible = self
            .decoded
            .values()
            .filter_map(|(revision, rollout)| Some((*revision, rollout.as_ref()?)));
        let mut items: Vec<_> = visible
            .map(|(revision, rollout)| {
                let mut status = rollout.status.clone();
                if rollout.has_started && !status.phase.is_finished() {
                    status.zones = rollout.zone_statuses(&zones, clock::now());
                } else if rollout.has_started
                    && status.phase != RolloutPhase::Completed
                    && *self.api.mode == Mode::Global
                {
                    for behind in rollout.zones_without_rollback(&zones, revision, clock::now()) {
                        status.message += &format!(". Zone {}: {}", behind.zone, behind.message);
                        status.zones.retain(|zone| zone.zone != behind.zone);
                        status.zones.insert(0, behind);
                    }
                }
                if status.from_global {
                    // The global control plane may not know yet.
                    let verdict = ZoneVerdict::current(view, &status);
                    if let Some(verdict) = verdict.filter(|verdict| verdict.state.ends_attempt()) {
                        let mut ended = rollout.clone();
                        ended.advance(&[verdict], false, clock::now());
                        status = ended.status;
                    }
                }
                if let Some(filter) = &filter {
                    filter.rollout(&mut status);
                }
                status
            })
            .collect();
        items.sort_by_key(|status| Reverse(status.created_at));
        RolloutList { items }
    }

    /// Returns a rollout if the caller has started it, or may read both versions of its resources.
    fn decode(&self, view: &View, record: &Resource) -> Option<Rollout> {
        let rollout = Rollout::from_record(record)?;
        let permissions = self.api.permissions(&self.caller);
        let is_visible = permissions.can_read_everything()
            || !rollout.status.from_global
                && (user_name(&self.caller) == Some(&rollout.status.author)
                    || can_read_all(&permissions, &documents(view, &record.key.name)?));
        is_visible.then_some(rollout)
    }
}

/// Returns whether a user may read both versions of each document.
pub(super) fn can_read_all(permissions: &Permissions, documents: &[Document]) -> bool {
    documents.iter().all(|document| {
        let mut versions = document.stable.iter().chain(&document.candidate);
        versions.all(|content| permissions.can_read(&content.to_resource(&document.key)))
    })
}

fn documents(view: &View, name: &str) -> Option<Vec<Document>> {
    let recorded = RolloutDocuments::get(view, name).map(|stored| stored.0);
    recorded.or_else(|| Some(RunningRollout::get(view, name)?.documents))
}

/// Waits until a record of any rollout changes. Returns `None` if the store has stopped.
pub async fn wait_for_record(watch: &mut Watch) -> Option<()> {
    while let StoreEvent::Batch(batch) = watch.next().await? {
        if batch
            .changes
            .iter()
            .any(|change| is_record_kind(change.key.kind.as_str()))
        {
            break;
        }
    }
    Some(())
}

/// Lists the queued, running and last 50 finished rollouts.
#[utoipa::path(
    get, path = "/torii/rollouts", operation_id = "listRollouts", tag = "Changes",
    params(ConsistencyParameter),
    responses((status = 200, description = "The rollouts.", body = RolloutList)),
)]
pub(super) async fn list(
    Extension(zones): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let (list, _) = RolloutReader::new(&request, zones).list(view).await?;
    Ok(Json(list).into_response())
}

/// Streams the list of rollouts: at once, and after each change.
#[utoipa::path(
    get, path = "/torii/rollouts/watch", operation_id = "watchRollouts", tag = "Changes",
    params(ConsistencyParameter),
    responses(
        (
            status = 200, description = "A stream that does not end.",
            body = [RolloutList], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(super) async fn watch(
    Extension(zones): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    // A client that has just started a rollout through another node expects it in the first list.
    current_view(&request).await?;
    let reader = RolloutReader::new(&request, zones);
    let lists = stream::unfold((reader, None), |(mut reader, last)| async move {
        loop {
            let view = reader.api.store.view();
            let mut writes = reader.api.store.watch(view.revision());
            let current;
            (current, reader) = reader.list(view).await.ok()?;
            if last.as_ref() != Some(&current) {
                return Some((current.clone(), (reader, Some(current))));
            }
            let is_running = |status: &RolloutStatus| {
                matches!(
                    status.phase,
                    RolloutPhase::Progressing | RolloutPhase::Paused
                )
            };
            let has_reports = current.items.iter().any(is_running);
            tokio::select! {
                changed = wait_for_record(&mut writes) => changed?,
                () = tokio::time::sleep(REPORT_INTERVAL), if has_reports => {}
            }
        }
    });
    Ok(json_lines(request.while_authorized(lists)))
}

/// Returns the phase of a rollout, and its evidence in each zone.
#[utoipa::path(
    get, path = "/torii/rollouts/{name}", operation_id = "getRollout", tag = "Changes",
    params(ConsistencyParameter),
    responses((status = 200, description = "The rollout.", body = RolloutStatus), (status = 404)),
)]
pub(super) async fn get(
    Extension(zones): Extension<InsightSource>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    Ok(Json(RolloutReader::new(&request, zones).get(&view, &name)?).into_response())
}

/// Returns the stable version and the candidate of each resource of a rollout, except those of secrets.
#[utoipa::path(
    get, path = "/torii/rollouts/{name}/changes", operation_id = "listRolloutChanges", tag = "Changes",
    params(ConsistencyParameter),
    responses((status = 200, description = "The changed resources.", body = AppliedBatch), (status = 404)),
)]
pub(super) async fn changes(
    Extension(zones): Extension<InsightSource>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let status = RolloutReader::new(&request, zones).get(&view, &name)?;
    let permissions = request.permissions();
    let redaction = authz::redaction_mode(&permissions);
    let documents = documents(&view, &name)
        .unwrap_or_default()
        .into_iter()
        .enumerate()
        .map(|(index, mut document)| {
            let key = &document.key;
            if status.from_global {
                document.stable = view.get(key).map(|stored| Content::from(&**stored));
            }
            let to_json = |version: &Option<Content>| {
                let resource = version.as_ref()?.to_resource(key);
                (Staging::of(key) == Some(Staging::Staged) && permissions.can_read(&resource))
                    .then(|| redact::universal(&resource, redaction))
            };
            AppliedDocument::new(index, key, document.outcome())
                .with_contents(to_json(&document.stable), to_json(&document.candidate))
        });
    let body = AppliedBatch {
        differing: Vec::new(),
        revision: view.revision(),
        documents: documents.collect(),
        warnings: Vec::new(),
    };
    Ok(Json(body).into_response())
}
