//! Finds what keeps a zone or a proxy from serving a resource.

use torii_api_types::gateway_api::reason;
use torii_api_types::status::{
    ProblemCode, ProxyState, ReportedProblem, ReportedProxy, ReportedProxyType, ReportedZone,
    ServedState, ZoneKind,
};

use super::{Evaluation, Finding, sync_errors};
use crate::evidence::{ProxyHealth, report_error};

impl Evaluation<'_> {
    /// Returns why a zone does not confirm the resource.
    pub(super) fn zone_problem(
        &self,
        zone: &ReportedZone,
        has_proxies: bool,
    ) -> Option<ReportedProblem> {
        let problem = if zone.kind == ZoneKind::Kuma {
            return None;
        } else if !zone.reports_proxies() {
            if !has_proxies && !self.may_be_served_in(zone) {
                return None;
            } else if self.evidence.is_reconnecting(zone) {
                ReportedProblem::warning(ProblemCode::ZonePending, "is reconnecting")
            } else {
                ReportedProblem::error(
                    ProblemCode::ZoneUnavailable,
                    "does not report; the state of its proxies is unknown",
                )
            }
        } else if let Some(problem) = report_error(zone) {
            return (has_proxies || self.may_be_served_in(zone)).then_some(problem);
        } else if self.is_stored_in(zone) {
            return None;
        } else if zone.fence_reason.is_empty() && zone.error.is_empty() {
            let reason = format!("has yet to store revision {}", self.scope.revision);
            ReportedProblem::warning(ProblemCode::ZonePending, reason)
        } else if has_proxies || self.proxies_in("").next().is_none() {
            let reason = format!(
                "does not store revision {}{}",
                self.scope.revision,
                sync_errors(zone)
            );
            ReportedProblem::error(ProblemCode::ZoneNotSyncing, reason)
        } else {
            return None;
        };
        Some(problem.in_zone(&zone.name))
    }

    /// Returns whether a zone that does not report might serve the resource, although its last
    /// report has no such proxy.
    pub(crate) fn may_be_served_in(&self, zone: &ReportedZone) -> bool {
        let Some(status) = self.evidence.object(self.scope) else {
            return zone.revision == 0 || self.proxies_in("").next().is_none();
        };
        let of_parents = status.parents.iter().flat_map(|parent| &parent.conditions);
        of_parents
            .chain(&status.conditions)
            .any(|condition| condition.reason == reason::ZONE_UNAVAILABLE)
    }

    /// Returns why the selected proxies of a reporting zone do not confirm the resource.
    pub(super) fn proxy_findings(
        &self,
        zone: &ReportedZone,
        proxies: &[&ReportedProxy],
    ) -> Vec<Finding> {
        let evidence = self.evidence;
        let scope = self.scope;
        let mut problems = Vec::new();
        let mut pending = Vec::new();
        let mut findings = Vec::new();
        for proxy in proxies {
            let reported = evidence
                .of_proxy(&zone.name, proxy)
                .cloned()
                .map(|mut problem| {
                    // The owner of a namespace reads this in a Kubernetes condition.
                    if scope.is_foreign_to(proxy)
                        && proxy.r#type != ReportedProxyType::BuiltinGateway
                    {
                        problem.reason =
                            format!("{} in a proxy of another namespace", problem.code);
                        (problem.resource, problem.proxy) = (None, String::new());
                    } else if scope.is_foreign_to(proxy)
                        && problem.code == ProblemCode::RejectedByEnvoy
                    {
                        "Envoy rejected its configuration; the Gateway's owner sees why"
                            .clone_into(&mut problem.reason);
                    }
                    problem
                });
            let works = |other: &&ReportedProxy| evidence.health(other) == ProxyHealth::Working;
            let works_like_it =
                |other: &&ReportedProxy| other.services == proxy.services && works(other);
            // A rolling update must not change the state of thousands of routes.
            let has_replica = || {
                if scope.needs_gateway() {
                    proxies.iter().any(works_like_it)
                } else {
                    proxies.iter().any(works)
                }
            };
            // It may be serving behind a partition. After an election, the zone does not know what it has.
            let may_lack_it = proxy.r#type == ReportedProxyType::BuiltinGateway
                && proxy.state == ProxyState::Disconnected
                && proxy.acknowledged < scope.revision;
            match evidence.health(proxy) {
                ProxyHealth::Starting | ProxyHealth::JustDisconnected
                    if may_lack_it && has_replica() =>
                {
                    pending.push(proxy)
                }
                ProxyHealth::Starting | ProxyHealth::JustDisconnected if has_replica() => {}
                // Behind a partition it serves on, and only a version that it lacks is known to be missing.
                ProxyHealth::Disconnected
                    if proxy.r#type == ReportedProxyType::BuiltinGateway
                        && !(1..scope.revision).contains(&proxy.acknowledged)
                        && proxies.iter().any(works_like_it) =>
                {
                    for problem in reported.filter(ReportedProblem::is_error) {
                        let mut finding = Finding::new(problem);
                        if finding.problem.code == ProblemCode::ProxyDisconnected {
                            finding.state = ServedState::Unknown;
                        }
                        findings.push(finding);
                    }
                }
                ProxyHealth::Rejecting if !self.is_rejected_by(proxy) => {}
                ProxyHealth::Retrying if scope.has_own_rejections() => {}
                ProxyHealth::Unresponsive if scope.is_uncertain(proxy) => {}
                ProxyHealth::Starting | ProxyHealth::Retrying => pending.push(proxy),
                ProxyHealth::Working => {
                    pending.extend((proxy.acknowledged < scope.revision).then_some(proxy));
                    problems.extend(reported.filter(|problem| {
                        scope.needs_gateway() && (problem.is_error() || scope.is_gateway())
                    }));
                }
                ProxyHealth::Unknown
                    if !evidence
                        .of_proxy(&zone.name, proxy)
                        .any(ReportedProblem::is_error) =>
                {
                    problems.push(ReportedProblem {
                        proxy: proxy.id.clone(),
                        ..ReportedProblem::error(ProblemCode::ReportInvalid, "its state is unknown")
                            .in_zone(&zone.name)
                    })
                }
                _ => {
                    problems.extend(reported.filter(|problem| {
                        problem.is_error() || proxy.acknowledged < scope.revision
                    }))
                }
            }
        }
        if let [first, others @ ..] = &pending[..]
            && self.is_stored_in(zone)
        {
            let mut reason = format!("has yet to acknowledge revision {}", scope.revision);
            // A status lists this error at once, while the proxy still has time to connect.
            let mut of_proxy = evidence.of_proxy(&zone.name, first);
            if let Some(lost) =
                of_proxy.find(|problem| problem.code == ProblemCode::ProxyDisconnected)
            {
                reason = format!("{reason}, because it is {}", lost.reason);
            }
            problems.push(ReportedProblem {
                proxy: first.id.clone(),
                other_proxies: others.len().try_into().unwrap_or(u32::MAX),
                ..ReportedProblem::warning(ProblemCode::ProxyPending, reason).in_zone(&zone.name)
            });
        }
        let is_failing = |proxy: &&ReportedProxy| {
            evidence
                .failing_gateways
                .contains(&(zone.name.clone(), proxy.id.clone()))
        };
        if scope.is_gateway() && proxies.iter().any(is_failing) {
            // The route may belong to another team, so it is not named.
            let reason =
                "a backend of one of its routes does not work; see the problems of its routes";
            problems.push(
                ReportedProblem::error(ProblemCode::NoEndpoints, reason)
                    .about(&scope.key)
                    .in_zone(&zone.name),
            );
        }
        findings.extend(problems.into_iter().map(Finding::new));
        findings
    }
}
