//! Renders the nftables table. The same configuration always yields the same text.
//!
//! All rules are in one dedicated table, which `nft -f` replaces atomically (names §6). The
//! liveness mechanism is specific to Torii. The sidecar has no privilege to change rules, so it
//! sends UDP control packets ([`Heartbeat`](crate::Heartbeat)) that the rules drop and record in a
//! set with element timeouts. Redirect rules that depend on such an element stop applying when the
//! sidecar is gone.

mod carry_over;

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::ports::{ExcludedUids, PortRange, format_port_set};

pub(crate) use carry_over::carry_over_heartbeats;

/// Name of the nftables table.
pub(crate) const TABLE: &str = "torii";
/// Control port that probes whether rules are installed for the sender's user. All control packets
/// use UDP.
pub(crate) const PRESENCE_PROBE_PORT: u16 = 15055;
/// Control port of the heartbeat that enables outbound redirection.
pub(crate) const OUTBOUND_HEARTBEAT_PORT: u16 = 15056;
/// Control port of the heartbeat that enables DNS redirection for the nameserver that the packet is
/// addressed to.
pub(crate) const DNS_HEARTBEAT_PORT: u16 = 15057;
/// Control port that signals sidecar shutdown.
pub(crate) const SHUTDOWN_PORT: u16 = 15058;
/// Control port that probes whether IPv6 is excluded. The packet is dropped only if it is.
pub(crate) const IPV6_EXCLUDED_PROBE_PORT: u16 = 15059;
/// Control port that probes the outbound redirect port. The packet is dropped only if that port is
/// within the range in its payload.
pub(crate) const OUTBOUND_PROBE_PORT: u16 = 15060;
/// Control port that probes the DNS redirect port in the same way.
pub(crate) const DNS_PROBE_PORT: u16 = 15061;
/// Control port that probes the inbound redirect port in the same way.
pub(crate) const INBOUND_PROBE_PORT: u16 = 15062;
/// Control port that stops DNS redirection for the nameserver that the packet is addressed to.
pub(crate) const DNS_WITHDRAWAL_PORT: u16 = 15063;
/// Control port that probes the excluded inbound ports. The payload is two ports. The packet is
/// dropped only if an excluded range ends at or after the first and starts at or before the second.
pub(crate) const EXCLUSION_PROBE_PORT: u16 = 15064;
/// Lifetime of a recorded heartbeat. Allows for several late heartbeats on a busy host.
const HEARTBEAT_TIMEOUT: &str = "10s";
/// Remaining lifetime of a recorded heartbeat after a shutdown or withdrawal signal.
const SHUTDOWN_TIMEOUT: &str = "10ms";

const SKIP_IPV6: &str = "meta nfproto ipv6 return";

// Keys of the `alive` set. Each expression has the same value for every packet.
const OUTBOUND_KEY: &str = "meta mark and 0x0";
const DNS_KEY: &str = "meta mark and 0x0 or 0x1";

/// Which DNS queries are redirected to the sidecar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DnsRedirect {
    /// Queries to the nameservers in `/etc/resolv.conf`.
    #[default]
    ResolvConf,
    /// Queries to any server.
    All,
    /// No queries.
    None,
}

/// Traffic that is excluded from redirection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    /// Local ports whose inbound connections are not redirected.
    pub inbound_ports: Vec<PortRange>,
    /// Source networks whose inbound connections are not redirected.
    pub inbound_sources: Vec<IpNet>,
    /// Destination ports whose outbound connections are not redirected. Does not apply to VIPs.
    pub outbound_ports: Vec<PortRange>,
    /// Destination networks whose outbound connections are not redirected.
    pub outbound_destinations: Vec<IpNet>,
    /// Users whose outbound traffic is not redirected, on some or all ports.
    pub users: Vec<ExcludedUids>,
}

/// Configuration of the transparent proxy rules on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectConfig {
    /// UID of the sidecar, whose own connections are not redirected.
    pub proxy_uid: u32,
    /// Sidecar port for inbound connections. `None` disables inbound redirection, as gateways
    /// require.
    pub inbound_port: Option<u16>,
    /// Sidecar port for outbound connections.
    pub outbound_port: u16,
    /// Sidecar port for DNS queries.
    pub dns_port: u16,
    /// Which DNS queries are redirected.
    pub dns_redirect: DnsRedirect,
    /// Nameservers at install time. While the sidecar runs, its heartbeats name them instead.
    pub nameservers: Vec<IpAddr>,
    /// Whether outbound traffic bypasses the sidecar while there is no heartbeat. Inbound traffic
    /// never fails open, because it would bypass mesh policies.
    pub fail_open: bool,
    /// Whether IPv6 traffic is redirected too.
    pub ipv6: bool,
    /// VIP ranges, which are reachable only through the sidecar.
    pub vip_cidrs: Vec<IpNet>,
    /// Traffic that is not redirected.
    pub exclusions: Exclusions,
}

