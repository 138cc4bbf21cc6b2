//! Status reports that are invalid or have stopped.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use torii_api_types::status::ProxyState::{self, Acknowledged, Unknown};
use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_status_proto::status::v1::{ProxyReport, ZoneReport};

use super::fixture::{Downstream, Fixture, zone_request};

async fn wait_for_states(fixture: &Fixture, expected: [ProxyState; 2]) {
    let shared = &fixture.zones.shared;
    let zone = || shared.zones(["east"].into_iter()).remove(0);
    let mut changes = shared.subscribe();
    let reached =
        changes.wait_for(|()| zone().proxies.iter().map(|proxy| proxy.state).eq(expected));
    let is_reached = tokio::time::timeout(Duration::from_secs(30), reached)
        .await
        .is_ok();
    assert!(is_reached, "{:?}", zone());
    assert_eq!(
        zone().problems.len(),
        usize::from(expected.contains(&Unknown))
    );
}

#[tokio::test]
async fn bad_report_or_ended_stream_makes_state_unknown_until_valid_report() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open(&fixture).await.unwrap();
    downstream.next().await.unwrap();
    let proxies = ["default/a", "default/b"].map(|id| ProxyReport {
        id: id.to_owned(),
        connected: true,
        ..ProxyReport::default()
    });
    let valid = ZoneReport {
        epoch: 1,
        proxies: proxies.into(),
        ..ZoneReport::default()
    };
    let edited = |edit: fn(&mut ZoneReport)| {
        let mut report = valid.clone();
        edit(&mut report);
        Some(report)
    };
    for (report, expected) in [
        (None, [Unknown; 2]),
        (edited(|report| report.revision = 1000), [Unknown; 2]),
        (edited(|report| report.epoch = 2), [Unknown; 2]),
        (
            edited(|report| {
                report.proxies[0].pending = true;
                report.proxies[0].acknowledged = u64::MAX;
            }),
            [Unknown, Acknowledged],
        ),
        (
            edited(|report| report.proxies = vec![ProxyReport::default(); 250_000]),
            [Unknown; 2],
        ),
        (
            edited(|report| report.version = "x".repeat(MAX_MESSAGE_BYTES)),
            [Unknown; 2],
        ),
    ] {
        let (reports, sent) = mpsc::channel(1);
        let mut client = ZoneStatusClient::new(fixture.channel.clone());
        reports.send(valid.clone()).await.unwrap();
        let _acks = client
            .report(zone_request(ReceiverStream::new(sent)))
            .await
            .unwrap();
        wait_for_states(&fixture, [Acknowledged; 2]).await;
        match report {
            Some(report) => reports.send(report).await.unwrap(),
            None => drop(reports),
        }
        wait_for_states(&fixture, expected).await;
    }
    fixture.shutdown().await;
}
