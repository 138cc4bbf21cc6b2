use super::*;

fn key(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn progress(acknowledged: u64) -> ProxyEvent {
    ProxyEvent::Progress(ProxyProgress {
        acknowledged: Revision(acknowledged),
        ..ProxyProgress::default()
    })
}

#[test]
fn since_returns_only_changed_proxies() {
    let table = ProxyStatusTable::new();
    let mut changes = table.subscribe();
    let one = table.open(key("one"), "1.40.0".to_owned());
    let _two = table.open(key("two"), String::new());
    assert!(changes.has_changed().expect("sender is alive"));
    let last_seq = *changes.borrow_and_update();
    assert_eq!(table.since(0).1.len(), 2);
    one.report(progress(7));
    let (seq, changed) = table.since(last_seq);
    assert_eq!(changed.len(), 1);
    assert_eq!(changed[0].0, key("one"));
    assert_eq!(changed[0].1.acknowledged, Revision(7));
    assert_eq!(changed[0].1.envoy_version, "1.40.0");
    assert_eq!(table.since(seq).1, []);
}

#[test]
fn changed_since_lists_each_proxy_once() {
    let table = ProxyStatusTable::new();
    let one = table.open(key("one"), String::new());
    let two = table.open(key("two"), String::new());
    let (last_seq, changed) = table.changed_since(0);
    assert_eq!(changed.len(), 2);
    for revision in 1..4 {
        two.report(progress(revision));
    }
    let (seq, changed) = table.changed_since(last_seq);
    assert_eq!(changed, [Arc::new(key("two"))]);
    table.remove(&key("two"));
    one.report(progress(5));
    let changed = table.changed_since(seq).1;
    assert_eq!(changed, [Arc::new(key("one"))]);
    // Closing the stream of a removed proxy must not add a change.
    drop(two);
    assert_eq!(table.changed_since(seq).1.len(), 1);
}

#[test]
fn disconnected_proxy_keeps_last_status() {
    let table = ProxyStatusTable::new();
    let stream = table.open(key("one"), String::new());
    stream.report(progress(7));
    drop(stream);
    let status = table.get(&key("one")).expect("proxy has a status");
    assert!(!status.connected);
    assert_eq!(status.acknowledged, Revision(7));
}

#[test]
fn older_stream_does_not_affect_status() {
    let table = ProxyStatusTable::new();
    let old = table.open(key("one"), String::new());
    let new = table.open(key("one"), String::new());
    new.report(progress(9));
    old.report(progress(3));
    drop(old);
    let status = table.get(&key("one")).expect("proxy has a status");
    assert!(status.connected);
    assert_eq!(status.acknowledged, Revision(9));
}

#[test]
fn status_falls_back_to_older_stream_when_newest_closes() {
    let table = ProxyStatusTable::new();
    let old = table.open(key("one"), String::new());
    old.report(progress(7));
    let new = table.open(key("one"), String::new());
    new.report(progress(3));
    // Reported while the newer stream is open, and visible once it closes.
    old.report(progress(8));
    drop(new);
    let status = table.get(&key("one")).expect("proxy has a status");
    assert!(status.connected);
    assert_eq!(
        (status.acknowledged, status.disconnect_reason),
        (Revision(8), None)
    );
}

#[test]
fn disconnect_reason_is_kept_until_reconnect() {
    let table = ProxyStatusTable::new();
    let reason = || {
        table
            .get(&key("one"))
            .and_then(|status| status.disconnect_reason)
    };
    let stream = table.open(key("one"), String::new());
    table.record_connection_rejected(&key("one"), "duplicate proxy without a token");
    assert_eq!(reason(), None, "the connected stream must be unaffected");
    stream.set_disconnect_reason(DisconnectReason::Stopped);
    drop(stream);
    assert_eq!(reason(), Some(DisconnectReason::Stopped));
    drop(table.open(key("one"), String::new()));
    assert!(matches!(reason(), Some(DisconnectReason::Lost(_))));
    table.record_connection_rejected(&key("one"), "its token expired");
    let rejected = DisconnectReason::Rejected("its token expired".to_owned());
    assert_eq!(reason(), Some(rejected));
    let revoked = |text: &str| DisconnectReason::Revoked(text.to_owned());
    let stream = table.open(key("one"), String::new());
    stream.set_disconnect_reason(revoked("first"));
    drop(stream);
    table.record_connection_rejected(&key("one"), "second");
    assert_eq!(reason(), Some(revoked("second")));
    let _back = table.open(key("one"), String::new());
    assert_eq!(reason(), None);
}

#[test]
fn removed_proxy_has_no_status() {
    let table = ProxyStatusTable::new();
    drop(table.open(key("one"), String::new()));
    table.remove(&key("one"));
    assert_eq!(table.get(&key("one")), None);
}
