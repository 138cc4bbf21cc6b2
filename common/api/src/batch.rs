//! `PUT /torii/resources`: several documents, YAML or JSON, as one revision or not at all. With `?dryRun=true` it says
//! what would become of them.

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_auth::Action;
use torii_resource::format::ParsedDocument;
use torii_resource::violation::MAX_LISTED;
use torii_resource::{Access, ParsedResource, Resource, ResourceKey, Revision};
use torii_store::Outcome;

use crate::call::Call;
use crate::negotiate::{self, RequestRefused};
use crate::plan::{Intent, IntentFault, What};
use crate::precondition::{Precondition, once};
use crate::problem::{Parameter, Problem};
use crate::read::stamped;
use crate::write::{self, BatchRefusal, CommittedWrite, Foreseen, Marks};
use crate::{decode, json, names, probes, rights, show};

const TITLE: &str = "Could not process the resources";

/// Outcome of a batch of documents, or of its dry run; as it goes over REST.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedBatch {
    /// Revision that has all of them.
    pub revision: Revision,
    /// Outcome of each document, in their order.
    pub documents: Vec<AppliedDocument>,
    /// Warnings for the writer although it was accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Outcome of one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedDocument {
    /// Number of the document in its batch, counted from 0.
    pub document: usize,
    /// Kind of the resource.
    pub r#type: String,
    /// Mesh of the resource; empty for a kind of global scope.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
    /// Change that was made, or would be.
    pub outcome: Outcome,
    /// Of a dry run, and of past changes: the resource before; none when there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The same after.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

/// Applies the documents of the body.
pub(crate) async fn apply(call: Call) -> Response {
    if call.method != Method::PUT {
        return negotiate::no_method("PUT");
    }
    applied(&call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn applied(call: &Call) -> Result<Response, RequestRefused> {
    negotiate::require_yaml_or_json(&call.headers)?;
    // Who may write nothing has nothing read; which kinds he may write is known when they are.
    rights::check(&call.identity, Action::WriteResource(Access::Open))?;
    let batch = decode::aside(&call.body, |body| decode::documents(body).map(Sorted::of)).await?;
    if batch.intents.is_empty() && batch.wrong.is_empty() {
        return Err(Problem::bad_request("the body has no document").into());
    }
    Ok(carry_out(call, batch).await?)
}

/// Does what a batch says, or only tells what that would be.
pub(crate) async fn carry_out(call: &Call, mut batch: Sorted) -> Result<Response, Problem> {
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
            &Marks::new(),
        )
        .await;
        match written {
            Ok(written) => {
                let mut lost = names::not_given(call, &batch.intents).await;
                // The others are short already: once more, and what they say of how many there are would be wrong.
                shorten(&mut lost, |more| format!("and {more} more"));
                batch.warnings.extend(lost);
                let keys = batch.intents.iter().map(Intent::key);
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
        Err(BatchRefusal::Faults(faults)) => Err(batch.problem(faults)),
        Err(BatchRefusal::Whole(problem)) => Err(problem),
    }
}

/// Warnings for the Dataplanes that are about to get their first probe.
fn first_probes(call: &Call, intents: &[Intent]) -> Vec<String> {
    let view = call.api.store.view();
    let warnings = intents.iter().filter_map(|intent| match &intent.what {
        What::Put(one) => Some(format!("{}: {}", one.key, probes::first(&view, one)?)),
        What::Delete(_) => None,
    });
    let mut warnings = warnings.collect();
    shorten(&mut warnings, |more| format!("and {more} more"));
    warnings
}

/// Whether nothing is to be written: `?dryRun=true`, or `All` as Kubernetes has it.
fn dry_run(call: &Call) -> Result<bool, Problem> {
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

fn answer(call: &Call, batch: &Sorted, written: &[CommittedWrite]) -> Response {
    let revision = written.iter().map(|one| one.revision).max();
    let revision = revision.unwrap_or_else(|| call.api.store.view().revision());
    let documents = batch.numbered().zip(written);
    let documents = documents
        .map(|((number, intent), one)| AppliedDocument::new(number, intent.key(), one.outcome));
    respond(batch, revision, documents.collect())
}

fn foretold(call: &Call, batch: &Sorted, foreseen: Vec<Foreseen>) -> Response {
    let keys = rights::private_keys(&call.identity);
    let shown = |resource: &Resource| show::universal(resource, keys);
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

fn respond(batch: &Sorted, revision: Revision, documents: Vec<AppliedDocument>) -> Response {
    let applied = AppliedBatch {
        revision,
        documents,
        warnings: batch.warnings.clone(),
    };
    stamped(json::response(StatusCode::OK, &applied), revision)
}

impl AppliedDocument {
    /// Outcome of a resource, without its contents.
    pub(crate) fn new(document: usize, key: &ResourceKey, outcome: Outcome) -> Self {
        Self {
            document,
            r#type: key.kind.as_str().to_owned(),
            mesh: key.mesh.clone(),
            name: key.name.clone(),
            outcome,
            before: None,
            after: None,
        }
    }

    /// With the resource before and after.
    pub(crate) fn showing(self, before: Option<Value>, after: Option<Value>) -> Self {
        Self {
            before,
            after,
            ..self
        }
    }
}

/// The documents of a batch: those that could be read, and what is wrong with the others.
pub(crate) struct Sorted {
    intents: Vec<Intent>,
    /// The document of each intent.
    numbers: Vec<usize>,
    wrong: Vec<Parameter>,
    /// Number of documents that could not be read.
    unread: usize,
    warnings: Vec<String>,
}

impl Sorted {
    /// A batch that is from no documents.
    pub(crate) fn of_intents(intents: Vec<Intent>) -> Self {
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
    fn numbered(&self) -> impl Iterator<Item = (usize, &Intent)> {
        self.numbers.iter().copied().zip(&self.intents)
    }

    /// Problem that tells of many: every field of every document, each with its document's number and resource.
    fn problem(self, faults: Vec<IntentFault>) -> Problem {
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

fn intent(resource: ParsedResource) -> Intent {
    Intent {
        what: What::Put(Box::new(resource)),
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