impl RedirectConfig {
    /// Returns an `nft -f` script that creates the table, replacing any existing one.
    pub fn rules(&self) -> String {
        let mut text =
            format!("table inet {TABLE}\ndelete table inet {TABLE}\ntable inet {TABLE} {{\n");
        self.write_sets(&mut text);
        self.write_control_chains(&mut text);
        if self.dns_redirect != DnsRedirect::None {
            self.write_conntrack_zones(&mut text);
        }
        write_base_chain(
            &mut text,
            "out",
            "nat hook output priority -105",
            &self.outbound_rules(),
        );
        if let Some(port) = self.inbound_port {
            let rules = self.inbound_rules(port);
            write_base_chain(
                &mut text,
                "pre",
                "nat hook prerouting priority -105",
                &rules,
            );
        }
        // The broadcast address is never a VIP, and DHCP and other protocols need it.
        let allow_broadcast = format!("ip daddr {} accept", Ipv4Addr::BROADCAST);
        // A packet that is still addressed to a VIP here was not redirected. Reject it so that the
        // client fails immediately instead of timing out.
        let reject_vips = self.vip_cidrs.iter().flat_map(|cidr| {
            let family = family(cidr);
            [
                format!("{family} daddr {cidr} meta l4proto tcp reject with tcp reset"),
                format!("{family} daddr {cidr} reject"),
            ]
        });
        let reject_vips: Vec<String> = [allow_broadcast].into_iter().chain(reject_vips).collect();
        write_base_chain(
            &mut text,
            "lost",
            "filter hook output priority 0",
            &reject_vips,
        );
        text.push_str("}\n");
        text
    }

    fn write_sets(&self, text: &mut String) {
        let exclusions = &self.exclusions;
        write_set(
            text,
            "in_ports",
            "inet_service; flags interval",
            &format_port_set(&exclusions.inbound_ports),
        );
        write_set(
            text,
            "out_ports",
            "inet_service; flags interval",
            &format_port_set(&exclusions.outbound_ports),
        );
        for (name, networks) in [
            ("in", &exclusions.inbound_sources),
            ("out", &exclusions.outbound_destinations),
        ] {
            let (v4, v6): (Vec<IpNet>, Vec<IpNet>) = networks
                .iter()
                .partition(|network| network.addr().is_ipv4());
            let kind = |family: &str| format!("{family}; flags interval; auto-merge");
            write_set(
                text,
                &format!("{name}4"),
                &kind("ipv4_addr"),
                &join_elements(&v4),
            );
            write_set(
                text,
                &format!("{name}6"),
                &kind("ipv6_addr"),
                &join_elements(&v6),
            );
        }
        for (suffix, family, is_ipv4) in [(4, "ipv4_addr", true), (6, "ipv6_addr", false)] {
            let kind = format!("{family}; size 1024; flags dynamic,timeout");
            write_set(text, &format!("servers{suffix}"), &kind, "");
            // With fail-open, DNS queries reach the nameservers directly until a sidecar is running.
            if !self.fail_open {
                let servers: Vec<_> = self
                    .nameservers
                    .iter()
                    .filter(|server| server.is_ipv4() == is_ipv4)
                    .collect();
                let kind = format!("{family}; size 1024");
                write_set(
                    text,
                    &format!("installed{suffix}"),
                    &kind,
                    &join_elements(&servers),
                );
            }
        }
        write_set(text, "alive", "mark; size 1024; flags dynamic,timeout", "");
    }

