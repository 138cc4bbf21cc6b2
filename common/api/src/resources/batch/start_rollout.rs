//! `POST /torii/rollouts`: admits a batch, and queues it as a rollout in place of storing it
//! (decision 049).

use axum::Extension;
use axum::response::Response;
use http::StatusCode;
use torii_api_types::parameters::OwnerParameters;
use torii_api_types::rollout::{InvalidExpectation, RolloutParameters, StartedRollout};
use torii_resource::Outcome;
use torii_rollout::{Record as _, Rollout, Staging};
use torii_runtime::clock;

use super::{AppliedBatch, AppliedDocument, ParsedBatch, TITLE, parse};
use crate::authn::request::AuthenticatedRequest;
use crate::inspect::InsightSource;
use crate::resources::write::{self, BatchError};
use crate::rollouts::admission::{Admission, RolloutRequest, StartResult};
use crate::rollouts::commands::{note_staged, settle};
use crate::rollouts::read::RolloutReader;
use crate::server::http_errors::RequestRejection;
use crate::server::json;
use crate::server::problem::Problem;

/// Serves a change from some replicas first, and stores it if they stay healthy.
///
/// The body and the owner are those of `PUT /torii/resources`. Repeating the request returns the same
/// rollout, even if that was rolled back.
#[utoipa::path(
    post, path = "/torii/rollouts", operation_id = "startRollout", tag = "Changes",
    params(RolloutParameters, OwnerParameters),
    request_body(content((String = "application/yaml"), (Object = "application/json"))),
    responses(
        (status = 200, description = "The rollout.", body = StartedRollout),
        (status = 404), (status = 405), (status = 409), (status = 415),
    ),
)]
pub(crate) async fn start(
    Extension(zones): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, RequestRejection> {
    let mut batch = parse(&request).await?;
    if !batch.violations.is_empty() {
        return Err(batch.into_problem(Vec::new()).into());
    }
    crate::ephemeral::check_write(&request.api, &request.principal, &batch.intents)?;
    super::require_confirmation(&request.principal, &batch.skipped_restrictions)?;
    batch.add_intent_warnings(&request).await?;
    let api = &request.api;
    let before = request.api.store.view();
    let parameters = parameters(&request, &batch)?;
    let started = write::commit_planned(api, &request.principal, |view| {
        let now = clock::now();
        Admission { api, view, now }.start(&request.principal, &batch.intents, &parameters)
    });
    let (
        revision,
        StartResult {
            rollout,
            outcome,
            results,
        },
    ) = match started.await {
        Ok(started) => started,
        Err(BatchError::Intents(errors)) => return Err(batch.into_problem(errors).into()),
        Err(BatchError::Batch(problem)) => return Err(problem.into()),
    };
    if let Some(name) = &rollout
        && outcome != Outcome::Unchanged
    {
        torii_audit::note::change(&Rollout::key(name), outcome);
        note_staged(&api.store, name);
    }

    for result in results
        .iter()
        .filter(|result| result.outcome == Outcome::Created)
    {
        if Staging::of(&result.key) == Some(Staging::Secret) {
            torii_audit::note::change(&result.key, result.outcome);
        }
    }
    batch.add_outcomes(
        &request,
        &before,
        results.iter().map(|result| (&result.key, result.outcome)),
    );
    batch.add_gateway_warnings(&request, &before, true).await;
    let documents = batch
        .result_indexes()
        .zip(&results)
        .map(|(index, result)| AppliedDocument::new(index, &result.key, result.outcome));
    let resources = AppliedBatch {
        differing: Vec::new(),
        revision,
        documents: documents.collect(),
        warnings: batch.warnings,
    };
    let rollout = match rollout {
        Some(name) => {
            let view = settle(&api.store, &name).await;
            Some(RolloutReader::new(&request, zones).get(&view, &name)?)
        }
        None => None,
    };
    let body = StartedRollout { resources, rollout };
    Ok(json::response(StatusCode::OK, &body))
}

fn parameters<'a>(
    request: &'a AuthenticatedRequest,
    batch: &'a ParsedBatch,
) -> Result<RolloutRequest<'a>, Problem> {
    let parameter = |name| request.parameter(name).filter(|value| !value.is_empty());
    if super::parse_flag(request, "dryRun")? {
        let reason = "is not supported for a rollout: use POST /torii/plan";
        return Err(Problem::invalid_field(TITLE, "dryRun", reason));
    }
    let expected: Result<_, InvalidExpectation> = parameter("expect")
        .into_iter()
        .flat_map(|all| all.split(','))
        .map(|name| name.trim().parse())
        .collect();
    Ok(RolloutRequest {
        // Every team sees the name on the proxies, so it says nothing about the change.
        name: format!("r-{:08x}", uuid::Uuid::new_v4().as_fields().0),
        strategy: parameter("strategy"),
        expected: expected
            .map_err(|error| Problem::invalid_field(TITLE, "expect", error.to_string()))?,
        owner: batch.owner.as_ref(),
    })
}
