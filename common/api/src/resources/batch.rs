//! `PUT /torii/resources`: applies several YAML or JSON documents atomically, in one revision. With
//! `?dryRun=true`, reports the outcome without writing. With `?owner=NAME&prune=true`, also deletes
//! what that owner applied earlier and the batch lacks.

pub(crate) mod change_plan;
pub(crate) mod delete;
mod files;
pub(crate) mod start_rollout;
mod warnings;

use axum::response::Response;
use http::StatusCode;
pub use torii_api_types::batch::{AppliedBatch, AppliedDocument};
use torii_api_types::parameters::{DryRunParameter, OwnerParameters, WriteHeaders};
use torii_protection::ROUTE_KINDS;
use torii_resource::edge::OnUnprotected;
use torii_resource::format::ParsedDocument;
use torii_resource::labels::OWNER;
use torii_resource::violation::MAX_LISTED;
use torii_resource::{Outcome, ParsedResource, Resource, ResourceKey, Revision};
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::ephemeral;
use crate::resources::owner_label::{self, BatchOwner, PruneScope};
use crate::resources::plan::{IntentError, WriteIntent, WriteOp};
use crate::resources::precondition::{Precondition, idempotency_key};
use crate::resources::protection::{SideEffect, require_confirmation};
use crate::resources::read::with_revision;
use crate::resources::write::{
    self, BatchError, CommittedBatch, CommittedWrite, DryRunResult, MetadataUpdates,
};
use crate::rollouts::requirements::supersede_warnings;
use crate::server::http_errors::{self, RequestRejection};
use crate::server::problem::{Parameter, Problem};
use crate::{authn::authz, inspect::hostnames, resources::decode, resources::redact, server::json};

const TITLE: &str = "Could not process the resources";

/// Applies several resources atomically, in one revision.
///
/// The body has YAML or JSON documents of any kinds, in Universal or Kubernetes format. If any
/// document is rejected, nothing is written.
#[utoipa::path(
    put, path = "/torii/resources", operation_id = "applyResources", tag = "Changes",
    params(DryRunParameter, OwnerParameters, WriteHeaders),
    request_body(content((String = "application/yaml"), (Object = "application/json"))),
    responses(
        (status = 200, description = "The outcome of each document.", body = AppliedBatch),
        (status = 404), (status = 405), (status = 409), (status = 415),
    ),
)]
pub(crate) async fn apply(request: AuthenticatedRequest) -> Result<Response, RequestRejection> {
    let batch = parse(&request).await?;
    let only_warns = request.principal.on_unprotected() == OnUnprotected::Warn;
    if !(only_warns && parse_flag(&request, "dryRun")?) {
        require_confirmation(&request.principal, &batch.skipped_restrictions)?;
    }
    Ok(execute(&request, batch).await?)
}

async fn parse(request: &AuthenticatedRequest) -> Result<ParsedBatch, RequestRejection> {
    http_errors::require_yaml_or_json(&request.headers)?;
    let owner = parse_owner(request)?;
    let mut batch = decode::parse_on_blocking_pool(&request.body, |body| {
        decode::decode_documents(body).map(|entries| ParsedBatch::from_documents(entries, owner))
    })
    .await?;
    if let Some(host) = request.parameter("host") {
        batch.keep_changed_files(request, host).await?;
    } else if batch.intents.is_empty() && batch.violations.is_empty() {
        return Err(Problem::bad_request("request body contains no documents").into());
    }
    Ok(batch)
}