    /// Writes the chains that handle control packets. They run before connection tracking.
    fn write_control_chains(&self, text: &mut String) {
        let mut rules = Vec::new();
        // Use a short timeout instead of `delete`, because an element deleted from the packet path
        // keeps its slot for a while and the set can fill up
        // (findings/nftables-deleted-elements-count-toward-set-size.sh).
        for (port, timeout) in [
            (DNS_HEARTBEAT_PORT, HEARTBEAT_TIMEOUT),
            (SHUTDOWN_PORT, SHUTDOWN_TIMEOUT),
        ] {
            rules.push(format!(
                "udp dport {port} update @alive {{ {DNS_KEY} timeout {timeout} }}"
            ));
            rules.push(format!(
                "udp dport {port} update @servers4 {{ ip daddr timeout {timeout} }}"
            ));
            rules.push(format!(
                "udp dport {port} update @servers6 {{ ip6 daddr timeout {timeout} }}"
            ));
        }
        for (port, timeout) in [
            (OUTBOUND_HEARTBEAT_PORT, HEARTBEAT_TIMEOUT),
            (SHUTDOWN_PORT, SHUTDOWN_TIMEOUT),
        ] {
            rules.push(format!(
                "udp dport {port} update @alive {{ {OUTBOUND_KEY} timeout {timeout} }}"
            ));
        }
        rules.push("drop".to_owned());
        write_chain(text, "signs", &rules);
        let proxy_uid = self.proxy_uid;
        let last_control_port = if self.ipv6 {
            SHUTDOWN_PORT
        } else {
            IPV6_EXCLUDED_PROBE_PORT
        };
        let heartbeat_rule = format!(
            "meta skuid {proxy_uid} udp dport {PRESENCE_PROBE_PORT}-{last_control_port} goto signs"
        );
        // The two ports of the range are the first four bytes after the UDP header.
        let port_probe_rule = |control_port: u16, PortRange { first, last }| {
            format!(
                "meta skuid {proxy_uid} udp dport {control_port} @th,64,16 <= {last} @th,80,16 >= {first} drop"
            )
        };
        let withdrawal = format!("meta skuid {proxy_uid} udp dport {DNS_WITHDRAWAL_PORT}");
        let mut rules = vec![
            heartbeat_rule,
            format!("{withdrawal} update @servers4 {{ ip daddr timeout {SHUTDOWN_TIMEOUT} }} drop"),
            format!(
                "{withdrawal} update @servers6 {{ ip6 daddr timeout {SHUTDOWN_TIMEOUT} }} drop"
            ),
            port_probe_rule(OUTBOUND_PROBE_PORT, self.outbound_port.into()),
        ];
        if self.dns_redirect != DnsRedirect::None {
            rules.push(port_probe_rule(DNS_PROBE_PORT, self.dns_port.into()));
        }
        rules.extend(
            self.inbound_port
                .map(|port| port_probe_rule(INBOUND_PROBE_PORT, port.into())),
        );
        let excluded = match self.inbound_port {
            Some(_) => self.exclusions.inbound_ports.as_slice(),
            None => &[PortRange::ALL],
        };
        rules.extend(
            excluded
                .iter()
                .map(|ports| port_probe_rule(EXCLUSION_PROBE_PORT, *ports)),
        );
        write_base_chain(text, "tell", "filter hook output priority -310", &rules);
    }

    /// Writes the chain that puts redirected DNS queries and their responses in a separate
    /// conntrack zone.
    ///
    /// An upstream query of the sidecar can reuse the source port of a recent application query.
    /// Connection tracking would treat both as one flow and redirect the sidecar to itself. All
    /// other queries, including those forwarded for containers, stay in the default zone.
    fn write_conntrack_zones(&self, text: &mut String) {
        let mut rules = Vec::new();
        if !self.ipv6 {
            rules.push(SKIP_IPV6.to_owned());
        }
        let proxy_uid = self.proxy_uid;
        rules.push(format!(
            "meta skuid {proxy_uid} udp sport {} ct zone set 1",
            self.dns_port
        ));
        rules.extend(self.uid_exemptions());
        let alive = self.udp_liveness_condition();
        for server in self.nameserver_conditions() {
            rules.push(format!("udp dport 53 {server}{alive}ct zone set 1"));
        }
        write_base_chain(text, "zones", "filter hook output priority -300", &rules);
    }

    /// Returns the rules for outbound traffic.
    fn outbound_rules(&self) -> Vec<String> {
        let proxy_uid = self.proxy_uid;
        let mut rules = Vec::new();
        if !self.ipv6 {
            rules.push(SKIP_IPV6.to_owned());
        }
        // Connections from the sidecar to the local application.
        rules.push("oifname \"lo\" ip saddr 127.0.0.6 return".to_owned());
        rules.push("oifname \"lo\" ip6 saddr ::6 return".to_owned());
        if let Some(port) = self.inbound_port {
            // When a service calls itself by hostname, the sidecar's outbound connection must go to
            // its own inbound listener.
            let from_proxy = format!("meta skuid {proxy_uid} oifname \"lo\"");
            let ports = "tcp dport != 53 tcp dport != @in_ports";
            rules.push(format!(
                "{from_proxy} ip daddr != 127.0.0.0/8 {ports} redirect to :{port}"
            ));
            rules.push(format!(
                "{from_proxy} ip6 daddr != ::1 {ports} redirect to :{port}"
            ));
        }
        rules.extend(self.uid_exemptions());
        if self.dns_redirect != DnsRedirect::None {
            let dns_port = self.dns_port;
            let alive = self.udp_liveness_condition();
            for server in self.nameserver_conditions() {
                rules.push(format!(
                    "udp dport 53 {server}{alive}redirect to :{dns_port}"
                ));
                // Not every DNS proxy supports TCP, so redirect TCP only after a heartbeat from
                // Torii's.
                rules.push(format!(
                    "tcp dport 53 {server}{DNS_KEY} @alive redirect to :{dns_port}"
                ));
                rules.push(format!("tcp dport 53 {server}return"));
            }
        }
        rules.push("meta l4proto != tcp return".to_owned());
        rules.push("oifname \"lo\" return".to_owned());
        if self.fail_open {
            rules.push(format!("{OUTBOUND_KEY} != @alive return"));
        }
        // VIPs are reachable only through the sidecar, so port exclusions do not apply to them.
        if !self.exclusions.outbound_ports.is_empty() {
            rules.extend(self.vip_cidrs.iter().map(|cidr| {
                let family = family(cidr);
                let port = self.outbound_port;
                format!("{family} daddr {cidr} meta l4proto tcp redirect to :{port}")
            }));
        }
        rules.push("tcp dport @out_ports return".to_owned());
        rules.push("ip daddr @out4 return".to_owned());
        rules.push("ip6 daddr @out6 return".to_owned());
        rules.push(format!(
            "meta l4proto tcp redirect to :{}",
            self.outbound_port
        ));
        rules
    }

