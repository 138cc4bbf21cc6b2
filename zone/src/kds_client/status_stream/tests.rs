use torii_status_proto::status::v1::{ProxyReport, ZoneReport};

use super::ReportBuilder;
use crate::proxies::inventory::InventoryDelta;
use crate::testing::id;

fn zone(revision: u64) -> ZoneReport {
    ZoneReport {
        zone: "east".to_owned(),
        revision,
        ..ZoneReport::default()
    }
}

fn in_sync() -> ProxyReport {
    ProxyReport {
        id: "default/gw".to_owned(),
        connected: true,
        ..ProxyReport::default()
    }
}

#[test]
fn first_report_is_full_and_later_reports_are_deltas() {
    let mut builder = ReportBuilder::default();
    let all = InventoryDelta {
        full: true,
        reports: vec![in_sync()],
        ..InventoryDelta::default()
    };
    let first = builder.next(zone(4), all).unwrap();
    assert!(first.full);
    assert_eq!(first.proxies[0].acknowledged, 4);
    assert_eq!(builder.next(zone(4), InventoryDelta::default()), None);

    let second = builder.next(zone(5), InventoryDelta::default()).unwrap();
    assert!(
        !second.full && second.proxies.is_empty(),
        "an in-sync proxy is implicitly at the zone's revision"
    );

    let removal = InventoryDelta {
        removed: vec![id("gw")],
        ..InventoryDelta::default()
    };
    let third = builder.next(zone(5), removal).unwrap();
    assert_eq!(third.removed, ["default/gw"]);
    assert_eq!((second.sequence, third.sequence), (2, 3));
}