/// Applies a batch, or reports its outcome if the request is a dry run.
pub(crate) async fn execute(
    request: &AuthenticatedRequest,
    mut batch: ParsedBatch,
) -> Result<Response, Problem> {
    let is_dry_run = parse_flag(request, "dryRun")?;
    let skips_zones = parse_flag(request, "skipZones")?;
    let before = request.api.store.view();
    if batch.has_unchanged_files() {
        return Ok(respond(request, &batch, before.revision(), Vec::new()));
    }
    batch.add_intent_warnings(request).await?;
    let keys = batch.intents.iter().map(WriteIntent::key);
    batch.warnings.extend(supersede_warnings(&before, keys));
    let result = if is_dry_run || !batch.violations.is_empty() {
        let owner = batch.owner.as_ref();
        match write::admit(&request.api, &request.principal, &batch.intents, owner).await {
            Ok(admitted) => {
                let only_warns = request.principal.on_unprotected() == OnUnprotected::Warn;
                if batch.violations.is_empty() && !only_warns {
                    require_confirmation(&request.principal, &admitted.removed.side_effects)?;
                }
                let results = admitted.results();
                let outcomes = results.iter().map(|result| (&result.key, result.outcome));
                batch.add_outcomes(request, &before, outcomes);
                batch.add_gateway_warnings(request, &before, true).await;
                let refusal = ephemeral::warning(&request.api, &request.principal, &batch.intents);
                batch.warnings.extend(refusal);
                if !skips_zones && batch.violations.is_empty() {
                    batch
                        .warnings
                        .extend(change_plan::warnings(request, admitted).await);
                }
                let documents = dry_run_documents(request, &batch, results);
                Ok(respond(
                    request,
                    &batch,
                    request.api.store.view().revision(),
                    documents,
                ))
            }
            Err(error) => Err(error),
        }
    } else {
        let idempotency_key = idempotency_key(request)?;
        let written = write::commit_all(
            &request.api,
            &request.principal,
            &batch.intents,
            batch.owner.as_ref(),
            idempotency_key.as_ref(),
            &MetadataUpdates::new(),
        )
        .await;
        match written {
            Ok(CommittedBatch { written, losses }) => {
                let losses = losses.iter().map(|loss| format!("the change {loss}"));
                batch.warnings.extend(losses);
                let outcomes = written.iter().map(|write| (&write.key, write.outcome));
                batch.add_outcomes(request, &before, outcomes);
                let mut unassigned = hostnames::conflict_warnings(request, &batch.intents).await;
                // Truncate only these. The other warnings are already truncated, and a second pass
                // would miscount the omitted ones.
                truncate_warnings(&mut unassigned);
                batch.warnings.extend(unassigned);
                batch.add_gateway_warnings(request, &before, false).await;
                Ok(commit_response(request, &batch, &written))
            }
            Err(error) => Err(error),
        }
    };
    match result {
        Ok(response) if batch.violations.is_empty() => Ok(response),
        Ok(_) => Err(batch.into_problem(Vec::new())),
        Err(BatchError::Intents(errors)) => Err(batch.into_problem(errors)),
        Err(BatchError::Batch(problem)) => Err(problem),
    }
}

/// Parses a boolean query parameter. As in Kubernetes, `dryRun` also accepts `All`.
pub(crate) fn parse_flag(request: &AuthenticatedRequest, name: &str) -> Result<bool, Problem> {
    match request.parameter(name) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some("All") if name == "dryRun" => Ok(true),
        Some(_) => Err(Problem::invalid_field(TITLE, name, "must be true or false")),
    }
}

/// Parses the parameters `owner`, `prune` and `takeOver`.
fn parse_owner(request: &AuthenticatedRequest) -> Result<Option<BatchOwner>, Problem> {
    let prune = parse_flag(request, "prune")?;
    let take_over = parse_flag(request, "takeOver")?;
    let invalid = |reason: &str| Problem::invalid_field(TITLE, "owner", reason);
    match request.parameter("owner") {
        Some(name) => Ok(Some(BatchOwner {
            name: name.parse().map_err(invalid)?,
            prune,
            take_over,
            skipped: Vec::new(),
            files: None,
        })),
        None if prune || take_over => Err(invalid("is required with prune and takeOver")),
        None => Ok(None),
    }
}

fn commit_response(
    request: &AuthenticatedRequest,
    batch: &ParsedBatch,
    written: &[CommittedWrite],
) -> Response {
    let revision = written
        .iter()
        .map(|write| write.revision)
        .max()
        .unwrap_or_else(|| request.api.store.view().revision());
    let documents = batch
        .result_indexes()
        .zip(written)
        .map(|(index, write)| AppliedDocument::new(index, &write.key, write.outcome));
    respond(request, batch, revision, documents.collect())
}

fn dry_run_documents(
    request: &AuthenticatedRequest,
    batch: &ParsedBatch,
    results: Vec<DryRunResult>,
) -> Vec<AppliedDocument> {
    let permissions = request.permissions();
    let redaction = authz::redaction_mode(&permissions);
    // A caller may be allowed to write a secret without reading it.
    let to_json = |resource: &Resource| {
        permissions
            .can_read(resource)
            .then(|| redact::universal(resource, redaction))
    };
    let documents = batch.result_indexes().zip(results).map(|(index, result)| {
        let before = result.before.as_deref().and_then(to_json);
        let after = result.after.as_ref().and_then(to_json);
        AppliedDocument::new(index, &result.key, result.outcome).with_contents(before, after)
    });
    documents.collect()
}

