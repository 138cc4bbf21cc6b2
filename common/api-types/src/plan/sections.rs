//! Describes the effects of a plan, for the CLI and the console.

use std::collections::BTreeMap;

use super::{ClientEffect, GatewayEffect, PlanEffects, Replay, ReplayGroup};
use crate::status::ReportedProblem;

/// A part of the description of a plan. Its text is not escaped, and clients choose the paths in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanSection {
    /// The heading.
    pub title: String,
    /// Lines that are aligned for a fixed-width font. There may be none.
    pub lines: Vec<String>,
}

fn section(title: &str, lines: impl IntoIterator<Item = String>) -> PlanSection {
    PlanSection {
        title: title.to_owned(),
        lines: lines.into_iter().collect(),
    }
}

impl PlanEffects {
    /// Describes the gateways that change.
    pub fn gateway_section(&self) -> PlanSection {
        match (&self.gateways[..], &self.zones[..]) {
            ([], []) => section("No zone evaluated the change", []),
            ([], zones) => section(&format!("No gateway changes in {}", zones.join(", ")), []),
            (gateways, _) => section("Gateways", gateways.iter().flat_map(describe_gateway)),
        }
    }

    /// Returns the new problems and the zones that gave no answer, as the warnings of a dry run.
    pub fn warnings(&self) -> Vec<String> {
        let problems = describe_problems(&self.problems).map(|(_, text)| text);
        let unknown = self
            .unknown
            .iter()
            .map(|skipped| format!("zone {} was not checked: {}", skipped.zone, skipped.reason));
        problems.chain(unknown).collect()
    }

    /// Describes the lost restrictions, the new problems, the replay, and what the plan does not cover.
    pub fn other_sections(&self) -> Vec<PlanSection> {
        let mut sections = Vec::new();
        for (title, lines) in [
            (
                "Restrictions lost as a side effect, which needs --allow-unprotected",
                &self.unprotected.side_effects,
            ),
            (
                "Restrictions removed by a change of their policy",
                &self.unprotected.deliberate,
            ),
        ] {
            if !lines.is_empty() {
                sections.push(section(title, lines.iter().cloned()));
            }
        }
        if !self.problems.is_empty() {
            let lines = describe_problems(&self.problems)
                .map(|(severity, text)| format!("{severity}: {text}"));
            sections.push(section("New problems", lines));
        }
        if !self.clients.is_empty() {
            let lines = describe_clients(&self.clients);
            sections.push(section("Clients and load balancers", lines));
        }
        match &self.replay {
            _ if self.gateways.is_empty() => {}
            Some(replay) => {
                let mut title = replay_title(replay);
                if !self.unknown.is_empty() {
                    title += ", without those that are unknown";
                }
                sections.push(section(&title, describe_replay(replay)));
            }
            None => sections.push(section("Requests were not replayed", [])),
        }
        let unknown = self.unknown.iter().map(|entry| match &*entry.proxy {
            "" => format!("zone {}: {}", entry.zone, entry.reason),
            proxy => format!(
                "requests to {proxy} in zone {}: {}",
                entry.zone, entry.reason
            ),
        });
        if !self.unknown.is_empty() {
            sections.push(section("Unknown", unknown));
        }
        if !self.notes.is_empty() {
            sections.push(section("Notes", self.notes.iter().cloned()));
        }
        sections
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn describe_gateway(effect: &GatewayEffect) -> Vec<String> {
    let changed: Vec<_> = effect
        .changed
        .iter()
        .map(|(noun, count)| counted(*count as u64, noun))
        .collect();
    let zones = effect.zones.join(", ");
    let changed = changed.join(", ");
    let mut lines = vec![format!("{} in {zones}: changes {changed}", effect.gateway)];
    let drains = effect.drains.iter();
    lines.extend(drains.map(|name| format!("  drains the connections of listener {name}")));
    lines
}

/// Lists each problem once, with its severity and its zones. Errors come first.
pub(super) fn describe_problems<'a>(
    problems: impl IntoIterator<Item = &'a ReportedProblem>,
) -> impl Iterator<Item = (&'a str, String)> {
    let mut zones = BTreeMap::<_, Vec<&str>>::new();
    for problem in problems {
        let severity = problem.severity.as_str();
        let text = problem.clone().in_zone("");
        let entry = zones.entry((severity, text.to_string())).or_default();
        entry.push(&problem.zone);
        entry.dedup();
    }
    let lines = zones.into_iter();
    lines.map(|((severity, text), zones)| match zones[..] {
        [""] => (severity, text),
        _ => (severity, format!("{text} ({})", zones.join(", "))),
    })
}

/// Lists each effect once, with its zones. The breaking ones come first.
pub(super) fn describe_clients<'a>(
    effects: impl IntoIterator<Item = &'a ClientEffect>,
) -> impl Iterator<Item = String> {
    let mut zones = BTreeMap::<_, Vec<String>>::new();
    for effect in effects {
        let entry = zones
            .entry((!effect.breaking, effect.message.clone()))
            .or_default();
        entry.push(effect.zone.clone());
        entry.dedup();
    }
    zones
        .into_iter()
        .map(|((_, message), zones)| format!("{message} ({})", zones.join(", ")))
}

