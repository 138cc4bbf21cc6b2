//! Formats a plan as text or as Markdown. Pure.

use std::collections::BTreeMap;

use serde_json::Value;
use torii_api_types::plan::{GatewayEffect, PlanEffects, Replay, ReplayGroup};
use torii_api_types::status::ReportedProblem;
use torii_client::BatchResponse;

use crate::commands::diff;
use crate::error::Failure;
use crate::output::sanitize::single_line;
use crate::output::to_yaml;

/// A heading and its lines.
struct Section {
    title: String,
    lines: Vec<String>,
    is_diff: bool,
}

/// The sections of a plan, in order.
pub(super) struct Report(Vec<Section>);

impl Report {
    /// `resources` must have only the documents that change.
    pub(super) fn new(
        resources: &BatchResponse,
        effects: &PlanEffects,
        color: bool,
    ) -> Result<Self, Failure> {
        let mut report = Self(Vec::new());
        if resources.outcomes.is_empty() {
            report.add("No resource changes", []);
        } else {
            let diffs = resources.outcomes.iter();
            let diffs = diffs.map(|outcome| diff::render_diff(outcome, color));
            report.add_diff("Resources", &diffs.collect::<Result<String, _>>()?);
        }
        match (&effects.gateways[..], &effects.zones[..]) {
            ([], []) => report.add("No zone evaluated the change", []),
            ([], zones) => report.add(&format!("No gateway changes in {}", zones.join(", ")), []),
            (gateways, _) => report.add("Gateways", gateways.iter().flat_map(describe_gateway)),
        }
        for gateway in effects.gateways.iter().filter(|own| !own.xds.is_empty()) {
            let (name, zones) = (&gateway.gateway, gateway.zones.join(", "));
            let title = format!("Envoy configuration of {name} in {zones}");
            report.add_diff(&title, &xds_diff(gateway, color)?);
        }
        if !effects.problems.is_empty() {
            report.add("New problems", describe_problems(&effects.problems));
        }
        match &effects.replay {
            _ if effects.gateways.is_empty() => {}
            Some(replay) => {
                let mut title = replay_title(replay);
                if !effects.unknown.is_empty() {
                    title += ", without those that are unknown";
                }
                report.add(&title, describe_replay(replay));
            }
            None => report.add("Requests were not replayed", []),
        }
        let unknown = effects.unknown.iter().map(|own| match &*own.proxy {
            "" => format!("zone {}: {}", own.zone, own.reason),
            proxy => format!("requests to {proxy} in zone {}: {}", own.zone, own.reason),
        });
        if !effects.unknown.is_empty() {
            report.add("Unknown", unknown);
        }
        if !effects.notes.is_empty() {
            report.add("Notes", effects.notes.iter().cloned());
        }
        Ok(report)
    }

    fn add(&mut self, title: &str, lines: impl IntoIterator<Item = String>) {
        let lines = lines.into_iter();
        self.0.push(Section {
            title: single_line(title).into_owned(),
            lines: lines.map(|own| single_line(&own).into_owned()).collect(),
            is_diff: false,
        });
    }

    fn add_diff(&mut self, title: &str, text: &str) {
        self.0.push(Section {
            title: single_line(title).into_owned(),
            lines: text.lines().map(str::to_owned).collect(),
            is_diff: true,
        });
    }

    pub(super) fn text(&self) -> String {
        let sections = self.0.iter().map(|section| {
            let lines = section.lines.iter().map(|line| format!("\n  {line}"));
            format!("{}{}", section.title, String::from_iter(lines))
        });
        Vec::from_iter(sections).join("\n\n")
    }

    /// Puts all lines into code blocks. Any client can choose the path of a sample, which must not
    /// become a link, an image or a mention in a pull request.
    pub(super) fn markdown(&self) -> String {
        let sections = self.0.iter().map(|section| {
            let (title, body) = (section.title.replace('<', "&lt;"), section.lines.join("\n"));
            if body.is_empty() {
                return format!("### {title}");
            }
            let longest = body.split(|c| c != '`').map(str::len).max();
            let fence = "`".repeat(longest.unwrap_or(0).max(2) + 1);
            let language = if section.is_diff { "diff" } else { "text" };
            format!("### {title}\n\n{fence}{language}\n{body}\n{fence}")
        });
        Vec::from_iter(sections).join("\n\n")
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn describe_gateway(effect: &GatewayEffect) -> Vec<String> {
    let changed = effect.changed.iter();
    let changed = Vec::from_iter(changed.map(|(noun, count)| counted(*count as u64, noun)));
    let (zones, changed) = (effect.zones.join(", "), changed.join(", "));
    let mut lines = vec![format!("{} in {zones}: changes {changed}", effect.gateway)];
    let drains = effect.drains.iter();
    lines.extend(drains.map(|name| format!("  drains the connections of listener {name}")));
    lines
}

fn xds_diff(effect: &GatewayEffect, color: bool) -> Result<String, Failure> {
    let yaml = |state: &Option<Value>| state.as_ref().map_or(Ok(String::new()), to_yaml);
    let mut text = String::new();
    for change in &effect.xds {
        text += &format!("{} {}\n", change.r#type, change.name);
        text += &diff::changed_lines(&yaml(&change.before)?, &yaml(&change.after)?, color);
    }
    Ok(text)
}

/// Lists each problem once, with its zones. Errors come first.
fn describe_problems(problems: &[ReportedProblem]) -> impl Iterator<Item = String> {
    let mut zones = BTreeMap::<_, Vec<&str>>::new();
    for problem in problems {
        let (severity, text) = (problem.severity.as_str(), problem.clone().in_zone(""));
        let entry = zones.entry(format!("{severity}: {text}")).or_default();
        entry.push(&problem.zone);
        entry.dedup();
    }
    let lines = zones.into_iter();
    lines.map(|(text, zones)| format!("{text} ({})", zones.join(", ")))
}

fn percent(part: u64, total: u64) -> String {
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
    let request = |own: &ReplayGroup| format!("{} {}{}", own.method, own.host, own.path);
    let widths = replay.groups.iter().map(|own| request(own).chars().count());
    let width = widths.max().unwrap_or(0).min(60);
    let groups = replay.groups.iter().map(|group| {
        let (share, change) = (percent(group.requests, replay.requests), &group.change);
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
        let (request, parts, zones) = (request(group), parts.join("; "), group.zones.join(", "));
        format!("{share:>6}  {request:width$}  {parts}  ({zones})")
    });
    let mut lines = Vec::from_iter(groups);
    let listed = replay.groups.iter().map(|own| own.requests);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_cannot_leave_its_code_block() {
        let mut report = Report(Vec::new());
        report.add("<0.1% change", ["GET /```\n@admin".to_owned()]);
        assert_eq!(
            report.markdown(),
            "### &lt;0.1% change\n\n````text\nGET /```\\u000a@admin\n````"
        );
    }
}
