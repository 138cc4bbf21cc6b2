//! Decides whether one write is in effect, for `--wait` and `/torii/propagation/{revision}`.
//!
//! The problems of its resources come from the same evaluation as their states. A change adds two
//! questions: whether every proxy that it reaches has its revision, and which errors it caused.

use std::collections::BTreeSet;

use torii_api_types::status::{
    ProblemCategory, ProblemCode, PropagationStatus, ProxyState, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, ServedReason, ServedState, Severity, ZoneKind,
};
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, ResourceKey, gateway_api};

use crate::evaluate::{Evaluation, Finding};
use crate::{Evidence, ResourceScope};

mod delivery;
mod kuma;
mod reach;

use reach::ConfinedChange;

/// Maximum number of older errors that are repeated as warnings.
const MAX_OLDER_ERRORS: usize = 10;

/// What a write did to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteKind {
    /// It was created or updated.
    Changed,
    /// It was applied as it is stored.
    Unchanged,
    /// It was deleted.
    Deleted,
}

/// Identifies a problem regardless of its proxies and its reason, which can contain a time.
type ProblemId = (Severity, ProblemCode, String, Option<ResourceKey>, String);

fn identify(problem: &ReportedProblem) -> ProblemId {
    (
        problem.severity,
        problem.code.clone(),
        problem.zone.clone(),
        problem.resource.clone(),
        problem.field.clone(),
    )
}

/// The resources of a write, and the problems before it.
#[derive(Debug)]
pub struct Change {
    revision: u64,
    resources: Vec<(ResourceScope, WriteKind)>,
    /// The meshes of the resources. Objects of Gateway API have an empty one.
    meshes: BTreeSet<String>,
    /// `None` if the client does not know them.
    known: Option<BTreeSet<ProblemId>>,
    require_all_zones: bool,
    /// Whether it changed routes and nothing else, so that it cannot affect a backend.
    changes_only_routes: bool,
    /// Whether it is a step of a rotation to a valid mesh CA.
    has_valid_next_ca: bool,
    /// The names of the `Host` backends that its resources refer to.
    hosts: BTreeSet<String>,
}

/// The findings about a change so far.
#[derive(Default)]
struct Verdict<'a> {
    findings: Vec<Finding>,
    /// Zone and id of the proxies that the resources may configure.
    selected: BTreeSet<(&'a str, &'a str)>,
    /// Those of them that must be connected and responsive.
    required: BTreeSet<(&'a str, &'a str)>,
    /// Those of them that must have rejected nothing, not even before the change.
    required_in_sync: BTreeSet<(&'a str, &'a str)>,
    /// The zones that receive a resource.
    zones: BTreeSet<&'a str>,
    /// The disconnected zones with a gateway that a resource configures. They cannot be skipped.
    gateway_zones: BTreeSet<&'a str>,
    /// Whether a resource is anything but a policy that changes no proxy.
    has_effect: bool,
    /// Whether it is a [`ConfinedChange`].
    is_confined: bool,
    served_by: Vec<String>,
    /// Whether a zone or proxy is expected to respond.
    is_waiting: bool,
}

impl Verdict<'_> {
    fn add(&mut self, problem: ReportedProblem) {
        self.findings.push(Finding::new(problem));
    }

    fn warn(&mut self, problem: ReportedProblem) {
        self.add(ReportedProblem {
            severity: Severity::Warning,
            ..problem
        });
    }
}

impl Change {
    /// Describes the write that ended at `revision`. Without resources, every proxy must have that
    /// revision. For the other arguments, see `WaitRequest`.
    pub fn new(
        revision: u64,
        mut resources: Vec<(ResourceScope, WriteKind)>,
        known_problems: Option<&[ReportedProblem]>,
        require_all_zones: bool,
    ) -> Self {
        for (scope, _) in &mut resources {
            scope.revision = revision;
        }
        let mut changed = resources
            .iter()
            .filter(|(_, write)| *write != WriteKind::Unchanged)
            .peekable();
        let changes_only_routes =
            changed.peek().is_some() && changed.all(|(scope, _)| scope.is_route());
        Self {
            changes_only_routes,
            has_valid_next_ca: false,
            hosts: BTreeSet::new(),
            revision,
            meshes: resources
                .iter()
                .map(|(scope, _)| scope.mesh().to_owned())
                .collect(),
            resources,
            known: known_problems.map(|problems| problems.iter().map(identify).collect()),
            require_all_zones,
        }
    }

