//! Badges, cards, pagers and other small parts of pages.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Html, html};
use torii_api_types::status::{ReportedProblem, ReportedZone, ServedState};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;

use crate::fleet::{self, StateLabel};
use crate::links;
use crate::page::PageRequest;

/// Number of rows per page of a list.
pub(crate) const PAGE_SIZE: usize = 25;

/// How good a state is, from best to worst. Each has its own symbol, so color is never the only sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Good,
    Neutral,
    Warn,
    Unknown,
    Bad,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Neutral => "neutral",
            Self::Warn => "warn",
            Self::Unknown => "unknown",
            Self::Bad => "bad",
        }
    }

    pub(crate) fn symbol(self) -> Html {
        icon(match self {
            Self::Good => "M4.5 10.5l3.5 3.5 7.5-8",
            Self::Neutral => "M10 3a7 7 0 100 14 7 7 0 000-14zM10 9.5v4M10 6.5v.1",
            Self::Warn => "M10 3l8 14H2zM10 8.5v3.5M10 14.5v.1",
            Self::Unknown => "M6.5 7a3.5 3.5 0 115.3 3c-1.2.7-1.8 1.3-1.8 2.5M10 16v.1",
            Self::Bad => "M5 5l10 10M15 5L5 15",
        })
    }
}

/// Renders a decorative icon from a path in a square of 20 units.
pub(crate) fn icon(shape: &str) -> Html {
    html! { svg.icon viewBox="0 0 20 20" width="16" height="16" aria-hidden="true" { path d=(shape) {} } }
}

pub(crate) fn badge((tone, label): StateLabel) -> Html {
    html! { span class={ "badge " (tone.class()) } { (tone.symbol()) (label) } }
}

/// Renders the state of a resource. `data-state` has its name in the REST API.
pub(crate) fn state_badge(state: ServedState) -> Html {
    let (tone, label) = fleet::state_label(state);
    html! { span class={ "badge " (tone.class()) } data-state=(state.as_str()) { (tone.symbol()) (label) } }
}

pub(crate) fn callout(tone: Tone, title: &str, content: &Html) -> Html {
    html! { div class={ "callout " (tone.class()) } { (tone.symbol()) div { strong { (title) } (content) } } }
}

/// Renders a titled section. `aside` is at the other end of the title's line.
pub(crate) fn card(title: &str, aside: &Html, content: &Html) -> Html {
    html! { section.card { header { h2 { (title) } (aside) } (content) } }
}

/// Renders an empty state, which says what to do next.
pub(crate) fn empty(title: &str, advice: &str) -> Html {
    html! { div.empty { strong { (title) } p { (with_code(advice)) } } }
}

