//! The table. PURE: the same redirection gives the same text.
//!
//! It is one table of our own, which `nft -f` replaces as a whole or not at all (names §6). What is our own invention is
//! how it knows that the proxy lives: the proxy needs no right to change rules, it sends packets that never arrive
//! ([`Heartbeat`](crate::Beat)), and the kernel notes each in a set whose elements are forgotten after a while. Rules that hold
//! only as long as the note is there stop leading anybody to a proxy that is gone.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::ports::{ExcludedUids, PortRange, listed};

/// Name of the table.
pub(crate) const TABLE: &str = "torii";
/// Sign of the proxy, which is a UDP port like those below: it asks whether it is heard.
pub(crate) const HEARD: u16 = 15055;
/// Sign that it takes connections.
pub(crate) const TAKES_CONNECTIONS: u16 = 15056;
/// Sign that it answers the questions for the server that the packet is for.
pub(crate) const ANSWERS_QUESTIONS: u16 = 15057;
/// Sign that it leaves.
pub(crate) const LEAVES: u16 = 15058;
/// Sign that asks whether IPv6 stays as it is: noted only where that is so.
pub(crate) const SPARES_IPV6: u16 = 15059;
/// Sign that asks whether connections are led to a port between the two that the packet has: dropped only where that is so.
pub(crate) const PORT_OF_CONNECTIONS: u16 = 15060;
/// Sign that asks the same about questions.
pub(crate) const PORT_OF_QUESTIONS: u16 = 15061;
/// Sign that asks the same about what comes from outside.
pub(crate) const PORT_OF_ARRIVALS: u16 = 15062;
/// Timeout of a note: some beats may be late on a busy machine.
const NOTED: &str = "10s";
/// Timeout of a note after the proxy has said that it leaves.
const GONE: &str = "10ms";

const NO_IPV6: &str = "meta nfproto ipv6 return";

// Elements of the set `alive`: an expression with the same value for every packet.
const CONNECTIONS: &str = "meta mark and 0x0";
const QUESTIONS: &str = "meta mark and 0x0 or 0x1";

/// Questions for names that go to the proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DnsRedirect {
    /// Questions to the machine's own servers.
    #[default]
    Own,
    /// Questions to any server.
    All,
    /// None.
    None,
}

/// Connections that do not go through the proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    /// Ports of this machine that stay as they are.
    pub inbound_ports: Vec<PortRange>,
    /// Networks that reach this machine's ports directly.
    pub inbound_sources: Vec<IpNet>,
    /// Ports elsewhere that are reached directly; not those of names.
    pub outbound_ports: Vec<PortRange>,
    /// Addresses elsewhere that are reached directly.
    pub outbound_destinations: Vec<IpNet>,
    /// Users who reach some ports, or all, directly.
    pub users: Vec<ExcludedUids>,
}

/// Redirection of a machine's connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectConfig {
    /// User id of the proxy, whose own connections are left alone.
    pub proxy: u32,
    /// The proxy's port for what comes from outside; `None`: that stays as it is, as for gateways.
    pub inbound: Option<u16>,
    /// The proxy's port for what applications open.
    pub outbound: u16,
    /// The proxy's port for questions.
    pub dns: u16,
    /// Questions that go there.
    pub questions: DnsRedirect,
    /// Servers of the machine that are known when the table is made. The proxy tells of others while it runs.
    pub servers: Vec<IpAddr>,
    /// Whether what applications open goes its own way while no proxy tells that it lives. What comes from outside never does:
    /// it would get past the rules of the mesh.
    pub open: bool,
    /// IPv6 too.
    pub ipv6: bool,
    /// Addresses that stand for names, and lead nowhere but through the proxy.
    pub virtual_addresses: Vec<IpNet>,
    /// Connections that stay as they are.
    pub spared: Exclusions,
}

impl RedirectConfig {
    /// The table, as `nft -f` reads it: in the place of the one that is there, if there is one.
    pub fn rules(&self) -> String {
        let mut text =
            format!("table inet {TABLE}\ndelete table inet {TABLE}\ntable inet {TABLE} {{\n");
        self.sets(&mut text);
        self.signs(&mut text);
        if self.questions != DnsRedirect::None {
            self.zones(&mut text);
        }
        chain(
            &mut text,
            "out",
            "nat hook output priority -105",
            &self.out(),
        );
        if let Some(port) = self.inbound {
            let rules = self.pre(port);
            chain(
                &mut text,
                "pre",
                "nat hook prerouting priority -105",
                &rules,
            );
        }
        // No name has the last address of all: servers of DHCP and others speak to everybody on their network by it.
        let everybody = format!("ip daddr {} accept", Ipv4Addr::BROADCAST);
        // Whatever still has such an address was not led to the proxy: it fails at once instead of after a time-out.
        let lost = self.virtual_addresses.iter().flat_map(|names| {
            let family = family(names);
            [
                format!("{family} daddr {names} meta l4proto tcp reject with tcp reset"),
                format!("{family} daddr {names} reject"),
            ]
        });
        let lost: Vec<String> = [everybody].into_iter().chain(lost).collect();
        chain(&mut text, "lost", "filter hook output priority 0", &lost);
        text.push_str("}\n");
        text
    }

