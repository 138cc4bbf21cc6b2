//! Computes which zones and proxies have received a revision.

use torii_api_types::status::{PropagationStatus, ProxyState, ReportedZone};

/// Returns the propagation status of `revision` from the current status of all zones (choices §3).
///
/// Disconnected zones, and Kuma zones, which do not report progress, are listed but not waited for.
pub(crate) fn propagation_status(
    revision: u64,
    epoch: u64,
    zones: Vec<ReportedZone>,
) -> PropagationStatus {
    let zones: Vec<ReportedZone> = zones
        .into_iter()
        .map(|zone| evaluate_zone(zone, epoch, revision))
        .collect();
    let reporting = || zones.iter().filter(|zone| zone.reports_proxies());
    let proxies = || reporting().flat_map(|zone| &zone.proxies);
    let done = reporting().all(|zone| zone.has_revision(epoch, revision))
        && proxies().next().is_some()
        && proxies().all(|proxy| proxy.state == ProxyState::Acknowledged);
    let rejected = proxies().any(|proxy| proxy.state == ProxyState::Rejected);
    PropagationStatus {
        revision,
        epoch,
        done,
        rejected,
        zones,
    }
}

/// Sets the state of each proxy relative to the requested revision instead of the latest one.
fn evaluate_zone(mut zone: ReportedZone, epoch: u64, revision: u64) -> ReportedZone {
    let zone_has_revision = zone.has_revision(epoch, revision);
    for proxy in &mut zone.proxies {
        proxy.state = match proxy.state {
            unchanged @ (ProxyState::Unknown | ProxyState::Disconnected) => unchanged,
            _ if zone_has_revision && proxy.acknowledged >= revision => ProxyState::Acknowledged,
            // The zone has the revision and Envoy has not acknowledged it, so the NACK applies.
            ProxyState::Rejected if zone_has_revision => ProxyState::Rejected,
            _ => ProxyState::Pending,
        };
    }
    zone
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::{
        ProxyState, ReportedProxy, ReportedRejection, ReportedZone, ZoneKind,
    };

    use super::propagation_status;

    fn zone(revision: u64, connected: Option<bool>, proxies: Vec<ReportedProxy>) -> ReportedZone {
        ReportedZone {
            name: "east".to_owned(),
            connected,
            epoch: 1,
            revision,
            proxies,
            ..ReportedZone::default()
        }
    }

    fn proxy(state: ProxyState, acknowledged: u64) -> ReportedProxy {
        ReportedProxy {
            id: "default/a".to_owned(),
            state,
            acknowledged,
            ..ReportedProxy::default()
        }
    }

    #[test]
    fn done_when_all_proxies_of_connected_zones_ack() {
        let zones = vec![
            zone(7, Some(true), vec![proxy(ProxyState::Acknowledged, 7)]),
            zone(3, Some(false), vec![proxy(ProxyState::Unknown, 3)]),
        ];
        assert!(propagation_status(7, 1, zones).done);
    }

    #[test]
    fn not_done_when_proxy_is_disconnected_or_no_proxy_exists() {
        let acked = || proxy(ProxyState::Acknowledged, 7);
        let disconnected = || proxy(ProxyState::Disconnected, 7);
        let done = |proxies| propagation_status(7, 1, vec![zone(7, Some(true), proxies)]).done;
        assert!(done(vec![acked()]));
        assert!(!done(vec![acked(), disconnected()]));
        assert!(!done(vec![disconnected()]));
        assert!(!done(Vec::new()));
        assert!(!propagation_status(7, 1, Vec::new()).done);
    }

    #[test]
    fn kuma_zone_is_not_waited_for() {
        let mut kuma = zone(0, Some(true), Vec::new());
        kuma.kind = ZoneKind::Kuma;
        let torii = zone(7, Some(true), vec![proxy(ProxyState::Acknowledged, 7)]);
        assert!(propagation_status(7, 1, vec![kuma.clone(), torii]).done);
        assert!(!propagation_status(7, 1, vec![kuma]).done);
    }

    #[test]
    fn proxy_pending_on_later_revision_has_earlier_one() {
        let status = propagation_status(
            6,
            1,
            vec![zone(7, Some(true), vec![proxy(ProxyState::Pending, 6)])],
        );
        assert!(status.done);
    }

    #[test]
    fn not_done_while_connected_zone_lacks_revision() {
        let status = propagation_status(
            8,
            1,
            vec![zone(
                7,
                Some(true),
                vec![proxy(ProxyState::Acknowledged, 7)],
            )],
        );
        assert!(!status.done && !status.rejected);
    }

    #[test]
    fn higher_revision_of_older_epoch_does_not_count() {
        let status = propagation_status(2, 2, vec![zone(7, Some(true), vec![])]);
        assert!(!status.done);
    }

    #[test]
    fn nack_of_revision_is_reported() {
        let mut rejected = proxy(ProxyState::Rejected, 6);
        rejected.rejections.push(ReportedRejection {
            revision: 7,
            ..ReportedRejection::default()
        });
        let status = propagation_status(7, 1, vec![zone(7, Some(true), vec![rejected])]);
        assert!(status.rejected && !status.done);
    }
}
