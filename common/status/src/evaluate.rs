//! Derives the state of one resource from the evidence.
//!
//! A resource is served only if at least one proxy has acknowledged it and nothing contradicts
//! that. Each contradiction, and each missing confirmation, is a [`Finding`]. The worst one decides.

mod delivery;

use std::cmp::Reverse;

use torii_api_types::gateway_api::reason;
use torii_api_types::status::{
    ControlPlaneRole, PolicyEffect, ProblemCategory, ProblemCode, ReportedProblem, ReportedProxy,
    ReportedZone, ResourceStatus, ResourceZoneStatus, ServedReason, ServedState, Severity,
};
use torii_resource::gateway_api::ParentRef;
use torii_resource::gateway_api::status::{PROGRAMMED, ParentStatus, find};

use crate::evidence::{ProxyHealth, report_error};
use crate::{Evidence, ResourceScope};

/// Maximum number of problems in the status of one resource. A policy can select every proxy.
const MAX_PROBLEMS: usize = 20;

/// A problem, and the state that it gives a resource.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub(crate) state: ServedState,
    pub(crate) reason: ServedReason,
    pub(crate) problem: ReportedProblem,
}

impl Finding {
    /// Decides what a problem means for the resources that it concerns.
    pub(crate) fn new(problem: ReportedProblem) -> Self {
        use ProblemCode as Code;
        use ServedReason as Reason;
        use ServedState::{NotServed, Pending, Served, Unknown};
        let (state, reason) = match (&problem.code, problem.category()) {
            (
                Code::NotAcknowledged
                | Code::BackendUnverified
                | Code::RequestsUnverified
                | Code::ProxyPending
                | Code::ZonePending,
                _,
            ) => (Pending, Reason::Pending),
            // Another sidecar has taken over, but this one may still serve without the resource.
            (Code::ProxyDisconnected | Code::ProxyUnresponsive, _) if !problem.is_error() => {
                (Unknown, Reason::ProxyDisconnected)
            }
            _ if !problem.is_error() => (Served, Reason::Served),
            (Code::ReportInvalid | Code::NotConfirmed, _) => (Unknown, Reason::NoEvidence),
            (Code::ZoneUnavailable, _) => (Unknown, Reason::ZoneUnavailable),
            (Code::RejectedByEnvoy | Code::ConfigurationRejected, _) => {
                (NotServed, Reason::RejectedByEnvoy)
            }
            (Code::NoProxies, _) => (NotServed, Reason::NoProxies),
            (Code::RequestsFailing | Code::ProxyOverloaded, _) => {
                (NotServed, Reason::RequestsFailing)
            }
            (_, ProblemCategory::Endpoints | ProblemCategory::Traffic) => {
                (NotServed, Reason::BackendUnavailable)
            }
            (_, ProblemCategory::Proxy) => (NotServed, Reason::ProxyDisconnected),
            (_, ProblemCategory::ControlPlane) => (NotServed, Reason::ZoneUnavailable),
            (_, ProblemCategory::Configuration | ProblemCategory::NoEffect) => {
                (NotServed, Reason::ConfigurationError)
            }
        };
        Self {
            state,
            reason,
            problem,
        }
    }

    /// Returns a warning that nevertheless keeps a resource from counting as served.
    fn unknown(reason: ServedReason, problem: ReportedProblem) -> Self {
        let problem = ReportedProblem {
            severity: Severity::Warning,
            ..problem
        };
        Self {
            state: ServedState::Unknown,
            reason,
            problem,
        }
    }
}

/// What the evidence says about a resource.
#[derive(Debug)]
pub(crate) struct Evaluation<'a> {
    evidence: &'a Evidence,
    scope: &'a ResourceScope,
    pub(crate) selected: Vec<(&'a ReportedZone, Vec<&'a ReportedProxy>)>,
    pub(crate) findings: Vec<Finding>,
    /// The errors that only this evaluation finds. A status lists them too.
    pub(crate) derived: Vec<ReportedProblem>,
    effect: Option<PolicyEffect>,
}

