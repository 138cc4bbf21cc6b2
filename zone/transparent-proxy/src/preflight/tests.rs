use super::*;
use crate::{Exclusions, Route};

fn route(network: &str, device: &str) -> Route {
    Route {
        network: network.parse().unwrap(),
        device: device.to_owned(),
    }
}

fn machine() -> HostInfo {
    HostInfo {
        routes: vec![route("10.0.0.0/8", "eth0"), route("0.0.0.0/0", "eth0")],
        ipv6: true,
        ..HostInfo::default()
    }
}

fn redirection() -> RedirectConfig {
    RedirectConfig {
        proxy: 998,
        inbound: Some(15006),
        outbound: 15001,
        dns: 15053,
        questions: DnsRedirect::Own,
        servers: vec!["127.0.0.53".parse().unwrap()],
        open: true,
        ipv6: true,
        virtual_addresses: vec!["240.0.0.0/4".parse().unwrap()],
        spared: Exclusions::default(),
    }
}

/// The only concern, and whether it is an obstacle.
fn concern(redirection: &RedirectConfig, machine: &HostInfo) -> (bool, String) {
    match check(redirection, machine).as_slice() {
        [PreflightWarning::Obstacle(reason)] => (true, reason.clone()),
        [PreflightWarning::Advice(reason)] => (false, reason.clone()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_usual_machine_raises_no_concern() {
    assert_eq!(check(&redirection(), &machine()), []);
    // The way out that the advice names is none either.
    let mut routed = machine();
    routed.routes[1] = route("240.0.0.0/4", "eth0");
    assert_eq!(check(&redirection(), &routed), []);
}

#[test]
fn what_would_do_harm_is_an_obstacle() {
    let root = RedirectConfig {
        proxy: 0,
        ..redirection()
    };
    let mut spared = redirection();
    let everything = "0.0.0.0/0".parse().unwrap();
    spared.spared.outbound_destinations.push(everything);
    let all = RedirectConfig {
        questions: DnsRedirect::All,
        ..redirection()
    };
    let one_port = RedirectConfig {
        dns: 15001,
        ..redirection()
    };
    let mut overlapping = machine();
    overlapping.routes.push(route("240.1.0.0/16", "pods0"));
    let mut beside = machine();
    beside.routes.push(route("250.1.0.0/16", "pods1"));
    let kuma = HostInfo {
        kuma: true,
        ..machine()
    };
    let far = HostInfo {
        session: Some(2222),
        ..machine()
    };
    for (redirection, machine, word) in [
        (&root, &machine(), "--user"),
        (&redirection(), &far, "--exclude-inbound-ports 2222"),
        (&spared, &machine(), "--exclude-outbound-ips"),
        (&all, &machine(), "--exclude-outbound-ports-for-uids"),
        (&one_port, &machine(), "differ"),
        (
            &redirection(),
            &overlapping,
            "(pods0) is there: have the zone give them others",
        ),
        (&redirection(), &beside, "say --vip-range 240.0.0.0/5"),
        (&redirection(), &kuma, "kumactl"),
    ] {
        let (obstacle, reason) = concern(redirection, machine);
        assert!(obstacle && reason.contains(word), "{reason}");
    }
}

#[test]
fn names_have_no_addresses_that_the_machine_uses() {
    let mut machine = machine();
    machine.addresses = vec!["10.9.0.1".parse().unwrap()];
    machine.routes.push(route("192.168.7.0/24", "eth1"));
    // Two halves of everything.
    machine.routes.push(route("128.0.0.0/1", "tun0"));
    // Everything but private networks.
    machine.routes.push(route("224.0.0.0/3", "wg0"));
    // What the advice for machines without a default route adds.
    machine.routes.push(route("198.18.0.0/15", "eth0"));
    let clash = |names: &str| {
        let clash = machine.clash(names.parse().unwrap());
        clash.map(|clash| clash.to_string()).unwrap_or_default()
    };
    for free in ["240.0.0.0/4", "198.18.0.0/15", "172.16.0.0/12"] {
        assert_eq!(clash(free), "", "{free}");
    }
    for (taken, by) in [
        ("10.9.0.0/16", "own address 10.9.0.1"),
        ("10.8.0.0/16", "network 10.0.0.0/8 (eth0)"),
        ("192.168.0.0/16", "network 192.168.7.0/24 (eth1)"),
    ] {
        assert!(clash(taken).ends_with(by), "{taken}: {}", clash(taken));
    }
}

#[test]
fn a_network_beside_the_addresses_of_names_is_in_nobodys_way() {
    let mut beside = machine();
    beside.routes.push(route("250.1.0.0/16", "pods1"));
    let narrow = RedirectConfig {
        virtual_addresses: vec![GIVEN.into()],
        ..redirection()
    };
    assert_eq!(check(&narrow, &beside), []);
}

#[test]
fn a_forwarder_whose_user_is_spared_may_ask() {
    let mut all = redirection();
    all.questions = DnsRedirect::All;
    all.spared.users.push("udp:53:101".parse().unwrap());
    assert_eq!(check(&all, &machine()), []);
}

#[test]
fn servers_behind_a_forwarder_are_named() {
    let mut forwarding = machine();
    forwarding.servers = redirection().servers;
    assert_eq!(check(&redirection(), &forwarding), []);
    forwarding.servers.push("10.0.0.2".parse().unwrap());
    let (obstacle, advice) = concern(&redirection(), &forwarding);
    assert!(
        !obstacle && advice.contains("has 10.0.0.2 behind") && advice.contains("rotate"),
        "{advice}"
    );
    // What the advice says, and whoever wants no names.
    for questions in [DnsRedirect::All, DnsRedirect::None] {
        let mut other = redirection();
        other.questions = questions;
        other.spared.users.push("udp:53:101".parse().unwrap());
        assert_eq!(check(&other, &forwarding), []);
    }
}

#[test]
fn what_has_to_be_seen_to_is_an_advice() {
    let mut alone = machine();
    alone.routes.pop();
    let mut both = redirection();
    both.virtual_addresses
        .push("fd00:240::/64".parse().unwrap());
    let (obstacle, reason) = concern(&both, &machine());
    assert!(
        !obstacle && reason.contains("ip route add fd00:240::/64 dev eth0"),
        "{reason}"
    );
    both.ipv6 = false;
    assert_eq!(check(&both, &machine()), [], "nothing goes there");
    let resolved = HostInfo {
        resolved: true,
        ..machine()
    };
    for (machine, word) in [
        (&alone, "ip route add 240.0.0.0/4 dev eth0"),
        (&resolved, "nsswitch"),
    ] {
        let (obstacle, reason) = concern(&redirection(), machine);
        assert!(!obstacle && reason.contains(word), "{reason}");
    }
}

#[test]
fn whoever_came_by_a_port_that_stays_as_it_is_can_come_again() {
    let far = HostInfo {
        session: Some(2222),
        ..machine()
    };
    let mut spared = redirection();
    spared.spared.inbound_ports.push(2222.into());
    let gateway = RedirectConfig {
        inbound: None,
        ..redirection()
    };
    for redirection in [spared, gateway] {
        assert_eq!(check(&redirection, &far), []);
    }
}

#[test]
fn a_firewall_has_to_let_the_proxys_port_in() {
    let closed = HostInfo {
        firewall: true,
        ..machine()
    };
    let (obstacle, advice) = concern(&redirection(), &closed);
    assert!(!obstacle && advice.contains("ufw allow 15006"), "{advice}");
    let gateway = RedirectConfig {
        inbound: None,
        ..redirection()
    };
    assert_eq!(
        check(&gateway, &closed),
        [],
        "its ports are those of before"
    );
}

#[test]
fn ports_of_other_proxies_are_named() {
    let proxy = redirection().proxy;
    let listeners = [
        (proxy, 8080),
        (proxy, 10001),
        (proxy, 15006),
        (proxy, 22),
        (0, 25),
    ];
    let shared = HostInfo {
        listeners: listeners.into(),
        ..machine()
    };
    let mut usual = redirection();
    usual.spared.inbound_ports.push(22.into());
    let (obstacle, advice) = concern(&usual, &shared);
    assert!(
        !obstacle && advice.ends_with("--exclude-inbound-ports 8080,10001"),
        "{advice}"
    );
    assert!(advice.contains("--redirect-outbound-port"), "{advice}");
    usual.inbound = None;
    assert_eq!(check(&usual, &shared), []);
}

#[test]
fn ports_of_containers_are_named() {
    let host = HostInfo {
        published: vec![8080, 8443],
        ..machine()
    };
    let mut usual = redirection();
    usual.spared.inbound_ports.push(8443.into());
    let (obstacle, advice) = concern(&usual, &host);
    assert!(
        !obstacle && advice.ends_with("--exclude-inbound-ports 8080"),
        "{advice}"
    );
}