    fn sets(&self, text: &mut String) {
        let spared = &self.spared;
        set(
            text,
            "in_ports",
            "inet_service; flags interval",
            &listed(&spared.inbound_ports),
        );
        set(
            text,
            "out_ports",
            "inet_service; flags interval",
            &listed(&spared.outbound_ports),
        );
        for (name, networks) in [
            ("in", &spared.inbound_sources),
            ("out", &spared.outbound_destinations),
        ] {
            let (v4, v6): (Vec<IpNet>, Vec<IpNet>) = networks
                .iter()
                .partition(|network| network.addr().is_ipv4());
            let kind = |family: &str| format!("{family}; flags interval; auto-merge");
            set(text, &format!("{name}4"), &kind("ipv4_addr"), &words(&v4));
            set(text, &format!("{name}6"), &kind("ipv6_addr"), &words(&v6));
        }
        // While no proxy lives, an open machine asks its servers itself.
        let known = if self.open { &[][..] } else { &self.servers };
        let (v4, v6): (Vec<IpAddr>, Vec<IpAddr>) =
            known.iter().partition(|server| server.is_ipv4());
        let kind = |family: &str| format!("{family}; size 1024; flags dynamic,timeout");
        set(text, "servers4", &kind("ipv4_addr"), &words(&v4));
        set(text, "servers6", &kind("ipv6_addr"), &words(&v6));
        set(text, "alive", "mark; size 1024; flags dynamic,timeout", "");
    }

    /// Writes the chains that note what the proxy tells, before connection tracking sees it.
    fn signs(&self, text: &mut String) {
        let mut rules = Vec::new();
        // Not `delete`: what a packet has deleted keeps its place for a while, and the set can be full
        // (findings/nftables-emptied-set-is-full.sh).
        for (port, time) in [(ANSWERS_QUESTIONS, NOTED), (LEAVES, GONE)] {
            rules.push(format!(
                "udp dport {port} update @alive {{ {QUESTIONS} timeout {time} }}"
            ));
            rules.push(format!(
                "udp dport {port} update @servers4 {{ ip daddr timeout {time} }}"
            ));
            rules.push(format!(
                "udp dport {port} update @servers6 {{ ip6 daddr timeout {time} }}"
            ));
        }
        for (port, time) in [(TAKES_CONNECTIONS, NOTED), (LEAVES, GONE)] {
            rules.push(format!(
                "udp dport {port} update @alive {{ {CONNECTIONS} timeout {time} }}"
            ));
        }
        rules.push("drop".to_owned());
        plain_chain(text, "signs", &rules);
        let proxy = self.proxy;
        let last = if self.ipv6 { LEAVES } else { SPARES_IPV6 };
        let told = format!("meta skuid {proxy} udp dport {HEARD}-{last} goto signs");
        // The two ports are the first four bytes behind the header of UDP.
        let between = |sign: u16, port: u16| {
            format!(
                "meta skuid {proxy} udp dport {sign} @th,64,16 <= {port} @th,80,16 >= {port} drop"
            )
        };
        let mut rules = vec![told, between(PORT_OF_CONNECTIONS, self.outbound)];
        if self.questions != DnsRedirect::None {
            rules.push(between(PORT_OF_QUESTIONS, self.dns));
        }
        rules.extend(self.inbound.map(|port| between(PORT_OF_ARRIVALS, port)));
        chain(text, "tell", "filter hook output priority -310", &rules);
    }

    /// A question of the proxy's may have the port that an application's had a moment ago: connection tracking would take it for that one, and
    /// lead the proxy to itself. So the questions that go to the proxy are tracked in a zone of their own, with its answers. All others
    /// are tracked as ever, also those that the machine passes on for containers.
    fn zones(&self, text: &mut String) {
        let mut rules = Vec::new();
        if !self.ipv6 {
            rules.push(NO_IPV6.to_owned());
        }
        let proxy = self.proxy;
        rules.push(format!(
            "meta skuid {proxy} udp sport {} ct zone set 1",
            self.dns
        ));
        rules.extend(self.alone());
        let alive = self.alive_for_udp();
        for server in self.asked() {
            rules.push(format!("udp dport 53 {server}{alive}ct zone set 1"));
        }
        chain(text, "zones", "filter hook output priority -300", &rules);
    }