    /// Returns the rules for inbound traffic.
    fn inbound_rules(&self, port: u16) -> Vec<String> {
        let mut rules = vec!["meta l4proto != tcp return".to_owned()];
        if !self.ipv6 {
            rules.push(SKIP_IPV6.to_owned());
        }
        rules.extend([
            "tcp dport @in_ports return".to_owned(),
            "ip saddr @in4 return".to_owned(),
            "ip6 saddr @in6 return".to_owned(),
            // Forwarded traffic is not addressed to this host.
            "fib daddr type != local return".to_owned(),
            format!("meta l4proto tcp redirect to :{port}"),
        ]);
        rules
    }

    /// Returns the rules that exempt the sidecar and the excluded users.
    fn uid_exemptions(&self) -> impl Iterator<Item = String> {
        let proxy_rule = format!("meta skuid {} return", self.proxy_uid);
        let users = self
            .exclusions
            .users
            .iter()
            .map(|users| format!("{} return", users.nft_match()));
        [proxy_rule].into_iter().chain(users)
    }

    /// Returns the liveness condition for UDP queries, with a trailing space. Empty for
    /// fail-closed, which redirects even when the sidecar is down.
    fn udp_liveness_condition(&self) -> String {
        if self.fail_open {
            format!("{DNS_KEY} @alive ")
        } else {
            String::new()
        }
    }

    /// Returns the conditions that match the redirected nameservers, each with a trailing space.
    fn nameserver_conditions(&self) -> Vec<String> {
        match self.dns_redirect {
            DnsRedirect::ResolvConf => {
                let mut conditions = vec![
                    "ip daddr @servers4 ".to_owned(),
                    "ip6 daddr @servers6 ".to_owned(),
                ];
                // A nameserver from install time may since have become the upstream of a local
                // forwarder, and redirecting queries to it would make a loop.
                if !self.fail_open {
                    conditions.push(format!("ip daddr @installed4 {DNS_KEY} != @alive "));
                    conditions.push(format!("ip6 daddr @installed6 {DNS_KEY} != @alive "));
                }
                conditions
            }
            DnsRedirect::All => vec![String::new()],
            DnsRedirect::None => Vec::new(),
        }
    }
}

/// Returns the nftables keyword for the network's address family.
fn family(network: &IpNet) -> &'static str {
    if network.addr().is_ipv4() {
        "ip"
    } else {
        "ip6"
    }
}

fn write_set(text: &mut String, name: &str, kind: &str, elements: &str) {
    let elements = match elements {
        "" => String::new(),
        list => format!(" elements = {{ {list} }};"),
    };
    // Writing to a `String` cannot fail.
    let _ = writeln!(text, "\tset {name} {{ type {kind};{elements} }}");
}

fn write_base_chain(text: &mut String, name: &str, hook: &str, rules: &[String]) {
    let hook = format!("type {hook}; policy accept;");
    write_chain(text, name, &[&[hook], rules].concat());
}

fn write_chain(text: &mut String, name: &str, lines: &[String]) {
    let _ = writeln!(
        text,
        "\tchain {name} {{\n\t\t{}\n\t}}",
        lines.join("\n\t\t")
    );
}

fn join_elements<T: ToString>(items: &[T]) -> String {
    let items: Vec<String> = items.iter().map(ToString::to_string).collect();
    items.join(", ")
}

#[cfg(test)]
mod tests;