    /// Sets whether the change is a step of a rotation to a valid mesh CA. The old CA is stored until
    /// the last step, so its expiry must not fail the earlier ones.
    #[must_use]
    pub fn with_valid_next_ca(self, has_valid_next_ca: bool) -> Self {
        Self {
            has_valid_next_ca,
            ..self
        }
    }

    /// Sets the names of the `Host` backends that the change refers to. A `Host` belongs to no namespace.
    #[must_use]
    pub fn with_hosts(self, hosts: BTreeSet<String>) -> Self {
        Self { hosts, ..self }
    }

    /// Judges the change. `derived` are the tracker's problems for the same evidence. The problem of
    /// another resource is ignored unless `may_be_caused` holds for it.
    pub fn evaluate(
        &self,
        evidence: &Evidence,
        derived: &[ReportedProblem],
        may_be_caused: impl Fn(&ReportedProblem) -> bool,
    ) -> PropagationStatus {
        let zones: Vec<_> = evidence
            .zones
            .iter()
            .map(|zone| self.at_revision(evidence, zone))
            .collect();
        let scopes: Vec<_> = self
            .resources
            .iter()
            .map(|(scope, _)| evidence.resolve(scope))
            .collect();
        let mut verdict = Verdict::default();
        // If nothing changed, this is a pipeline that runs again, and that must not make it pass.
        let is_rerun = self.changed().next().is_none();
        for (scope, (_, write)) in scopes.iter().zip(&self.resources) {
            self.add_resource(&mut verdict, evidence, scope, *write, is_rerun);
        }
        let confined = ConfinedChange::of(self, evidence);
        verdict.is_confined = confined.is_some();
        let others = evidence.problems.iter().chain(derived);
        self.add_other_problems(
            &mut verdict,
            others.filter(|problem| may_be_caused(problem)),
            confined.as_ref(),
        );
        for zone in &zones {
            self.add_zone(&mut verdict, evidence, zone);
        }
        let reporting = || {
            zones
                .iter()
                .filter(|zone| zone.reports_proxies())
                .flat_map(|zone| &zone.proxies)
        };
        let only_deletes = !is_rerun
            && self
                .resources
                .iter()
                .all(|(_, write)| *write == WriteKind::Deleted);
        let reaches_kuma = zones
            .iter()
            .any(|zone| self.reaches_kuma_zone(&verdict, evidence, zone));
        let needs_proxy = !only_deletes && !self.replaces_ca() && !reaches_kuma;
        if reporting().next().is_none() && needs_proxy && !verdict.findings.iter().any(blocks) {
            let reason = format!("no proxy serves revision {}", self.revision);
            verdict.add(ReportedProblem::error(ProblemCode::NoProxies, reason));
        }

        if !verdict.has_effect && !self.resources.is_empty() {
            verdict.served_by.clear();
        }
        let blocking = || verdict.findings.iter().filter(|finding| blocks(finding));
        let state = blocking()
            .map(|finding| finding.state)
            .max()
            .unwrap_or(ServedState::Served);
        let done = state == ServedState::Served;
        let lacks_target = verdict
            .findings
            .iter()
            .any(|finding| finding.reason == ServedReason::TargetNotFound);
        let state = if done && lacks_target {
            ServedState::NotServed
        } else {
            state
        };
        let settled = !verdict.is_waiting && (done || !blocking().all(may_recover));
        let mut seen = BTreeSet::new();
        let mut problems: Vec<_> = verdict
            .findings
            .into_iter()
            .map(|finding| ReportedProblem {
                severity: if blocks(&finding) {
                    Severity::Error
                } else {
                    Severity::Warning
                },
                ..finding.problem
            })
            .collect();
        problems.sort_by_key(|problem| !problem.is_error());
        problems.retain(|problem| seen.insert(problem.to_string()));
        PropagationStatus {
            revision: self.revision,
            epoch: evidence.epoch,
            state,
            done,
            settled,
            rejected: reporting().any(|proxy| proxy.state == ProxyState::Rejected),
            problems,
            served_by: verdict.served_by,
            zones,
        }
    }

