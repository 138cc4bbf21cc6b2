use torii_api_types::status::ProxyState;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::ProxyReport;

use super::{CountedProxies, GONE};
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
fn a_reader_gets_everything_first_and_then_only_what_has_changed() {
    let mut known = CountedProxies::default();
    for name in ["a", "b", "c"] {
        known.put(id(name), report(&id(name), true, true), 1);
    }
    let first = known.since(0);
    assert!(first.full && first.reports.len() == 3);
    assert_eq!(known.since(first.counter).reports, []);

    known.put(id("a"), report(&id("a"), true, false), 2);
    known.put(id("b"), report(&id("b"), true, true), 2);
    known.put(id("c"), None, 2);
    known.put(id("never"), None, 2);
    let news = known.since(first.counter);
    assert!(!news.full);
    assert_eq!(names(&news.reports), ["default/a"]);
    assert_eq!(news.gone, [id("c")]);
    assert_eq!(names(&known.since(0).reports), ["default/a", "default/b"]);
}

#[test]
fn proxies_are_counted_by_their_state() {
    let mut known = CountedProxies::default();
    let count =
        |known: &CountedProxies, state| known.states.get(&state).copied().unwrap_or_default();
    known.put(id("a"), report(&id("a"), true, false), 1);
    known.put(id("b"), report(&id("b"), true, false), 1);
    assert_eq!(count(&known, ProxyState::Acknowledged), 2);
    known.put(id("b"), report(&id("b"), false, false), 5);
    assert_eq!(count(&known, ProxyState::Missing), 1);
    known.put(id("b"), None, 5);
    assert_eq!(count(&known, ProxyState::Missing), 0);
    assert_eq!(count(&known, ProxyState::Acknowledged), 1);
}

#[test]
fn a_proxy_is_missing_since_it_went_away() {
    let mut known = CountedProxies::default();
    let since = |known: &CountedProxies| known.since(0).reports[0].away_since_unix_ms;
    known.put(id("a"), report(&id("a"), true, false), 1);
    assert_eq!(since(&known), 0);
    known.put(id("a"), report(&id("a"), false, false), 5);
    let mut refused = report(&id("a"), false, false);
    if let Some(refused) = &mut refused {
        refused.reason = "refused".to_owned();
    }
    known.put(id("a"), refused, 9);
    assert_eq!(since(&known), 5);
}

#[test]
fn who_reads_too_seldom_reads_everything_again() {
    let mut known = CountedProxies::default();
    known.put(id("a"), report(&id("a"), true, false), 1);
    let first = known.since(0).counter;
    for number in 0..=GONE {
        let gone = id(&format!("gone-{number}"));
        known.put(gone.clone(), report(&gone, true, false), 1);
        known.put(gone, None, 1);
    }
    let news = known.since(first);
    assert!(news.full);
    assert_eq!(names(&news.reports), ["default/a"]);
    assert!(!known.since(news.counter).full);
    assert_eq!(known.entries.len(), known.order.len());
}
