//! Asks for a reason when a write is refused because a RolloutStrategy requires a rollout.

use axum::http::HeaderMap;
use axum::http::request::Builder;
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Markup, html};
use torii_api_types::rollout::EMERGENCY_HEADER;

use crate::page::{ConsoleError, ConsolePage, PageRequest};
use crate::view::widgets::{Tone, callout, with_code};

/// Adds the reason to a write, unless it is blank.
pub(super) fn with_reason(write: Builder, reason: &str) -> Builder {
    match reason.trim() {
        "" => write,
        reason => write.header(EMERGENCY_HEADER, reason.as_bytes()),
    }
}

/// Returns whether a write failed for lack of a reason.
pub(super) fn is_required(error: &ConsoleError) -> bool {
    error.fields.iter().any(|own| own.field == EMERGENCY_HEADER)
}

/// Renders the refusal.
pub(super) fn notice(error: &ConsoleError) -> Markup {
    let content = html! { p { (with_code(&error.detail)) } };
    callout(Tone::Warn, "This change requires a rollout", &content)
}

/// Renders the form field `emergency`, and a button that repeats the write.
pub(super) fn controls(label: &str) -> Markup {
    html! {
        div.card.options {
            label { "Emergency reason, for the audit log" input name="emergency" maxlength="200"; }
            button.danger name="action" value="apply" { (label) }
        }
    }
}

/// Sends a write without a body, and redirects to the page that `next` derives from the response. If the
/// write needs a reason, returns a form that has the `hidden` fields.
pub(super) async fn send_or_ask(
    request: &PageRequest,
    write: Builder,
    label: &str,
    hidden: Markup,
    next: impl FnOnce(&HeaderMap) -> Redirect,
) -> Response {
    match request.rest.send(write, String::new()).await {
        Ok(response) => next(response.headers()).into_response(),
        Err(error) if is_required(&error) => {
            let body = html! {
                (notice(&error))
                form method="post" { (request.csrf_field()) (hidden) (controls(label)) }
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