    /// Returns the resources that were created, updated or deleted.
    fn changed(&self) -> impl Iterator<Item = &(ResourceScope, WriteKind)> {
        self.resources
            .iter()
            .filter(|(_, write)| *write != WriteKind::Unchanged)
    }

    /// Returns whether it changes a mesh's CA. A zone that misses that cannot reach the others.
    fn replaces_ca(&self) -> bool {
        self.changed().any(|(scope, _)| scope.is_mesh_ca())
    }

    fn is_known(&self, problem: &ReportedProblem) -> bool {
        self.known
            .as_ref()
            .is_some_and(|known| known.contains(&identify(problem)))
    }

    /// Sets the state of each proxy relative to the change instead of the latest revision.
    fn at_revision(&self, evidence: &Evidence, zone: &ReportedZone) -> ReportedZone {
        let mut zone = zone.clone();
        let is_stored = zone.has_revision(evidence.epoch, self.revision);
        for proxy in &mut zone.proxies {
            proxy.state = match proxy.state {
                unchanged @ (ProxyState::Unknown | ProxyState::Disconnected) => unchanged,
                _ if is_stored
                    && proxy.acknowledged >= self.revision
                    && !proxy.is_unresponsive() =>
                {
                    ProxyState::Acknowledged
                }
                ProxyState::Rejected if is_stored => ProxyState::Rejected,
                _ => ProxyState::Pending,
            };
        }
        zone
    }

