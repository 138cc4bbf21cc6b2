use torii_ads::{DisconnectReason, ProxyStatus, Rejection};
use torii_api_types::status::{ProxyState, at_revision};
use torii_index::ProxyId;
use torii_render::TypeUrl;
use torii_resource::Revision;
use torii_status_proto::status::v1::ProxyReport;

use super::{ExpectedProxy, build};

fn report(status: Option<ProxyStatus>, published: Option<u64>) -> ProxyReport {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let expected = ExpectedProxy {
        status,
        published: published.map(Revision),
        ..ExpectedProxy::default()
    };
    build(&id, expected)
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
fn in_sync_proxy_is_at_zone_revision() {
    let report = report(Some(status(4, false)), Some(4));
    assert_eq!(ProxyState::from_report(&report), ProxyState::Acknowledged);
    assert_eq!(at_revision(report, 9).acknowledged, 9);
}

#[test]
fn published_but_unsent_snapshot_is_pending() {
    let report = report(Some(status(4, false)), Some(9));
    assert_eq!((report.acknowledged, report.pending), (4, true));
}

#[test]
fn newer_snapshot_makes_rejected_proxy_pending() {
    let rejected = ProxyStatus {
        sent: Revision(6),
        rejections: vec![Rejection {
            type_url: TypeUrl::Listener,
            resource: "edge".to_owned(),
            message: "no".to_owned(),
            revision: Revision(6),
            is_served_without_logs: false,
        }],
        ..status(5, false)
    };
    let pending = |published| report(Some(rejected.clone()), Some(published)).pending;
    assert!(!pending(6));
    assert!(pending(7), "the next revision may fix the rejection");
}

#[test]
fn disconnected_proxy_is_reported_with_reason() {
    let disconnected = |reason| ProxyStatus {
        connected: false,
        disconnect_reason: reason,
        ..status(4, false)
    };
    let rows = [
        (
            None,
            "has not connected since the zone control plane started or elected its leader",
        ),
        (Some(disconnected(None)), "not connected"),
        (
            Some(disconnected(Some(DisconnectReason::Rejected(
                "its token expired".to_owned(),
            )))),
            "connection rejected: its token expired",
        ),
        (
            Some(disconnected(Some(DisconnectReason::Stopped))),
            "Envoy was stopped",
        ),
    ];
    for (status, reason) in rows {
        let report = report(status, None);
        assert_eq!(ProxyState::from_report(&report), ProxyState::Disconnected);
        assert_eq!(report.reason, reason);
    }
}
