//! The rollouts that are running or have failed lately.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use maud::{Html, html};
use torii_api_types::rollout::{RolloutPhase, RolloutStatus, RolloutZoneState};
use torii_resource::ResourceKey;

use crate::fleet::StateLabel;
use crate::links;
use crate::page::PageRequest;
use crate::pages::history::changed_resources;
use crate::pages::rollout::phase_label;
use crate::view::widgets::{Tone, badge, card, paged, with_code};

/// How long after its start a failed rollout is shown.
const FAILED_MAX_AGE: SignedDuration = SignedDuration::from_hours(24);
const ROWS: usize = 5;

/// Returns the unfinished rollouts, and the recent failures whose resources no later rollout has
/// stored. `all` has the newest first.
pub(super) fn current(all: &[RolloutStatus], now: Timestamp) -> Vec<&RolloutStatus> {
    let mut stored = BTreeSet::<&ResourceKey>::new();
    let mut shown = Vec::new();
    for rollout in all {
        let mut keys = rollout.resources.iter().map(|changed| &changed.resource);
        if rollout.phase == RolloutPhase::Completed {
            stored.extend(keys);
            continue;
        }
        let is_open_failure = rollout.phase == RolloutPhase::Failed
            && now.duration_since(rollout.created_at) < FAILED_MAX_AGE
            && keys.any(|key| !stored.contains(key));
        if is_open_failure || !rollout.phase.is_finished() {
            shown.push(rollout);
        }
    }
    shown.sort_by_key(|rollout| rollout.phase == RolloutPhase::Queued);
    shown
}

/// Returns the worst of `state` and the [`current`] rollouts. A failed one is only a warning, because
/// the proxies serve the stable version again.
pub(super) fn worst_state(mut state: StateLabel, rollouts: &[&RolloutStatus]) -> StateLabel {
    for rollout in rollouts {
        let has_alarm = rollout
            .zones
            .iter()
            .any(|zone| zone.state == RolloutZoneState::RolledBack);
        let label = match rollout.phase {
            RolloutPhase::Failed => (Tone::Warn, "Rollout failed"),
            RolloutPhase::Paused => (Tone::Warn, "Rollout paused"),
            _ if has_alarm => (Tone::Warn, "Rollout has alarms"),
            _ => (Tone::Neutral, "Rollout running"),
        };
        if label.0 > state.0 {
            state = label;
        }
    }
    state
}

pub(super) fn render(request: &PageRequest, rollouts: &[&RolloutStatus]) -> Html {
    let (shown, pager) = paged(request, "rollouts", ROWS, rollouts);
    let table = html! {
        table.rollout { tbody {
            @for rollout in shown {
                tr {
                    th scope="row" { a href=(links::rollout(&rollout.name)) { (rollout.name) } }
                    td { (changed_resources(rollout.resources.iter().map(|changed| (changed.outcome, changed.resource.to_string())))) }
                    td {
                        (badge(phase_label(rollout.phase)))
                        small { (with_code(&rollout.message)) }
                        @for zone in &rollout.zones {
                            @if zone.state == RolloutZoneState::RolledBack { small { "zone " (zone.zone) ": " (with_code(&zone.message)) } }
                        }
                    }
                }
            }
        } }
        (pager)
    };
    html! { @if !rollouts.is_empty() { (card("Current rollouts", &html! {}, &table)) } }
}

#[cfg(test)]
mod tests {
    use torii_api_types::rollout::RolloutResource;
    use torii_resource::Outcome;

    use super::*;

    #[test]
    fn failed_rollout_is_shown_until_replaced_or_old() {
        use RolloutPhase::{Completed, Failed, Progressing};
        let rollout = |phase, name: &str| RolloutStatus {
            phase,
            resources: vec![RolloutResource {
                resource: ResourceKey::new("HTTPRoute", "", name),
                outcome: Outcome::Updated,
            }],
            ..RolloutStatus::default()
        };
        for (later, hours, expected) in [
            (rollout(Completed, "other"), 1, "Rollout failed"),
            (rollout(Completed, "web"), 1, "No problems"),
            (rollout(Progressing, "web"), 25, "Rollout running"),
        ] {
            let all = [later, rollout(Failed, "web")];
            let shown = current(
                &all,
                Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hours),
            );
            assert_eq!(worst_state((Tone::Good, "No problems"), &shown).1, expected);
        }
    }
}
