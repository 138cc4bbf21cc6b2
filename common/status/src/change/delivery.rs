//! Checks whether a change has reached each zone and proxy.

use torii_api_types::status::{
    ProblemCode, ProxyState, ReportedProblem, ReportedProxy, ReportedProxyType, ReportedZone,
    ZoneKind, proxy_problems,
};
use torii_resource::ResourceKey;

use super::{Change, Verdict};
use crate::Evidence;
use crate::evaluate::{Finding, sync_errors};
use crate::evidence::{CONNECT_WAIT_MS, report_error};
use crate::scope::rejects_only_listeners;

impl Change {
    pub(super) fn add_zone(
        &self,
        verdict: &mut Verdict<'_>,
        evidence: &Evidence,
        zone: &ReportedZone,
    ) {
        let error = |code, reason: &str| ReportedProblem::error(code, reason).in_zone(&zone.name);
        if zone.reports_proxies() {
            if let Some(problem) = report_error(zone) {
                verdict.is_waiting = true;
                return verdict.add(problem);
            }
            if !zone.has_revision(evidence.epoch, self.revision) {
                verdict.is_waiting = true;
                let reason = format!("is at revision {}{}", zone.revision, sync_errors(zone));
                return verdict.add(error(ProblemCode::ZonePending, &reason));
            }
            for proxy in &zone.proxies {
                self.add_proxy(verdict, evidence, &zone.name, proxy);
            }
            return;
        }
        let is_connected = zone.connected == Some(true);
        if !is_connected
            && !self.resources.is_empty()
            && !verdict.zones.contains(zone.name.as_str())
        {
            return;
        }
        let is_kuma = zone.kind == ZoneKind::Kuma;
        let unavailable = |reason| error(ProblemCode::ZoneUnavailable, reason);
        let was_connected = self.known.is_some()
            && !self.is_known(&unavailable("").about(&ResourceKey::new("Zone", "", &zone.name)));
        let cause = if is_connected {
            "is a Kuma zone and does not report gateway status"
        } else {
            "is not connected"
        };
        if is_connected && !zone.fence_reason.is_empty() {
            verdict.add(error(
                ProblemCode::ZoneFenced,
                &format!("fenced: {}", zone.fence_reason),
            ));
        } else if !is_kuma && evidence.is_within(zone.disconnected_at_unix_ms, CONNECT_WAIT_MS) {
            verdict.is_waiting = true;
            verdict.add(unavailable(
                "disconnected less than a minute ago, and has yet to reconnect",
            ));
        } else if !is_connected && was_connected {
            verdict.add(unavailable("disconnected during the wait"));
        } else if self.require_all_zones
            || verdict.gateway_zones.contains(zone.name.as_str())
            || self.replaces_ca() && verdict.zones.contains(zone.name.as_str())
        {
            verdict.add(unavailable(cause));
        } else if self.reaches_kuma_zone(verdict, evidence, zone) {
            self.add_kuma_zone(verdict, evidence.epoch, zone);
        } else {
            verdict.warn(error(
                ProblemCode::ZoneUnavailable,
                &format!("{cause}; skipped"),
            ));
        }
    }

    fn add_proxy(
        &self,
        verdict: &mut Verdict<'_>,
        evidence: &Evidence,
        zone: &str,
        proxy: &ReportedProxy,
    ) {
        let id = (zone, proxy.id.as_str());
        let selects_all = self.resources.is_empty();
        let is_selected = selects_all || verdict.selected.contains(&id);
        let is_required = selects_all
            || match proxy.state {
                ProxyState::Rejected => verdict.required_in_sync.contains(&id),
                _ => verdict.required.contains(&id),
            };
        if matches!(proxy.state, ProxyState::Acknowledged | ProxyState::Unknown) {
            if is_selected && proxy.is_serving() {
                verdict.served_by.push(format!("{zone} {}", proxy.id));
            }
            let errors = evidence
                .of_proxy(zone, proxy)
                .filter(|problem| is_required && problem.code == ProblemCode::ReportInvalid);
            for problem in errors {
                // The next report can end this, as it does shortly after a proxy was paused.
                verdict.is_waiting = true;
                verdict.add(problem.clone());
            }
            for problem in evidence.of_proxy(zone, proxy) {
                if is_selected && problem.code == ProblemCode::SlowDnsLookup {
                    verdict.warn(problem.clone());
                }
            }
            return;
        }
        // A change can reach other meshes through cross-mesh gateways.
        verdict.is_waiting |= proxy.state == ProxyState::Pending && !proxy.is_unresponsive();
        let was_stuck = evidence.of_proxy(zone, proxy).any(|problem| {
            matches!(
                problem.code,
                ProblemCode::RejectedByEnvoy | ProblemCode::ProxyUnresponsive
            ) && self.is_known(problem)
        });
        let got_update = matches!(proxy.state, ProxyState::Pending | ProxyState::Rejected)
            && (is_selected || proxy.mesh().is_empty() || self.meshes.contains(proxy.mesh()))
            && !was_stuck
            // Another namespace may have written at the same time.
            && !(verdict.is_confined && proxy.state == ProxyState::Rejected && rejects_only_listeners(proxy));
        let mut problems = proxy_problems(zone, proxy, false);
        if !is_required && !got_update {
            if is_selected && proxy.r#type == ReportedProxyType::BuiltinGateway {
                problems.retain(ReportedProblem::is_error);
                problems
                    .into_iter()
                    .for_each(|problem| verdict.warn(problem));
            }
            if verdict.required.contains(&id) {
                verdict.served_by.push(format!("{zone} {}", proxy.id));
            }
            return;
        }
        verdict.is_waiting |= proxy.state == ProxyState::Pending
            || evidence.is_within(proxy.disconnected_since_unix_ms, CONNECT_WAIT_MS);
        if !problems.iter().any(ReportedProblem::is_error) {
            let reason = format!(
                "is pending (sent {}, acknowledged {})",
                proxy.sent, proxy.acknowledged
            );
            problems.push(ReportedProblem {
                proxy: proxy.id.clone(),
                ..ReportedProblem::error(ProblemCode::ProxyPending, reason).in_zone(zone)
            });
        }
        verdict
            .findings
            .extend(problems.into_iter().map(Finding::new));
    }
}
