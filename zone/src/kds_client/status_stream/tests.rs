use torii_proto::torii::status::v1::{ProxyReport, ZoneReport};

use super::Teller;
use crate::proxies::inventory::InventoryDelta;
use crate::testing::id;

fn zone(revision: u64) -> ZoneReport {
    ZoneReport {
        zone: "east".to_owned(),
        revision,
        ..ZoneReport::default()
    }
}

fn settled() -> ProxyReport {
    ProxyReport {
        id: "default/gw".to_owned(),
        connected: true,
        ..ProxyReport::default()
    }
}

#[test]
fn the_first_report_is_full_and_later_ones_name_only_what_changed() {
    let mut teller = Teller::default();
    let all = InventoryDelta {
        full: true,
        reports: vec![settled()],
        ..InventoryDelta::default()
    };
    let first = teller.next(zone(4), all).unwrap();
    assert!(first.full);
    assert_eq!(first.proxies[0].acknowledged, 4);
    assert_eq!(teller.next(zone(4), InventoryDelta::default()), None);

    let second = teller.next(zone(5), InventoryDelta::default()).unwrap();
    assert!(
        !second.full && second.proxies.is_empty(),
        "a settled proxy moves on with its zone"
    );

    let left = InventoryDelta {
        gone: vec![id("gw")],
        ..InventoryDelta::default()
    };
    let third = teller.next(zone(5), left).unwrap();
    assert_eq!(third.gone, ["default/gw"]);
    assert_eq!((second.sequence, third.sequence), (2, 3));
}
