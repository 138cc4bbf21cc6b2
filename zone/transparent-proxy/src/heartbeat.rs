//! Heartbeat that tells the nftables rules that the sidecar is running.
//!
//! The sidecar sends UDP packets that the rules record and then drop. This needs no privilege to
//! change rules; the sender only has to run as the sidecar's user. A dropped packet makes the send
//! fail with `EPERM`, which serves as the acknowledgment.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use crate::PortRange;
use crate::rules::{
    DNS_HEARTBEAT_PORT, DNS_PROBE_PORT, DNS_WITHDRAWAL_PORT, EXCLUSION_PROBE_PORT,
    INBOUND_PROBE_PORT, IPV6_EXCLUDED_PROBE_PORT, OUTBOUND_HEARTBEAT_PORT, OUTBOUND_PROBE_PORT,
    PRESENCE_PROBE_PORT, SHUTDOWN_PORT,
};

/// Destination of control packets. Any local address works, because the rules match on the port.
const CONTROL_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Port of the discard protocol, which never responds.
const DISCARD_PORT: u16 = 9;

/// Sends heartbeats and probes to the nftables rules.
#[derive(Debug)]
pub struct Heartbeat {
    v4: UdpSocket,
    /// `None` if the host has no IPv6.
    v6: Option<UdpSocket>,
}

/// Whether the host has rules that redirect traffic to this sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RulesPresence {
    /// Rules are installed for the user that this process runs as.
    Installed,
    /// No rule matched the packet.
    Missing,
}

impl Heartbeat {
    /// Heartbeat interval. The rules expire a heartbeat after ten intervals.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Time after which the rules have expired a withdrawn nameserver.
    pub const WITHDRAWAL_DELAY: Duration = Duration::from_millis(20);