/// Renders a message in which backticks enclose code.
pub(crate) fn with_code(text: &str) -> Html {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// Renders a time. The script replaces the text with the distance from now.
pub(crate) fn time(at: Timestamp) -> Html {
    let text = at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string();
    html! { time datetime=(format!("{at:.0}")) title=(text) { (text) } }
}

/// Says how old the data of a zone that does not report is.
pub(crate) fn data_age(zone: &ReportedZone) -> Html {
    html! {
        @match fleet::from_unix_ms(zone.disconnected_at_unix_ms) {
            _ if zone.connected == Some(true) => "Kuma zones do not report",
            Some(at) => { "last report " (time(at)) }
            None => "no report since this node started",
        }
    }
}

/// Names the version that a gateway's proxy serves, given the rollout of which it is a canary.
pub(crate) fn version(rollout: Option<&str>) -> Html {
    html! {
        @match rollout {
            Some(name) => a.chip href=(links::rollout(name)) { "candidate of " (name) },
            None => "stable",
        }
    }
}

/// Returns `1 zone` or `2 zones`.
pub(crate) fn count(number: usize, singular: &str, plural: &str) -> String {
    format!("{number} {}", if number == 1 { singular } else { plural })
}

/// Shortens text to `limit` characters.
pub(crate) fn shorten(text: &str, limit: usize) -> String {
    match text.chars().nth(limit) {
        Some(_) => text.chars().take(limit - 1).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

/// Renders links to the neighboring pages of a list whose offset is the parameter `name`.
pub(crate) fn pager(request: &PageRequest, name: &str, size: usize, total: usize) -> Html {
    let offset = request.number(name);
    let url = |offset: usize| request.url_with(name, &offset.to_string());
    html! {
        @if total > size || offset > 0 {
            div.pager {
                span { ((offset + 1).min(total)) "–" ((offset + size).min(total)) " of " (total) }
                @if offset > 0 { a.button href=(url(offset.saturating_sub(size))) { "Previous" } }
                @if offset + size < total { a.button href=(url(offset + size)) { "Next" } }
            }
        }
    }
}

/// Returns the requested page of `items`, and its pager.
pub(crate) fn paged<'a, T>(
    request: &PageRequest,
    name: &str,
    size: usize,
    items: &'a [T],
) -> (&'a [T], Html) {
    let rest = items.get(request.number(name)..).unwrap_or_default();
    (
        &rest[..size.min(rest.len())],
        pager(request, name, size, items.len()),
    )
}

/// Renders a form that sets the parameter `q` and keeps the parameters `kept`.
pub(crate) fn search(request: &PageRequest, label: &str, kept: &[&str]) -> Html {
    html! {
        form.search role="search" {
            @for name in kept {
                @let value = request.parameter(name);
                @if !value.is_empty() { input type="hidden" name=(name) value=(value); }
            }
            input type="search" name="q" value=(request.parameter("q")) placeholder=(label) aria-label=(label);
        }
    }
}

/// Renders links that set the parameter `name` to one of the values. The first value is empty.
pub(crate) fn tabs(request: &PageRequest, name: &str, options: &[(&str, &str)]) -> Html {
    let current = request.parameter(name);
    html! {
        div.tabs {
            @for (value, label) in options {
                a href=(request.url_with(name, value)) aria-current=[(current == *value).then_some("true")] { (label) }
            }
        }
    }
}

/// Renders problems with their causes, or nothing if there are none.
pub(crate) fn problems(request: &PageRequest, all: &[&ReportedProblem]) -> Html {
    // Each distinct problem, and the number of further zones that have it.
    let mut distinct: Vec<(&ReportedProblem, usize)> = Vec::new();
    let mut positions = BTreeMap::new();
    for &problem in all {
        let key = (problem.title(), &problem.field, &problem.reason);
        let position: usize = *positions.entry(key).or_insert(distinct.len());
        match distinct.get_mut(position) {
            Some((first, others)) => *others += usize::from(first.zone != problem.zone),
            None => distinct.push((problem, 0)),
        }
    }
    let (shown, pager) = paged(request, "problems", 5, &distinct);
    let list = html! {
        ul.problems {
            @for &(problem, others) in shown {
                @let title = problem.title();
                @let subject = match title.as_str() { "" => "Control plane", title => title };
                @let is_zone = problem.is_about(&ResourceKey::of::<Zone>("", &problem.zone));
                li {
                    (badge(if problem.is_error() { (Tone::Bad, "Error") } else { (Tone::Warn, "Warning") }))
                    div {
                        @match links::problem(problem) {
                            Some(url) => a href=(url) { (subject) },
                            None => strong { (subject) },
                        }
                        @if !problem.zone.is_empty() && !is_zone { span.muted { " in zone " (problem.zone) } }
                        @if others > 0 { span.muted { " and " (others) " more" } }
                        p { @if !problem.field.is_empty() { code { (problem.field) } " " } (with_code(&problem.reason)) }
                    }
                }
            }
        }
        (pager)
    };
    html! { @if !all.is_empty() { (card("Problems", &html! { span.muted { (distinct.len()) } }, &list)) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_messages_is_text() {
        let shown = with_code("<b>run `<i>`").into_string();
        assert_eq!(shown, "&lt;b&gt;run <code>&lt;i&gt;</code>");
    }
}
