//! The way of a request from an application, as text.

use torii_render::{OutboundExplanation, OutboundOutcome};

use crate::output::terminal::TextStyle;

use super::Text;

/// The whole explanation.
pub(crate) fn render(explanation: &OutboundExplanation, paint: bool) -> String {
    let mut text = Text {
        out: String::new(),
        paint,
    };
    let request = &explanation.request;
    let url = format!("{}://{}{}", request.scheme, request.host, request.path);
    text.line("request", &format!("{} {url}", request.method), None);
    let from = "an application beside it";
    text.line("from", &explanation.proxy, Some(from));
    if let Some(name) = &explanation.name {
        text.line("name", name, None);
    }
    if let Some(address) = &explanation.address {
        text.line("address", address, None);
    }
    if let Some(listener) = &explanation.listener {
        text.line("listener", listener, explanation.protocol.as_deref());
    }
    if let Some(route) = &explanation.route {
        text.line("route", route, None);
    }
    outcome(&explanation.outcome, &mut text);
    text.list("notes", explanation.notes.iter().cloned());
    text.out
}

fn outcome(outcome: &OutboundOutcome, text: &mut Text) {
    let paint = text.paint;
    match outcome {
        OutboundOutcome::Sent { backends } => {
            let word = match outcome.answers() {
                true => TextStyle::Good.on("sent", paint),
                false => TextStyle::Bad.on("nobody answers", paint),
            };
            text.line("outcome", &word, None);
            text.endpoints(backends, |_| true);
        }
        OutboundOutcome::Past { reason } => {
            text.line("outcome", "past the mesh", Some(reason));
        }
        OutboundOutcome::Refused { reason } => {
            text.line(
                "outcome",
                &TextStyle::Bad.on("no connection", paint),
                Some(reason),
            );
        }
    }
}
