//! Renders the explanation of a sidecar's outbound request as text.

use torii_render::{OutboundExplanation, OutboundOutcome};

use crate::output::terminal::TextStyle;

use super::ExplanationWriter;

/// Renders the explanation.
pub(crate) fn render(explanation: &OutboundExplanation, color: bool) -> String {
    let mut text = ExplanationWriter {
        out: String::new(),
        color,
    };
    let request = &explanation.request;
    let url = format!("{}://{}{}", request.scheme, request.host, request.path);
    text.line("request", &format!("{} {url}", request.method), None);
    let from = "the application behind this sidecar";
    text.line("from", &explanation.proxy, Some(from));
    if let Some(name) = &explanation.name {
        text.line("hostname", name, None);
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

fn outcome(outcome: &OutboundOutcome, text: &mut ExplanationWriter) {
    let color = text.color;
    match outcome {
        OutboundOutcome::Sent { backends } => {
            let summary = match outcome.is_served() {
                true => TextStyle::Good.apply("sent", color),
                false => TextStyle::Bad.apply("no backend can respond", color),
            };
            text.line("outcome", &summary, None);
            text.endpoints(backends, |_| true);
        }
        OutboundOutcome::Passthrough { reason } => {
            text.line("outcome", "passthrough", Some(reason));
        }
        OutboundOutcome::Refused { reason } => {
            text.line(
                "outcome",
                &TextStyle::Bad.apply("no connection", color),
                Some(reason),
            );
        }
    }
}