    /// Rules for what applications open.
    fn out(&self) -> Vec<String> {
        let proxy = self.proxy;
        let mut rules = Vec::new();
        if !self.ipv6 {
            rules.push(NO_IPV6.to_owned());
        }
        // What the proxy brings to the application.
        rules.push("oifname \"lo\" ip saddr 127.0.0.6 return".to_owned());
        rules.push("oifname \"lo\" ip6 saddr ::6 return".to_owned());
        if let Some(port) = self.inbound {
            // A service that calls itself by name: the proxy's way out leads to its own way in.
            let own = format!("meta skuid {proxy} oifname \"lo\"");
            let ports = "tcp dport != 53 tcp dport != @in_ports";
            rules.push(format!(
                "{own} ip daddr != 127.0.0.0/8 {ports} redirect to :{port}"
            ));
            rules.push(format!(
                "{own} ip6 daddr != ::1 {ports} redirect to :{port}"
            ));
        }
        rules.extend(self.alone());
        if self.questions != DnsRedirect::None {
            let dns = self.dns;
            let alive = self.alive_for_udp();
            for server in self.asked() {
                rules.push(format!("udp dport 53 {server}{alive}redirect to :{dns}"));
                // Not every proxy answers over TCP: ours says so.
                rules.push(format!(
                    "tcp dport 53 {server}{QUESTIONS} @alive redirect to :{dns}"
                ));
                rules.push(format!("tcp dport 53 {server}return"));
            }
        }
        rules.push("meta l4proto != tcp return".to_owned());
        rules.push("oifname \"lo\" return".to_owned());
        if self.open {
            rules.push(format!("{CONNECTIONS} != @alive return"));
        }
        // A name is nowhere but behind the proxy, whatever its port.
        if !self.spared.outbound_ports.is_empty() {
            rules.extend(self.virtual_addresses.iter().map(|names| {
                let (family, port) = (family(names), self.outbound);
                format!("{family} daddr {names} meta l4proto tcp redirect to :{port}")
            }));
        }
        rules.push("tcp dport @out_ports return".to_owned());
        rules.push("ip daddr @out4 return".to_owned());
        rules.push("ip6 daddr @out6 return".to_owned());
        rules.push(format!("meta l4proto tcp redirect to :{}", self.outbound));
        rules
    }

    /// Rules for what comes from outside.
    fn pre(&self, port: u16) -> Vec<String> {
        let mut rules = vec!["meta l4proto != tcp return".to_owned()];
        if !self.ipv6 {
            rules.push(NO_IPV6.to_owned());
        }
        rules.extend([
            "tcp dport @in_ports return".to_owned(),
            "ip saddr @in4 return".to_owned(),
            "ip6 saddr @in6 return".to_owned(),
            // What a router passes on is not for this machine.
            "fib daddr type != local return".to_owned(),
            format!("meta l4proto tcp redirect to :{port}"),
        ]);
        rules
    }

    /// Rules that leave the proxy and those users alone who are spared.
    fn alone(&self) -> impl Iterator<Item = String> {
        let proxy = format!("meta skuid {} return", self.proxy);
        let users = self.spared.users.iter();
        let users = users.map(|users| format!("{} return", users.packets()));
        [proxy].into_iter().chain(users)
    }

    /// Condition for questions over UDP, with a space behind it: a closed machine leads them to its proxy also when that is gone.
    fn alive_for_udp(&self) -> String {
        match self.open {
            true => format!("{QUESTIONS} @alive "),
            false => String::new(),
        }
    }

    /// Conditions for the servers whose questions are the proxy's, each with a space behind it.
    fn asked(&self) -> &'static [&'static str] {
        match self.questions {
            DnsRedirect::Own => &["ip daddr @servers4 ", "ip6 daddr @servers6 "],
            DnsRedirect::All => &[""],
            DnsRedirect::None => &[],
        }
    }
}

/// The word by which a rule looks at the addresses of this network's family.
fn family(network: &IpNet) -> &'static str {
    if network.addr().is_ipv4() {
        "ip"
    } else {
        "ip6"
    }
}

fn set(text: &mut String, name: &str, kind: &str, elements: &str) {
    let elements = match elements {
        "" => String::new(),
        some => format!(" elements = {{ {some} }};"),
    };
    // Nothing fails that is written into a string.
    let _ = writeln!(text, "\tset {name} {{ type {kind};{elements} }}");
}

