//! Evaluates a change in a Kuma zone, which acknowledges resources but reports no revisions of proxies.

use torii_api_types::status::{ProblemCode, ReportedProblem, ReportedZone, ZoneKind};

use super::{Change, Verdict};
use crate::Evidence;

impl Change {
    /// Returns whether `zone` is a connected Kuma zone that receives a part of the change.
    pub(super) fn reaches_kuma_zone(
        &self,
        verdict: &Verdict<'_>,
        evidence: &Evidence,
        zone: &ReportedZone,
    ) -> bool {
        if zone.kind != ZoneKind::Kuma || zone.connected != Some(true) {
            return false;
        }
        let is_any_sent = self
            .resources
            .iter()
            .any(|(scope, _)| evidence.is_sent_to_kuma(scope));
        self.resources.is_empty() || is_any_sent && verdict.zones.contains(zone.name.as_str())
    }

    /// Requires that the zone has replied to the change, and rejects none of its kinds.
    pub(super) fn add_kuma_zone(&self, verdict: &mut Verdict<'_>, epoch: u64, zone: &ReportedZone) {
        let problem = if !zone.has_revision(epoch, self.revision) {
            verdict.is_waiting = true;
            ReportedProblem::error(
                ProblemCode::ZonePending,
                format!("is at revision {}", zone.revision),
            )
        } else if let Some(rejection) = zone
            .problems
            .iter()
            .find(|problem| self.is_rejected_by(problem))
        {
            rejection.clone()
        } else {
            ReportedProblem::warning(
                ProblemCode::ZoneUnavailable,
                "is a Kuma zone: it receives only what it supports, rejected none of that, and does not report whether its proxies have the change",
            )
        };
        verdict.add(problem.in_zone(&zone.name));
    }

    /// Kuma rejects a whole response, so the problem names only a kind.
    fn is_rejected_by(&self, problem: &ReportedProblem) -> bool {
        let Some(rejected) = &problem.resource else {
            return false;
        };
        problem.code == ProblemCode::SyncRejected
            && (self.resources.is_empty()
                || self
                    .resources
                    .iter()
                    .any(|(scope, _)| scope.key.kind == rejected.kind))
    }
}
