//! Editing a resource: validation at the field, then the difference and the plan, then a conditional
//! write or a rollout.
//!
//! Every response to a rejected edit contains the user's text again.

mod plan;

use axum::Form;
use axum::http::header::{CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Builder;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Html, html};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use torii_api_types::batch::AppliedBatch;
use torii_api_types::plan::{Plan, PlanEffects};
use torii_api_types::rollout::StartedRollout;
use torii_auth::AccessVerb;
use torii_resource::format::{FormatError, ReadOptions, from_text, universal};
use torii_resource::{Document, Outcome, Resource, ResourceKey, Stamp};
use torii_runtime::{blocking_pool, shares};

use super::confirmation::{self, Confirmation};
use super::examples;
use super::resource::{below_kind, to_revision};
use crate::document::ResourceAddress;
use crate::links;
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::code;
use crate::view::widgets::{Tone, callout, card, with_code};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct EditForm {
    text: String,
    /// The YAML and the ETag of the version that the user started from. Empty for a new resource.
    base: String,
    etag: String,
    action: EditAction,
    /// The parameters of a rollout.
    strategy: String,
    expect: String,
    /// Not empty if the user accepts what the plan says would fail.
    breaking: String,
    /// Present from a breaking plan until the user accepts it, or a later plan breaks nothing.
    unaccepted: Option<String>,
    #[serde(flatten)]
    confirmation: Confirmation,
}

#[derive(Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum EditAction {
    #[default]
    Review,
    Plan,
    Apply,
    Rollout,
}

struct FieldError {
    /// From 1, or 0 if the error is not about one line.
    line: u64,
    field: String,
    reason: String,
}

/// Why an edit was not stored.
enum Feedback {
    None,
    Invalid(StatusCode, Vec<FieldError>),
    /// Another user's change, as a difference.
    Conflict(Html),
    /// The write needs a [`Confirmation`].
    Unconfirmed(ConsoleError),
    /// A dry run, and the plan if the user asked for it.
    Reviewed(AppliedBatch, Option<Box<PlanEffects>>),
}

fn invalid(status: StatusCode, line: u64, reason: String) -> Feedback {
    Feedback::Invalid(
        status,
        vec![FieldError {
            line,
            field: String::new(),
            reason,
        }],
    )
}

pub(super) async fn open(request: PageRequest) -> PageResult {
    request.require_writer()?;
    let address = ResourceAddress::from_request(&request)?;
    let mut form = EditForm::default();
    if address.name.is_empty() {
        form.text = examples::for_kind(&request, address.kind).await?;
    } else {
        let stored = address.read(&request, "").await?.into_written_form();
        request.require_access(AccessVerb::Update, &address).await?;
        if stored.is_masked {
            let detail = format!(
                "the console does not show secrets; run {}",
                address.command("edit")
            );
            return Err(ConsoleError::bad_request(detail));
        }
        (form.text, form.base, form.etag) = (stored.yaml.clone(), stored.yaml, stored.etag);
    }
    Ok(render(&request, &address, &form, &Feedback::None))
}

pub(super) async fn submit(
    request: PageRequest,
    Form(mut form): Form<EditForm>,
) -> Result<Response, ConsoleError> {
    request.require_writer()?;
    let address = ResourceAddress::from_request(&request)?;
    // Browsers send line breaks as CRLF.
    (form.text, form.base) = (
        form.text.replace("\r\n", "\n"),
        form.base.replace("\r\n", "\n"),
    );
    if form.action == EditAction::Apply && !form.breaking.is_empty() {
        form.unaccepted = None;
    }
    if form.unaccepted.is_some() && form.action != EditAction::Rollout {
        form.action = EditAction::Plan;
    }
    Ok(match process(&request, &address, &mut form).await {
        Ok(applied) => applied,
        Err(feedback) => render(&request, &address, &form, &feedback).into_response(),
    })
}

