//! Defines when a proxy is in sync with its zone. Zone reports, propagation status, metrics and
//! `--wait` all use this definition.

use torii_status_proto::status::v1::ProxyReport;

use super::{ProxyState, ReportedProxy, ReportedZone, ZoneKind};

impl ProxyState {
    /// Derives a proxy's state from its zone's report. If the zone has stopped reporting, use
    /// `ProxyState::Unknown` instead.
    ///
    /// Only `ProxyState::Acknowledged` counts as "served": the proxy is connected, no update is in
    /// flight, and Envoy has rejected nothing.
    pub fn from_report(report: &ProxyReport) -> Self {
        if !report.connected {
            Self::Disconnected
        } else if report.pending {
            Self::Pending
        } else if report.rejections.is_empty() {
            Self::Acknowledged
        } else {
            Self::Rejected
        }
    }
}

/// Returns whether a proxy has acknowledged everything that its zone has stored.
pub fn is_in_sync(report: &ProxyReport) -> bool {
    ProxyState::from_report(report) == ProxyState::Acknowledged
}

/// Returns the report as of `revision`. A proxy that is in sync advances with its zone without a
/// new report.
#[must_use]
pub fn at_revision(report: ProxyReport, revision: u64) -> ProxyReport {
    if !is_in_sync(&report) {
        return report;
    }
    ProxyReport {
        sent: revision,
        acknowledged: revision,
        ..report
    }
}

impl ReportedProxy {
    /// Returns whether the proxy counts as "served".
    pub fn is_serving(&self) -> bool {
        // A gateway that no MeshGateway selects is in sync but serves nothing, and has a reason
        // set.
        self.state == ProxyState::Acknowledged && self.reason.is_empty()
    }
}

impl ReportedZone {
    /// Returns whether the zone reports proxy status: it is connected and is not a Kuma zone.
    pub fn reports_proxies(&self) -> bool {
        self.connected == Some(true) && self.kind != ZoneKind::Kuma
    }

    /// Returns whether the zone has stored all changes up to this revision.
    pub fn has_revision(&self, epoch: u64, revision: u64) -> bool {
        (self.epoch, self.revision) >= (epoch, revision)
    }
}

#[cfg(test)]
mod tests {
    use torii_status_proto::status::v1::Rejection;

    use super::*;

    fn report(connected: bool, pending: bool, rejected: bool) -> ProxyReport {
        ProxyReport {
            connected,
            pending,
            rejections: rejected.then(Rejection::default).into_iter().collect(),
            sent: 4,
            acknowledged: 3,
            ..ProxyReport::default()
        }
    }

    #[test]
    fn only_connected_proxy_without_pending_or_rejected_updates_is_in_sync() {
        let cases = [
            ((true, false, false), ProxyState::Acknowledged),
            ((true, true, false), ProxyState::Pending),
            ((true, true, true), ProxyState::Pending),
            ((true, false, true), ProxyState::Rejected),
            ((false, false, false), ProxyState::Disconnected),
            ((false, true, false), ProxyState::Disconnected),
            ((false, false, true), ProxyState::Disconnected),
            ((false, true, true), ProxyState::Disconnected),
        ];
        for ((connected, pending, rejected), expected) in cases {
            let report = report(connected, pending, rejected);
            assert_eq!(ProxyState::from_report(&report), expected, "{report:?}");
            let advanced = at_revision(report.clone(), 9);
            let in_sync = expected == ProxyState::Acknowledged;
            let revisions = if in_sync { (9, 9) } else { (4, 3) };
            assert_eq!(
                (advanced.sent, advanced.acknowledged),
                revisions,
                "{report:?}"
            );
        }
    }
}
