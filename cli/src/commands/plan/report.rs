//! Formats a plan as text or as Markdown. Pure.

use serde_json::Value;
use torii_api_types::plan::{GatewayEffect, PlanEffects};
use torii_client::BatchResponse;

use crate::commands::diff;
use crate::error::Failure;
use crate::output::sanitize::single_line;
use crate::output::terminal::TextStyle;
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
    /// `resources` must have only the documents that change. `failures` say why the plan fails.
    pub(super) fn new(
        resources: &BatchResponse,
        effects: &PlanEffects,
        failures: &[String],
        color: bool,
    ) -> Result<Self, Failure> {
        let mut report = Self(Vec::new());
        if resources.outcomes.is_empty() {
            report.add("No resource changes", []);
        } else {
            let diffs = resources
                .outcomes
                .iter()
                .map(|outcome| diff::render_diff(outcome, color));
            report.add_diff("Resources", &diffs.collect::<Result<String, _>>()?);
        }
        let gateways = effects.gateway_section();
        report.add(&gateways.title, gateways.lines);
        for gateway in effects
            .gateways
            .iter()
            .filter(|effect| !effect.xds.is_empty())
        {
            let name = &gateway.gateway;
            let zones = gateway.zones.join(", ");
            let title = format!("Envoy configuration of {name} in {zones}");
            report.add_diff(&title, &xds_diff(gateway, color)?);
        }
        for section in effects.other_sections() {
            report.add(&section.title, section.lines);
        }
        if !failures.is_empty() {
            let red = |text: &str| TextStyle::Bad.apply(&single_line(text), color);
            report.0.push(Section {
                title: red("The plan fails"),
                lines: failures.iter().map(String::as_str).map(red).collect(),
                is_diff: false,
            });
        }
        Ok(report)
    }

    fn add(&mut self, title: &str, lines: impl IntoIterator<Item = String>) {
        let lines = lines.into_iter();
        self.0.push(Section {
            title: single_line(title).into_owned(),
            lines: lines.map(|line| single_line(&line).into_owned()).collect(),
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
        sections.collect::<Vec<_>>().join("\n\n")
    }

    /// Puts all lines into code blocks. Any client can choose the path of a sample, which must not
    /// become a link, an image or a mention in a pull request.
    pub(super) fn markdown(&self) -> String {
        let sections = self.0.iter().map(|section| {
            let title = section.title.replace('<', "&lt;");
            let body = section.lines.join("\n");
            if body.is_empty() {
                return format!("### {title}");
            }
            let longest = body.split(|c| c != '`').map(str::len).max();
            let fence = "`".repeat(longest.unwrap_or(0).max(2) + 1);
            let language = if section.is_diff { "diff" } else { "text" };
            format!("### {title}\n\n{fence}{language}\n{body}\n{fence}")
        });
        sections.collect::<Vec<_>>().join("\n\n")
    }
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