async fn process(
    request: &PageRequest,
    address: &ResourceAddress,
    form: &mut EditForm,
) -> Result<Response, Feedback> {
    let text = form.text.clone();
    let user = (!request.access.admin).then(|| request.access.name.clone());
    let parsing = blocking_pool::run(text.len(), move || parse(&text));
    let parsed = shares::on_behalf_of(user, parsing).await;
    let document = parsed
        .map_err(|error| invalid(StatusCode::SERVICE_UNAVAILABLE, 0, error.to_string()))??;
    let key = &document.resource.key;
    let is_new = address.name.is_empty();
    let name_line = document.location_of("name").line;
    if !is_new && *key != ResourceKey::new(address.kind.name, &address.mesh, &address.name) {
        let reason = "the type, mesh and name cannot change; create a new resource instead";
        return Err(invalid(
            StatusCode::BAD_REQUEST,
            name_line,
            reason.to_owned(),
        ));
    }
    let error = if form.action == EditAction::Apply {
        let etag = (!is_new).then_some(&form.etag);
        match apply(request, &document, etag, &form.confirmation).await {
            Ok(applied) => return Ok(applied),
            Err(error) => error,
        }
    } else {
        match review(request, form).await {
            Ok((batch, _))
                if is_new && batch.documents.iter().any(|change| change.before.is_some()) =>
            {
                let reason = format!("{key} already exists; choose another name, or edit it");
                return Err(invalid(StatusCode::CONFLICT, name_line, reason));
            }
            // A rollout has no `If-Match`, so it relies on these checks.
            Ok((batch, plan)) => match conflict(request, address, form).await {
                None if form.action == EditAction::Rollout && !is_unchanged(&batch) => {
                    match stage(request, form).await {
                        Ok(started) => return Ok(started.into_response()),
                        Err(error) => error,
                    }
                }
                conflict => return Err(conflict.unwrap_or(Feedback::Reviewed(batch, plan))),
            },
            Err(error) => error,
        }
    };
    if confirmation::is_required(&error) {
        return Err(Feedback::Unconfirmed(error));
    }
    if [StatusCode::PRECONDITION_FAILED, StatusCode::NOT_FOUND].contains(&error.status)
        && let Some(conflict) = conflict(request, address, form).await
    {
        return Err(conflict);
    }
    if error.fields.is_empty() {
        return Err(invalid(
            error.status,
            0,
            format!("{}: {}", error.title, error.detail),
        ));
    }
    let errors = error.fields.into_iter().map(|parameter| FieldError {
        line: document.location_of(&parameter.field).line,
        field: parameter.field,
        reason: parameter.reason,
    });
    Err(Feedback::Invalid(error.status, errors.collect()))
}

fn parse(text: &str) -> Result<Document, Feedback> {
    let options = ReadOptions {
        lines: true,
        ..ReadOptions::default()
    };
    match from_text(text, "", &options).map(<[Document; 1]>::try_from) {
        Ok(Ok([document])) => Ok(document),
        Ok(Err(_)) => {
            let reason = "the text must be exactly one resource; for several, use `torii apply`";
            Err(invalid(StatusCode::BAD_REQUEST, 0, reason.to_owned()))
        }
        Err(FormatError::Syntax { line, message, .. }) => {
            // The other lines quote the source.
            let reason = message.lines().next().unwrap_or_default();
            Err(invalid(StatusCode::BAD_REQUEST, line, reason.to_owned()))
        }
        Err(FormatError::Invalid(documents)) => {
            let errors = documents.iter().flat_map(|document| {
                document
                    .violations
                    .iter()
                    .enumerate()
                    .map(|(index, violation)| FieldError {
                        line: document.lines.get(index).map_or(0, |line| (*line).into()),
                        field: violation.field.clone(),
                        reason: violation.reason.clone(),
                    })
            });
            Err(Feedback::Invalid(StatusCode::BAD_REQUEST, errors.collect()))
        }
    }
}

fn is_unchanged(batch: &AppliedBatch) -> bool {
    let mut changes = batch.documents.iter();
    changes.all(|change| change.outcome == Outcome::Unchanged)
}

async fn send_text<T: DeserializeOwned>(
    request: &PageRequest,
    call: Builder,
    form: &EditForm,
) -> Result<T, ConsoleError> {
    let call = call.header(CONTENT_TYPE, "application/yaml");
    Ok(request.rest.call(call, form.text.clone()).await?.1)
}

