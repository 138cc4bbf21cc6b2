//! Finds the problems that a change adds, with the code that lists the zone's problems for status.

use std::collections::BTreeSet;

use imbl::ordmap::DiffItem;

use torii_api_types::gateway_api::configuration_problems;
use torii_api_types::status::ReportedProblem;
use torii_gateway_api::ObjectStatuses;
use torii_index::{Index, ProxyId};
use torii_render::Rendered;

use crate::engine::problems::{ConfigErrors, ProblemSources};

/// Maximum number of problems in an answer.
const MAX_PROBLEMS: usize = 200;

/// The problems of one version that follow from its resources alone.
pub(super) struct VersionProblems {
    sources: ProblemSources,
    statuses: ObjectStatuses,
    errors: ConfigErrors,
}

impl VersionProblems {
    pub(super) fn of_index(index: &Index, is_connected: impl Fn(&ProxyId) -> bool) -> Self {
        Self {
            sources: ProblemSources {
                unused: index.problems().collect(),
                shadowed: index.shadowed_gateways().cloned().collect(),
                unmatched: index.unmatched_references(&[]),
                port_conflicts: index.port_conflicts(is_connected),
                ..ProblemSources::default()
            },
            statuses: index.gateway_api_statuses().clone(),
            errors: ConfigErrors::default(),
        }
    }

    pub(super) fn add_rendered(&mut self, id: &ProxyId, rendered: &Rendered) {
        let all = rendered
            .errors
            .iter()
            .chain(&rendered.notes)
            .chain(&rendered.patch_matches);
        self.errors.set(id, all.cloned().collect());
    }

    /// Returns the problems that `before` does not have, errors first. A problem that only moves to
    /// another field is not new.
    pub(super) fn added_since(&self, before: &Self, zone: &str) -> Vec<ReportedProblem> {
        let [mut old, mut new] = [before, self].map(|version| {
            let listed = version.sources.list(&version.errors).into_iter();
            listed.map(ReportedProblem::from).collect::<Vec<_>>()
        });
        for change in before.statuses.diff(&self.statuses) {
            let (DiffItem::Add(key, status)
            | DiffItem::Update {
                new: (key, status), ..
            }) = change
            else {
                continue;
            };
            new.extend(configuration_problems(key, status));
            let previous = before.statuses.get(key).into_iter();
            old.extend(previous.flat_map(|status| configuration_problems(key, status)));
        }
        let old: BTreeSet<_> = old
            .iter()
            .map(|problem| (&problem.resource, &problem.reason))
            .collect();
        new.retain(|problem| !old.contains(&(&problem.resource, &problem.reason)));
        new.sort_by_key(|problem| !problem.is_error());
        // Only one proxy of each group was rendered, so no proxy is named.
        let added = new
            .into_iter()
            .take(MAX_PROBLEMS)
            .map(|problem| ReportedProblem {
                proxy: String::new(),
                other_proxies: 0,
                ..problem.in_zone(zone)
            });
        added.collect()
    }
}
