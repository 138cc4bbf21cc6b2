//! The answer for a revision: which zones and proxies have it. PURE.

use torii_api_types::status::{PropagationStatus, ProxyState, ReportedZone};

/// The receipt of `revision` from the present picture of all zones (choices §3). Zones that are not
/// connected are listed and not waited for; a Kuma zone cannot tell how far it is.
pub(crate) fn receipt(revision: u64, epoch: u64, zones: Vec<ReportedZone>) -> PropagationStatus {
    let zones: Vec<ReportedZone> = zones
        .into_iter()
        .map(|zone| judge(zone, epoch, revision))
        .collect();
    let telling = || zones.iter().filter(|zone| zone.tells());
    let proxies = || telling().flat_map(|zone| &zone.proxies);
    let done = telling().all(|zone| zone.has(epoch, revision))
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

/// Sets each proxy's state with regard to the revision asked for, not to the newest one.
fn judge(mut zone: ReportedZone, epoch: u64, revision: u64) -> ReportedZone {
    let zone_has_it = zone.has(epoch, revision);
    for proxy in &mut zone.proxies {
        proxy.state = match proxy.state {
            nothing @ (ProxyState::Unknown | ProxyState::Missing) => nothing,
            _ if zone_has_it && proxy.acknowledged >= revision => ProxyState::Acknowledged,
            // Nothing is on its way any more, and still not all of it is acknowledged: Envoy's answer stands.
            ProxyState::Rejected if zone_has_it => ProxyState::Rejected,
            _ => ProxyState::Pending,
        };
    }
    zone
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::{ProxyState, ReportedProxy, ReportedRejection, ReportedZone};

    use super::receipt;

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
    fn done_when_every_proxy_of_every_connected_zone_has_it() {
        let zones = vec![
            zone(7, Some(true), vec![proxy(ProxyState::Acknowledged, 7)]),
            zone(3, Some(false), vec![proxy(ProxyState::Unknown, 3)]),
        ];
        assert!(receipt(7, 1, zones).done);
    }

    #[test]
    fn not_done_while_a_proxy_that_should_serve_is_missing_or_nobody_is_there() {
        let there = || proxy(ProxyState::Acknowledged, 7);
        let missing = || proxy(ProxyState::Missing, 7);
        let done = |proxies| receipt(7, 1, vec![zone(7, Some(true), proxies)]).done;
        assert!(done(vec![there()]));
        assert!(!done(vec![there(), missing()]));
        assert!(!done(vec![missing()]));
        assert!(!done(Vec::new()));
        assert!(!receipt(7, 1, Vec::new()).done);
    }

    #[test]
    fn a_kuma_zone_cannot_tell_and_is_not_waited_for() {
        let mut kuma = zone(0, Some(true), Vec::new());
        kuma.kind = "kuma".to_owned();
        let torii = zone(7, Some(true), vec![proxy(ProxyState::Acknowledged, 7)]);
        assert!(receipt(7, 1, vec![kuma.clone(), torii]).done);
        assert!(!receipt(7, 1, vec![kuma]).done);
    }

    #[test]
    fn a_proxy_that_waits_for_a_later_revision_still_has_the_earlier_one() {
        let receipt = receipt(
            6,
            1,
            vec![zone(7, Some(true), vec![proxy(ProxyState::Pending, 6)])],
        );
        assert!(receipt.done);
    }

    #[test]
    fn not_done_while_a_connected_zone_lacks_it() {
        let receipt = receipt(
            8,
            1,
            vec![zone(
                7,
                Some(true),
                vec![proxy(ProxyState::Acknowledged, 7)],
            )],
        );
        assert!(!receipt.done && !receipt.rejected);
    }

    #[test]
    fn an_older_epoch_does_not_have_it_whatever_its_number() {
        let receipt = receipt(2, 2, vec![zone(7, Some(true), vec![])]);
        assert!(!receipt.done);
    }

    #[test]
    fn a_rejection_of_this_revision_is_told() {
        let mut rejected = proxy(ProxyState::Rejected, 6);
        rejected.rejections.push(ReportedRejection {
            revision: 7,
            ..ReportedRejection::default()
        });
        let receipt = receipt(7, 1, vec![zone(7, Some(true), vec![rejected])]);
        assert!(receipt.rejected && !receipt.done);
    }
}
