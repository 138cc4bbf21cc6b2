//! `PUT /torii/resources`: several documents, YAML or JSON, as one revision or not at all. With `?dryRun=true` it says
//! what would become of them.

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
pub use torii_api_types::batch::{AppliedBatch, AppliedDocument};
use torii_auth::Action;
use torii_resource::format::ParsedDocument;
use torii_resource::violation::MAX_LISTED;
use torii_resource::{Access, ParsedResource, Resource, Revision};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{IntentError, WriteIntent, WriteOp};
use crate::resources::precondition::{Precondition, once};
use crate::resources::read::stamped;
use crate::resources::write::{self, BatchError, CommittedWrite, DryRunResult, MetadataUpdates};
use crate::server::http_errors::{self, RequestRejection};
use crate::server::problem::{Parameter, Problem};
use crate::{
    authn::authz, inspect::hostnames, resources::decode, resources::probe_warning,
    resources::redact, server::json,
};

const TITLE: &str = "Could not process the resources";

/// Applies the documents of the body.
pub(crate) async fn apply(call: AuthenticatedRequest) -> Response {
    if call.method != Method::PUT {
        return http_errors::no_method("PUT");
    }
    applied(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn applied(call: &AuthenticatedRequest) -> Result<Response, RequestRejection> {
    http_errors::require_yaml_or_json(&call.headers)?;
    // Who may write nothing has nothing read; which kinds he may write is known when they are.
    authz::check(&call.identity, Action::WriteResource(Access::Open))?;
    let batch = decode::aside(&call.body, |body| {
        decode::documents(body).map(ParsedBatch::of)
    })
    .await?;
    if batch.intents.is_empty() && batch.wrong.is_empty() {
        return Err(Problem::bad_request("the body has no document").into());
    }
    Ok(carry_out(call, batch).await?)
}

/// Does what a batch says, or only tells what that would be.
pub(crate) async fn carry_out(
    call: &AuthenticatedRequest,
    mut batch: ParsedBatch,
) -> Result<Response, Problem> {
    let dry = dry_run(call)?;
    batch.warnings.extend(first_probes(call, &batch.intents));
    let documents = if dry || !batch.wrong.is_empty() {
        let foreseen = write::foresee(&call.api, &call.proof, &batch.intents).await;
        foreseen.map(|foreseen| foretold(call, &batch, foreseen))
    } else {
        let once = once(call)?;
        let written = write::all(
            &call.api,
            &call.proof,
            &batch.intents,
            once.as_ref(),
            &MetadataUpdates::new(),
        )
        .await;
        match written {
            Ok(written) => {
                let mut lost = hostnames::not_given(call, &batch.intents).await;
                // The others are short already: once more, and what they say of how many there are would be wrong.
                shorten(&mut lost, |more| format!("and {more} more"));
                batch.warnings.extend(lost);
                let keys = batch.intents.iter().map(WriteIntent::key);
                let alone = call.second_copy(keys.zip(&written)).await;
                batch.warnings.extend(alone);
                Ok(answer(call, &batch, &written))
            }
            Err(refusal) => Err(refusal),
        }
    };
    match documents {
        Ok(answer) if batch.wrong.is_empty() => Ok(answer),
        Ok(_) => Err(batch.problem(Vec::new())),
        Err(BatchError::Faults(faults)) => Err(batch.problem(faults)),
        Err(BatchError::Whole(problem)) => Err(problem),
    }
}

/// Warnings for the Dataplanes that are about to get their first probe.
fn first_probes(call: &AuthenticatedRequest, intents: &[WriteIntent]) -> Vec<String> {
    let view = call.api.store.view();
    let warnings = intents.iter().filter_map(|intent| match &intent.what {
        WriteOp::Put(one) => Some(format!(
            "{}: {}",
            one.key,
            probe_warning::first(&view, one)?
        )),
        WriteOp::Delete(_) => None,
    });
    let mut warnings = warnings.collect();
    shorten(&mut warnings, |more| format!("and {more} more"));
    warnings
}

/// Whether nothing is to be written: `?dryRun=true`, or `All` as Kubernetes has it.
fn dry_run(call: &AuthenticatedRequest) -> Result<bool, Problem> {
    match call.parameter("dryRun") {
        None | Some("false") => Ok(false),
        Some("true" | "All") => Ok(true),
        Some(_) => Err(Problem::invalid_field(
            TITLE,
            "dryRun",
            "must be true or false",
        )),
    }
}

fn answer(
    call: &AuthenticatedRequest,
    batch: &ParsedBatch,
    written: &[CommittedWrite],
) -> Response {
    let revision = written.iter().map(|one| one.revision).max();
    let revision = revision.unwrap_or_else(|| call.api.store.view().revision());
    let documents = batch.numbered().zip(written);
    let documents = documents
        .map(|((number, intent), one)| AppliedDocument::new(number, intent.key(), one.outcome));
    respond(batch, revision, documents.collect())
}

fn foretold(
    call: &AuthenticatedRequest,
    batch: &ParsedBatch,
    foreseen: Vec<DryRunResult>,
) -> Response {
    let keys = authz::private_keys(&call.identity);
    let shown = |resource: &Resource| redact::universal(resource, keys);
    let documents = batch.numbered().zip(foreseen);
    let documents = documents.map(|((number, intent), one)| {
        let (before, after) = (
            one.before.as_deref().map(shown),
            one.after.as_ref().map(shown),
        );
        AppliedDocument::new(number, intent.key(), one.outcome).showing(before, after)
    });
    respond(batch, call.api.store.view().revision(), documents.collect())
}

fn respond(batch: &ParsedBatch, revision: Revision, documents: Vec<AppliedDocument>) -> Response {
    let applied = AppliedBatch {
        revision,
        documents,
        warnings: batch.warnings.clone(),
    };
    stamped(json::response(StatusCode::OK, &applied), revision)
}

/// The documents of a batch: those that could be read, and what is wrong with the others.
pub(crate) struct ParsedBatch {
    intents: Vec<WriteIntent>,
    /// The document of each intent.
    numbers: Vec<usize>,
    wrong: Vec<Parameter>,
    /// Number of documents that could not be read.
    unread: usize,
    warnings: Vec<String>,
}

impl ParsedBatch {
    /// A batch that is from no documents.
    pub(crate) fn of_intents(intents: Vec<WriteIntent>) -> Self {
        Self {
            numbers: (0..intents.len()).collect(),
            intents,
            wrong: Vec::new(),
            unread: 0,
            warnings: Vec::new(),
        }
    }

    fn of(entries: Vec<ParsedDocument>) -> Self {
        let (mut intents, mut numbers) = (Vec::new(), Vec::new());
        let (mut wrong, mut unread) = (Vec::new(), 0);
        let mut warnings = Vec::new();
        for (number, entry) in entries.into_iter().enumerate() {
            match entry {
                ParsedDocument::Resource(read) => {
                    let key = &read.resource.key;
                    let told = decode::warnings(&read).into_iter();
                    warnings.extend(told.map(|warning| format!("{key}: {warning}")));
                    intents.push(intent(read.resource));
                    numbers.push(number);
                }
                ParsedDocument::PassedOver(place, reason) => {
                    warnings.push(format!("{}: passed over: {reason}", place.resource));
                }
                ParsedDocument::Refused(refused) => {
                    unread += 1;
                    let resource = Some(refused.place.resource).filter(|name| !name.is_empty());
                    // Beyond that nothing more is told.
                    let room = (MAX_LISTED + 1).saturating_sub(wrong.len());
                    let violations = refused.violations.into_iter().take(room);
                    wrong.extend(violations.map(|violation| Parameter {
                        field: violation.field,
                        reason: violation.reason,
                        document: Some(number),
                        resource: resource.clone(),
                    }));
                }
            }
        }
        shorten(&mut warnings, |more| format!("and {more} more"));
        Self {
            intents,
            numbers,
            wrong,
            unread,
            warnings,
        }
    }

    /// Intents to write, each with the number of its document.
    fn numbered(&self) -> impl Iterator<Item = (usize, &WriteIntent)> {
        self.numbers.iter().copied().zip(&self.intents)
    }

    /// Problem that tells of many: every field of every document, each with its document's number and resource.
    fn problem(self, faults: Vec<IntentError>) -> Problem {
        let status = match faults.first().map(|fault| fault.problem.status) {
            Some(first)
                if self.unread == 0 && faults.iter().all(|fault| fault.problem.status == first) =>
            {
                first
            }
            _ => StatusCode::BAD_REQUEST,
        };
        let refused = faults.len() + self.unread;
        let documents = self.intents.len() + self.unread;
        let detail = format!("{refused} of {documents} documents are refused; nothing was stored");
        let mut parameters = self.wrong;
        for fault in faults {
            let number = self.numbers.get(fault.index).copied();
            let resource = self
                .intents
                .get(fault.index)
                .map(|intent| intent.key().to_string());
            parameters.extend(
                faulty(fault.problem)
                    .into_iter()
                    .map(|parameter| Parameter {
                        document: number,
                        resource: resource.clone(),
                        ..parameter
                    }),
            );
        }
        parameters.sort_by_key(|parameter| parameter.document);
        shorten(&mut parameters, |_| Parameter {
            reason: "and more: correct these first".to_owned(),
            ..Parameter::default()
        });
        Problem {
            parameters,
            ..Problem::new(status, TITLE, detail)
        }
    }
}

/// Cuts a list that would make the answer much longer than the request; its last line says so.
fn shorten<T>(list: &mut Vec<T>, last: impl FnOnce(usize) -> T) {
    let more = list.len().saturating_sub(MAX_LISTED);
    if more > 0 {
        list.truncate(MAX_LISTED);
        list.push(last(more));
    }
}

fn intent(resource: ParsedResource) -> WriteIntent {
    WriteIntent {
        what: WriteOp::Put(Box::new(resource)),
        precondition: Precondition::None,
        created: None,
    }
}

/// The parameters of a document's problem; its words stand for those that it does not have.
fn faulty(problem: Problem) -> Vec<Parameter> {
    if problem.parameters.is_empty() {
        return vec![Parameter {
            reason: format!("{}: {}", problem.title, problem.detail.trim_end()),
            ..Parameter::default()
        }];
    }
    problem.parameters
}
