//! Caches the warnings that would otherwise need a pass over all routes for each change.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use torii_index::GatewayGroupView;
use torii_ir::{Diagnostic, Diagnostics};
use torii_resource::gateway_warnings;

use crate::diagnostics::CachedDiagnostics;
use crate::gateway::listener_routes::RouteVersions;
use crate::kuma::ineffective;

/// The warnings about routes that have no effect, or not the expected one.
#[derive(Clone, Debug, Default)]
pub(super) struct RouteWarnings {
    /// By route name.
    unmatched: CachedDiagnostics<Arc<str>>,
    combinations: Vec<Diagnostic>,
}

impl RouteWarnings {
    /// Updates the warnings for `view`. `changes` has the routes of all listeners that changed
    /// since `previous`.
    pub(super) fn update(
        &mut self,
        previous: Option<&GatewayGroupView>,
        view: &GatewayGroupView,
        changes: &[(Arc<str>, RouteVersions)],
    ) {
        let previous = previous.filter(|previous| {
            previous.listeners.len() == view.listeners.len() && previous.gateway == view.gateway
        });
        let mut names: BTreeSet<&Arc<str>> = changes.iter().map(|(name, _)| name).collect();
        if let Some(previous) = previous {
            for (before, after) in previous.listeners.iter().zip(&view.listeners) {
                let before = &before.mismatched_routes;
                let after = &after.mismatched_routes;
                names.extend(before.diff(after).map(|change| match change {
                    DiffItem::Add(name, _) | DiffItem::Remove(name, _) => name,
                    DiffItem::Update { new: (name, _), .. } => name,
                }));
            }
        } else {
            self.unmatched.clear();
            for listener in &view.listeners {
                names.extend(listener.routes.iter().map(|route| &route.name));
                names.extend(listener.mismatched_routes.keys());
            }
        }
        for name in names {
            let mut found = Diagnostics::default();
            ineffective::report_route(view, name, &mut found);
            self.unmatched.set(name.clone(), found);
        }
        let has_same_policies =
            previous.is_some_and(|previous| previous.has_same_permissions(view));
        let matters = |(old, new): &RouteVersions| {
            let [old, new] = [old, new].map(|route| route.as_ref()?.conf.as_ref());
            let versions = old.zip(new);
            versions.is_none_or(|(old, new)| gateway_warnings::depend_on_change(old, new))
        };
        if !has_same_policies || changes.iter().any(|(_, versions)| matters(versions)) {
            let mut found = Diagnostics::default();
            ineffective::report_combinations(view, &mut found);
            (_, self.combinations) = found.finish();
        }
    }

    /// Copies the warnings into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        self.unmatched.report(report);
        report.extend_notes(&self.combinations);
    }
}
