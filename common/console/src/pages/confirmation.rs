//! Asks for a confirmation when a write skips a required rollout, or would open protected requests.

use axum::http::HeaderMap;
use axum::http::request::Builder;
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Html, html};
use serde::Deserialize;
use torii_api_types::rollout::EMERGENCY_HEADER;
use torii_resource::edge::{Confirmations, OnUnprotected};

use crate::page::{ConsoleError, ConsolePage, PageRequest};
use crate::view::widgets::{Tone, callout, with_code};

/// The fields of a form with which a user repeats a refused write.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Confirmation {
    /// Why the write skips a required rollout.
    emergency: String,
    /// The losses of restrictions that the user has seen and accepts.
    unprotected: String,
}

impl Confirmation {
    /// Adds the fields that are not blank to a write.
    pub(super) fn add_to(&self, mut write: Builder) -> Builder {
        for (header, value) in [
            (EMERGENCY_HEADER, self.emergency.trim()),
            (Confirmations::HEADER, &self.unprotected),
        ] {
            if !value.is_empty() {
                write = write.header(header, value.as_bytes());
            }
        }
        write
    }

    /// Renders the field that `error` asks for, and a button that repeats the write. `label` is that for an emergency.
    pub(super) fn controls(&self, error: &ConsoleError, label: &str) -> Html {
        html! {
            div.card.options {
                @if lacks(error, EMERGENCY_HEADER) {
                    input type="hidden" name="unprotected" value=(self.unprotected);
                    label { "Emergency reason, for the audit log" input name="emergency" maxlength="200"; }
                    button.danger name="action" value="apply" { (label) }
                } @else {
                    input type="hidden" name="emergency" value=(self.emergency);
                    label { input type="checkbox" name="unprotected" value=(needed(error)); " Serve these requests without the restriction" }
                    button.danger name="action" value="apply" { "Make the change" }
                }
            }
        }
    }
}

/// Makes a dry run list the lost restrictions as warnings. The write asks for the confirmation.
pub(super) fn for_preview(dry_run: Builder) -> Builder {
    dry_run.header(OnUnprotected::HEADER, OnUnprotected::Warn.as_str())
}

fn lacks(error: &ConsoleError, header: &str) -> bool {
    error
        .fields
        .iter()
        .any(|parameter| parameter.field == header)
}

/// Returns the value that confirms the losses of a refused write, and no others.
fn needed(error: &ConsoleError) -> &str {
    let mut fields = error.fields.iter();
    let found = fields.find(|parameter| parameter.field == Confirmations::HEADER);
    found.map_or("", |parameter| &parameter.reason)
}

/// Returns whether a write failed for lack of a confirmation.
pub(super) fn is_required(error: &ConsoleError) -> bool {
    lacks(error, EMERGENCY_HEADER) || lacks(error, Confirmations::HEADER)
}

/// Renders the refusal.
pub(super) fn notice(error: &ConsoleError) -> Html {
    let title = if lacks(error, EMERGENCY_HEADER) {
        "This would bypass a required RolloutStrategy"
    } else {
        "This change would open protected requests"
    };
    callout(
        Tone::Warn,
        title,
        &html! { p { (with_code(&error.detail)) } },
    )
}

/// Sends a write without a body, and redirects to the page that `next` derives from the response. If the
/// write needs a confirmation, returns a form that has the `hidden` fields.
pub(super) async fn send_or_ask(
    request: &PageRequest,
    write: Builder,
    given: &Confirmation,
    label: &str,
    hidden: Html,
    next: impl FnOnce(&HeaderMap) -> Redirect,
) -> Response {
    match request.rest.send(given.add_to(write), String::new()).await {
        Ok(response) => next(response.headers()).into_response(),
        Err(error) if is_required(&error) => {
            let body = html! {
                (notice(&error))
                form method="post" { (request.csrf_field()) (hidden) (given.controls(&error, label)) }
            };
            let page = ConsolePage {
                status: error.status,
                ..ConsolePage::new("Nothing was changed", "", body)
            };
            page.into_response()
        }
        Err(error) => error.into_response(),
    }
}