impl<'a> Evaluation<'a> {
    /// Finds the problems of a resource and of what it depends on. With `parent`, it is a Gateway
    /// API route, and the problems of its other parents are left out.
    pub(crate) fn of_content(
        evidence: &'a Evidence,
        scope: &'a ResourceScope,
        parent: Option<&ParentRef>,
    ) -> Self {
        let mut evaluation = Self {
            evidence,
            scope,
            selected: evidence.selected(scope),
            findings: Vec::new(),
            derived: Vec::new(),
            effect: None,
        };
        evaluation.add_problems(parent);
        if scope.needs_gateway() {
            evaluation.check_has_gateway();
        } else if scope.is_edge() {
            evaluation.check_ancestors();
        } else {
            evaluation.check_effect();
        }
        evaluation
    }

    /// Like [`Self::of_content`], and also checks that its zones and proxies have it.
    pub(crate) fn new(
        evidence: &'a Evidence,
        scope: &'a ResourceScope,
        parent: Option<&ParentRef>,
    ) -> Self {
        let mut evaluation = Self::of_content(evidence, scope, parent);
        let mut findings = Vec::new();
        for (zone, proxies) in &evaluation.selected {
            let problem = evaluation.zone_problem(zone, !proxies.is_empty());
            let hides_proxies =
                problem.is_some() && (!zone.reports_proxies() || report_error(zone).is_some());
            findings.extend(problem.map(Finding::new));
            if !hides_proxies {
                findings.extend(evaluation.proxy_findings(zone, proxies));
            }
        }
        evaluation.findings.extend(findings);
        if evaluation.state() == ServedState::Served && !evaluation.has_confirmation() {
            let problem =
                ReportedProblem::warning(ProblemCode::NoProxies, "it changes no running proxy");
            evaluation.findings.push(Finding::unknown(
                ServedReason::NoProxies,
                problem.about(&scope.key),
            ));
        }
        evaluation
    }

    pub(crate) fn state(&self) -> ServedState {
        worst(self.findings.iter()).0
    }

    /// Returns whether the result can change when a zone or proxy reaches a later revision.
    pub(crate) fn is_waiting(&self) -> bool {
        self.state() == ServedState::Pending
            || self.selected.iter().any(|(zone, proxies)| {
                let is_behind = |proxy: &&ReportedProxy| {
                    proxy.acknowledged < self.scope.revision
                        && matches!(
                            self.evidence.health(proxy),
                            ProxyHealth::Working | ProxyHealth::Retrying
                        )
                };
                zone.reports_proxies()
                    && (!self.is_stored_in(zone) || proxies.iter().any(is_behind))
            })
    }

    /// Turns a resource that has been pending for too long into an unknown one.
    pub(crate) fn expire(&mut self, seconds: u64) {
        let reason = format!(
            "was not confirmed within {seconds} s; `torii describe` shows what it waits for"
        );
        self.derive(
            ReportedProblem::error(ProblemCode::NotConfirmed, reason).about(&self.scope.key),
        );
    }

    pub(crate) fn into_status(mut self) -> ResourceStatus {
        let mut zones = Vec::new();
        for (zone, proxies) in &self.selected {
            let in_zone = |finding: &Finding| finding.problem.zone == zone.name;
            let has_fault = self
                .findings
                .iter()
                .any(|finding| in_zone(finding) && finding.state != ServedState::Served);
            if proxies.is_empty() && !has_fault {
                continue;
            }
            let (state, reason) = worst(
                self.findings
                    .iter()
                    .filter(|finding| in_zone(finding) || finding.problem.zone.is_empty()),
            );
            let acknowledged = proxies
                .iter()
                .filter(|proxy| self.is_acknowledged(zone, proxy));
            zones.push(ResourceZoneStatus {
                zone: zone.name.clone(),
                state,
                reason,
                acknowledged: acknowledged.count().try_into().unwrap_or(u32::MAX),
                expected: proxies.len().try_into().unwrap_or(u32::MAX),
            });
        }
        zones.sort_by_key(|zone| Reverse(zone.state));
        zones.shrink_to_fit();
        let (state, reason) = worst(self.findings.iter());
        self.findings
            .sort_by_key(|finding| Reverse((finding.state, finding.reason)));
        self.findings.truncate(MAX_PROBLEMS);
        // The problems take over this allocation, and the tracker keeps it for each resource.
        self.findings.shrink_to_fit();
        ResourceStatus {
            resource: (*self.scope.key).clone(),
            revision: self.scope.revision,
            state,
            reason,
            acknowledged: zones.iter().map(|zone| zone.acknowledged).sum(),
            expected: zones.iter().map(|zone| zone.expected).sum(),
            effect: self.effect,
            zones,
            problems: self
                .findings
                .into_iter()
                .map(|finding| finding.problem)
                .collect(),
        }
    }

