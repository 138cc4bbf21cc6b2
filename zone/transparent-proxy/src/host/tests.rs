use super::*;

#[test]
fn parses_proc_net_route() {
    // Little-endian byte order.
    let table = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                     eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                     eth1\t000001F0\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n";
    let parsed = parse_routes(table);
    if cfg!(target_endian = "little") {
        let parsed: Vec<_> = parsed
            .iter()
            .map(|route| format!("{} {}", route.network, route.device))
            .collect();
        assert_eq!(parsed, ["0.0.0.0/0 eth0", "240.1.0.0/16 eth1"]);
    }
    assert_eq!(parse_routes("").len(), 0);
}

#[test]
fn parses_proc_net_tcp_listeners() {
    let head = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";
    let line = |address: &str, state: &str, user: u32| {
        format!(
            "   0: {address} 00000000:0000 {state} 00000000:00000000 00:00000000 00000000 {user:5} 0 4711 1\n"
        )
    };
    let table = [
        head.to_owned(),
        line("00000000:1F90", "0A", 998),
        line("0100000A:2711", "01", 998),
        line("0100007F:0019", "0A", 0),
        line("00000000000000000000000000000000:0016", "0A", 0),
        line("00000000000000000000000001000000:0019", "0A", 0),
    ];
    if cfg!(target_endian = "little") {
        assert_eq!(parse_listeners(&table.concat()), [(998, 8080), (0, 22)]);
    }
    assert_eq!(parse_listeners(""), []);
}

#[test]
fn parses_ipv6_addresses_and_routes() {
    let addresses = "fd770000000000000000000000000001 02 40 00 80     eth0\n\
                         00000000000000000000000000000001 01 80 10 80       lo\n";
    let parsed = parse_local_addresses_v6(addresses);
    assert_eq!(
        parsed,
        ["fd77::1", "::1"].map(|text| text.parse::<IpAddr>().unwrap())
    );
    let zeros = "00000000000000000000000000000000";
    let route = |network: &str, length: &str, device: &str| {
        format!(
            "{network} {length} {zeros} 00 {zeros} 00000400 00000001 00000000 00000001 {device:>8}\n"
        )
    };
    let table = [
        route("fd770000000000000000000000000000", "40", "eth0"),
        route(zeros, "00", "eth0"),
        route(zeros, "00", "lo"),
    ];
    let parsed = parse_routes_v6(&table.concat());
    let parsed: Vec<_> = parsed
        .iter()
        .map(|route| format!("{} {}", route.network, route.device))
        .collect();
    assert_eq!(parsed, ["fd77::/64 eth0", "::/0 eth0"]);
}

#[test]
fn parses_local_addresses_from_fib_trie() {
    let trie = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     |-- 10.9.0.1\n\
                    \x20       /32 host LOCAL\n     |-- 10.9.255.255\n        /32 link BROADCAST\nLocal:\n     |-- 10.9.0.1\n\
                    \x20       /32 host LOCAL\n";
    assert_eq!(parse_local_addresses(trie), [IpAddr::from([10, 9, 0, 1])]);
    // The current host's addresses can be read too.
    assert!(
        HostInfo::detect_networks()
            .addresses
            .contains(&Ipv4Addr::LOCALHOST.into())
    );
}

#[test]
fn user_resolves_by_name_or_uid() {
    let passwd =
        "root:x:0:0:root:/root:/bin/sh\ntorii:x:998:997::/var/lib/torii:/bin/false\nbroken\n";
    assert_eq!(find_user(passwd, "torii"), Some(998));
    assert_eq!(find_user(passwd, "998"), Some(998));
    for missing in ["997", "tor", "broken", ""] {
        assert_eq!(find_user(passwd, missing), None, "{missing}");
    }
    assert_eq!(user_id("root"), Some(0));
    assert_eq!(user_id("no-such-user"), None);
    assert_eq!(user_id("4242424"), Some(4_242_424));
}

#[test]
fn parses_resolv_conf_like_glibc() {
    let index = |device: &str| (device == "eth0").then_some(7);
    let parsed = |text: &str| {
        let servers = parse_resolv_conf(text, index);
        let servers: Vec<_> = servers.iter().map(ToString::to_string).collect();
        servers.join(" ")
    };
    let text = "# nameserver 1.1.1.1\nsearch a.b\nnameserver\t10.0.0.2 # DHCP\n nameserver fe80::1%eth0\n\
                    nameserver nonsense\nnameserver fd00::1\nnameserver 10.0.0.3\noptions ndots:2\n";
    assert_eq!(parsed(text), "10.0.0.2:53 [fe80::1%7]:53 [fd00::1]:53");
    assert_eq!(parsed("search a.b\nnameserver\n"), "127.0.0.1:53");
}

