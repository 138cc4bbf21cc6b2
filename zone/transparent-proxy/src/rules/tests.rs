use super::*;

fn test_config() -> RedirectConfig {
    RedirectConfig {
        proxy_uid: 5678,
        inbound_port: Some(15006),
        outbound_port: 15001,
        dns_port: 15053,
        dns_redirect: DnsRedirect::ResolvConf,
        nameservers: vec!["10.77.0.2".parse().unwrap(), "fd77::2".parse().unwrap()],
        fail_open: true,
        ipv6: true,
        vip_cidrs: vec!["240.0.0.0/4".parse().unwrap()],
        exclusions: Exclusions {
            inbound_ports: crate::parse_port_ranges("22,5680-5682").unwrap(),
            ..Exclusions::default()
        },
    }
}

#[test]
fn fail_open_rules_require_heartbeat() {
    insta::assert_snapshot!(test_config().rules());
}

#[test]
fn fail_closed_rules_always_redirect() {
    let closed = RedirectConfig {
        fail_open: false,
        ..test_config()
    };
    insta::assert_snapshot!(closed.rules());
}

#[test]
fn heartbeats_are_carried_over_on_reinstall() {
    let listing = "table inet torii {\n\tset alive {\n\t\ttype mark\n\t\telements = { 0x00000000 timeout 10s expires 9s968ms,\n\
                       \t\t\t     0x00000001 timeout 10s expires 9s }\n\t}\n\n\tset servers4 {\n\t\telements = { 10.1.1.1, 10.1.1.2 \
                       timeout 10s expires 5s }\n\t}\n\n\tset servers6 {\n\t\ttype ipv6_addr\n\t}\n}\n";
    let listing = &format!("{listing}redirect to :15053\nredirect to :15001\n");
    assert_eq!(
        carry_over_heartbeats(listing, &test_config()),
        "add element inet torii alive { 0x00000000 timeout 10s expires 9s968ms, 0x00000001 timeout 10s expires 9s }\n\
             add element inet torii servers4 { 10.1.1.2 timeout 10s expires 5s }\n"
    );
    assert_eq!(carry_over_heartbeats("", &test_config()), "");
}

#[test]
fn gateway_rules_skip_inbound_and_apply_exclusions() {
    let gateway = RedirectConfig {
        inbound_port: None,
        dns_redirect: DnsRedirect::All,
        ipv6: false,
        exclusions: Exclusions {
            outbound_ports: crate::parse_port_ranges("443").unwrap(),
            outbound_destinations: vec!["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()],
            users: vec!["udp:53:101".parse().unwrap()],
            ..Exclusions::default()
        },
        ..test_config()
    };
    insta::assert_snapshot!(gateway.rules());
}
