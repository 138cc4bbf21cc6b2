use super::*;

fn key(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn standing(acknowledged: u64) -> ProxyEvent {
    ProxyEvent::Standing(ProxyProgress {
        acknowledged: Revision(acknowledged),
        ..ProxyProgress::default()
    })
}

#[test]
fn a_reader_sees_what_changed_since_it_looked() {
    let reports = ProxyStatusTable::new();
    let mut changes = reports.changes();
    let one = reports.open(key("one"), "1.40.0".to_owned());
    let _two = reports.open(key("two"), String::new());
    assert!(changes.has_changed().expect("it lives"));
    let seen = *changes.borrow_and_update();
    assert_eq!(reports.since(0).1.len(), 2);
    one.report(standing(7));
    let (counter, changed) = reports.since(seen);
    assert_eq!(changed.len(), 1);
    assert_eq!(changed[0].0, key("one"));
    assert_eq!(changed[0].1.acknowledged, Revision(7));
    assert_eq!(changed[0].1.envoy_version, "1.40.0");
    assert_eq!(reports.since(counter).1, []);
}

#[test]
fn each_proxy_is_told_once_however_often_it_changed() {
    let reports = ProxyStatusTable::new();
    let one = reports.open(key("one"), String::new());
    let two = reports.open(key("two"), String::new());
    let (seen, changed) = reports.changed_since(0);
    assert_eq!(changed.len(), 2);
    for revision in 1..4 {
        two.report(standing(revision));
    }
    let (counter, changed) = reports.changed_since(seen);
    assert_eq!(changed, [Arc::new(key("two"))]);
    reports.forget(&key("two"));
    one.report(standing(5));
    let changed = reports.changed_since(counter).1;
    assert_eq!(changed, [Arc::new(key("one"))]);
    // The stream of a forgotten proxy ends: nothing of it comes back in another's place.
    drop(two);
    assert_eq!(reports.changed_since(counter).1.len(), 1);
}

#[test]
fn a_proxy_whose_stream_ended_is_not_connected_and_keeps_what_was_known() {
    let reports = ProxyStatusTable::new();
    let stream = reports.open(key("one"), String::new());
    stream.report(standing(7));
    drop(stream);
    let status = reports.get(&key("one")).expect("it is known");
    assert!(!status.connected);
    assert_eq!(status.acknowledged, Revision(7));
}

#[test]
fn an_older_stream_of_a_proxy_changes_nothing_any_more() {
    let reports = ProxyStatusTable::new();
    let old = reports.open(key("one"), String::new());
    let new = reports.open(key("one"), String::new());
    new.report(standing(9));
    old.report(standing(3));
    drop(old);
    let status = reports.get(&key("one")).expect("it is known");
    assert!(status.connected);
    assert_eq!(status.acknowledged, Revision(9));
}

#[test]
fn when_the_newest_stream_ends_the_one_before_counts_again() {
    let reports = ProxyStatusTable::new();
    let old = reports.open(key("one"), String::new());
    old.report(standing(7));
    let new = reports.open(key("one"), String::new());
    new.report(standing(3));
    // Told while another one counts, and known when it counts again.
    old.report(standing(8));
    drop(new);
    let status = reports.get(&key("one")).expect("it is known");
    assert!(status.connected);
    assert_eq!((status.acknowledged, status.absence), (Revision(8), None));
}

#[test]
fn why_a_proxy_is_away_is_known_until_it_is_back() {
    let reports = ProxyStatusTable::new();
    let absence = || reports.get(&key("one")).and_then(|status| status.absence);
    let stream = reports.open(key("one"), String::new());
    reports.refused(&key("one"), "a second one without a token");
    assert_eq!(absence(), None, "the one that is there stays");
    stream.ends(DisconnectReason::Stopped);
    drop(stream);
    assert_eq!(absence(), Some(DisconnectReason::Stopped));
    drop(reports.open(key("one"), String::new()));
    assert!(matches!(absence(), Some(DisconnectReason::Lost(_))));
    reports.refused(&key("one"), "its token expired");
    let refused = DisconnectReason::Refused("its token expired".to_owned());
    assert_eq!(absence(), Some(refused));
    let _back = reports.open(key("one"), String::new());
    assert_eq!(absence(), None);
}

#[test]
fn a_forgotten_proxy_is_gone() {
    let reports = ProxyStatusTable::new();
    drop(reports.open(key("one"), String::new()));
    reports.forget(&key("one"));
    assert_eq!(reports.get(&key("one")), None);
}