#[test]
fn detects_default_deny_firewall() {
    let chain = |policy: &str| {
        format!(
            "table ip filter {{\n\tchain INPUT {{\n\t\ttype filter hook input priority filter; policy {policy};\n\t}}\n}}\n"
        )
    };
    for (rules, closed) in [
        (chain("drop"), true),
        (chain("accept"), false),
        (
            chain("accept")
                .replace("input", "forward")
                .replace("accept", "drop"),
            false,
        ),
        (
            "*filter\n:INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\n".to_owned(),
            true,
        ),
        ("table inet firewalld {\n}\n".to_owned(), true),
        (String::new(), false),
    ] {
        assert_eq!(drops_by_default(&rules), closed, "{rules}");
    }
}

#[test]
fn published_ports_come_from_tcp_dnat_rules() {
    let rules = "*nat\n-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT \
                     --to-destination 172.17.0.2:80\n-A DOCKER ! -i docker0 -p udp -m udp --dport 53 -j DNAT --to-destination 172.17.0.3:53\n\
                     -A INPUT -p tcp -m tcp --dport 22 -j ACCEPT\n";
    assert_eq!(published_ports(rules, &[]), [8080]);
}

#[test]
fn dnat_rules_that_other_hosts_cannot_reach_publish_no_port() {
    let rules = "-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n\
                     -A OUTPUT -d 127.0.0.11/32 -j DOCKER_OUTPUT\n\
                     -A DOCKER_OUTPUT -d 127.0.0.11/32 -p tcp -m tcp --dport 53 -j DNAT --to-destination 127.0.0.11:41234\n\
                     -A OUTPUT -p tcp -m tcp --dport 81 -j DNAT --to-destination 10.0.0.9:81\n\
                     -A DOCKER -d 127.0.0.1/32 -p tcp -m tcp --dport 82 -j DNAT --to-destination 172.17.0.2:80\n\
                     -A DOCKER -d 10.96.0.1/32 -p tcp -m tcp --dport 83 -j DNAT --to-destination 172.17.0.2:80\n\
                     -A DOCKER -d 10.0.0.1/32 -p tcp -m tcp --dport 84 -j DNAT --to-destination 172.17.0.2:80\n\
                     -A DOCKER ! -d 127.0.0.0/8 -p tcp -m tcp --dport 85 -j DNAT --to-destination 172.17.0.2:80\n";
    let addresses = [IpAddr::from([127, 0, 0, 1]), IpAddr::from([10, 0, 0, 1])];
    assert_eq!(published_ports(rules, &addresses), [84, 85]);
}

#[test]
fn parses_ssh_port_from_environment() {
    let environment = b"HOME=/root\0SSH_CONNECTION=10.0.0.9 50124 10.0.0.1 2222\0TERM=x\0";
    assert_eq!(parse_ssh_port(environment), Some(2222));
    for environment in [&b""[..], b"HOME=/root\0", b"SSH_CONNECTION=\0"] {
        assert_eq!(parse_ssh_port(environment), None);
    }
}

#[test]
fn nameservers_after_local_forwarder_are_not_redirected() {
    let local = "127.0.0.1:53";
    let local_v6 = "[::1]:53";
    let first = "203.0.113.2:53";
    let second = "203.0.113.3:53";
    for (servers, expected) in [
        (vec![local, first, second], vec![local]),
        (vec![local, local_v6, first], vec![local, local_v6]),
        // Applications try the first nameserver first.
        (vec![first, local], vec![first, local]),
        (vec![first, second], vec![first, second]),
        (vec![local], vec![local]),
    ] {
        let parse = |all: Vec<&str>| {
            all.iter()
                .map(|text| text.parse().unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(redirected_nameservers(&parse(servers)), parse(expected));
    }
}

#[test]
fn systemd_resolved_is_used_when_listed_before_dns() {
    for (hosts, expected) in [
        ("hosts: files dns", false),
        (
            "passwd: files\n hosts:  mymachines resolve [!UNAVAIL=return] files dns",
            true,
        ),
        ("hosts: files dns resolve", false),
        ("", false),
    ] {
        assert_eq!(prefers_systemd_resolved(hosts), expected, "{hosts}");
    }
}