    fn add_resource<'a>(
        &self,
        verdict: &mut Verdict<'a>,
        evidence: &'a Evidence,
        scope: &'a ResourceScope,
        write: WriteKind,
        is_rerun: bool,
    ) {
        if write != WriteKind::Unchanged || is_rerun {
            verdict
                .gateway_zones
                .extend(evidence.zones_with_lost_gateway(scope, write == WriteKind::Deleted));
        }
        let mut select = |zone: &'a ReportedZone, proxy: &'a ReportedProxy| {
            // Otherwise one lost sidecar would fail every pipeline that applies its whole mesh.
            if write == WriteKind::Unchanged && proxy.r#type == ReportedProxyType::Sidecar {
                return;
            }
            let id = (zone.name.as_str(), proxy.id.as_str());
            verdict.selected.insert(id);
            if !scope.is_uncertain(proxy)
                && (write != WriteKind::Unchanged || !self.changes_only_routes)
            {
                verdict.required.insert(id);
                // A deleted object has no conditions that could report a rejection.
                if scope.uses_rejected(proxy)
                    || write == WriteKind::Deleted
                        && scope.has_own_rejections()
                        && !crate::scope::rejects_only_logs(proxy)
                {
                    verdict.required_in_sync.insert(id);
                }
            }
        };
        if write == WriteKind::Deleted {
            verdict.has_effect = true;
            for zone in &evidence.zones {
                for proxy in zone
                    .proxies
                    .iter()
                    .filter(|proxy| scope.selected(&zone.name, proxy))
                {
                    select(zone, proxy);
                }
            }
            verdict.zones.extend(
                evidence
                    .selected(scope)
                    .into_iter()
                    .map(|(zone, _)| zone.name.as_str()),
            );
            return;
        }
        let evaluation = Evaluation::of_content(evidence, scope, None);
        let mut has_proxy = false;
        verdict.has_effect |= evaluation.has_effect();
        for (zone, proxies) in evaluation
            .selected
            .iter()
            .filter(|(zone, _)| zone.reports_proxies())
        {
            has_proxy |= !proxies.is_empty();
            for proxy in proxies {
                select(zone, proxy);
            }
        }
        for (zone, proxies) in &evaluation.selected {
            if evidence.object(scope).is_none()
                || !scope.needs_gateway() && !scope.is_edge()
                || !proxies.is_empty()
                || evaluation.may_be_served_in(zone)
            {
                verdict.zones.insert(&zone.name);
            }
        }
        let mut findings = evaluation.findings;
        // Skipping a zone must not let a route pass that no other zone serves.
        let has_kuma_zone = evidence.is_sent_to_kuma(scope)
            && evidence
                .zones
                .iter()
                .any(|zone| zone.kind == ZoneKind::Kuma);
        let is_stored = evidence.zones.iter().all(|zone| {
            !zone.reports_proxies() || zone.has_revision(evidence.epoch, self.revision)
        });
        if scope.needs_gateway()
            && is_stored
            && !has_proxy
            && !has_kuma_zone
            && !findings.iter().any(blocks)
        {
            let mut finding = Finding::new(scope.unserved(0));
            if evidence
                .zones
                .iter()
                .any(|zone| zone.connected != Some(true))
            {
                finding.state = ServedState::Unknown;
                "no proxy of a connected zone serves it".clone_into(&mut finding.problem.reason);
            }
            findings.push(finding);
        }
        for finding in findings {
            let is_being_replaced = self.has_valid_next_ca
                && scope.is_mesh_ca()
                && finding.problem.code == ProblemCode::CredentialInvalid;
            if is_being_replaced
                || write == WriteKind::Unchanged && !is_rerun && self.is_known(&finding.problem)
            {
                verdict.warn(finding.problem);
            } else if finding.problem.code == ProblemCode::DiffersInKumaZone
                && (write == WriteKind::Changed || is_rerun)
            {
                // It is only a warning in the status, because imported resources have always run so.
                verdict.add(ReportedProblem {
                    severity: Severity::Error,
                    ..finding.problem
                });
            } else {
                verdict.findings.push(finding);
            }
        }
    }

    /// Adds the problems that the change caused in other resources, and older errors as warnings.
    fn add_other_problems<'a>(
        &self,
        verdict: &mut Verdict<'_>,
        problems: impl Iterator<Item = &'a ReportedProblem>,
        confined: Option<&ConfinedChange<'_>>,
    ) {
        // A user who deletes a gateway, route or mesh expects what depended on it to be unserved.
        let removes_traffic = self.changed().any(|(scope, write)| {
            *write == WriteKind::Deleted
                && (scope.needs_gateway() || scope.key.kind.as_str() == Mesh::DESCRIPTOR.name)
        });
        // A user who writes a gateway together with its routes may be replacing the earlier routes.
        let scopes = || self.resources.iter().map(|(scope, _)| scope);
        let replaces_routes =
            scopes().any(ResourceScope::is_route) && scopes().any(ResourceScope::is_gateway);
        let is_rerun = self.changed().next().is_none();
        let changes_backends = !is_rerun && !self.changes_only_routes;
        let mut older = 0;
        for problem in problems {
            let is_on_proxy = verdict
                .selected
                .contains(&(problem.zone.as_str(), problem.proxy.as_str()));
            let is_api = problem
                .resource
                .as_ref()
                .is_some_and(|key| gateway_api::is_kind(key.kind.as_str()));
            let is_near = self.meshes.contains(problem.mesh())
                || is_api && (is_on_proxy || problem.proxy.is_empty());
            let category = problem.category();
            // `add_zone` judges these at the revision of the change.
            if !is_near
                || matches!(
                    category,
                    ProblemCategory::Proxy | ProblemCategory::ControlPlane
                )
                || problem.code == ProblemCode::NotAcknowledged
            {
                continue;
            }
            let is_caused = match category {
                _ if confined.is_some_and(|change| !change.reaches(problem)) => false,
                _ if problem.code == ProblemCode::BackendUnverified => changes_backends,
                _ if is_rerun || self.known.is_none() || self.is_known(problem) => false,
                // The counters are from before the change.
                ProblemCategory::Traffic => false,
                ProblemCategory::Endpoints => changes_backends,
                // Nothing says whether somebody wrote a zone's own object at the same time.
                _ => !problem.local || changes_backends,
            };
            if !is_caused {
                if problem.is_error()
                    && (is_on_proxy || problem.proxy.is_empty())
                    && older < MAX_OLDER_ERRORS
                {
                    older += 1;
                    verdict.warn(problem.clone());
                }
            } else if removes_traffic && category != ProblemCategory::Endpoints
                || category == ProblemCategory::NoEffect && replaces_routes
            {
                verdict.warn(problem.clone());
            } else {
                verdict.add(problem.clone());
            }
        }
    }
}

/// Returns whether a finding keeps a change from succeeding. A policy that has no target yet does
/// not: it is often applied before the service that it protects.
fn blocks(finding: &Finding) -> bool {
    finding.problem.is_error() || finding.state == ServedState::Pending
}

/// Returns whether a finding would end if a backend or gateway started.
fn may_recover(finding: &Finding) -> bool {
    use ProblemCategory::{Endpoints, NoEffect, Traffic};
    matches!(finding.problem.category(), NoEffect | Endpoints | Traffic)
}
