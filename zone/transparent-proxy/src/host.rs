//! Inspects the host: routes, IPv6 support, users, nameservers and firewall rules of other
//! software.

use std::fmt;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::process::Command;

use ipnet::{IpNet, Ipv4Net};

/// Properties of the host that affect transparent proxying.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// IPv4 and IPv6 routes.
    pub routes: Vec<Route>,
    /// Local IP addresses.
    pub addresses: Vec<IpAddr>,
    /// Whether the host has any IPv6 address.
    pub ipv6: bool,
    /// Whether Kuma's rules are installed.
    pub has_kuma_rules: bool,
    /// Whether applications query systemd-resolved over its Unix socket, where nftables cannot
    /// redirect the queries.
    pub uses_systemd_resolved: bool,
    /// Nameservers from `/etc/resolv.conf`.
    pub nameservers: Vec<IpAddr>,
    /// Whether a firewall drops inbound traffic by default.
    pub has_firewall: bool,
    /// Host ports that are published by containers.
    pub published_ports: Vec<u16>,
    /// Server port of the SSH session that this process runs in.
    pub ssh_port: Option<u16>,
    /// Non-loopback TCP listeners as `(uid, port)` pairs.
    pub listeners: Vec<(u32, u16)>,
}

/// A local address or a routed network of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalNetwork<'a> {
    /// A local IP address.
    Address(IpAddr),
    /// A network that the host has a route to.
    Route(&'a Route),
}

impl LocalNetwork<'_> {
    /// Returns the network. An address yields a single-address network.
    pub(crate) fn network(&self) -> IpNet {
        match self {
            Self::Address(address) => (*address).into(),
            Self::Route(route) => route.network,
        }
    }
}

impl fmt::Display for LocalNetwork<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(f, "local address {address}"),
            Self::Route(Route { network, device }) => {
                write!(f, "local network {network} ({device})")
            }
        }
    }
}

/// An entry of the routing table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Destination network.
    pub network: IpNet,
    /// Name of the outgoing interface.
    pub device: String,
}

impl HostInfo {
    /// Inspects the current host. Anything that cannot be read is treated as absent.
    pub fn detect() -> Self {
        let rules = list_firewall_rules();
        Self {
            has_kuma_rules: contains_kuma_rules(&rules),
            has_firewall: drops_by_default(&rules),
            published_ports: published_ports(&rules),
            ssh_port: ssh_port(),
            nameservers: name_servers().iter().map(SocketAddr::ip).collect(),
            listeners: ["/proc/net/tcp", "/proc/net/tcp6"]
                .map(|table| parse_listeners(&read_or_empty(table)))
                .concat(),
            uses_systemd_resolved: prefers_systemd_resolved(&read_or_empty("/etc/nsswitch.conf"))
                && fs::exists("/run/systemd/resolve/io.systemd.Resolve").unwrap_or(false),
            ..Self::detect_networks()
        }
    }

    /// Inspects only the addresses and routes of the current host.
    pub fn detect_networks() -> Self {
        let v6 = parse_local_addresses_v6(&read_or_empty("/proc/net/if_inet6"));
        let routes_v6 = parse_routes_v6(&read_or_empty("/proc/net/ipv6_route"));
        Self {
            ipv6: !v6.is_empty(),
            routes: [parse_routes(&read_or_empty("/proc/net/route")), routes_v6].concat(),
            addresses: [
                parse_local_addresses(&read_or_empty("/proc/net/fib_trie")),
                v6,
            ]
            .concat(),
            ..Self::default()
        }
    }

    /// Returns a local address or route that overlaps `vip_cidr`. Does no I/O.
    pub fn find_conflict(&self, vip_cidr: IpNet) -> Option<LocalNetwork<'_>> {
        let mut addresses = self.addresses.iter();
        if let Some(address) = addresses.find(|address| vip_cidr.contains(*address)) {
            return Some(LocalNetwork::Address(*address));
        }
        // Ignore very short prefixes, which are parts of a split default route: a VPN that excludes
        // private networks has routes such as 224.0.0.0/3. Also ignore a route for exactly this
        // CIDR, which was added for the VIPs.
        let overlaps = |route: &&Route| {
            let network = route.network;
            let encloses = network.contains(&vip_cidr) && network.prefix_len() > 6;
            network != vip_cidr && (encloses || vip_cidr.contains(&network))
        };
        self.routes.iter().find(overlaps).map(LocalNetwork::Route)
    }
}

/// Returns the nameservers in `/etc/resolv.conf`, in order.
pub fn name_servers() -> Vec<SocketAddr> {
    let text = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    parse_resolv_conf(&text, |device| {
        let index = fs::read_to_string(format!("/sys/class/net/{device}/ifindex"));
        index.ok()?.trim().parse().ok()
    })
}

