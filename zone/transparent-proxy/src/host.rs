//! Facts of a machine: its routes, its IPv6, its users, and rules of others.

use std::fmt;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::process::Command;

use ipnet::{IpNet, Ipv4Net};

/// Facts that matter for a redirection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// Routes of the machine.
    pub routes: Vec<Route>,
    /// Addresses of the machine itself.
    pub addresses: Vec<IpAddr>,
    /// Whether it has IPv6 at all.
    pub ipv6: bool,
    /// Whether Kuma's rules are installed.
    pub kuma: bool,
    /// Applications ask systemd-resolved by its own socket, where no rule sees their questions.
    pub resolved: bool,
    /// Servers that it asks for names.
    pub servers: Vec<IpAddr>,
    /// Whether a firewall drops what comes in to a port that it does not know.
    pub firewall: bool,
    /// Ports that the machine leads on to containers.
    pub published: Vec<u16>,
    /// Port of the ssh session that this process belongs to.
    pub session: Option<u16>,
    /// Ports at which somebody takes connections from outside, each behind the id of his user.
    pub listeners: Vec<(u32, u16)>,
}

/// A part of a machine's networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalNetwork<'a> {
    /// An address of the machine itself.
    Address(IpAddr),
    /// A network that it has a route to.
    Route(&'a Route),
}

impl LocalNetwork<'_> {
    /// The network, or that of the address alone.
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
            Self::Address(address) => write!(f, "this machine's own address {address}"),
            Self::Route(Route { network, device }) => {
                write!(f, "this machine's network {network} ({device})")
            }
        }
    }
}

/// Way of packets for a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The network.
    pub network: IpNet,
    /// The device.
    pub device: String,
}

impl HostInfo {
    /// Looks at this one. What cannot be seen counts as not there.
    pub fn look() -> Self {
        let rules = rules_of_others();
        Self {
            kuma: are_kumas(&rules),
            firewall: drop_strangers(&rules),
            published: published(&rules),
            session: session(),
            servers: name_servers().iter().map(SocketAddr::ip).collect(),
            listeners: ["/proc/net/tcp", "/proc/net/tcp6"]
                .map(|table| listeners(&read(table)))
                .concat(),
            resolved: asks_resolved(&read("/etc/nsswitch.conf"))
                && fs::exists("/run/systemd/resolve/io.systemd.Resolve").unwrap_or(false),
            ..Self::networks()
        }
    }

    /// Looks at its networks alone.
    pub fn networks() -> Self {
        let v6 = own_addresses_v6(&read("/proc/net/if_inet6"));
        let routes_v6 = routes_v6(&read("/proc/net/ipv6_route"));
        Self {
            ipv6: !v6.is_empty(),
            routes: [routes(&read("/proc/net/route")), routes_v6].concat(),
            addresses: [own_addresses(&read("/proc/net/fib_trie")), v6].concat(),
            ..Self::default()
        }
    }

    /// Finds an address or route of this machine that shares addresses with a network that is to be for names. PURE.
    pub fn clash(&self, names: IpNet) -> Option<LocalNetwork<'_>> {
        let mut own = self.addresses.iter();
        if let Some(address) = own.find(|address| names.contains(*address)) {
            return Some(LocalNetwork::Address(*address));
        }
        // The shortest are ways out to everywhere, in parts: a VPN that spares a private network has such as 224.0.0.0/3. The same
        // network is the way that names have been given.
        let shares = |route: &&Route| {
            let network = route.network;
            let around = network.contains(&names) && network.prefix_len() > 6;
            network != names && (around || names.contains(&network))
        };
        self.routes.iter().find(shares).map(LocalNetwork::Route)
    }
}

/// The servers that this machine asks for names, in their order: those of `/etc/resolv.conf`.
pub fn name_servers() -> Vec<SocketAddr> {
    let text = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    servers(&text, |device| {
        let index = fs::read_to_string(format!("/sys/class/net/{device}/ifindex"));
        index.ok()?.trim().parse().ok()
    })
}

