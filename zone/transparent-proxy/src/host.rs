//! Inspects the host: routes, IPv6 support, users, nameservers and firewall rules of other
//! software.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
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
        let networks = Self::detect_networks();
        Self {
            has_kuma_rules: contains_kuma_rules(&rules),
            has_firewall: drops_by_default(&rules),
            published_ports: published_ports(&rules, &networks.addresses),
            ssh_port: ssh_port(),
            nameservers: name_servers().iter().map(SocketAddr::ip).collect(),
            listeners: ["/proc/net/tcp", "/proc/net/tcp6"]
                .map(|table| parse_listeners(&read_or_empty(table)))
                .concat(),
            uses_systemd_resolved: prefers_systemd_resolved(&read_or_empty("/etc/nsswitch.conf"))
                && fs::exists("/run/systemd/resolve/io.systemd.Resolve").unwrap_or(false),
            ..networks
        }
    }

    /// Inspects only the addresses and routes of the current host.
    pub fn detect_networks() -> Self {
        let v6 = parse_local_addresses_v6(&read_or_empty("/proc/net/if_inet6"));
        let routes_v6 = parse_routes_v6(&read_or_empty("/proc/net/ipv6_route"));
        Self {
            ipv6: has_ipv6(),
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
/// after it, and redirecting those queries would loop back to it.
pub fn redirected_nameservers(servers: &[SocketAddr]) -> &[SocketAddr] {
    match servers.iter().position(|server| !is_local(*server)) {
        None | Some(0) => servers,
        Some(first_remote) => &servers[..first_remote],
    }
}

/// Returns whether `server` is an address of this host. Sends nothing.
fn is_local(server: SocketAddr) -> bool {
    let mut source = server;
    source.set_port(0);
    // With `ip_nonlocal_bind`, any address can be bound, but only a local one can connect.
    server.ip().is_loopback()
        || UdpSocket::bind(source)
            .and_then(|socket| socket.connect(server))
            .is_ok()
}

/// Returns whether the host has any IPv6 address.
pub fn has_ipv6() -> bool {
    !read_or_empty("/proc/net/if_inet6").is_empty()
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

/// Returns the ports of the DNAT rules for connections from other hosts to one of `addresses`, such
/// as `-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80`.
fn published_ports(rules: &str, addresses: &[IpAddr]) -> Vec<u16> {
    let mut chains: BTreeMap<&str, Vec<Vec<&str>>> = BTreeMap::new();
    for rule in rules
        .lines()
        .map(|rule| rule.split_whitespace().collect::<Vec<_>>())
    {
        if let ["-A", chain, ..] = *rule {
            chains.entry(chain).or_default().push(rule);
        }
    }
    let is_reachable = |network: IpNet| {
        addresses
            .iter()
            .any(|address| !address.is_loopback() && network.contains(address))
    };
    let mut ports = Vec::new();
    let mut pending = vec!["PREROUTING"];
    while let Some(chain) = pending.pop() {
        for rule in &chains.remove(chain).unwrap_or_default() {
            let destination = rule_option(rule, "-d").and_then(|network| network.parse().ok());
            if !destination.is_none_or(is_reachable) {
                continue;
            }
            match rule_option(rule, "-j") {
                Some("DNAT") if rule_option(rule, "-p") == Some("tcp") => {
                    ports.extend(
                        rule_option(rule, "--dport").and_then(|port| port.parse::<u16>().ok()),
                    );
                }
                target => pending.extend(target),
            }
        }
    }
    ports
}

/// Returns the value of an option of an iptables rule, unless the option is negated.
fn rule_option<'a>(rule: &[&'a str], name: &str) -> Option<&'a str> {
    rule.windows(3).find_map(|words| match *words {
        [before, option, value] if before != "!" && option == name => Some(value),
        _ => None,
    })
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
mod tests;
