//! The plan of an edit, its verdict, and the button that applies the edit.

use maud::{Html, html};
use torii_api_types::plan::{PlanEffects, PlanObjection};

use crate::view::widgets::{Tone, callout, card};

pub(super) fn is_breaking(effects: &PlanEffects) -> bool {
    effects
        .objections()
        .iter()
        .any(|objection| matches!(objection, PlanObjection::Breaking(_)))
}

/// `effects` is `None` after a review without a plan.
pub(super) fn render(effects: Option<&PlanEffects>, has_warnings: bool) -> Html {
    let objections = effects.map(PlanEffects::objections).unwrap_or_default();
    let reasons = html! { @for objection in &objections { p { (objection.to_string()) } } };
    html! {
        @if let Some(effects) = effects { (sections(effects)) }
        @if effects.is_some_and(is_breaking) {
            (callout(Tone::Bad, "This change would make requests fail", &reasons))
            div.card.options {
                label { input type="checkbox" name="breaking" value="allow"; " I accept these failures" }
                button.danger name="action" value="apply" { "Apply anyway" }
            }
        } @else {
            @if !objections.is_empty() { (callout(Tone::Warn, "The plan does not pass", &reasons)) }
            div.buttons {
                button.primary name="action" value="apply" { "Apply" }
                span.muted {
                    @if objections.is_empty() { "The change is valid" @if has_warnings { ", but has warnings" } ". " }
                    "Nothing is stored until you apply it."
                }
            }
        }
    }
}

fn sections(effects: &PlanEffects) -> Html {
    let mut all = vec![effects.gateway_section()];
    all.extend(effects.other_sections());
    let content = html! {
        @for section in &all { div.padded { h3 { (section.title) } pre { (section.lines.join("\n")) } } }
    };
    card("Plan", &html! {}, &content)
}
