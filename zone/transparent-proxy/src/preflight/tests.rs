use super::*;
use crate::{Exclusions, Route};

fn route(network: &str, device: &str) -> Route {
    Route {
        network: network.parse().unwrap(),
        device: device.to_owned(),
    }
}

fn test_host() -> HostInfo {
    HostInfo {
        routes: vec![route("10.0.0.0/8", "eth0"), route("0.0.0.0/0", "eth0")],
        ipv6: true,
        ..HostInfo::default()
    }
}

fn test_config() -> RedirectConfig {
    RedirectConfig {
        proxy_uid: 998,
        inbound_port: Some(15006),
        outbound_port: 15001,
        dns_port: 15053,
        dns_redirect: DnsRedirect::ResolvConf,
        nameservers: vec!["127.0.0.53".parse().unwrap()],
        fail_open: true,
        ipv6: true,
        vip_cidrs: vec!["240.0.0.0/4".parse().unwrap()],
        exclusions: Exclusions::default(),
    }
}

/// Returns whether the only warning is fatal, and its message.
fn only_warning(config: &RedirectConfig, host: &HostInfo) -> (bool, String) {
    match check(config, host).as_slice() {
        [PreflightWarning::Fatal(reason)] => (true, reason.clone()),
        [PreflightWarning::Advisory(reason)] => (false, reason.clone()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn typical_host_has_no_warnings() {
    assert_eq!(check(&test_config(), &test_host()), []);
    // The route that the warning recommends is accepted too.
    let mut routed = test_host();
    routed.routes[1] = route("240.0.0.0/4", "eth0");
    assert_eq!(check(&test_config(), &routed), []);
}

#[test]
fn harmful_configurations_are_fatal() {
    let root = RedirectConfig {
        proxy_uid: 0,
        ..test_config()
    };
    let mut excluded = test_config();
    let everything = "0.0.0.0/0".parse().unwrap();
    excluded.exclusions.outbound_destinations.push(everything);
    let all = RedirectConfig {
        dns_redirect: DnsRedirect::All,
        ..test_config()
    };
    let same_port = RedirectConfig {
        dns_port: 15001,
        ..test_config()
    };
    let mut overlapping = test_host();
    overlapping.routes.push(route("240.1.0.0/16", "pods0"));
    let mut adjacent = test_host();
    adjacent.routes.push(route("250.1.0.0/16", "pods1"));
    let kuma = HostInfo {
        has_kuma_rules: true,
        ..test_host()
    };
    let ssh_host = HostInfo {
        ssh_port: Some(2222),
        ..test_host()
    };
    for (config, host, expected) in [
        (&root, &test_host(), "--user"),
        (&test_config(), &ssh_host, "--exclude-inbound-ports 2222"),
        (&excluded, &test_host(), "--exclude-outbound-ips"),
        (&all, &test_host(), "--exclude-outbound-ports-for-uids"),
        (&same_port, &test_host(), "differ"),
        (
            &test_config(),
            &overlapping,
            "(pods0); choose another range",
        ),
        (&test_config(), &adjacent, "use --vip-cidr 240.0.0.0/5"),
        (&test_config(), &kuma, "kumactl"),
    ] {
        let (is_fatal, reason) = only_warning(config, host);
        assert!(is_fatal && reason.contains(expected), "{reason}");
    }
}

#[test]
fn vip_cidr_conflicts_with_host_addresses_and_routes() {
    let mut host = test_host();
    host.addresses = vec!["10.9.0.1".parse().unwrap()];
    host.routes.push(route("192.168.7.0/24", "eth1"));
    // One of two /1 routes that together act as a default route.
    host.routes.push(route("128.0.0.0/1", "tun0"));
    // Part of a route set that covers everything except private networks.
    host.routes.push(route("224.0.0.0/3", "wg0"));
    // The route recommended for hosts without a default route.
    host.routes.push(route("198.18.0.0/15", "eth0"));
    let conflict = |vip_cidr: &str| {
        let conflict = host.find_conflict(vip_cidr.parse().unwrap());
        conflict
            .map(|conflict| conflict.to_string())
            .unwrap_or_default()
    };
    for free in ["240.0.0.0/4", "198.18.0.0/15", "172.16.0.0/12"] {
        assert_eq!(conflict(free), "", "{free}");
    }
    for (conflicting, expected) in [
        ("10.9.0.0/16", "local address 10.9.0.1"),
        ("10.8.0.0/16", "network 10.0.0.0/8 (eth0)"),
        ("192.168.0.0/16", "network 192.168.7.0/24 (eth1)"),
    ] {
        assert!(
            conflict(conflicting).ends_with(expected),
            "{conflicting}: {}",
            conflict(conflicting)
        );
    }
}

#[test]
fn route_outside_narrowed_vip_cidr_does_not_conflict() {
    let mut adjacent = test_host();
    adjacent.routes.push(route("250.1.0.0/16", "pods1"));
    let narrow = RedirectConfig {
        vip_cidrs: vec![ALLOCATED_VIP_CIDR.into()],
        ..test_config()
    };
    assert_eq!(check(&narrow, &adjacent), []);
}

#[test]
fn redirect_all_dns_is_allowed_when_forwarder_user_is_excluded() {
    let mut all = test_config();
    all.dns_redirect = DnsRedirect::All;
    all.exclusions.users.push("udp:53:101".parse().unwrap());
    assert_eq!(check(&all, &test_host()), []);
}

#[test]
fn redirect_all_dns_is_fatal_with_forwarder_on_host_address() {
    let mut all = test_config();
    let mut host = test_host();
    all.dns_redirect = DnsRedirect::All;
    all.nameservers = vec!["10.0.0.1".parse().unwrap()];
    assert_eq!(check(&all, &host), []);
    host.addresses = all.nameservers.clone();
    let (is_fatal, message) = only_warning(&all, &host);
    assert!(is_fatal && message.contains("local forwarder"), "{message}");
}

#[test]
fn warns_about_nameservers_after_forwarder() {
    let mut forwarding = test_host();
    forwarding.nameservers = test_config().nameservers;
    assert_eq!(check(&test_config(), &forwarding), []);
    forwarding.nameservers.push("10.0.0.2".parse().unwrap());
    let (is_fatal, message) = only_warning(&test_config(), &forwarding);
    assert!(
        !is_fatal
            && message.contains("nameserver 10.0.0.2 is listed after")
            && message.contains("rotate"),
        "{message}"
    );
    // No warning with the recommended flags, or with DNS redirection disabled.
    for dns_redirect in [DnsRedirect::All, DnsRedirect::None] {
        let mut other = test_config();
        other.dns_redirect = dns_redirect;
        other.exclusions.users.push("udp:53:101".parse().unwrap());
        assert_eq!(check(&other, &forwarding), []);
    }
}

#[test]
fn missing_route_and_systemd_resolved_are_advisory() {
    let mut no_default_route = test_host();
    no_default_route.routes.pop();
    let mut dual_stack = test_config();
    dual_stack.vip_cidrs.push("fd00:240::/64".parse().unwrap());
    let (is_fatal, reason) = only_warning(&dual_stack, &test_host());
    assert!(
        !is_fatal && reason.contains("ip route add fd00:240::/64 dev eth0"),
        "{reason}"
    );
    dual_stack.ipv6 = false;
    assert_eq!(
        check(&dual_stack, &test_host()),
        [],
        "IPv6 is not redirected"
    );
    let resolved = HostInfo {
        uses_systemd_resolved: true,
        ..test_host()
    };
    for (host, expected) in [
        (&no_default_route, "ip route add 240.0.0.0/4 dev eth0"),
        (&resolved, "nsswitch"),
    ] {
        let (is_fatal, reason) = only_warning(&test_config(), host);
        assert!(!is_fatal && reason.contains(expected), "{reason}");
    }
}

#[test]
fn ssh_port_is_accepted_when_not_redirected() {
    let ssh_host = HostInfo {
        ssh_port: Some(2222),
        ..test_host()
    };
    let mut excluded = test_config();
    excluded.exclusions.inbound_ports.push(2222.into());
    let gateway = RedirectConfig {
        inbound_port: None,
        ..test_config()
    };
    for config in [excluded, gateway] {
        assert_eq!(check(&config, &ssh_host), []);
    }
}

#[test]
fn warns_that_firewall_must_allow_inbound_port() {
    let firewalled = HostInfo {
        has_firewall: true,
        ..test_host()
    };
    let (is_fatal, message) = only_warning(&test_config(), &firewalled);
    assert!(
        !is_fatal && message.contains("ufw allow 15006"),
        "{message}"
    );
    let gateway = RedirectConfig {
        inbound_port: None,
        ..test_config()
    };
    assert_eq!(
        check(&gateway, &firewalled),
        [],
        "inbound ports are not redirected"
    );
}

#[test]
fn warns_about_ports_of_other_proxies() {
    let proxy = test_config().proxy_uid;
    let listeners = [
        (proxy, 8080),
        (proxy, 10001),
        (proxy, 15006),
        (proxy, 22),
        (0, 25),
    ];
    let shared = HostInfo {
        listeners: listeners.into(),
        ..test_host()
    };
    let mut config = test_config();
    config.exclusions.inbound_ports.push(22.into());
    let (is_fatal, message) = only_warning(&config, &shared);
    assert!(
        !is_fatal && message.ends_with("--exclude-inbound-ports 8080,10001"),
        "{message}"
    );
    assert!(message.contains("--redirect-outbound-port"), "{message}");
    config.inbound_port = None;
    assert_eq!(check(&config, &shared), []);
}

#[test]
fn warns_about_published_container_ports() {
    let host = HostInfo {
        published_ports: vec![8080, 8443],
        ..test_host()
    };
    let mut config = test_config();
    config.exclusions.inbound_ports.push(8443.into());
    let (is_fatal, message) = only_warning(&config, &host);
    assert!(
        !is_fatal && message.ends_with("--exclude-inbound-ports 8080"),
        "{message}"
    );
    for advice in [
        "serviceAddress: 127.0.0.1",
        "without mTLS or a TrafficPermission",
    ] {
        assert!(message.contains(advice), "{message}");
    }
}

#[test]
fn warns_that_unredirected_ipv6_bypasses_mtls() {
    let mut config = test_config();
    let mut host = test_host();
    host.addresses = ["::1", "fe80::1", "fd77::1"]
        .map(|text| text.parse().unwrap())
        .into();
    assert_eq!(check(&config, &host), []);
    config.ipv6 = false;
    let (is_fatal, message) = only_warning(&config, &host);
    assert!(
        !is_fatal && message.contains("fd77::1 without mTLS"),
        "{message}"
    );
}