fn chain(text: &mut String, name: &str, hook: &str, rules: &[String]) {
    let hook = format!("type {hook}; policy accept;");
    plain_chain(text, name, &[&[hook], rules].concat());
}

fn plain_chain(text: &mut String, name: &str, lines: &[String]) {
    let _ = writeln!(
        text,
        "\tchain {name} {{\n\t\t{}\n\t}}",
        lines.join("\n\t\t")
    );
}

fn words<T: ToString>(all: &[T]) -> String {
    let all: Vec<String> = all.iter().map(ToString::to_string).collect();
    all.join(", ")
}

/// Returns what the proxy has told lately, from a listing of the table: lines to put behind [`RedirectConfig::rules`], so that
/// nobody takes it for dead until it tells again. Notes about a port that the next rules do not lead to are left out.
pub(crate) fn notes(listing: &str, next: &RedirectConfig) -> String {
    let stays = |note: &&str| {
        let is_of_connections = note.starts_with("0x00000000");
        let port = if is_of_connections {
            next.outbound
        } else {
            next.dns
        };
        listing.contains(&format!("redirect to :{port}\n"))
    };
    let mut lines = String::new();
    for set in ["alive", "servers4", "servers6"] {
        let body = listing.split_once(&format!("\tset {set} {{"));
        let body = body.and_then(|(_, rest)| rest.split_once("\n\t}"));
        let elements = body.and_then(|(body, _)| body.split_once("elements = {"));
        let elements = elements.and_then(|(_, rest)| rest.split_once('}'));
        let elements = elements.map_or("", |(elements, _)| elements).split(',');
        // Those without an end are of the rules.
        let noted = elements
            .map(str::trim)
            .filter(|one| one.contains("expires"));
        let noted: Vec<&str> = noted.filter(stays).collect();
        if !noted.is_empty() {
            let _ = writeln!(
                lines,
                "add element inet {TABLE} {set} {{ {} }}",
                noted.join(", ")
            );
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usual() -> RedirectConfig {
        RedirectConfig {
            proxy: 5678,
            inbound: Some(15006),
            outbound: 15001,
            dns: 15053,
            questions: DnsRedirect::Own,
            servers: vec!["10.77.0.2".parse().unwrap(), "fd77::2".parse().unwrap()],
            open: true,
            ipv6: true,
            virtual_addresses: vec!["240.0.0.0/4".parse().unwrap()],
            spared: Exclusions {
                inbound_ports: crate::port_spans("22,5680-5682").unwrap(),
                ..Exclusions::default()
            },
        }
    }

    #[test]
    fn an_open_machine_is_led_to_a_proxy_that_lives() {
        insta::assert_snapshot!(usual().rules());
    }

    #[test]
    fn a_closed_machine_is_led_to_its_proxy_whatever_happens() {
        let closed = RedirectConfig {
            open: false,
            ..usual()
        };
        insta::assert_snapshot!(closed.rules());
    }

    #[test]
    fn what_the_proxy_told_is_taken_along() {
        let listing = "table inet torii {\n\tset alive {\n\t\ttype mark\n\t\telements = { 0x00000000 timeout 10s expires 9s968ms,\n\
                       \t\t\t     0x00000001 timeout 10s expires 9s }\n\t}\n\n\tset servers4 {\n\t\telements = { 10.1.1.1, 10.1.1.2 \
                       timeout 10s expires 5s }\n\t}\n\n\tset servers6 {\n\t\ttype ipv6_addr\n\t}\n}\n";
        let listing = &format!("{listing}redirect to :15053\nredirect to :15001\n");
        assert_eq!(
            notes(listing, &usual()),
            "add element inet torii alive { 0x00000000 timeout 10s expires 9s968ms, 0x00000001 timeout 10s expires 9s }\n\
             add element inet torii servers4 { 10.1.1.2 timeout 10s expires 5s }\n"
        );
        assert_eq!(notes("", &usual()), "");
    }

    #[test]
    fn a_gateway_keeps_its_ports_and_everything_can_be_spared() {
        let gateway = RedirectConfig {
            inbound: None,
            questions: DnsRedirect::All,
            ipv6: false,
            spared: Exclusions {
                outbound_ports: crate::port_spans("443").unwrap(),
                outbound_destinations: vec![
                    "10.0.0.0/8".parse().unwrap(),
                    "fd00::/8".parse().unwrap(),
                ],
                users: vec!["udp:53:101".parse().unwrap()],
                ..Exclusions::default()
            },
            ..usual()
        };
        insta::assert_snapshot!(gateway.rules());
    }
}
