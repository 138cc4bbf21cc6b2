use torii_ads::{DisconnectReason, ProxyStatus, Rejection};
use torii_api_types::status::{ProxyState, at_revision};
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::ProxyReport;
use torii_render::TypeUrl;
use torii_resource::Revision;

use super::{ExpectedProxy, proxy};

fn report(status: Option<ProxyStatus>, published: Option<u64>) -> ProxyReport {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let seen = ExpectedProxy {
        status,
        published: published.map(Revision),
        idle: false,
    };
    proxy(&id, seen)
}

fn status(acknowledged: u64, pending: bool) -> ProxyStatus {
    ProxyStatus {
        connected: true,
        sent: Revision(acknowledged),
        acknowledged: Revision(acknowledged),
        pending,
        ..ProxyStatus::default()
    }
}

#[test]
fn a_settled_proxy_has_everything_that_its_zone_has() {
    let report = report(Some(status(4, false)), Some(4));
    assert_eq!(ProxyState::of(&report), ProxyState::Acknowledged);
    assert_eq!(at_revision(report, 9).acknowledged, 9);
}

#[test]
fn what_is_published_and_not_taken_up_is_pending() {
    let report = report(Some(status(4, false)), Some(9));
    assert_eq!((report.acknowledged, report.pending), (4, true));
}

#[test]
fn a_rejection_stands_only_for_what_the_stream_has_taken_up() {
    let rejected = ProxyStatus {
        sent: Revision(6),
        rejections: vec![Rejection {
            of: TypeUrl::Listener,
            resource: "edge".to_owned(),
            message: "no".to_owned(),
            revision: Revision(6),
        }],
        ..status(5, false)
    };
    let pending = |published| report(Some(rejected.clone()), Some(published)).pending;
    assert!(!pending(6));
    assert!(pending(7), "the next state may be without it");
}

#[test]
fn a_proxy_that_is_not_there_is_missing_with_its_reason() {
    let away = |absence| ProxyStatus {
        connected: false,
        absence,
        ..status(4, false)
    };
    let rows = [
        (None, "no Envoy has connected as it since the zone started"),
        (Some(away(None)), "it is not connected"),
        (
            Some(away(Some(DisconnectReason::Refused(
                "its token expired".to_owned(),
            )))),
            "it is refused: its token expired",
        ),
        (
            Some(away(Some(DisconnectReason::Stopped))),
            "its Envoy was stopped",
        ),
    ];
    for (status, reason) in rows {
        let report = report(status, None);
        assert_eq!(ProxyState::of(&report), ProxyState::Missing);
        assert_eq!(report.reason, reason);
    }
}
