//! The one rule for "a proxy has what its zone has". PURE: zones report by it, the global judges receipts by it, and
//! status, metrics and `--wait` show what it says.

use torii_proto::torii::status::v1::ProxyReport;

use super::{PropagationStatus, ProxyState, ReportedProxy, ReportedZone};

/// Time that a missing proxy is waited for, in milliseconds: an Envoy that lost its zone comes back with growing pauses. One
/// that has been away for longer is told at once.
const RETURN: u64 = 60_000;

impl ProxyState {
    /// The state of a proxy that its zone reports, with regard to everything that the zone has. Whoever does not hear of
    /// the zone any more says [`ProxyState::Unknown`] instead.
    ///
    /// "Served" is said of [`ProxyState::Acknowledged`] alone: the proxy is connected, nothing is on its way, and its Envoy
    /// has rejected nothing.
    pub fn of(report: &ProxyReport) -> Self {
        if !report.connected {
            Self::Missing
        } else if report.pending {
            Self::Pending
        } else if report.rejections.is_empty() {
            Self::Acknowledged
        } else {
            Self::Rejected
        }
    }
}

/// Whether a proxy has everything that its zone has.
pub fn is_settled(report: &ProxyReport) -> bool {
    ProxyState::of(report) == ProxyState::Acknowledged
}

/// The report as it is when the zone has reached `revision`: a proxy that has everything that its zone has moves on with
/// it, without a word.
#[must_use]
pub fn at_revision(report: ProxyReport, revision: u64) -> ProxyReport {
    if !is_settled(&report) {
        return report;
    }
    ProxyReport {
        sent: revision,
        acknowledged: revision,
        ..report
    }
}

impl ReportedProxy {
    /// Whether "served" may be said of it, with regard to what its state is about.
    pub fn serves(&self) -> bool {
        // One that no MeshGateway selects has everything, and serves nothing: the reason says so.
        self.state == ProxyState::Acknowledged && self.reason.is_empty()
    }

    /// Time from which nothing more is to be expected of it, in milliseconds since 1970; `None`: it has yet to speak.
    fn has_spoken_at(&self) -> Option<u64> {
        match self.state {
            ProxyState::Acknowledged | ProxyState::Rejected => Some(0),
            ProxyState::Missing => Some(self.away_since_unix_ms.saturating_add(RETURN)),
            ProxyState::Pending | ProxyState::Unknown => None,
        }
    }
}

impl ReportedZone {
    /// Whether it can tell what its proxies have: it is connected, and no Kuma zone.
    pub fn tells(&self) -> bool {
        self.connected == Some(true) && self.kind != "kuma"
    }

    /// Whether it has stored everything up to this revision.
    pub fn has(&self, epoch: u64, revision: u64) -> bool {
        (self.epoch, self.revision) >= (epoch, revision)
    }
}

impl PropagationStatus {
    /// Whether waiting for longer is of no use. `now` is in milliseconds since 1970.
    pub fn is_settled(&self, now: u64) -> bool {
        self.settled_at().is_some_and(|settled| settled <= now)
    }

    /// Time from which waiting for longer is of no use, in milliseconds since 1970: it is done, or everybody who can tell has
    /// spoken, though not all say that they have it. `None`: only a change can settle it.
    pub fn settled_at(&self) -> Option<u64> {
        if self.done {
            return Some(0);
        }
        let mut zones = self.zones.iter().filter(|zone| zone.tells());
        let proxies = zones.clone().flat_map(|zone| &zone.proxies);
        let spoken: Option<Vec<u64>> = proxies.map(ReportedProxy::has_spoken_at).collect();
        let have_it = zones.all(|zone| {
            // A global of an earlier version does not say.
            let epoch = if self.epoch == 0 {
                zone.epoch
            } else {
                self.epoch
            };
            zone.has(epoch, self.revision)
        });
        spoken?.into_iter().max().filter(|_| have_it)
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::torii::status::v1::Rejection;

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
    fn only_a_connected_proxy_with_nothing_open_has_what_its_zone_has() {
        let rows = [
            ((true, false, false), ProxyState::Acknowledged),
            ((true, true, false), ProxyState::Pending),
            ((true, true, true), ProxyState::Pending),
            ((true, false, true), ProxyState::Rejected),
            ((false, false, false), ProxyState::Missing),
            ((false, true, false), ProxyState::Missing),
            ((false, false, true), ProxyState::Missing),
            ((false, true, true), ProxyState::Missing),
        ];
        for ((connected, pending, rejected), expected) in rows {
            let report = report(connected, pending, rejected);
            assert_eq!(ProxyState::of(&report), expected, "{report:?}");
            let moved = at_revision(report.clone(), 9);
            let settled = expected == ProxyState::Acknowledged;
            let revisions = if settled { (9, 9) } else { (4, 3) };
            assert_eq!((moved.sent, moved.acknowledged), revisions, "{report:?}");
        }
    }
}