/// Returns the nameservers whose queries are redirected to the sidecar. If the list starts with
/// local forwarders, only those are redirected. A forwarder usually queries the servers listed
/// after it, and redirecting those queries would loop back to it. Does no I/O.
pub fn redirected_nameservers(servers: &[SocketAddr]) -> &[SocketAddr] {
    let first_remote = servers.iter().position(|server| !server.ip().is_loopback());
    match first_remote {
        None | Some(0) => servers,
        Some(first_remote) => &servers[..first_remote],
    }
}

/// Parses nameservers as glibc does: at most three, and localhost if none is listed.
fn parse_resolv_conf(resolv_conf: &str, index_of: impl Fn(&str) -> Option<u32>) -> Vec<SocketAddr> {
    let mut parsed: Vec<SocketAddr> = Vec::new();
    for line in resolv_conf.lines() {
        let mut fields = line.split_whitespace();
        let (Some("nameserver"), Some(address)) = (fields.next(), fields.next()) else {
            continue;
        };
        let (address, device) = address.split_once('%').unwrap_or((address, ""));
        let server = match address.parse() {
            Ok(IpAddr::V4(address)) => Some(SocketAddr::from((address, 53))),
            Ok(IpAddr::V6(address)) => {
                let scope = device
                    .parse()
                    .ok()
                    .or_else(|| index_of(device))
                    .unwrap_or(0);
                Some(SocketAddrV6::new(address, 53, 0, scope).into())
            }
            Err(_) => None,
        };
        parsed.extend(server);
    }
    parsed.truncate(3);
    if parsed.is_empty() {
        parsed.push((Ipv4Addr::LOCALHOST, 53).into());
    }
    parsed
}

/// Resolves a user name or number to a UID, or returns `None` if there is no such user. A number is
/// accepted without a passwd entry, because container users often have none.
pub fn user_id(user: &str) -> Option<u32> {
    let local = fs::read_to_string("/etc/passwd").unwrap_or_default();
    find_user(&local, user).or_else(|| {
        // The user may come from a directory service. `--` keeps the name from being parsed as an
        // option.
        let output = Command::new("getent")
            .args(["passwd", "--", user])
            .output()
            .ok()?;
        find_user(&String::from_utf8_lossy(&output.stdout), user).or_else(|| user.parse().ok())
    })
}

fn find_user(passwd: &str, user: &str) -> Option<u32> {
    let entries = passwd.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((fields.next()?, fields.nth(1)?))
    });
    let mut parsed = entries.filter(|(name, id)| *name == user || *id == user);
    parsed.next()?.1.parse().ok()
}

/// Parses `/proc/net/route`, which prints addresses in native byte order.
fn parse_routes(table: &str) -> Vec<Route> {
    let address = |field: &str| {
        let number = u32::from_str_radix(field, 16).ok()?;
        Some(Ipv4Addr::from(number.to_ne_bytes()))
    };
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let network = address(fields.get(1)?)?;
        let mask = address(fields.get(7)?)?;
        Some(Route {
            network: Ipv4Net::with_netmask(network, mask).ok()?.into(),
            device: (*fields.first()?).to_owned(),
        })
    };
    table.lines().skip(1).filter_map(route).collect()
}

/// Parses `/proc/net/tcp` or `/proc/net/tcp6` and returns the listening sockets (state `0A`) as
/// `(uid, port)`. Skips loopback listeners, which other hosts cannot reach.
fn parse_listeners(table: &str) -> Vec<(u32, u16)> {
    let listener = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (address, port) = fields.get(1)?.split_once(':')?;
        // An IPv4 loopback address starts with 127, which is printed last on little-endian hosts.
        let first = u32::from_str_radix(address.get(..8)?, 16)
            .ok()?
            .to_ne_bytes()[0];
        let is_local = match address.len() {
            8 => first == 127,
            _ => address == "00000000000000000000000001000000",
        };
        let listens = *fields.get(3)? == "0A" && !is_local;
        let user = fields.get(7)?.parse().ok()?;
        let port = u16::from_str_radix(port, 16).ok()?;
        listens.then_some((user, port))
    };
    table.lines().skip(1).filter_map(listener).collect()
}

fn read_or_empty(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Parses `/proc/net/fib_trie`, where a local address is followed by the line `/32 host LOCAL`.
fn parse_local_addresses(trie: &str) -> Vec<IpAddr> {
    let mut parsed = Vec::new();
    let mut last: Option<IpAddr> = None;
    for line in trie.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address.parse().ok();
        } else if line == "/32 host LOCAL" {
            parsed.extend(last.filter(|address| !parsed.contains(address)));
        }
    }
    parsed
}