/// The servers whose questions are the proxy's. A program of this machine that comes first passes questions on, mostly to those behind it, and
/// they would come back to it by way of the proxy. PURE.
pub fn led_to_the_proxy(servers: &[SocketAddr]) -> &[SocketAddr] {
    let others = servers.iter().position(|server| !server.ip().is_loopback());
    match others {
        None | Some(0) => servers,
        Some(others) => &servers[..others],
    }
}

/// Servers as glibc reads them: three at most, and this machine where there is none.
fn servers(resolv_conf: &str, index_of: impl Fn(&str) -> Option<u32>) -> Vec<SocketAddr> {
    let mut found: Vec<SocketAddr> = Vec::new();
    for line in resolv_conf.lines() {
        let mut words = line.split_whitespace();
        let (Some("nameserver"), Some(address)) = (words.next(), words.next()) else {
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
        found.extend(server);
    }
    found.truncate(3);
    if found.is_empty() {
        found.push((Ipv4Addr::LOCALHOST, 53).into());
    }
    found
}

/// The id of a user, by name or number; `None`: this machine has no such user. A number needs none: in containers users have no
/// names.
pub fn user_id(user: &str) -> Option<u32> {
    let local = fs::read_to_string("/etc/passwd").unwrap_or_default();
    find_user(&local, user).or_else(|| {
        // Users may be in a directory elsewhere. An option is no name.
        let known = Command::new("getent")
            .args(["passwd", "--", user])
            .output()
            .ok()?;
        find_user(&String::from_utf8_lossy(&known.stdout), user).or_else(|| user.parse().ok())
    })
}

fn find_user(passwd: &str, user: &str) -> Option<u32> {
    let entries = passwd.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((fields.next()?, fields.nth(1)?))
    });
    let mut found = entries.filter(|(name, id)| *name == user || *id == user);
    found.next()?.1.parse().ok()
}

/// Reads `/proc/net/route`: numbers there are as the machine has them in memory.
fn routes(table: &str) -> Vec<Route> {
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

/// Reads `/proc/net/tcp`, or that of IPv6: address and port, the other end's, the state, of which 0A is listening, and three fields later the
/// user. What listens on loopback addresses nobody reaches from outside.
fn listeners(table: &str) -> Vec<(u32, u16)> {
    let listener = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (address, port) = fields.get(1)?.split_once(':')?;
        // In IPv4 its first byte is 127, which is the last one here where machines begin with the smallest.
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

fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Reads `/proc/net/fib_trie`, where each address is above what it is: `/32 host LOCAL`.
fn own_addresses(trie: &str) -> Vec<IpAddr> {
    let mut found = Vec::new();
    let mut last: Option<IpAddr> = None;
    for line in trie.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address.parse().ok();
        } else if line == "/32 host LOCAL" {
            found.extend(last.filter(|address| !found.contains(address)));
        }
    }
    found
}

/// Reads `/proc/net/if_inet6`, whose lines begin with an address in 32 digits.
fn own_addresses_v6(table: &str) -> Vec<IpAddr> {
    let addresses = table.lines().filter_map(|line| address_v6(line.get(..32)?));
    addresses.map(IpAddr::V6).collect()
}

fn address_v6(digits: &str) -> Option<Ipv6Addr> {
    u128::from_str_radix(digits, 16).ok().map(Ipv6Addr::from)
}

/// Reads `/proc/net/ipv6_route`: network, its length, and behind much else the device.
fn routes_v6(table: &str) -> Vec<Route> {
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let network = address_v6(fields.first()?)?;
        let length = u8::from_str_radix(fields.get(1)?, 16).ok()?;
        Some(Route {
            network: IpNet::new(network.into(), length).ok()?,
            device: (*fields.get(9)?).to_owned(),
        })
    };
    // There are its own addresses, and what it refuses.
    let routes = table.lines().filter_map(route);
    routes.filter(|route| route.device != "lo").collect()
}