fn respond(
    request: &AuthenticatedRequest,
    batch: &ParsedBatch,
    revision: Revision,
    documents: Vec<AppliedDocument>,
) -> Response {
    let body = AppliedBatch {
        revision,
        documents,
        warnings: batch.warnings.clone(),
        differing: batch.differing(request),
    };
    with_revision(json::response(StatusCode::OK, &body), revision)
}

/// The valid documents of a batch and the parse errors of the invalid ones.
pub(crate) struct ParsedBatch {
    intents: Vec<WriteIntent>,
    /// Document index of each intent.
    indexes: Vec<usize>,
    violations: Vec<Parameter>,
    owner: Option<BatchOwner>,
    /// Number of documents, including invalid and skipped ones.
    document_count: usize,
    /// Number of documents that failed to parse.
    invalid_count: usize,
    /// The security policies of other products, if the batch also has a route.
    skipped_restrictions: Vec<SideEffect>,
    warnings: Vec<String>,
    unchanged: files::Unchanged,
}

impl ParsedBatch {
    /// Creates a batch from intents that were not parsed from documents.
    pub(crate) fn from_intents(intents: Vec<WriteIntent>) -> Self {
        Self {
            indexes: (0..intents.len()).collect(),
            owner: None,
            document_count: intents.len(),
            intents,
            violations: Vec::new(),
            invalid_count: 0,
            skipped_restrictions: Vec::new(),
            warnings: Vec::new(),
            unchanged: files::Unchanged::default(),
        }
    }

    fn from_documents(entries: Vec<ParsedDocument>, mut owner: Option<BatchOwner>) -> Self {
        let document_count = entries.len();
        let mut intents = Vec::new();
        let mut indexes = Vec::new();
        let mut parameters = Vec::new();
        let mut invalid_count = 0;
        let mut warnings = Vec::new();
        let mut skipped_restrictions = Vec::new();
        for (index, entry) in entries.into_iter().enumerate() {
            match entry {
                ParsedDocument::Resource(mut document) => {
                    let key = &document.resource.key;
                    let labels = &mut document.resource.labels;
                    if let Some(Err(reason)) = owner.as_ref().map(|owner| owner.label(labels)) {
                        invalid_count += 1;
                        parameters.push(Parameter {
                            field: format!("labels[{OWNER:?}]"),
                            reason,
                            document: Some(index),
                            resource: Some(key.to_string()),
                        });
                        continue;
                    }
                    let document_warnings = decode::collect_warnings(&document).into_iter();
                    warnings.extend(document_warnings.map(|warning| format!("{key}: {warning}")));
                    intents.push(put_intent(document.resource));
                    indexes.push(index);
                }
                ParsedDocument::Skipped(location, reason) => {
                    warnings.push(format!("{}: skipped: {reason}", location.resource));
                    if reason.is_restriction && skipped_restrictions.len() < MAX_LISTED {
                        let text = format!(
                            "serves its routes without {}, which Torii does not enforce",
                            location.resource
                        );
                        let name = location.resource.rsplit(' ').next().unwrap_or_default();
                        skipped_restrictions.push(SideEffect::new(text, name));
                    }
                    if let Some(owner) = &mut owner {
                        owner.skipped.push(location);
                    }
                }
                ParsedDocument::Invalid(invalid) => {
                    invalid_count += 1;
                    let resource = Some(invalid.location.resource).filter(|name| !name.is_empty());
                    // Violations beyond the limit are not reported.
                    let remaining = (MAX_LISTED + 1).saturating_sub(parameters.len());
                    let violations = invalid.violations.into_iter().take(remaining);
                    parameters.extend(violations.map(|violation| Parameter {
                        field: violation.field,
                        reason: violation.reason,
                        document: Some(index),
                        resource: resource.clone(),
                    }));
                }
            }
        }
        truncate_warnings(&mut warnings);
        if !intents
            .iter()
            .any(|intent| ROUTE_KINDS.contains(&intent.key().kind.as_str()))
        {
            skipped_restrictions.clear();
        }
        if let Some(owner) = &mut owner {
            // The resource of an invalid document would count as removed.
            owner.prune &= invalid_count == 0;
        }
        Self {
            intents,
            indexes,
            owner,
            document_count,
            violations: parameters,
            invalid_count,
            skipped_restrictions,
            warnings,
            unchanged: files::Unchanged::default(),
        }
    }

