//! Decides whether a plan fails, for the CLI and the console.

use std::fmt;

use serde::{Deserialize, Serialize};
use torii_resource::ResourceKey;
use utoipa::ToSchema;

use super::PlanEffects;
use super::sections::{describe_clients, describe_problems, percent};

/// What a change does to all clients of a hostname, a route or a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ClientEffect {
    /// Name of the zone.
    pub zone: String,
    /// What the clients would see, the cause and the fix.
    pub message: String,
    /// Whether something that works now would fail.
    pub breaking: bool,
    /// The zone's keys of the resources that a user must be allowed to read to see the message.
    pub resources: Vec<ResourceKey>,
}

impl ClientEffect {
    /// Maximum number in a plan. The breaking ones come first.
    pub(super) const MAX_LISTED: usize = 200;
}

impl fmt::Display for ClientEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// A reason not to apply a change. A user can accept each kind by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanObjection {
    /// Something would fail, as the text says. Clients choose the paths in it.
    Breaking(String),
    /// Requests would lose a restriction as a side effect.
    Unprotected,
    /// The zone with this name did not evaluate the change.
    UnknownZone(String),
}

impl fmt::Display for PlanObjection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Breaking(text) => f.write_str(text),
            Self::Unprotected => f.write_str("requests would lose a restriction as a side effect"),
            Self::UnknownZone(zone) => write!(f, "zone {zone} did not evaluate the change"),
        }
    }
}

impl PlanEffects {
    /// Returns why the plan fails, with one example of each cause. Empty if it passes.
    pub fn objections(&self) -> Vec<PlanObjection> {
        let mut objections = Vec::new();
        if let Some(replay) = &self.replay
            && replay.breaking > 0
        {
            let share = percent(replay.breaking, replay.requests);
            let mut text = format!("{share} of the recent requests would fail");
            if let Some(group) = replay.groups.first() {
                text += &format!(
                    ", such as {} {}{} of {}: {}",
                    group.method, group.host, group.path, group.change.route, group.change.after
                );
            }
            objections.push(PlanObjection::Breaking(text));
        }
        let outages = self.clients.iter().filter(|effect| effect.breaking);
        objections.extend(summarize(describe_clients(outages)));
        let errors = self.problems.iter().filter(|problem| problem.is_error());
        let lines = describe_problems(errors).map(|(_, text)| format!("new error: {text}"));
        objections.extend(summarize(lines));
        if !self.unprotected.confirmation.is_empty() {
            objections.push(PlanObjection::Unprotected);
        }
        for unknown in &self.unknown {
            if unknown.proxy.is_empty() {
                objections.push(PlanObjection::UnknownZone(unknown.zone.clone()));
            }
        }
        objections
    }
}

fn summarize(mut lines: impl Iterator<Item = String>) -> Option<PlanObjection> {
    let first = lines.next()?;
    Some(PlanObjection::Breaking(match lines.count() {
        0 => first,
        more => format!("{first}, and {more} more"),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{ProblemCode, ReportedProblem};

    #[test]
    fn errors_and_outages_fail_plan_without_replay() {
        let effect = |zone: &str, breaking| ClientEffect {
            zone: zone.to_owned(),
            message: "down".to_owned(),
            breaking,
            resources: Vec::new(),
        };
        let mut effects = PlanEffects {
            problems: vec![ReportedProblem::warning(ProblemCode::NoEndpoints, "mirror")],
            clients: vec![effect("north", false); ClientEffect::MAX_LISTED],
            ..PlanEffects::default()
        };
        assert!(effects.objections().is_empty());
        effects.merge(PlanEffects {
            problems: vec![ReportedProblem::error(ProblemCode::NoEndpoints, "empty")],
            clients: vec![effect("east", true), effect("west", true)],
            ..PlanEffects::default()
        });
        let expected = ["down (east, west)", "new error: empty"];
        assert_eq!(
            effects.objections(),
            expected.map(|text| PlanObjection::Breaking(text.to_owned()))
        );
    }
}
