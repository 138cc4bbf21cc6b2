use torii_api_types::status::{GatewayHostnames, HostnameInZone, HostnameState, RemoteBackend};

use super::*;
use crate::{backends_only_in, hostname_table, hostnames_only_in};

fn serving(name: &str, proxy: ProxyState, states: &[HostnameState]) -> ReportedZone {
    let hostnames = states.iter().map(|state| HostnameInZone {
        hostname: "shop.example".to_owned(),
        zone: name.to_owned(),
        state: *state,
        ..HostnameInZone::default()
    });
    ReportedZone {
        hostnames: Some(vec![GatewayHostnames {
            proxies: vec!["default/a".to_owned()],
            hostnames: hostnames.collect(),
        }]),
        ..zone(name, vec![gateway("edge", "a", proxy)])
    }
}

fn healthy(name: &str) -> ReportedZone {
    serving(name, ProxyState::Acknowledged, &[HostnameState::Healthy])
}

#[test]
fn hostname_is_healthy_only_with_current_report_and_serving_proxy() {
    use HostnameState::{Healthy, Unhealthy, Unknown};
    let disconnected = ReportedZone {
        connected: Some(false),
        ..healthy("b")
    };
    let zones = [
        healthy("a"),
        disconnected.clone(),
        serving("c", ProxyState::Disconnected, &[Healthy]),
        serving("d", ProxyState::Rejected, &[Healthy]),
        serving(
            "e",
            ProxyState::Acknowledged,
            &[Healthy, Unhealthy, Healthy],
        ),
        serving("not-deployed", ProxyState::Acknowledged, &[]),
        kuma_west(),
    ];
    let table = hostname_table(&zones, ControlPlaneRole::Global);
    assert_eq!(
        Vec::from_iter(table.iter().map(|entry| (&*entry.zone, entry.state))),
        [
            ("a", Healthy),
            ("b", Unknown),
            ("c", Unknown),
            ("d", Unknown),
            ("e", Unhealthy),
            ("west", Unknown)
        ]
    );
    let local = hostname_table(&[disconnected], ControlPlaneRole::Zone);
    assert_eq!(local[0].state, Healthy, "a zone needs no global for this");
}

#[test]
fn only_healthy_undrained_zone_lets_another_be_drained() {
    use HostnameState::{FailingOver, Healthy, Unhealthy};
    let with = |name, states| serving(name, ProxyState::Acknowledged, states);
    let zones = [
        healthy("a"),
        healthy("b"),
        with("failing", &[FailingOver]),
        with("two-listeners", &[Healthy, Unhealthy]),
        with("backend-only", &[]),
    ];
    let mut table = hostname_table(&zones, ControlPlaneRole::Global);
    table[2].failover_zones = vec!["backend-only".to_owned()];
    let loses = |index: usize, remaining: &str| {
        !hostnames_only_in(&table, &zones[index], |zone| zone == remaining).is_empty()
    };
    assert!(!loses(0, "b") && !loses(2, "") && !loses(3, "a") && !loses(4, "a"));
    assert!(loses(0, "a") && loses(0, "failing") && loses(0, "two-listeners"));
    assert!(loses(3, "") && loses(4, ""));
}

#[test]
fn hostname_without_healthy_zone_is_error() {
    use HostnameState::{Drained, FailingOver, Healthy, Unhealthy, Unknown};
    for (hostname, kind, states, errors) in [
        ("a.example", "HTTPRoute", [Unhealthy, Unhealthy], 1),
        ("a.example", "HTTPRoute", [Drained, FailingOver], 1),
        ("a.example", "Gateway", [Unhealthy, Unknown], 1),
        ("a.example", "HTTPRoute", [Unhealthy, Healthy], 0),
        ("a.example", "HTTPRoute", [Unknown, Unknown], 0),
        ("*.example", "HTTPRoute", [Unhealthy, Unhealthy], 1),
        ("*.example", "Gateway", [Unhealthy, Unhealthy], 0),
    ] {
        let table = states.map(|state| HostnameInZone {
            hostname: hostname.to_owned(),
            state,
            resources: vec![ResourceKey::new(kind, "", "web.shop")],
            ..HostnameInZone::default()
        });
        let problems = crate::hostnames::without_healthy_zone(&table);
        assert_eq!(problems.len(), errors, "{table:?}");
    }
}

#[test]
fn drain_must_leave_each_route_its_backends() {
    // For the zones a, b and c: where each finds the backend, unless it has endpoints itself.
    for (sources, remaining, is_lost) in [
        ([None, Some("a"), None], "bc", true),
        ([None, Some("ac"), None], "bc", false),
        ([None, Some("ac"), None], "b", true),
        ([Some("b"), None, None], "bc", false),
        ([None, Some(""), Some("")], "bc", true),
        ([None, Some(""), None], "bc", false),
        ([Some(""), Some(""), Some("")], "bc", false),
    ] {
        let mut zones = ["a", "b", "c"].map(healthy);
        for (reported, names) in zones.iter_mut().zip(sources) {
            reported
                .remote_backends
                .extend(names.map(|names| RemoteBackend {
                    reference: "checkout".to_owned(),
                    hostname: "shop.example".to_owned(),
                    zones: names.chars().map(String::from).collect(),
                }));
        }
        let table = hostname_table(&zones, ControlPlaneRole::Global);
        let lost = backends_only_in(&table, &zones, &zones[0], |name| remaining.contains(name));
        assert_eq!(lost == ["checkout"], is_lost, "{sources:?} {remaining}");
    }
}