    /// Adds the pruned resources to the intents, and the warnings about owners. `outcomes` are the
    /// results of writing the batch to `before`.
    fn add_outcomes<'a>(
        &mut self,
        request: &AuthenticatedRequest,
        before: &View,
        outcomes: impl Iterator<Item = (&'a ResourceKey, Outcome)>,
    ) {
        let owner = self.owner.as_ref();
        let scope = PruneScope {
            mode: &request.api.mode,
            view: before,
            caller: &request.permissions(),
        };
        let kept = owner.map(|owner| owner.kept_warnings(scope, &self.intents));
        let mut warnings = kept.unwrap_or_default();
        for (index, (key, outcome)) in outcomes.enumerate() {
            let Some(intent) = self.intents.get(index) else {
                self.intents.push(WriteIntent::delete(key.clone()));
                continue;
            };
            let labels = intent.labels().map(|(_, labels)| labels);
            let warning = owner_label::warning(owner, before.get(key), labels, outcome);
            warnings.extend(warning.map(|warning| format!("{key}: {warning}")));
        }
        truncate_warnings(&mut warnings);
        self.warnings.extend(warnings);
    }

    /// Returns the document index of each result. Pruned resources are numbered after the documents.
    fn result_indexes(&self) -> impl Iterator<Item = usize> {
        self.indexes.iter().copied().chain(self.document_count..)
    }

    /// Combines all errors into one problem that lists each invalid field with its document index
    /// and resource.
    fn into_problem(self, errors: Vec<IntentError>) -> Problem {
        let status = match errors.first().map(|error| error.problem.status) {
            Some(first)
                if self.invalid_count == 0
                    && errors.iter().all(|error| error.problem.status == first) =>
            {
                first
            }
            _ => StatusCode::BAD_REQUEST,
        };
        let rejected = errors.len() + self.invalid_count;
        let pruned = errors
            .iter()
            .filter(|error| error.index >= self.indexes.len());
        let documents = self.indexes.len() + self.invalid_count + pruned.count();
        let detail =
            format!("{rejected} of {documents} documents were rejected; nothing was stored");
        let mut parameters = self.violations;
        for error in errors {
            let index = self.indexes.get(error.index).copied();
            let resource = Some(error.key.to_string());
            parameters.extend(into_parameters(error.problem).into_iter().map(|parameter| {
                Parameter {
                    document: index,
                    resource: resource.clone(),
                    ..parameter
                }
            }));
        }
        parameters.sort_by_key(|parameter| parameter.document);
        truncate_list(&mut parameters, |_| Parameter {
            reason: "more errors omitted; fix these first".to_owned(),
            ..Parameter::default()
        });
        Problem {
            parameters,
            ..Problem::new(status, TITLE, detail)
        }
    }
}

/// Truncates `list` so that the response cannot grow much larger than the request. Appends
/// `summary(omitted)` if anything was dropped.
pub(super) fn truncate_list<T>(list: &mut Vec<T>, summary: impl FnOnce(usize) -> T) {
    let omitted = list.len().saturating_sub(MAX_LISTED);
    if omitted > 0 {
        list.truncate(MAX_LISTED);
        list.push(summary(omitted));
    }
}

fn truncate_warnings(warnings: &mut Vec<String>) {
    truncate_list(warnings, |omitted| format!("and {omitted} more"));
}

pub(crate) fn put_intent(resource: ParsedResource) -> WriteIntent {
    WriteIntent {
        op: WriteOp::Put(Box::new(resource)),
        precondition: Precondition::None,
        created: None,
    }
}

/// Returns the invalid fields of a problem, or a single entry with its title and detail if it has
/// none.
fn into_parameters(problem: Problem) -> Vec<Parameter> {
    if problem.parameters.is_empty() {
        return vec![Parameter {
            reason: format!("{}: {}", problem.title, problem.detail.trim_end()),
            ..Parameter::default()
        }];
    }
    problem.parameters
}
