//! `POST /torii/plan`: admits a batch as a dry run does, and asks the zones what it would do
//! (decision 048). A dry run reports the same problems as warnings.

use std::fmt;
use std::sync::Arc;

use axum::response::Response;
use futures::future::BoxFuture;
use http::StatusCode;
use torii_api_types::parameters::OwnerParameters;
use torii_api_types::plan::{Plan, PlanEffects, PlanParameters};
use torii_auth::{AccessVerb, Action, Target};
use torii_resource::gateway_api::OpaqueSecret;
use torii_resource::kinds::{MeshProxyPatch, ProxyTemplate};
use torii_resource::{JsonKind as _, Kind as _};
use torii_runtime::clock;
use torii_runtime::shares::{FairSemaphore, ShareLimits, current_user};
use torii_store::{Batch, Outcome, View};

use super::{AppliedBatch, dry_run_documents, parse, parse_flag, truncate_warnings};
use crate::authn::authz::reports::ReportFilter;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::write::{self, AdmittedBatch, BatchError, DryRunResult};
use crate::server::http_errors::RequestRejection;
use crate::server::json;
use crate::server::problem::Problem;

/// Maximum number of plans that a node works on at a time. Others wait.
const MAX_CONCURRENT_PLANS: ShareLimits = ShareLimits {
    total: 3,
    all_users: 2,
    per_user: 1,
};

/// A change that has passed admission, and that is not stored.
#[derive(Clone, Debug)]
pub struct ProposedChange {
    /// The store now.
    pub before: View,
    /// The store after the change, and the change. `None` if nothing changes.
    pub after: Option<(View, Batch)>,
    /// Whether the caller may write the change. If not, it must not send a zone any resource that
    /// the caller has not supplied.
    pub can_write: bool,
    /// Whether the caller may read every OpaqueSecret. If not, the effects must not depend on their values.
    pub can_read_secrets: bool,
}

/// Finds the effects of a change in the zones that this control plane reaches.
pub trait PlanSource: Send + Sync + 'static {
    /// Lists a zone that cannot evaluate the change as unknown.
    fn effects(
        &self,
        change: ProposedChange,
        parameters: PlanParameters,
    ) -> BoxFuture<'_, Result<PlanEffects, Problem>>;
}

/// Answers plans and dry runs. See [`Api::with_planner`](crate::Api::with_planner).
#[derive(Clone)]
pub struct Planner {
    source: Arc<dyn PlanSource>,
    permits: Arc<FairSemaphore>,
}

impl Planner {
    /// Sends all plans to `source`.
    pub fn new(source: impl PlanSource) -> Self {
        Self {
            source: Arc::new(source),
            permits: Arc::new(FairSemaphore::new(MAX_CONCURRENT_PLANS)),
        }
    }
}

impl fmt::Debug for Planner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Planner")
    }
}

/// Shows what applying resources would do to the gateways, and writes nothing.
///
/// The body and the owner are those of `PUT /torii/resources`. The caller must be allowed to write the
/// resources, or to read everything but secrets. Only a writer may plan a MeshProxyPatch or a ProxyTemplate.
#[utoipa::path(
    post, path = "/torii/plan", operation_id = "planResources", tag = "Changes",
    params(PlanParameters, OwnerParameters),
    request_body(content((String = "application/yaml"), (Object = "application/json"))),
    responses(
        (status = 200, description = "The plan.", body = Plan),
        (status = 404), (status = 405), (status = 409), (status = 415),
    ),
)]
pub(crate) async fn plan(request: AuthenticatedRequest) -> Result<Response, RequestRejection> {
    let parameters = authorized_parameters(&request)?;
    let mut batch = parse(&request).await?;
    batch.add_intent_warnings(&request).await?;
    let owner = batch.owner.as_ref();
    let admitted = write::admit(&request.api, &request.principal, &batch.intents, owner).await;
    let admitted = match admitted {
        Ok(admitted) if batch.violations.is_empty() => admitted,
        Ok(_) => return Err(batch.into_problem(Vec::new()).into()),
        Err(BatchError::Intents(errors)) => return Err(batch.into_problem(errors).into()),
        Err(BatchError::Batch(problem)) => return Err(problem.into()),
    };
    let results = admitted.results();
    let before = admitted.view.clone();
    let mut removed = admitted.removed.clone();
    removed.side_effects.append(&mut batch.skipped_restrictions);
    let effects = PlanEffects {
        unprotected: removed.summary(&request.principal),
        ..effects(&request, admitted, parameters).await?
    };
    let outcomes = results.iter().map(|result| (&result.key, result.outcome));
    batch.add_outcomes(&request, &before, outcomes);
    batch.add_gateway_warnings(&request, &before, true).await;
    let resources = AppliedBatch {
        differing: Vec::new(),
        revision: before.revision(),
        documents: dry_run_documents(&request, &batch, results),
        warnings: batch.warnings,
    };
    Ok(json::response(StatusCode::OK, &Plan { resources, effects }))
}

