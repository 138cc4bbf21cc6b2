//! The conditions of the zone's Gateway API objects, and the problems in them.

use std::sync::Arc;

use imbl::OrdMap;

use torii_api_types::gateway_api::{
    ApiObjectId, GatewayInZone, StatusMap, changed_entries, object_problems,
};
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_status_proto::status::v1::{Problem, Severity};

use crate::problem::problem;

/// See the module documentation. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObjectStatuses {
    pub(crate) statuses: StatusMap,
    problems: OrdMap<ApiObjectId, Arc<[ReportedProblem]>>,
}

impl ObjectStatuses {
    /// Replaces the statuses, in time proportional to their changes.
    pub(super) fn update(&mut self, statuses: StatusMap) {
        for (id, status) in changed_entries(&self.statuses, &statuses) {
            let problems = status.map(|status| object_problems("", id, status));
            match problems.filter(|problems| !problems.is_empty()) {
                Some(problems) => self.problems.insert(id.clone(), problems.into()),
                None => self.problems.remove(id),
            };
        }
        self.statuses = statuses;
    }

    /// Returns the problems of all objects, without a zone.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &ReportedProblem> {
        self.problems.values().flat_map(|problems| problems.iter())
    }

    /// Returns the errors of the objects that were written in the zone, for its report. The global
    /// control plane gets the conditions of only its own objects.
    pub(crate) fn local_errors(&self) -> impl Iterator<Item = Problem> {
        self.problems
            .iter()
            .filter(|(id, _)| !id.global)
            .flat_map(|(id, problems)| {
                problems
                    .iter()
                    // The routes of a Gateway that has no proxy would all repeat its problem.
                    .filter(move |found| {
                        found.is_error() && !(id.is_route() && found.code == ProblemCode::NoProxies)
                    })
                    .map(move |found| {
                        problem(
                            found.code.clone(),
                            &id.key(),
                            Severity::Error,
                            &found.field,
                            &found.reason,
                        )
                    })
            })
    }

    /// Returns the state of each Gateway.
    pub(crate) fn gateways(&self, zone: &str) -> Vec<GatewayInZone> {
        self.statuses
            .iter()
            .skip_while(|(id, _)| &*id.kind < "Gateway")
            .take_while(|(id, _)| &*id.kind == "Gateway")
            .map(|(id, status)| GatewayInZone::new(&id.name, zone, status))
            .collect()
    }
}