/// `hosts: files resolve [!UNAVAIL=return] dns`
fn asks_resolved(nsswitch: &str) -> bool {
    let mut lines = nsswitch.lines().map(str::trim);
    let hosts = lines.find_map(|line| line.strip_prefix("hosts:"));
    let mut sources = hosts.into_iter().flat_map(str::split_whitespace);
    sources.find(|source| ["resolve", "dns"].contains(source)) == Some("resolve")
}

pub(crate) fn has_kumas_rules() -> bool {
    are_kumas(&rules_of_others())
}

/// Chains of all tables, and the rules of the older kind. Empty where they cannot be seen.
fn rules_of_others() -> String {
    let said = |program: &str, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).output();
        output.map_or_else(
            |_| String::new(),
            |output| String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    };
    said("nft", &["list", "chains"]) + &said("iptables-save", &[])
}

fn are_kumas(rules: &str) -> bool {
    rules.contains("KUMA_MESH")
}

/// `ufw` and most rules by hand have a policy for what no rule takes; firewalld has a rule at the end.
fn drop_strangers(rules: &str) -> bool {
    rules.lines().any(|line| {
        let by_policy = line.contains("hook input") && line.contains("policy drop");
        by_policy || line.starts_with(":INPUT DROP") || line.starts_with("table inet firewalld")
    })
}

/// `-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80`
fn published(rules: &str) -> Vec<u16> {
    let port = |rule: &str| {
        let (_, behind) = rule.split_once("-p tcp ")?.1.split_once("--dport ")?;
        let port = behind.split_whitespace().next()?.parse().ok()?;
        rule.contains("-j DNAT").then_some(port)
    };
    rules.lines().filter_map(port).collect()
}

/// Looks for the session in this process and those above it: `sudo` takes the variable from the programs that it runs.
fn session() -> Option<u16> {
    let mut process = "self".to_owned();
    loop {
        let environment = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
        if let Some(port) = port_of_session(&environment) {
            return Some(port);
        }
        let status = read(&format!("/proc/{process}/status"));
        let above = status.lines().find_map(|line| line.strip_prefix("PPid:"));
        // The first one has none.
        let above = above?.trim().parse::<u32>().ok();
        process = above.filter(|above| *above > 0)?.to_string();
    }
}

