use torii_api_types::status::ProxyState;
use torii_index::ProxyId;
use torii_status_proto::status::v1::ProxyReport;

use super::{InventoryState, MAX_TOMBSTONES};
use crate::testing::id;

fn report(id: &ProxyId, connected: bool, pending: bool) -> Option<ProxyReport> {
    Some(ProxyReport {
        id: id.to_string(),
        connected,
        pending,
        ..ProxyReport::default()
    })
}

fn names(reports: &[ProxyReport]) -> Vec<&str> {
    reports.iter().map(|report| report.id.as_str()).collect()
}

#[test]
fn reader_gets_full_list_then_deltas() {
    let mut inventory = InventoryState::default();
    for name in ["a", "b", "c"] {
        inventory.put(id(name), report(&id(name), true, true), 1);
    }
    let first = inventory.since(0);
    assert!(first.full && first.reports.len() == 3);
    assert_eq!(inventory.since(first.cursor).reports, []);

    inventory.put(id("a"), report(&id("a"), true, false), 2);
    inventory.put(id("b"), report(&id("b"), true, true), 2);
    inventory.put(id("c"), None, 2);
    inventory.put(id("never"), None, 2);
    let delta = inventory.since(first.cursor);
    assert!(!delta.full);
    assert_eq!(names(&delta.reports), ["default/a"]);
    assert_eq!(delta.removed, [id("c")]);
    assert_eq!(
        names(&inventory.since(0).reports),
        ["default/a", "default/b"]
    );
}

#[test]
fn proxies_are_counted_by_state() {
    let mut inventory = InventoryState::default();
    let count = |inventory: &InventoryState, state| {
        inventory
            .state_counts
            .get(&state)
            .copied()
            .unwrap_or_default()
    };
    inventory.put(id("a"), report(&id("a"), true, false), 1);
    inventory.put(id("b"), report(&id("b"), true, false), 1);
    assert_eq!(count(&inventory, ProxyState::Acknowledged), 2);
    inventory.put(id("b"), report(&id("b"), false, false), 5);
    assert_eq!(count(&inventory, ProxyState::Disconnected), 1);
    inventory.put(id("b"), None, 5);
    assert_eq!(count(&inventory, ProxyState::Disconnected), 0);
    assert_eq!(count(&inventory, ProxyState::Acknowledged), 1);
}

#[test]
fn disconnect_time_is_kept_across_updates() {
    let mut inventory = InventoryState::default();
    let since =
        |inventory: &InventoryState| inventory.since(0).reports[0].disconnected_since_unix_ms;
    inventory.put(id("a"), report(&id("a"), true, false), 1);
    assert_eq!(since(&inventory), 0);
    inventory.put(id("a"), report(&id("a"), false, false), 5);
    let mut rejected = report(&id("a"), false, false);
    if let Some(rejected) = &mut rejected {
        rejected.reason = "rejected".to_owned();
    }
    inventory.put(id("a"), rejected, 9);
    assert_eq!(since(&inventory), 5);
}

#[test]
fn lagging_reader_gets_full_list() {
    let mut inventory = InventoryState::default();
    inventory.put(id("a"), report(&id("a"), true, false), 1);
    let first = inventory.since(0).cursor;
    for number in 0..=MAX_TOMBSTONES {
        let removed = id(&format!("gone-{number}"));
        inventory.put(removed.clone(), report(&removed, true, false), 1);
        inventory.put(removed, None, 1);
    }
    let delta = inventory.since(first);
    assert!(delta.full);
    assert_eq!(names(&delta.reports), ["default/a"]);
    assert!(!inventory.since(delta.cursor).full);
    assert_eq!(inventory.entries.len(), inventory.by_change.len());
}
