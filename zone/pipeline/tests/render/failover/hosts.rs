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

const HOST_ROUTE: &str = "parentRefs: [{name: edge}], rules: [{backendRefs: [{group: torii.io, kind: Host, name: app.internal, port: 80}]}]";
const HOST_CLUSTER: &str = "app.internal_host_80";

/// Returns a zone without routes, to which `b` and `c` offer the host.
fn zone_with_offered_host() -> Zone {
    let mut zone = Zone::new();
    zone.change(false, &route("app", "app", ""));
    for (name, address) in [("b", "10.2.0.1"), ("c", "10.3.0.1")] {
        zone.put(&offer(name, address, 15_443, &[("app", true)]).replace("ns/app", "app.internal"));
    }
    zone
}

/// Returns the addresses of the first backend, in the order of preference.
fn addresses(zone: &Zone) -> Vec<String> {
    let gateway = zone.ir();
    let backend = gateway.backends().next().unwrap();
    let endpoints = gateway.endpoints_of(backend.target.cluster());
    endpoints
        .iter()
        .map(|endpoint| endpoint.host.clone())
        .collect()
}

#[test]
fn host_fails_over_with_mtls_and_is_offered_without_other_zones() {
    let mut zone = zone_with_offered_host();
    zone.put(&global("HTTPRoute", "app", HOST_ROUTE));
    assert_eq!(addresses(&zone), ["app.internal", "10.3.0.1", "10.2.0.1"]);
    assert_eq!(zone.fault(), "");
    let document = zone.document();
    let cluster = &document.clusters[HOST_CLUSTER];
    assert_eq!(cluster["transportSocketMatches"][0]["name"], "failover");
    assert_eq!(cluster["healthChecks"][0]["unhealthyInterval"], "0.100s");
    assert_eq!(cluster["dnsLookupFamily"], "ALL");
    assert_eq!(cluster["loadAssignment"]["endpoints"][2]["priority"], 2);

    let gateway = zone.ir();
    let offered = &gateway.failover_port.as_ref().unwrap().clusters;
    let local = offered.values().next().unwrap();
    assert_eq!(gateway.endpoints_of(local).len(), 1);

    zone.put(&offer("c", "10.3.0.1", 15_443, &[]));
    assert_eq!(addresses(&zone), ["app.internal", "10.2.0.1"]);
    zone.put(&policy("HTTPRoute", "app", "zones: []"));
    assert_eq!(addresses(&zone), ["app.internal"]);
}

#[test]
fn host_of_route_written_in_zone_neither_fails_over_nor_is_offered() {
    let mut zone = zone_with_offered_host();
    zone.put(&format!(
        "type: HTTPRoute\nname: private.ns\nspec: {{{HOST_ROUTE}}}"
    ));
    assert_eq!(addresses(&zone), ["app.internal"]);
    assert!(zone.offered().is_empty());
}

#[test]
fn host_that_leads_back_to_gateway_is_error_and_no_failover() {
    let mut zone = zone_with_offered_host();
    zone.put(
        &offer("c", "10.3.0.1", 15_443, &[("app", true)])
            .replace("ns/app", "10.1.0.1")
            .replace(r#""port":80"#, r#""port":8080"#),
    );
    let route = HOST_ROUTE.replace("app.internal, port: 80", "10.1.0.1, port: 8080");
    zone.put(&global("HTTPRoute", "app", &route));
    let rendered = render_gateway(&view(&zone.index));
    let problems = [
        problem_lines(&rendered.errors),
        problem_lines(&rendered.notes),
    ]
    .concat()
    .join("\n");
    assert!(problems.contains("proxy itself listens on"), "{problems}");
    assert!(!problems.contains("fails over"), "{problems}");
}
