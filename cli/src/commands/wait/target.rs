//! Decides which proxies and problems count for a change, and whether it is in effect.

use std::collections::BTreeSet;

use torii_api_types::status::{
    ProblemCategory, ProblemCode, PropagationStatus, ProxyState, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, ResourceScope, Severity, Status, ZoneKind, proxy_problems,
};
use torii_client::DocumentOutcome;
use torii_resource::duration::DurationArg;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Outcome, ResourceKey};

use super::Baseline;
use crate::output::status::proxy_state;

/// What a command did to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteKind {
    Changed,
    /// Judged as well, so that running a failed pipeline again does not make it pass.
    Unchanged,
    Deleted,
}

/// The resources of a change, and the status before it.
#[derive(Debug)]
pub(in crate::commands) struct WaitTarget {
    resources: Vec<(ResourceScope, WriteKind)>,
    before: Status,
    /// Zone and id of the proxies that were not in sync before.
    out_of_sync: BTreeSet<(String, String)>,
}

/// The evaluation of a change.
#[derive(Debug, Default)]
pub(super) struct WaitOutcome {
    /// `ZONE MESH/NAME` of each selected proxy that serves the revision.
    pub(super) served: Vec<String>,
    pub(super) warnings: Vec<ReportedProblem>,
    /// Empty on success.
    pub(super) errors: Vec<ReportedProblem>,
}

impl WaitTarget {
    /// Creates the target of a batch whose documents had these outcomes.
    pub(in crate::commands) fn new(
        baseline: Baseline,
        scopes: impl IntoIterator<Item = ResourceScope>,
        outcomes: &[DocumentOutcome],
    ) -> Self {
        let keys_with = |wanted: Outcome| -> BTreeSet<ResourceKey> {
            let matching = outcomes.iter().filter(|item| item.outcome == wanted);
            matching
                .map(|item| ResourceKey::new(item.kind.as_str(), &item.mesh, &item.name))
                .collect()
        };
        let (unchanged, deleted) = (keys_with(Outcome::Unchanged), keys_with(Outcome::Deleted));
        let resources = scopes.into_iter().map(|scope| match scope.key() {
            key if unchanged.contains(key) => (scope, WriteKind::Unchanged),
            key if deleted.contains(key) => (scope, WriteKind::Deleted),
            _ => (scope, WriteKind::Changed),
        });
        Self::with_resources(baseline, resources.collect())
    }

    /// Creates the target of a deletion.
    pub(in crate::commands) fn deletion(baseline: Baseline, scopes: Vec<ResourceScope>) -> Self {
        let resources = scopes.into_iter().map(|scope| (scope, WriteKind::Deleted));
        Self::with_resources(baseline, resources.collect())
    }

    fn with_resources(
        Baseline(before): Baseline,
        resources: Vec<(ResourceScope, WriteKind)>,
    ) -> Self {
        let out_of_sync = before.zones.iter().flat_map(|zone| {
            let proxies = zone.proxies.iter();
            // A proxy that is only pending may be about to get this change too.
            proxies
                .filter(|proxy| proxy.state == ProxyState::Rejected || proxy.is_unresponsive())
                .map(|proxy| (zone.name.clone(), proxy.id.clone()))
        });
        Self {
            resources,
            out_of_sync: out_of_sync.collect(),
            before,
        }
    }

    fn is_in_mesh(&self, mesh: &str) -> bool {
        self.resources.iter().any(|(scope, _)| scope.mesh() == mesh)
    }

    fn selects(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        self.resources.iter().any(|(scope, write)| {
            // Otherwise one lost sidecar would fail every pipeline that applies its whole mesh.
            let counts =
                *write != WriteKind::Unchanged || proxy.r#type != ReportedProxyType::Sidecar;
            counts && scope.selects(zone, proxy)
        })
    }

    /// Returns whether the proxy must have the revision: a resource selects it, or it was in sync
    /// and has received an update since.
    fn affects(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        let got_update = matches!(proxy.state, ProxyState::Pending | ProxyState::Rejected)
            && (proxy.mesh().is_empty() || self.is_in_mesh(proxy.mesh()))
            && !self
                .out_of_sync
                .contains(&(zone.to_owned(), proxy.id.clone()));
        got_update || self.selects(zone, proxy) || self.was_gateway_of_deleted(zone, proxy)
    }

    fn was_gateway_of_deleted(&self, zone: &str, proxy: &ReportedProxy) -> bool {
        self.resources
            .iter()
            .filter(|(scope, write)| *write == WriteKind::Deleted && scope.needs_gateway())
            .flat_map(|(scope, _)| scope.proxies(&self.before.zones))
            .any(|(before_zone, before)| before_zone == zone && before.id == proxy.id)
    }