/// `SSH_CONNECTION=10.0.0.9 50124 10.0.0.1 22`
fn port_of_session(environment: &[u8]) -> Option<u16> {
    let mut variables = environment.split(|byte| *byte == 0);
    let ends = variables.find_map(|variable| variable.strip_prefix(b"SSH_CONNECTION="))?;
    str::from_utf8(ends).ok()?.split(' ').nth(3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_read_as_the_kernel_writes_them() {
        // As a little-endian machine has them.
        let table = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                     eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                     eth1\t000001F0\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n";
        let found = routes(table);
        if cfg!(target_endian = "little") {
            let found: Vec<_> = found
                .iter()
                .map(|route| format!("{} {}", route.network, route.device))
                .collect();
            assert_eq!(found, ["0.0.0.0/0 eth0", "240.1.0.0/16 eth1"]);
        }
        assert_eq!(routes("").len(), 0);
    }

    #[test]
    fn listeners_are_read_as_the_kernel_writes_them() {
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
            assert_eq!(listeners(&table.concat()), [(998, 8080), (0, 22)]);
        }
        assert_eq!(listeners(""), []);
    }

    #[test]
    fn ipv6_is_read_as_the_kernel_writes_it() {
        let addresses = "fd770000000000000000000000000001 02 40 00 80     eth0\n\
                         00000000000000000000000000000001 01 80 10 80       lo\n";
        let found = own_addresses_v6(addresses);
        assert_eq!(
            found,
            ["fd77::1", "::1"].map(|one| one.parse::<IpAddr>().unwrap())
        );
        let none = "00000000000000000000000000000000";
        let route = |network: &str, length: &str, device: &str| {
            format!(
                "{network} {length} {none} 00 {none} 00000400 00000001 00000000 00000001 {device:>8}\n"
            )
        };
        let table = [
            route("fd770000000000000000000000000000", "40", "eth0"),
            route(none, "00", "eth0"),
            route(none, "00", "lo"),
        ];
        let found = routes_v6(&table.concat());
        let found: Vec<_> = found
            .iter()
            .map(|route| format!("{} {}", route.network, route.device))
            .collect();
        assert_eq!(found, ["fd77::/64 eth0", "::/0 eth0"]);
    }

    #[test]
    fn a_machine_knows_its_own_addresses() {
        let trie = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     |-- 10.9.0.1\n\
                    \x20       /32 host LOCAL\n     |-- 10.9.255.255\n        /32 link BROADCAST\nLocal:\n     |-- 10.9.0.1\n\
                    \x20       /32 host LOCAL\n";
        assert_eq!(own_addresses(trie), [IpAddr::from([10, 9, 0, 1])]);
        // That of this very machine can be read.
        assert!(
            HostInfo::networks()
                .addresses
                .contains(&Ipv4Addr::LOCALHOST.into())
        );
    }

    #[test]
    fn users_are_known_by_name_and_by_number() {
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
    fn servers_are_those_that_glibc_asks() {
        let index = |device: &str| (device == "eth0").then_some(7);
        let found = |text: &str| {
            let servers = servers(text, index);
            let servers: Vec<_> = servers.iter().map(ToString::to_string).collect();
            servers.join(" ")
        };
        let text = "# nameserver 1.1.1.1\nsearch a.b\nnameserver\t10.0.0.2 # DHCP\n nameserver fe80::1%eth0\n\
                    nameserver nonsense\nnameserver fd00::1\nnameserver 10.0.0.3\noptions ndots:2\n";
        assert_eq!(found(text), "10.0.0.2:53 [fe80::1%7]:53 [fd00::1]:53");
        assert_eq!(found("search a.b\nnameserver\n"), "127.0.0.1:53");
    }

    #[test]
    fn a_firewall_is_known_by_what_it_does_with_strangers() {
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
            assert_eq!(drop_strangers(&rules), closed, "{rules}");
        }
    }

    #[test]
    fn ports_of_containers_are_those_that_are_led_on() {
        let rules = "*nat\n-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT \
                     --to-destination 172.17.0.2:80\n-A DOCKER ! -i docker0 -p udp -m udp --dport 53 -j DNAT --to-destination 172.17.0.3:53\n\
                     -A INPUT -p tcp -m tcp --dport 22 -j ACCEPT\n";
        assert_eq!(published(rules), [8080]);
    }

    #[test]
    fn a_session_says_by_which_port_it_came() {
        let environment = b"HOME=/root\0SSH_CONNECTION=10.0.0.9 50124 10.0.0.1 2222\0TERM=x\0";
        assert_eq!(port_of_session(environment), Some(2222));
        for none in [&b""[..], b"HOME=/root\0", b"SSH_CONNECTION=\0"] {
            assert_eq!(port_of_session(none), None);
        }
    }

    #[test]
    fn what_a_forwarder_of_this_machine_asks_is_left_alone() {
        let (own, own_6) = ("127.0.0.1:53", "[::1]:53");
        let (one, other) = ("10.0.0.2:53", "10.0.0.3:53");
        for (servers, led) in [
            (vec![own, one, other], vec![own]),
            (vec![own, own_6, one], vec![own, own_6]),
            // Applications ask the first one first.
            (vec![one, own], vec![one, own]),
            (vec![one, other], vec![one, other]),
            (vec![own], vec![own]),
        ] {
            let parse = |all: Vec<&str>| Vec::from_iter(all.iter().map(|one| one.parse().unwrap()));
            assert_eq!(led_to_the_proxy(&parse(servers)), parse(led));
        }
    }

    #[test]
    fn resolved_is_asked_where_it_comes_before_dns() {
        for (hosts, asked) in [
            ("hosts: files dns", false),
            (
                "passwd: files\n hosts:  mymachines resolve [!UNAVAIL=return] files dns",
                true,
            ),
            ("hosts: files dns resolve", false),
            ("", false),
        ] {
            assert_eq!(asks_resolved(hosts), asked, "{hosts}");
        }
    }
}