pub(super) fn percent(part: u64, total: u64) -> String {
    match 100.0 * part as f64 / total.max(1) as f64 {
        share if share < 0.05 => "<0.1%".to_owned(),
        share => format!("{share:.1}%"),
    }
}

fn replay_title(replay: &Replay) -> String {
    let samples = counted(replay.samples, "sample");
    let requests = counted(replay.requests, "request");
    match replay.changed {
        _ if replay.samples == 0 => {
            "These gateways have no samples from the last 10 minutes".to_owned()
        }
        0 => format!("No request of the last 10 minutes changes ({samples} of {requests})"),
        changed => format!(
            "{} of the requests of the last 10 minutes change ({samples} of {requests})",
            percent(changed, replay.requests)
        ),
    }
}

fn describe_replay(replay: &Replay) -> Vec<String> {
    let request = |group: &ReplayGroup| format!("{} {}{}", group.method, group.host, group.path);
    let widths = replay
        .groups
        .iter()
        .map(|group| request(group).chars().count());
    let width = widths.max().unwrap_or(0).min(60);
    let groups = replay.groups.iter().map(|group| {
        let share = percent(group.requests, replay.requests);
        let change = &group.change;
        let mut parts = vec![change.before.clone()];
        if change.before != change.after {
            parts = vec![format!("{} -> {}", change.before, change.after)];
        }
        if !change.differences.is_empty() {
            parts.push(format!("changes {}", change.differences.join(", ")));
        }
        if !change.depends_on.is_empty() {
            parts.push(format!("depends on {}", change.depends_on.join(", ")));
        }
        let request = request(group);
        let parts = parts.join("; ");
        let zones = group.zones.join(", ");
        format!("{share:>6}  {request:width$}  {parts}  ({zones})")
    });
    let mut lines: Vec<_> = groups.collect();
    let listed = replay.groups.iter().map(|group| group.requests);
    let omitted = listed.fold(replay.changed, u64::saturating_sub);
    if omitted > 0 {
        let share = percent(omitted, replay.requests);
        lines.push(format!("{share:>6}  in smaller groups"));
    }
    if replay.breaking > 0 {
        let share = percent(replay.breaking, replay.requests);
        lines.push(format!("{share} were served and would fail."));
    }
    lines.extend(replay.fewest_samples.map(|count| {
        let share = match count {
            0..=3 => "some".to_owned(),
            _ => format!("less than {}", percent(3, count)),
        };
        let samples = counted(count, "sample");
        format!(
            "One route has only {samples}, so a change to {share} of its requests can be missed."
        )
    }));
    lines
}
