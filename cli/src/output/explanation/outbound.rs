//! Renders the explanation of a sidecar's outbound request as text.

use torii_api_types::explain::{OutboundExplanation, OutboundOutcome};

use crate::output::terminal::TextStyle;

use super::{ExplanationWriter, UNKNOWN_VALUE};

/// Renders the explanation.
pub(crate) fn render(explanation: &OutboundExplanation, color: bool) -> String {
    let mut writer = ExplanationWriter {
        out: String::new(),
        color,
    };
    let request = &explanation.request;
    let url = format!("{}://{}{}", request.scheme, request.host, request.path);
    writer.line("request", &format!("{} {url}", request.method), None);
    let from = "the application behind this sidecar";
    writer.line("from", &explanation.proxy, Some(from));
    if let Some(name) = &explanation.name {
        writer.line("hostname", name, None);
    }
    if let Some(address) = &explanation.address {
        writer.line("address", address, None);
    }
    if let Some(listener) = &explanation.listener {
        writer.line("listener", listener, explanation.protocol.as_deref());
    }
    if let Some(route) = &explanation.route {
        writer.line("route", route, None);
    }
    write_outcome(&explanation.outcome, &mut writer);
    if let Some(limits) = &explanation.limits {
        writer.limits(limits);
    }
    writer.list("notes", explanation.notes.iter().cloned());
    writer.out
}

fn write_outcome(outcome: &OutboundOutcome, writer: &mut ExplanationWriter) {
    let color = writer.color;
    match outcome {
        OutboundOutcome::Sent { backends } => {
            let summary = writer.summary("sent", outcome.is_served());
            writer.line("outcome", &summary, None);
            writer.endpoints(backends, |_| true);
        }
        OutboundOutcome::Passthrough { reason } => {
            writer.line("outcome", "passthrough", Some(reason));
        }
        OutboundOutcome::Redirected { status, location } => {
            writer.line("outcome", &format!("{status} to {location}"), None);
        }
        OutboundOutcome::Unknown => writer.line("outcome", UNKNOWN_VALUE, None),
        OutboundOutcome::Refused { reason } => {
            writer.line(
                "outcome",
                &TextStyle::Bad.apply("no connection", color),
                Some(reason),
            );
        }
    }
}