    /// Returns whether further updates cannot change the outcome. `now` is in milliseconds since the
    /// Unix epoch.
    pub(super) fn is_settled(&self, propagation: &PropagationStatus, now: u64) -> bool {
        let zones = || {
            propagation
                .zones
                .iter()
                .filter(|zone| zone.reports_proxies())
        };
        let is_settled = |zone: &ReportedZone, proxy: &ReportedProxy| {
            // A change can reach other meshes through cross-mesh gateways, so wait for every proxy
            // that makes progress.
            let is_stuck = proxy.state != ProxyState::Pending || proxy.is_unresponsive();
            proxy.final_at().is_some_and(|at| at <= now)
                || is_stuck && !self.affects(&zone.name, proxy)
        };
        zones().any(|zone| !zone.proxies.is_empty())
            && zones().all(|zone| {
                zone.has_revision(propagation.epoch, propagation.revision)
                    && zone.proxies.iter().all(|proxy| is_settled(zone, proxy))
            })
    }

    /// Judges the change. `status` must be at least as new as `propagation`.
    pub(super) fn evaluate(
        &self,
        propagation: &PropagationStatus,
        status: &Status,
        timeout: DurationArg,
    ) -> WaitOutcome {
        let mut outcome = WaitOutcome::default();
        for zone in &propagation.zones {
            outcome.extend(self.zone_problem(zone, propagation, timeout));
            for proxy in zone.proxies.iter().filter(|_| zone.reports_proxies()) {
                if proxy.state != ProxyState::Acknowledged {
                    let is_affected = self.affects(&zone.name, proxy);
                    outcome.extend(
                        is_affected
                            .then(|| missing(&zone.name, proxy, timeout))
                            .into_iter()
                            .flatten(),
                    );
                } else if proxy.is_serving() && self.selects(&zone.name, proxy) {
                    outcome.served.push(format!("{} {}", zone.name, proxy.id));
                }
            }
        }
        let zones = &propagation.zones;
        let is_known = zones
            .iter()
            .any(|zone| zone.reports_proxies() && !zone.proxies.is_empty());
        let has_kuma_zone = zones.iter().any(|zone| zone.kind == ZoneKind::Kuma);
        let unserved = self.written().filter_map(|scope| scope.unserved(zones));
        outcome.extend(unserved.map(|problem| {
            if is_known && has_kuma_zone {
                // A gateway of that zone may serve it.
                as_warning(problem)
            } else {
                problem
            }
        }));
        outcome.extend(self.status_problems(status));
        // No zone reports a problem if all zones of a Gateway are disconnected.
        if outcome.errors.is_empty() {
            let unserved = self.written().filter(|scope| {
                let is_route = scope.key().kind.as_str().ends_with("Route");
                scope.is_gateway_api()
                    && (is_route || is_api_parent(scope))
                    && scope.proxies(zones).next().is_none()
            });
            outcome.extend(unserved.map(|scope| ReportedProblem {
                severity: Severity::Error,
                code: ProblemCode::NoProxies,
                resource: Some(scope.key().clone()),
                reason: "no proxy of a connected zone serves it".to_owned(),
                ..ReportedProblem::default()
            }));
        }
        if !is_known && outcome.errors.is_empty() && self.written().next().is_some() {
            outcome.errors.push(ReportedProblem {
                severity: Severity::Error,
                code: ProblemCode::NoProxies,
                reason: format!("no proxy serves revision {}", propagation.revision),
                ..ReportedProblem::default()
            });
        }
        outcome
    }

    fn written(&self) -> impl Iterator<Item = &ResourceScope> {
        self.resources
            .iter()
            .filter_map(|(scope, write)| (*write != WriteKind::Deleted).then_some(scope))
    }