    fn derive(&mut self, problem: ReportedProblem) {
        self.derived.push(problem.clone());
        self.findings.push(Finding::new(problem));
    }

    /// Returns the selected proxies of a zone, or of all zones if `name` is empty.
    fn proxies_in(&self, name: &str) -> impl Iterator<Item = &'a ReportedProxy> {
        self.selected
            .iter()
            .filter(move |(zone, _)| name.is_empty() || zone.name == name)
            .flat_map(|(_, proxies)| proxies.iter().copied())
    }

    fn add_problems(&mut self, parent: Option<&ParentRef>) {
        let evidence = self.evidence;
        let scope = self.scope;
        let mut reported: Vec<_> = evidence.about(&scope.reported_key).collect();
        if scope.key != scope.reported_key {
            reported.extend(evidence.about(&scope.key));
        }
        let direct = reported
            .into_iter()
            .filter(|problem| scope.owns(problem))
            .filter(|problem| parent.is_none_or(|parent| self.concerns_parent(problem, parent)));
        let inherited = evidence.shared().filter(|problem| {
            !problem.involves(&scope.reported_key)
                && !problem.involves(&scope.key)
                && (problem.zone.is_empty() || scope.applies_to(&problem.zone))
                && scope.depends_on(problem, self.proxies_in(&problem.zone))
        });
        // The last report of a disconnected zone says nothing about the present.
        let is_current = |problem: &&ReportedProblem| {
            !evidence
                .zones
                .iter()
                .any(|zone| zone.name == problem.zone && zone.connected != Some(true))
        };
        self.findings = direct
            .chain(inherited)
            .filter(is_current)
            .cloned()
            .map(Finding::new)
            .collect();
    }

    fn concerns_parent(&self, problem: &ReportedProblem, parent: &ParentRef) -> bool {
        if let (Some(other), Some(id)) = (&problem.parent, &self.scope.object) {
            let namespace = &id.name.namespace;
            return other.target(namespace) == parent.target(namespace)
                && (&other.section_name, other.port) == (&parent.section_name, parent.port);
        }
        // Only the first proxy of a problem is known.
        problem.proxy.is_empty()
            || problem.other_proxies > 0
            || self
                .proxies_in(&problem.zone)
                .any(|proxy| proxy.id == problem.proxy)
    }

    fn is_stored_in(&self, zone: &ReportedZone) -> bool {
        zone.has_revision(self.evidence.epoch, self.scope.revision)
    }

    fn is_stored_everywhere(&self) -> bool {
        self.selected
            .iter()
            .all(|(zone, _)| !zone.reports_proxies() || self.is_stored_in(zone))
    }

    /// Reports a gateway or route that no proxy serves.
    fn check_has_gateway(&mut self) {
        let scope = self.scope;
        let reporting = self
            .selected
            .iter()
            .filter(|(zone, _)| zone.reports_proxies());
        let selected: usize = reporting.map(|(_, proxies)| proxies.len()).sum();
        let without_effect: usize = self
            .findings
            .iter()
            .map(|finding| &finding.problem)
            .filter(|problem| {
                problem.code == ProblemCode::NoMatchingListener && scope.object.is_none()
            })
            .filter(|problem| problem.is_about(&scope.reported_key))
            .map(|problem| problem.other_proxies as usize + 1)
            .sum();
        // The conditions of a Gateway API object have the more precise cause.
        let has_cause = scope.object.is_some() && self.state() != ServedState::Served;
        if selected > without_effect || has_cause || !self.is_stored_everywhere() {
            return;
        }
        let problem = scope.unserved(selected);
        let unreported = || {
            self.selected
                .iter()
                .map(|(zone, _)| zone)
                .filter(|zone| !zone.reports_proxies())
        };
        if unreported().any(|zone| zone.connected != Some(true)) {
            // The problem of that zone is the cause.
            return;
        }
        // A Kuma zone or another zone may serve it, or the Gateway of another controller.
        let is_in_zone = self.evidence.role == ControlPlaneRole::Zone;
        if unreported().next().is_some()
            || is_in_zone && (!scope.is_local || scope.object.is_some())
        {
            self.findings
                .push(Finding::unknown(ServedReason::NoProxies, problem));
        } else {
            self.derive(problem);
        }
    }

    /// Adds up what a policy changes. One that changes nothing is not served.
    fn check_effect(&mut self) {
        if !self.scope.is_policy() {
            return;
        }
        let mut total = PolicyEffect::default();
        for (zone, _) in &self.selected {
            if let Some(effect) = zone.policy_effects.get(&*self.scope.reported_key) {
                total.routes = total.routes.saturating_add(effect.routes);
                total.proxies = total.proxies.saturating_add(effect.proxies);
            }
        }
        self.effect = Some(total);
        if total.proxies == 0 && self.is_stored_everywhere() {
            for finding in &mut self.findings {
                if finding.problem.code == ProblemCode::TargetNotFound {
                    finding.state = ServedState::NotServed;
                    finding.reason = ServedReason::TargetNotFound;
                }
            }
        }
    }

    /// An edge policy is not served if each of its targets is missing or has it overridden.
    fn check_ancestors(&mut self) {
        let has_effect = |ancestor: &ParentStatus| {
            let programmed = find(&ancestor.conditions, PROGRAMMED);
            !ancestor.gateway.is_empty()
                && programmed.is_none_or(|condition| condition.reason != reason::OVERRIDDEN)
        };
        let status = self.evidence.object(self.scope);
        if status.is_none_or(|status| status.parents.iter().any(has_effect)) {
            return;
        }
        for finding in &mut self.findings {
            finding.reason = match finding.problem.code {
                ProblemCode::TargetNotFound => ServedReason::TargetNotFound,
                ProblemCode::PolicyNotApplied => ServedReason::ConfigurationError,
                _ => continue,
            };
            finding.state = ServedState::NotServed;
        }
    }

    /// Returns `false` for a policy that changes no proxy.
    pub(crate) fn has_effect(&self) -> bool {
        self.effect.is_none_or(|effect| effect.proxies > 0)
    }

    fn has_confirmation(&self) -> bool {
        self.has_effect()
            && self.selected.iter().any(|(zone, proxies)| {
                proxies
                    .iter()
                    .any(|proxy| self.is_acknowledged(zone, proxy))
            })
    }

    fn is_acknowledged(&self, zone: &ReportedZone, proxy: &ReportedProxy) -> bool {
        let has_revision = proxy.acknowledged >= self.scope.revision;
        self.is_stored_in(zone)
            && match self.evidence.health(proxy) {
                ProxyHealth::Working => has_revision,
                ProxyHealth::Rejecting | ProxyHealth::Retrying => {
                    !self.is_rejected_by(proxy)
                        && !self.findings.iter().any(|finding| {
                            finding.problem.code == ProblemCode::ConfigurationRejected
                        })
                }
                _ => false,
            }
    }

    /// Returns whether the rejections of a proxy count against the resource.
    fn is_rejected_by(&self, proxy: &ReportedProxy) -> bool {
        if self.scope.is_uncertain(proxy) {
            let revision = self.scope.revision;
            return proxy.acknowledged < revision
                && proxy
                    .rejections
                    .iter()
                    .any(|rejection| rejection.revision >= revision);
        }
        self.scope.uses_rejected(proxy)
    }
}

/// Returns why a zone does not take changes, each cause after a colon.
pub(crate) fn sync_errors(zone: &ReportedZone) -> String {
    [&zone.fence_reason, &zone.error]
        .iter()
        .filter(|cause| !cause.is_empty())
        .map(|cause| format!(": {cause}"))
        .collect()
}

fn worst<'a>(findings: impl Iterator<Item = &'a Finding>) -> (ServedState, ServedReason) {
    findings
        .map(|finding| (finding.state, finding.reason))
        .max()
        .unwrap_or((ServedState::Served, ServedReason::Served))
}
