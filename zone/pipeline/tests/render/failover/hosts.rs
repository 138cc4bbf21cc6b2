//! Failover as `torii run` uses it: between zones that no policy names, and for `Host` backends.

use super::*;

#[test]
fn any_zone_sends_and_is_accepted_only_as_same_gateway() {
    let mut zone = Zone::new();
    zone.put(&policy("Gateway", "edge", "zones: [{from: Any, to: Any}]"));
    assert_eq!(zone.priorities("app"), "local b=1 c=1 unlisted=1");
    let secrets = json!(zone.document().secrets).to_string();
    assert!(
        secrets.contains(r#"{"prefix":"torii://gateway/ns/edge/"}"#),
        "{secrets}"
    );
    zone.put(&policy("Gateway", "edge", "zones: [{from: Any, to: [b]}]"));
    assert_eq!(zone.priorities("app"), "local b=1");
    assert_eq!(zone.ir().failover_port, None);
}

impl Zone {
    /// Returns Envoy's configuration, with placeholders for the certificates.
    fn document(&self) -> ConfigDocument {
        let mut index = Index::new("a").with_placeholders();
        for (_, text) in &self.history {
            index.apply(changes(
                &parse_resources(&text.replace("$IP", "10.1.0.1")).0,
            ));
        }
        let rendered = render_gateway(&view(&index));
        ConfigDocument::from_snapshot(&rendered.resources, RedactionMode::Masked).unwrap()
    }
}

#[test]
fn localhost_of_listed_zone_is_error_and_gets_no_requests() {
    let mut zone = Zone::new();
    for address in ["127.0.0.1", "::1", "0.0.0.0", "localhost"] {
        zone.put(&offer("c", address, 15_443, &[("app", true)]));
        assert_eq!(zone.priorities("app"), "local b=1");
        let fault = zone.fault();
        assert!(fault.starts_with("UnusableAddress"), "{fault}");
        assert!(fault.contains(&format!("{address} in zone c")), "{fault}");
    }
    zone.put(&policy("Gateway", "edge", "zones: [{from: [a], to: [b]}]"));
    assert_eq!(zone.fault(), "");
}