/// Parses `/proc/net/if_inet6`, whose lines start with an address as 32 hex digits.
fn parse_local_addresses_v6(table: &str) -> Vec<IpAddr> {
    let addresses = table
        .lines()
        .filter_map(|line| parse_address_v6(line.get(..32)?));
    addresses.map(IpAddr::V6).collect()
}

fn parse_address_v6(digits: &str) -> Option<Ipv6Addr> {
    u128::from_str_radix(digits, 16).ok().map(Ipv6Addr::from)
}

/// Parses `/proc/net/ipv6_route`. The first two fields are the network and prefix length, and the
/// last is the device.
fn parse_routes_v6(table: &str) -> Vec<Route> {
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let network = parse_address_v6(fields.first()?)?;
        let length = u8::from_str_radix(fields.get(1)?, 16).ok()?;
        Some(Route {
            network: IpNet::new(network.into(), length).ok()?,
            device: (*fields.get(9)?).to_owned(),
        })
    };
    // Routes on `lo` are local addresses and reject routes.
    let routes = table.lines().filter_map(route);
    routes.filter(|route| route.device != "lo").collect()
}

/// Returns whether `resolve` precedes `dns` in `nsswitch.conf`, as in
/// `hosts: files resolve [!UNAVAIL=return] dns`.
fn prefers_systemd_resolved(nsswitch: &str) -> bool {
    let mut lines = nsswitch.lines().map(str::trim);
    let hosts = lines.find_map(|line| line.strip_prefix("hosts:"));
    let mut sources = hosts.into_iter().flat_map(str::split_whitespace);
    sources.find(|source| ["resolve", "dns"].contains(source)) == Some("resolve")
}

pub(crate) fn kuma_rules_installed() -> bool {
    contains_kuma_rules(&list_firewall_rules())
}

/// Returns the chains of all nftables tables followed by the iptables rules. A listing that cannot
/// be read is empty.
fn list_firewall_rules() -> String {
    let stdout_of = |program: &str, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).output();
        output.map_or_else(
            |_| String::new(),
            |output| String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    };
    stdout_of("nft", &["list", "chains"]) + &stdout_of("iptables-save", &[])
}

fn contains_kuma_rules(rules: &str) -> bool {
    rules.contains("KUMA_MESH")
}

/// Detects a default-deny firewall. `ufw` and most handwritten rules use a drop policy; firewalld
/// uses a final rule instead.
fn drops_by_default(rules: &str) -> bool {
    rules.lines().any(|line| {
        let by_policy = line.contains("hook input") && line.contains("policy drop");
        by_policy || line.starts_with(":INPUT DROP") || line.starts_with("table inet firewalld")
    })
}

/// Returns the ports of DNAT rules such as `-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j
/// DNAT --to-destination 172.17.0.2:80`.
fn published_ports(rules: &str) -> Vec<u16> {
    let port = |rule: &str| {
        let (_, rest) = rule.split_once("-p tcp ")?.1.split_once("--dport ")?;
        let port = rest.split_whitespace().next()?.parse().ok()?;
        rule.contains("-j DNAT").then_some(port)
    };
    rules.lines().filter_map(port).collect()
}

/// Returns the server port of the SSH session. Also searches ancestor processes, because `sudo`
/// removes `SSH_CONNECTION` from the environment.
fn ssh_port() -> Option<u16> {
    let mut process = "self".to_owned();
    loop {
        let environment = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
        if let Some(port) = parse_ssh_port(&environment) {
            return Some(port);
        }
        let status = read_or_empty(&format!("/proc/{process}/status"));
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
        // The parent ID of the init process is 0.
        let parent = parent?.trim().parse::<u32>().ok();
        process = parent.filter(|parent| *parent > 0)?.to_string();
    }
}

/// Returns the server port from `SSH_CONNECTION=10.0.0.9 50124 10.0.0.1 22`.
fn parse_ssh_port(environment: &[u8]) -> Option<u16> {
    let mut variables = environment.split(|byte| *byte == 0);
    let value = variables.find_map(|variable| variable.strip_prefix(b"SSH_CONNECTION="))?;
    str::from_utf8(value).ok()?.split(' ').nth(3)?.parse().ok()
}

#[cfg(test)]
mod tests {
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
        assert_eq!(published_ports(rules), [8080]);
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
        let (local, local_v6) = ("127.0.0.1:53", "[::1]:53");
        let (first, second) = ("10.0.0.2:53", "10.0.0.3:53");
        for (servers, expected) in [
            (vec![local, first, second], vec![local]),
            (vec![local, local_v6, first], vec![local, local_v6]),
            // Applications try the first nameserver first.
            (vec![first, local], vec![first, local]),
            (vec![first, second], vec![first, second]),
            (vec![local], vec![local]),
        ] {
            let parse =
                |all: Vec<&str>| Vec::from_iter(all.iter().map(|text| text.parse().unwrap()));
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
}