    /// Returns the problems that concern a written resource, even if they are older than the change,
    /// and those that the change caused in other resources.
    fn status_problems<'a>(
        &'a self,
        status: &'a Status,
    ) -> impl Iterator<Item = ReportedProblem> + 'a {
        let existing: BTreeSet<_> = self.before.problems.iter().map(identity).collect();
        // Whoever deletes a gateway, route or mesh expects what depended on it to be unserved.
        let removes_traffic = self.resources.iter().any(|(scope, write)| {
            *write == WriteKind::Deleted
                && (scope.needs_gateway()
                    || is_api_parent(scope)
                    || scope.key().kind.as_str() == Mesh::DESCRIPTOR.name)
        });
        // Whoever writes a gateway together with its routes may be replacing the earlier routes.
        let replaces_routes = self.written().any(ResourceScope::is_gateway_route);
        status.problems.iter().filter_map(move |problem| {
            let is_new = !existing.contains(&identity(problem));
            let mut written = self.written();
            let is_own = written.any(|scope| scope.is_affected_by(problem, &status.zones));
            let is_caused = is_new && self.is_in_mesh(problem.mesh());
            let is_own_api = is_own
                && self
                    .written()
                    .any(|scope| scope.is_gateway_api() && scope.is_affected_by(problem, &[]));
            match problem.category() {
                _ if problem.code == ProblemCode::NotAcknowledged => {
                    is_own_api.then(|| ReportedProblem {
                        severity: Severity::Error,
                        ..problem.clone()
                    })
                }
                ProblemCategory::NoEffect if is_own_api => Some(problem.clone()),
                // `evaluate` judges these at the requested revision.
                ProblemCategory::Proxy | ProblemCategory::ControlPlane => None,
                ProblemCategory::NoEffect if is_own && problem.is_error() => None,
                _ if is_own => Some(problem.clone()),
                // The counters are from before the change.
                ProblemCategory::Traffic => None,
                ProblemCategory::NoEffect if is_caused && replaces_routes => {
                    Some(as_warning(problem.clone()))
                }
                _ if is_caused && removes_traffic => Some(as_warning(problem.clone())),
                _ => is_caused.then(|| problem.clone()),
            }
        })
    }

    fn zone_problem(
        &self,
        zone: &ReportedZone,
        propagation: &PropagationStatus,
        timeout: DurationArg,
    ) -> Option<ReportedProblem> {
        let mut before = self.before.zones.iter();
        let was_connected =
            before.any(|before| before.name == zone.name && before.connected == Some(true));
        let (severity, reason) = if zone.connected != Some(true) && was_connected {
            (Severity::Error, "disconnected during the wait".to_owned())
        } else if zone.connected != Some(true) {
            (Severity::Warning, "is not connected; skipped".to_owned())
        } else if !zone.reports_proxies() && !zone.fence_reason.is_empty() {
            (Severity::Error, format!("fenced: {}", zone.fence_reason))
        } else if !zone.reports_proxies() {
            let reason = "is a Kuma zone and does not report gateway status; skipped";
            (Severity::Warning, reason.to_owned())
        } else if !zone.has_revision(propagation.epoch, propagation.revision) {
            let causes = [&zone.fence_reason, &zone.error];
            let causes = causes.iter().filter(|cause| !cause.is_empty());
            let causes: String = causes.map(|cause| format!(": {cause}")).collect();
            let reason = format!("is at revision {} after {timeout}{causes}", zone.revision);
            (Severity::Error, reason)
        } else {
            return None;
        };
        Some(ReportedProblem {
            severity,
            code: ProblemCode::ZoneUnavailable,
            zone: zone.name.clone(),
            reason,
            ..ReportedProblem::default()
        })
    }
}

/// Returns whether routes of Gateway API attach to the resource.
fn is_api_parent(scope: &ResourceScope) -> bool {
    ["Gateway", "ListenerSet"].contains(&scope.key().kind.as_str())
}

/// Identifies a problem regardless of its proxies and its reason, which can contain a time.
fn identity(problem: &ReportedProblem) -> (Severity, &str, &Option<ResourceKey>, &str) {
    (
        problem.severity,
        &problem.zone,
        &problem.resource,
        &problem.field,
    )
}

fn as_warning(problem: ReportedProblem) -> ReportedProblem {
    ReportedProblem {
        severity: Severity::Warning,
        ..problem
    }
}

/// Explains why a proxy does not have the revision. The result includes an error.
fn missing(zone: &str, proxy: &ReportedProxy, timeout: DurationArg) -> Vec<ReportedProblem> {
    let mut problems = proxy_problems(zone, proxy, false);
    if !problems.iter().any(ReportedProblem::is_error) {
        problems.push(ReportedProblem {
            severity: Severity::Error,
            code: ProblemCode::ProxyPending,
            zone: zone.to_owned(),
            proxy: proxy.id.clone(),
            reason: format!(
                "is {} after {timeout} (sent {}, acknowledged {})",
                proxy_state(proxy.state).0,
                proxy.sent,
                proxy.acknowledged
            ),
            ..ReportedProblem::default()
        });
    }
    problems
}

impl WaitOutcome {
    /// Returns the outcome of a change whose status could not be read.
    pub(super) fn unknown(revision: u64, cause: &str) -> Self {
        let error = ReportedProblem {
            severity: Severity::Error,
            code: ProblemCode::StatusUnavailable,
            reason: format!("revision {revision} was stored, but its status is unknown: {cause}"),
            ..ReportedProblem::default()
        };
        Self {
            errors: vec![error],
            ..Self::default()
        }
    }

    /// Returns whether it has errors that would all end if a backend or gateway started.
    pub(super) fn may_recover(&self) -> bool {
        use ProblemCategory::{Endpoints, NoEffect, Traffic};
        let mut errors = self.errors.iter();
        errors.len() > 0
            && errors.all(|error| matches!(error.category(), NoEffect | Endpoints | Traffic))
    }

    fn extend(&mut self, problems: impl IntoIterator<Item = ReportedProblem>) {
        for problem in problems {
            match problem.severity {
                Severity::Error => self.errors.push(problem),
                Severity::Warning => self.warnings.push(problem),
            }
        }
    }
}
