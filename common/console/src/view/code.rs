//! YAML listings and differences.

use std::ops::Range;
use std::time::Duration;

use maud::{Html, html};
use serde_json::Value;
use similar::{ChangeTag, TextDiff};
use torii_api_types::batch::AppliedDocument;
use torii_resource::Outcome;

use super::widgets::card;
use crate::{document, links};

/// After this time, a difference is no longer minimal.
const DIFF_TIMEOUT: Duration = Duration::from_millis(200);
const CONTEXT_LINES: usize = 4;

/// Renders one line of YAML with its key emphasized.
fn line(text: &str) -> Html {
    let (indent, rest) = text.split_at(text.len() - text.trim_start_matches([' ', '-']).len());
    let key = rest
        .split_once(": ")
        .map(|(key, _)| key)
        .or_else(|| rest.strip_suffix(':'))
        .filter(|key| !key.contains(' '))
        .unwrap_or_default();
    html! { (indent) @if !key.is_empty() { span.key { (key) } } (rest[key.len()..]) }
}

pub(crate) fn listing(yaml: &str) -> Html {
    html! { div.code.numbered { @for text in yaml.lines() { div { (line(text)) } } } }
}

/// Renders some lines of a text, and marks those that contain `search`.
pub(crate) fn excerpt(yaml: &str, lines: Range<usize>, search: &str) -> Html {
    let omitted = yaml.lines().count().saturating_sub(lines.end);
    html! {
        div.code {
            @if lines.start > 0 { div.gap { (lines.start) " earlier lines" } }
            @for text in yaml.lines().take(lines.end).skip(lines.start) {
                div { @if !search.is_empty() && text.contains(search) { mark { (text) } } @else { (line(text)) } }
            }
            @if omitted > 0 { div.gap { (omitted) " more lines: search for them, or use the CLI" } }
        }
    }
}

pub(crate) fn diff(before: &str, after: &str) -> Html {
    let diff = TextDiff::configure()
        .timeout(DIFF_TIMEOUT)
        .diff_lines(before, after);
    let groups = diff.grouped_ops(CONTEXT_LINES);
    html! {
        div.code.diff {
            @if groups.is_empty() { div.muted { "No visible difference. Secret values are never shown." } }
            @for (index, group) in groups.iter().enumerate() {
                @if index > 0 { div.gap { "⋯" } }
                @for change in group.iter().flat_map(|operation| diff.iter_changes(operation)) {
                    @let text = change.value().trim_end_matches(['\r', '\n']);
                    @match change.tag() {
                        ChangeTag::Equal => div { (line(text)) },
                        ChangeTag::Delete => del { (text) },
                        ChangeTag::Insert => ins { (text) },
                    }
                }
            }
        }
    }
}

/// Renders what happened to a resource.
pub(crate) fn outcome(outcome: Outcome) -> Html {
    let class = match outcome {
        Outcome::Created => "good",
        Outcome::Deleted => "bad",
        _ => "accent",
    };
    html! { span class={ "chip outcome " (class) } { (format!("{outcome:?}")) } }
}

/// Renders the change of one resource, without its secrets.
pub(crate) fn change(change: &AppliedDocument) -> Html {
    let yaml = |side: &Option<Value>| {
        let shown = side
            .clone()
            .map(|side| document::display(&change.r#type, side));
        shown.map(|shown| shown.yaml).unwrap_or_default()
    };
    let aside = html! {
        (outcome(change.outcome))
        @if change.outcome == Outcome::Updated {
            a href=(links::resource(&change.r#type, &change.mesh, &change.name)) { "Open" }
        }
    };
    let title = format!("{} {}", change.r#type, change.name);
    card(
        &title,
        &aside,
        &diff(&yaml(&change.before), &yaml(&change.after)),
    )
}
