//! Remembers which MeshGateways and routes no gateway serves. Finding them decodes every route, and
//! each open page of the console asks for the status every few seconds.

use std::sync::{Mutex, PoisonError};

use torii_api::admin::problems::gateway_resources;
use torii_api_types::status::{ReportedProblem, ReportedZone, ResourceScope};
use torii_store::View;

/// An epoch and a revision.
type Position = (u64, u64);
/// The position of the store, the position that every zone has stored, and the gateways.
type Inputs = (Position, Option<Position>, Vec<ReportedZone>);

/// The last result, and what it depends on.
#[derive(Debug, Default)]
pub(crate) struct UnservedCache(Mutex<Option<(Inputs, Vec<ReportedProblem>)>>);

impl UnservedCache {
    /// Returns a problem for each resource that none of `gateways` serves, although every zone has
    /// stored it.
    pub(crate) fn problems(
        &self,
        view: &View,
        stored_everywhere: Option<Position>,
        gateways: Vec<ReportedZone>,
    ) -> Vec<ReportedProblem> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let position = (view.epoch(), view.revision().0);
        let inputs = (position, stored_everywhere, gateways);
        if let Some((_, problems)) = lock().as_ref().filter(|(known, _)| *known == inputs) {
            return problems.clone();
        }
        // A resource that a zone has yet to store is not late.
        let declared = gateway_resources(view).filter(|resource| {
            let written = (view.epoch(), resource.modified.revision.0);
            stored_everywhere.is_none_or(|stored| written <= stored)
        });
        let unserved =
            declared.filter_map(|resource| ResourceScope::new(resource).unserved(&inputs.2));
        let problems = Vec::from_iter(unserved);
        *lock() = Some((inputs, problems.clone()));
        problems
    }
}
