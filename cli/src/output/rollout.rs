//! Renders rollouts as text.

use jiff::Timestamp;
use torii_api_types::rollout::{RolloutPhase, RolloutStatus, RolloutZoneState, RolloutZoneStatus};

use super::age::format_seconds;
use super::sanitize::single_line;
use super::table::TextTable;
use super::terminal::TextStyle;

/// Renders one row for each rollout.
pub(crate) fn render_list(rollouts: &[RolloutStatus], now: Timestamp, color: bool) -> String {
    let headers = [
        "NAME",
        "PHASE",
        "STAGE",
        "STRATEGY",
        "AUTHOR",
        "AGE",
        "RESOURCES",
    ];
    let mut table = TextTable::new(&headers, color);
    for rollout in rollouts {
        let resources = match &rollout.resources[..] {
            [] => String::new(),
            [only] => only.resource.to_string(),
            [first, others @ ..] => format!("{} +{}", first.resource, others.len()),
        };
        let age = format_seconds(now.as_second() - rollout.created_at.as_second());
        table.row([
            (rollout.name.as_str(), None),
            (&rollout.phase.to_string(), phase_style(rollout.phase)),
            (
                &format!("{}/{}", rollout.stage + 1, rollout.stages.len()),
                None,
            ),
            (&rollout.strategy, None),
            (&rollout.author, None),
            (&age, None),
            (&resources, None),
        ]);
    }
    table.render()
}

/// Returns the name, the phase and its cause on one line.
pub(crate) fn headline(rollout: &RolloutStatus) -> String {
    let subject = format!("rollout {} is {}", rollout.name, rollout.phase);
    with_causes(&[&subject, &rollout.message])
}

/// Returns the state of a zone and its cause on one line.
pub(crate) fn zone_headline(zone: &RolloutZoneStatus) -> String {
    let subject = format!("zone {}: {}", zone.zone, zone.state);
    with_causes(&[&subject, &zone.message, &zone.detail])
}

/// A cause can come from Envoy, and must not imitate other lines.
fn with_causes(parts: &[&str]) -> String {
    let parts: Vec<_> = parts
        .iter()
        .copied()
        .filter(|part| !part.is_empty())
        .collect();
    single_line(&parts.join(": ")).into_owned()
}

/// Renders a rollout with its stages, its zones and their evidence.
pub(crate) fn render(rollout: &RolloutStatus, color: bool) -> String {
    let resources = rollout
        .resources
        .iter()
        .map(|change| format!("{} {}", change.resource, change.outcome.as_str()));
    let zones = || rollout.zones.iter();
    let causes = zones().filter(|zone| !zone.message.is_empty() || !zone.detail.is_empty());
    let alarms = zones().flat_map(|zone| {
        let alarms = zone.alarms.iter();
        alarms.map(|alarm| format!("zone {}: {alarm}", zone.zone))
    });
    let unknown = zones().flat_map(|zone| {
        let unknown = zone.unknown.iter();
        unknown.map(|text| format!("zone {}: {text}", zone.zone))
    });
    let mut sections = vec![
        format!("{}\n{}\n", headline(rollout), describe_origin(rollout)),
        list("changes", resources),
        render_stages(rollout, color),
        render_zones(rollout, color),
        causes.map(|zone| zone_headline(zone) + "\n").collect(),
        render_signals(&rollout.zones, color),
        list("alarms", alarms),
        list(
            "not verified",
            rollout
                .unverified
                .iter()
                .cloned()
                .chain(unknown.filter(|text| !rollout.unverified.contains(text))),
        ),
    ];
    sections.retain(|section| !section.is_empty());
    sections.join("\n")
}

fn describe_origin(rollout: &RolloutStatus) -> String {
    let mut text = format!(
        "strategy {}, attempt {}, started by {} at {:.0}",
        rollout.strategy,
        rollout.attempt,
        single_line(&rollout.author),
        rollout.created_at
    );
    if rollout.from_global {
        text.push_str(" on the global control plane");
    }
    if !rollout.expected.is_empty() {
        let names: Vec<_> = rollout.expected.iter().map(ToString::to_string).collect();
        text.push_str(&format!("\nexpected signals: {}", names.join(", ")));
    }
    text
}

fn list(heading: &str, items: impl Iterator<Item = String>) -> String {
    match String::from_iter(items.map(|item| format!("  {}\n", single_line(&item)))) {
        lines if lines.is_empty() => lines,
        lines => format!("{heading}:\n{lines}"),
    }
}

fn render_stages(rollout: &RolloutStatus, color: bool) -> String {
    let mut table = TextTable::new(&["STAGE", "PHASE", "DESCRIPTION"], color);
    for (index, description) in rollout.stages.iter().enumerate() {
        let phase = rollout.phase_of_stage(index);
        table.row([
            (&*(index + 1).to_string(), None),
            (&optional(phase), phase.and_then(phase_style)),
            (description, None),
        ]);
    }
    table.render_unless_empty()
}

fn render_zones(rollout: &RolloutStatus, color: bool) -> String {
    let headers = [
        "ZONE",
        if rollout.phase.is_finished() {
            "LAST STATE"
        } else {
            "STATE"
        },
        "BAKED",
        "REQUESTS",
        "DETECTABLE",
        "CANARIES",
    ];
    let mut table = TextTable::new(&headers, color);
    for zone in &rollout.zones {
        let part = |done: u64, needed: u64, unit: &str| {
            optional((needed > 0).then(|| format!("{done}{unit}/{needed}{unit}")))
        };
        table.row([
            (zone.zone.as_str(), None),
            (&zone.state.to_string(), zone_style(zone.state)),
            (&part(zone.baked_seconds, zone.bake_seconds, "s"), None),
            (&part(zone.requests, zone.min_requests, ""), None),
            (&optional(zone.detectable), None),
            (&zone.canaries.join(", "), None),
        ]);
    }
    table.render_unless_empty()
}

fn render_signals(zones: &[RolloutZoneStatus], color: bool) -> String {
    let headers = [
        "ZONE",
        "SIGNAL",
        "CANDIDATE",
        "CONTROL",
        "BASELINE",
        "REQUESTS",
        "SCOPE",
    ];
    let mut table = TextTable::new(&headers, color);
    for zone in zones {
        for evidence in &zone.signals {
            table.plain_row([
                zone.zone.as_str(),
                &evidence.signal.to_string(),
                // Without requests, a share of 0 would look healthy.
                &optional((evidence.requests > 0).then_some(evidence.candidate)),
                &optional(evidence.control),
                &evidence.baseline.to_string(),
                &evidence.requests.to_string(),
                &evidence.scope.to_string(),
            ]);
        }
    }
    table.render_unless_empty()
}

fn optional(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

fn phase_style(phase: RolloutPhase) -> Option<TextStyle> {
    match phase {
        RolloutPhase::Queued | RolloutPhase::Progressing => None,
        RolloutPhase::Completed => Some(TextStyle::Good),
        RolloutPhase::Failed => Some(TextStyle::Bad),
        _ => Some(TextStyle::Warning),
    }
}

fn zone_style(state: RolloutZoneState) -> Option<TextStyle> {
    use RolloutZoneState::{Baking, Baseline, Failed, Passed, Unaffected, Waiting};
    match state {
        Waiting | Baseline | Baking | Unaffected => None,
        Passed => Some(TextStyle::Good),
        Failed => Some(TextStyle::Bad),
        _ => Some(TextStyle::Warning),
    }
}
