//! `POST /torii/rollouts/{name}/{command}`.

use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use jiff::Timestamp;
use torii_api_types::rollout::{
    RolloutCommand, RolloutPhase, RolloutStatus, RolloutZoneState, RolloutZoneStatus,
};
use torii_resource::{Mode, Outcome};
use torii_rollout::{CommandRefused, Record as _, Rollout, ZoneVerdict};
use torii_runtime::clock;
use torii_store::{Change, Proposal, Store, View};

use super::REPORT_INTERVAL;
use super::admission::{Admission, user_name};
use super::read::{RolloutReader, wait_for_record};
use super::requirements::Strategies;
use crate::authn::request::AuthenticatedRequest;
use crate::inspect::{InsightSource, local_zone};
use crate::resources::write;
use crate::server::path::UrlPath;
use crate::server::problem::Problem;

/// How long a response waits for the reconciler to act on a request.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Promotes, pauses, aborts or retries a rollout.
///
/// The caller must be allowed to write its change. In a zone, an admin can also abort the rollout of the
/// global control plane. Where a rollout is required, promoting a running stage needs the header
/// `Torii-Emergency`.
#[utoipa::path(
    post, path = "/torii/rollouts/{name}/{command}", operation_id = "commandRollout", tag = "Changes",
    params(
        ("name" = String, Path, description = "The name of the rollout."),
        ("command" = inline(RolloutCommand), Path, description = "What to do."),
    ),
    responses(
        (status = 200, description = "The rollout after the command.", body = RolloutStatus),
        (status = 404), (status = 409, description = "The command has no meaning in this phase."),
    ),
)]
pub(super) async fn command(
    Extension(zones): Extension<InsightSource>,
    UrlPath((name, command)): UrlPath<(String, RolloutCommand)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let mut reader = RolloutReader::new(&request, zones.clone());
    let mut first_seen = None;
    let committed = write::commit_planned(&request.api, &request.principal, |view| {
        let status = reader.get(view, &name)?;
        let position = (status.attempt, status.stage);
        let has_moved = *first_seen.get_or_insert(position) != position;
        let changes = match view
            .get(&Rollout::key(&name))
            .and_then(|record| Rollout::from_record(record))
        {
            // The stage has ended meanwhile, and the caller did not mean the next one.
            Some(_) if has_moved && command == RolloutCommand::Promote => Vec::new(),
            Some(rollout) => plan(&request, view, rollout, command)?,
            None => plan_in_zone(&request, view, &status, command)?,
        };
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        Ok((proposal, ()))
    });
    committed.await.map_err(write::first_problem)?;
    torii_audit::note::change(&Rollout::key(&name), Outcome::Updated);
    if matches!(command, RolloutCommand::Promote | RolloutCommand::Retry) {
        note_staged(&request.api.store, &name);
    }
    let view = settle(&request.api.store, &name).await;
    if command == RolloutCommand::Abort && *request.api.mode == Mode::Global {
        // The response names the zones that are too late.
        let _ = tokio::time::timeout(SETTLE_TIMEOUT, wait_for_rollback(&view, &name, &zones)).await;
    }
    Ok(Json(reader.get(&view, &name)?).into_response())
}

/// Waits until every zone that could have canaries has the end of a rollout.
async fn wait_for_rollback(view: &View, name: &str, zones: &InsightSource) -> Option<()> {
    let record = view.get(&Rollout::key(name))?;
    let rollout = Rollout::from_record(record).filter(|rollout| rollout.has_started)?;
    let revision = record.modified.revision;
    while !rollout
        .zones_without_rollback(&zones.0.zones(), revision, Timestamp::MAX)
        .is_empty()
    {
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
    Some(())
}

fn plan(
    request: &AuthenticatedRequest,
    view: &View,
    mut rollout: Rollout,
    command: RolloutCommand,
) -> Result<Vec<Change>, Problem> {
    let api = &request.api;
    let now = clock::now();
    let is_author = user_name(&request.identity) == Some(&rollout.status.author);
    if !(is_author && command == RolloutCommand::Abort) {
        Admission { api, view, now }.check_writer(&request.principal, &rollout)?;
    }
    let permissions = request.permissions();
    if (command, rollout.status.phase) == (RolloutCommand::Promote, RolloutPhase::Queued)
        && !permissions.is_admin()
    {
        let hint = "only an admin may change the order of the queue";
        return Err(permissions.denied("promote a queued rollout", hint).into());
    }
    if command == RolloutCommand::Promote && rollout.is_awaiting_verdict() {
        let action = "promoting a running stage";
        let alternative = "Wait for the stage to end";
        Strategies::new(view).check_skip(&rollout, &request.principal, action, alternative)?;
    }
    let before = rollout.clone();
    let result = rollout.command(command, &request.identity.to_string(), now);
    result.map_err(|CommandRefused(reason)| Problem::conflict(reason))?;
    if command == RolloutCommand::Retry {
        return Admission { api, view, now }.retry(&request.principal, rollout);
    }
    Ok((rollout != before)
        .then(|| rollout.to_change(view))
        .into_iter()
        .collect::<Vec<_>>())
}

/// Plans a command for the rollout of the global control plane, which the zone may be cut off from.
fn plan_in_zone(
    request: &AuthenticatedRequest,
    view: &View,
    status: &RolloutStatus,
    command: RolloutCommand,
) -> Result<Vec<Change>, Problem> {
    let name = &status.name;
    let permissions = request.permissions();
    if command != RolloutCommand::Abort {
        return Err(Problem::conflict(format!(
            "rollout {name} belongs to the global control plane: {command} it there. A zone can only abort it"
        )));
    }
    if !permissions.is_admin() {
        let hint = "only an admin may do that in a zone. Abort it on the global control plane";
        return Err(permissions
            .denied(&format!("abort rollout {name}"), hint)
            .into());
    }
    let message = format!("{} aborted it", request.identity);
    let state = RolloutZoneState::Aborted;
    let verdict = ZoneVerdict(RolloutZoneStatus::new(
        &local_zone(request),
        status,
        state,
        message,
    ));
    Ok((!status.phase.is_finished())
        .then(|| verdict.put(view, name))
        .into_iter()
        .collect::<Vec<_>>())
}

/// Adds the resources that a rollout stages to the audit event of the request.
pub(crate) fn note_staged(store: &Store, name: &str) {
    let rollout = Rollout::get(&store.view(), name).unwrap_or_default();
    for staged in &rollout.status.resources {
        torii_audit::note::change(&staged.resource, staged.outcome);
    }
}

/// Returns the store once the reconciler has started or promoted a rollout, if that is due.
pub(crate) async fn settle(store: &Store, name: &str) -> View {
    let settled = async {
        loop {
            let view = store.view();
            let stored = Rollout::get(&view, name)?;
            let mut all: Vec<_> = Rollout::unfinished(&view).collect();
            let next = Rollout::start_next(&mut all, Rollout::list(&view), clock::now())?;
            if next.status.name != name || stored.has_started && !stored.is_promoted {
                return Some(());
            }
            wait_for_record(&mut store.watch(view.revision())).await?;
        }
    };
    // The request is stored, so the response is true in any case.
    let _ = tokio::time::timeout(SETTLE_TIMEOUT, settled).await;
    store.view()
}