    /// Opens an IPv4 socket and, if available, an IPv6 socket.
    ///
    /// # Errors
    /// Returns an error if the IPv4 socket cannot be opened.
    pub fn new() -> io::Result<Self> {
        let v4 = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        v4.set_nonblocking(true)?;
        let v6 = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))
            .ok()
            .filter(|socket| socket.set_nonblocking(true).is_ok());
        Ok(Self { v4, v6 })
    }

    /// Signals that the sidecar accepts outbound connections from applications.
    pub fn signal_outbound_ready(&self) -> RulesPresence {
        self.signal(CONTROL_ADDRESS, OUTBOUND_HEARTBEAT_PORT)
    }

    /// Signals that the sidecar answers DNS queries addressed to `servers`, from
    /// [`redirected_nameservers`](crate::redirected_nameservers). Sends nothing to them if no rules
    /// are installed, because the packets would reach the resolvers.
    pub fn signal_dns_ready(&self, servers: &[SocketAddr]) -> RulesPresence {
        self.signal_for_resolvers(servers, DNS_HEARTBEAT_PORT)
    }

    /// Stops redirecting the DNS queries addressed to `servers`, within
    /// [`WITHDRAWAL_DELAY`](Self::WITHDRAWAL_DELAY).
    pub fn withdraw_nameservers(&self, servers: &[SocketAddr]) {
        self.signal_for_resolvers(servers, DNS_WITHDRAWAL_PORT);
    }

    /// Returns the inbound ports that the rules do not redirect, in order. Empty without rules.
    pub fn excluded_inbound_ports(&self) -> Vec<PortRange> {
        let probe = |first, last| self.probe_range(EXCLUSION_PROBE_PORT, first, last);
        let mut excluded = Vec::new();
        let mut next = Some(1);
        while let Some(from) = next.filter(|from| probe(*from, u16::MAX)) {
            let first = lowest_port(from, |port| probe(from, port));
            // With the ports swapped, the probe matches if one range contains both.
            let last = lowest_port(first, |port| !probe(port.saturating_add(1), first));
            excluded.push(PortRange { first, last });
            next = last.checked_add(1);
        }
        excluded
    }

    /// Returns whether the rules are installed and redirect IPv6 traffic.
    pub fn redirects_ipv6(&self) -> bool {
        self.signal(CONTROL_ADDRESS, PRESENCE_PROBE_PORT) == RulesPresence::Installed
            && self.signal(CONTROL_ADDRESS, IPV6_EXCLUDED_PROBE_PORT) == RulesPresence::Missing
    }

    /// Returns the outbound redirect port of the rules if it differs from `expected`. In that case
    /// the sidecar must not send the outbound heartbeat.
    pub fn mismatched_outbound_port(&self, expected: u16) -> Option<u16> {
        self.mismatched_port(OUTBOUND_PROBE_PORT, expected)
    }

    /// Returns the DNS redirect port of the rules if it differs from `expected`. In that case the
    /// sidecar must not send the DNS heartbeat.
    pub fn mismatched_dns_port(&self, expected: u16) -> Option<u16> {
        self.mismatched_port(DNS_PROBE_PORT, expected)
    }

    /// Returns the inbound redirect port of the rules if it differs from `expected`. In that case
    /// inbound connections are refused.
    pub fn mismatched_inbound_port(&self, expected: u16) -> Option<u16> {
        self.mismatched_port(INBOUND_PROBE_PORT, expected)
    }

    /// Returns whether the rules treat `vip` as a VIP and so reject traffic to it that bypasses the
    /// sidecar. If they do not, an empty UDP packet is sent to the address.
    pub fn is_vip_covered(&self, vip: IpAddr) -> bool {
        self.signal((vip, 0).into(), DISCARD_PORT) == RulesPresence::Installed
    }

    /// Returns whether application connections to an IPv6 VIP reach the sidecar. The host needs a
    /// route to it, or the kernel never evaluates the rules, and the rules must not exclude IPv6.
    pub fn is_redirected(&self, vip: Ipv6Addr) -> bool {
        // Connecting a UDP socket looks up the route without sending anything.
        let route = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))
            .and_then(|socket| socket.connect((vip, DISCARD_PORT)));
        route.is_ok()
            && self.signal(CONTROL_ADDRESS, IPV6_EXCLUDED_PROBE_PORT) == RulesPresence::Missing
    }

    /// Signals shutdown, so that new connections and DNS queries bypass the sidecar.
    pub fn signal_shutdown(&self, servers: &[SocketAddr]) {
        self.signal(CONTROL_ADDRESS, SHUTDOWN_PORT);
        self.signal_for_resolvers(servers, SHUTDOWN_PORT);
    }

    fn signal_for_resolvers(&self, servers: &[SocketAddr], control_port: u16) -> RulesPresence {
        let presence = self.signal(CONTROL_ADDRESS, PRESENCE_PROBE_PORT);
        if presence == RulesPresence::Installed {
            for server in servers {
                self.signal(*server, control_port);
            }
        }
        presence
    }

    /// Finds the redirect port by binary search, because the rules can only answer yes or no.
    /// Returns `None` if the port is `expected` or the rules do not answer this probe.
    fn mismatched_port(&self, control_port: u16, expected: u16) -> Option<u16> {
        let is_between = |first, last| self.probe_range(control_port, first, last);
        if is_between(expected, expected) || !is_between(0, u16::MAX) {
            return None;
        }
        let port = lowest_port(0, |port| is_between(0, port));
        // The rules may have been replaced during the search.
        (port != expected && is_between(port, port)).then_some(port)
    }

    fn probe_range(&self, control_port: u16, first: u16, last: u16) -> bool {
        let ports = [first.to_be_bytes(), last.to_be_bytes()];
        self.send(CONTROL_ADDRESS, control_port, ports.as_flattened()) == RulesPresence::Installed
    }

    fn signal(&self, to: SocketAddr, control_port: u16) -> RulesPresence {
        self.send(to, control_port, &[])
    }

    fn send(&self, mut to: SocketAddr, control_port: u16, body: &[u8]) -> RulesPresence {
        to.set_port(control_port);
        let socket = match to {
            SocketAddr::V4(_) => Some(&self.v4),
            SocketAddr::V6(_) => self.v6.as_ref(),
        };
        let sent = socket.map(|socket| socket.send_to(body, to));
        match sent {
            Some(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
                RulesPresence::Installed
            }
            _ => RulesPresence::Missing,
        }
    }
}

/// Returns the lowest port from `first` on that satisfies `predicate`, or else the highest port.
/// All higher ports must satisfy it too.
fn lowest_port(mut first: u16, predicate: impl Fn(u16) -> bool) -> u16 {
    let mut last = u16::MAX;
    while first < last {
        let middle = first.midpoint(last);
        if predicate(middle) {
            last = middle;
        } else {
            first = middle + 1;
        }
    }
    first
}