/// Returns the problems of a plan, and what could not be checked, as the warnings of a dry run.
pub(crate) async fn warnings(
    request: &AuthenticatedRequest,
    admitted: AdmittedBatch,
) -> Vec<String> {
    if admitted
        .results()
        .iter()
        .all(|result| result.outcome == Outcome::Unchanged)
    {
        return Vec::new();
    }
    let removed = admitted.removed.lines();
    let mut warnings: Vec<_> = removed
        .iter()
        .map(|line| format!("the change {line}"))
        .collect();
    match effects(request, admitted, PlanParameters::default()).await {
        Ok(effects) => warnings.extend(effects.warnings()),
        Err(problem) => warnings.push(format!(
            "the effect on gateways was not checked: {}",
            problem.detail
        )),
    }
    truncate_warnings(&mut warnings);
    warnings
}

/// Asks the zones about a change, and returns what the caller may see of their answers.
async fn effects(
    request: &AuthenticatedRequest,
    admitted: AdmittedBatch,
    parameters: PlanParameters,
) -> Result<PlanEffects, Problem> {
    let Some(planner) = &request.api.planner else {
        return Ok(PlanEffects::default());
    };
    let permissions = request.permissions();
    // A writer could learn as much by writing. A reader could refer to what is hidden from them.
    if !admitted.can_write && (parameters.xds || !permissions.can_read_everything()) {
        let hint = "requires permission to write it or, without the Envoy configuration, a rule that allows access READ without limits";
        return Err(permissions.denied("plan this change", hint).into());
    }
    if !admitted.can_write
        && let Some(patch) = admitted.results().into_iter().find(is_new_patch)
    {
        let hint = "requires permission to write the whole change, because a patch can read the secrets in a proxy's configuration";
        let action = format!("plan a change of {}", patch.key);
        return Err(permissions.denied(&action, hint).into());
    }

    let _permit = planner.permits.acquire(current_user(), 1).await;
    let before = admitted.view;
    let after = before
        .preview(admitted.proposal, clock::now())
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let latest = after.as_ref().map_or(&before, |(view, _)| view);
    let can_read_secrets = permissions.allows(
        AccessVerb::Read,
        &Target::all(OpaqueSecret::DESCRIPTOR.name),
    );
    let filter = ReportFilter::new(permissions, latest.clone());
    let change = ProposedChange {
        before,
        after,
        can_write: admitted.can_write,
        can_read_secrets,
    };
    let mut effects = planner.source.effects(change, parameters).await?;
    if let Some(filter) = filter {
        filter.plan(&mut effects);
    }
    Ok(effects)
}

/// Returns whether a write supplies operations that a zone runs on unmasked configuration. Even
/// their success or failure tells something about a secret.
fn is_new_patch(result: &DryRunResult) -> bool {
    let kinds = [
        MeshProxyPatch::DESCRIPTOR.name,
        ProxyTemplate::DESCRIPTOR.name,
    ];
    matches!(result.outcome, Outcome::Created | Outcome::Updated)
        && kinds.contains(&result.key.kind.as_str())
}

fn authorized_parameters(request: &AuthenticatedRequest) -> Result<PlanParameters, Problem> {
    let parameters = PlanParameters {
        replay: parse_flag(request, "replay")?,
        tests: parse_flag(request, "tests")?,
        xds: parse_flag(request, "xds")?,
    };
    if parameters.replay || parameters.tests {
        request.require(Action::ReadTrafficSamples)?;
    }
    if parameters.xds {
        let mut target = Target::other();
        target.mesh = Some("*");
        let action = "see the Envoy configuration in a plan";
        let permissions = request.permissions();
        permissions.require(AccessVerb::ViewConfigDump, &target, action)?;
    }
    Ok(parameters)
}