async fn review(
    request: &PageRequest,
    form: &EditForm,
) -> Result<(AppliedBatch, Option<Box<PlanEffects>>), ConsoleError> {
    if form.action != EditAction::Plan {
        let dry_run = confirmation::for_preview(Request::put("/torii/resources?dryRun=true"));
        return Ok((send_text(request, dry_run, form).await?, None));
    }
    // Only admins may see samples of requests.
    let post = Request::post(format!("/torii/plan?replay={}", request.access.admin));
    let Plan { resources, effects } = send_text(request, post, form).await?;
    Ok((resources, Some(Box::new(effects))))
}

async fn stage(request: &PageRequest, form: &EditForm) -> Result<Redirect, ConsoleError> {
    let expect = form.expect.replace(' ', "");
    let query = [("strategy", form.strategy.trim()), ("expect", &expect)];
    let post = Request::post(links::with_query("/torii/rollouts", &query));
    let started: StartedRollout = send_text(request, form.confirmation.add_to(post), form).await?;
    Ok(Redirect::to(&match started.rollout {
        Some(rollout) => links::rollout(&rollout.name),
        None => links::revision(started.resources.revision.0),
    }))
}

/// Writes the resource if it still has `etag` or, without one, if it does not exist.
async fn apply(
    request: &PageRequest,
    document: &Document,
    etag: Option<&String>,
    confirmation: &Confirmation,
) -> Result<Response, ConsoleError> {
    let parsed = &document.resource;
    let body = universal::to_json(&Resource {
        key: parsed.key.clone(),
        labels: parsed.labels.clone(),
        spec: parsed.spec.clone(),
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    let target = ResourceAddress {
        kind: &parsed.kind.descriptor,
        mesh: parsed.key.mesh.clone(),
        name: parsed.key.name.clone(),
    };
    let put = match etag {
        Some(etag) => Request::put(target.path()).header(IF_MATCH, etag),
        None => Request::put(target.path()).header(IF_NONE_MATCH, "*"),
    };
    let put = confirmation.add_to(put);
    let response = request
        .rest
        .send(put, body.map_err(ConsoleError::internal)?.to_string())
        .await?;
    Ok(to_revision(response.headers()).into_response())
}

/// Returns what changed since the user started, if anything. The edit then continues from the stored
/// version, so that the next review shows what it would overwrite.
async fn conflict(
    request: &PageRequest,
    address: &ResourceAddress,
    form: &mut EditForm,
) -> Option<Feedback> {
    let stored = match address.read(request, "").await {
        Ok(stored) if stored.etag != form.etag => stored.into_written_form(),
        Err(error) if error.status == StatusCode::NOT_FOUND => {
            let reason = "someone deleted this resource; to create it again, copy your text into a new resource";
            return Some(invalid(StatusCode::CONFLICT, 0, reason.to_owned()));
        }
        Err(error) if !address.name.is_empty() => {
            return Some(invalid(
                error.status,
                0,
                format!("{}: {}", error.title, error.detail),
            ));
        }
        _ => return None,
    };
    let differences = html! {
        div.columns {
            (card("Their change", &html! { span.muted { "revision " (stored.etag.trim_matches('"')) } }, &code::diff(&form.base, &stored.yaml)))
            (card("Your change", &html! {}, &code::diff(&form.base, &form.text)))
        }
    };
    (form.base, form.etag) = (stored.yaml, stored.etag);
    Some(Feedback::Conflict(differences))
}

fn render(
    request: &PageRequest,
    address: &ResourceAddress,
    form: &EditForm,
    feedback: &Feedback,
) -> ConsolePage {
    let (status, errors) = match feedback {
        Feedback::Invalid(status, errors) => (*status, &errors[..]),
        Feedback::Conflict(_) | Feedback::Unconfirmed(_) => (StatusCode::CONFLICT, &[][..]),
        Feedback::None | Feedback::Reviewed(..) => (StatusCode::OK, &[][..]),
    };
    let is_unaccepted = match feedback {
        Feedback::Reviewed(_, Some(effects)) => plan::is_breaking(effects),
        _ => form.unaccepted.is_some(),
    };
    let is_new = address.name.is_empty();
    let cancel = address.url(if is_new {
        "/gui/resources"
    } else {
        "/gui/resource"
    });
    let body = html! {
        form #editor method="post" data-fresh[matches!(feedback, Feedback::None)] {
            (request.csrf_field())
            input type="hidden" name="etag" value=(form.etag);
            input type="hidden" name="base" value=(form.base);
            @if is_unaccepted { input type="hidden" name="unaccepted" value="plan"; }
            // Enter in a field presses the first button, which must not skip the rollout.
            button disabled hidden {}
            div #feedback { (render_feedback(form, feedback)) }
            p #restored hidden { "Your unsaved edit was restored. Cancel discards it." }
            div.card.editor {
                // The lines under the transparent text area carry the numbers and the errors.
                div.code.numbered aria-hidden="true" {
                    @for (text, line) in form.text.split('\n').zip(1..) {
                        @let reasons = Vec::from_iter(errors.iter().filter(|error| error.line == line).map(|error| error.reason.as_str()));
                        div data-error=[(!reasons.is_empty()).then(|| reasons.join("; "))] { (text) }
                    }
                }
                // HTML drops the first line break of a text area.
                textarea name="text" aria-label="YAML" wrap="off" spellcheck="false" autocapitalize="off"
                    aria-describedby="feedback" aria-invalid=[(!errors.is_empty()).then_some("true")] { "\n" (form.text) }
            }
            div.buttons {
                button.primary[!matches!(feedback, Feedback::Reviewed(..))] name="action" value="review" { "Review changes" }
                button name="action" value="plan" title="Show what the change does to the gateways" { "Plan" }
                a.button href=(cancel) data-discard { "Cancel" }
            }
        }
    };
    let (title, command) = if is_new {
        ("New resource".to_owned(), "torii apply -f FILE".to_owned())
    } else {
        (format!("Edit {}", address.name), address.command("edit"))
    };
    let page = ConsolePage {
        status,
        is_static: true,
        ..ConsolePage::new(title, command, body)
    };
    below_kind(page, address)
}

fn rollout_controls(form: &EditForm) -> Html {
    html! {
        div.card.options {
            p.muted { "A rollout serves the change from a few replicas first, and rolls back by itself." }
            label { "Strategy" input name="strategy" value=(form.strategy) placeholder="the required one, or default"; }
            label { "Signals that the change is meant to raise" input name="expect" value=(form.expect) placeholder="such as refused, redirects"; }
            button name="action" value="rollout" { "Apply as rollout" }
        }
    }
}

fn render_feedback(form: &EditForm, feedback: &Feedback) -> Html {
    html! {
        @match feedback {
            Feedback::None => {}
            Feedback::Invalid(status, errors) => {
                @let title = if status.is_server_error() { "The change was not confirmed" } else { "Nothing was stored" };
                (callout(Tone::Bad, title, &html! {
                    @for error in errors {
                        p {
                            @if error.line > 0 { button.link type="button" data-line=(error.line) { "Line " (error.line) } " " }
                            @if !error.field.is_empty() { code { (error.field) } " " }
                            (with_code(&error.reason))
                        }
                    }
                }))
            }
            Feedback::Conflict(differences) => {
                (callout(Tone::Warn, "Someone else changed this resource", &html! {
                    p { "Nothing was stored. Add their change to your text below, and review it again." }
                }))
                (differences)
            }
            Feedback::Unconfirmed(error) => div #review {
                (confirmation::notice(error))
                (rollout_controls(form))
                (form.confirmation.controls(error, "Apply without a rollout"))
            },
            Feedback::Reviewed(batch, effects) => div #review {
                @for warning in &batch.warnings { (callout(Tone::Warn, "Warning", &html! { p { (with_code(warning)) } })) }
                @if is_unchanged(batch) {
                    (callout(Tone::Neutral, "Nothing to apply", &html! { p { "The text is the same as the stored resource." } }))
                } @else {
                    @for change in &batch.documents { (code::change(change)) }
                    (plan::render(effects.as_deref(), !batch.warnings.is_empty()))
                    (rollout_controls(form))
                }
            },
        }
    }
}
