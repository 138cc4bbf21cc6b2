//! Whether a redirection can work on a machine. PURE.

use std::net::Ipv4Addr;

use ipnet::{IpNet, Ipv4Net};

use crate::ports::{ExcludedUids, PortRange, listed};
use crate::{DnsRedirect, HostInfo, RedirectConfig};

/// Concern that somebody who installs rules should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PreflightWarning {
    /// The rules would do harm, or nothing: they are not installed.
    Obstacle(String),
    /// Something will not work until it is seen to.
    Advice(String),
}

/// Network around the addresses that control planes give to names: those of 240.0.0.0/8 and 244.0.0.0/8.
const GIVEN: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 5);

/// Returns what is in the way of a redirection, and what to do about it.
pub fn check(redirection: &RedirectConfig, machine: &HostInfo) -> Vec<PreflightWarning> {
    let mut concerns = Vec::new();
    let mut obstacle = |reason: String| concerns.push(PreflightWarning::Obstacle(reason));
    if redirection.proxy == 0 {
        obstacle(
            "the proxy must not run as root: nothing that root does would go through it; make a user for it and name that \
             with --user"
                .to_owned(),
        );
    }
    if machine.kuma {
        obstacle(
            "the rules of `kumactl install transparent-proxy` are on this machine, and both would apply: run `kumactl \
             uninstall transparent-proxy` first"
                .to_owned(),
        );
    }
    if let [port] = *led(redirection, machine.session.into_iter()) {
        obstacle(format!(
            "you came by ssh to port {port}, which would be led to the proxy, and could not come again: spare it with \
             --exclude-inbound-ports {port}"
        ));
    }
    let mut ports = vec![redirection.outbound, redirection.dns];
    ports.extend(redirection.inbound);
    ports.sort_unstable();
    if ports.windows(2).any(|two| two[0] == two[1]) {
        obstacle("the proxy's ports must differ from each other".to_owned());
    }
    for names in &redirection.virtual_addresses {
        if let Some(reason) = in_the_way(*names, redirection, machine) {
            obstacle(reason);
        }
    }
    let forwarder = redirection
        .servers
        .iter()
        .find(|server| server.is_loopback());
    let all = redirection.questions == DnsRedirect::All;
    let spares = redirection
        .spared
        .users
        .iter()
        .any(ExcludedUids::spares_questions);
    if let Some(server) = forwarder.filter(|_| all && !spares) {
        obstacle(format!(
            "{server} in /etc/resolv.conf is a program of this machine, whose own questions would come back to it with \
             --redirect-all-dns-traffic: name its user, as --exclude-outbound-ports-for-uids udp:53:UID, or leave the flag out"
        ));
    }
    let mut advice = |reason: String| concerns.push(PreflightWarning::Advice(reason));
    for names in &redirection.virtual_addresses {
        let leads = |route: &crate::Route| route.network.contains(names);
        let is_spared = names.addr().is_ipv6() && !redirection.ipv6;
        if is_spared || machine.routes.iter().any(leads) {
            continue;
        }
        let device = machine
            .routes
            .first()
            .map_or("DEVICE", |route| &route.device);
        advice(format!(
            "this machine has no default route, without which the kernel does not even try the addresses of names: \
             `ip route add {names} dev {device}` (not lo)"
        ));
    }
    if let Some(port) = redirection.inbound.filter(|_| machine.firewall) {
        advice(format!(
            "a firewall of this machine lets only some ports in, and sees port {port} from now on, whichever port of an \
             application somebody asks for: it has to let that one in (`ufw allow {port}/tcp`)"
        ));
    }
    let published = led(redirection, machine.published.iter().copied());
    if !published.is_empty() {
        let ports = listed(&published).replace(' ', "");
        advice(format!(
            "what comes from outside to port {ports} is for containers, and does not reach them past the proxy: spare it with \
             --exclude-inbound-ports {ports}"
        ));
    }
    let others = others(redirection, machine);
    if !others.is_empty() {
        let ports = listed(&others).replace(' ', "");
        advice(format!(
            "what comes from outside to port {ports} would come to the proxy beside the application, whose user listens there: \
             if that is this proxy's own redirectPortOutbound, say it with --redirect-outbound-port; if it is for another proxy of \
             this machine, spare it with --exclude-inbound-ports {ports}"
        ));
    }
    if machine.resolved && redirection.questions != DnsRedirect::None {
        advice(
            "applications here ask systemd-resolved by its own socket, so no question for a name of the mesh comes to the \
             proxy: take `resolve` out of the line `hosts:` of /etc/nsswitch.conf, so that they ask by DNS"
                .to_owned(),
        );
    }
    concerns.extend(past_the_proxy(redirection, machine).map(PreflightWarning::Advice));
    concerns
}

/// Advice on servers behind a forwarder of the machine. Questions to them are left alone, because the forwarder's own are among
/// them, and not every application asks the first server first.
fn past_the_proxy(redirection: &RedirectConfig, machine: &HostInfo) -> Option<String> {
    let servers = machine.servers.iter();
    let past = servers.filter(|server| !redirection.servers.contains(server));
    let past: Vec<String> = past.map(ToString::to_string).collect();
    (redirection.questions == DnsRedirect::Own && !past.is_empty()).then(|| {
        format!(
            "/etc/resolv.conf has {} behind a program of this machine, and questions that go there do not come to the proxy: \
             applications that ask all servers or each in turn (musl, `options rotate`) send names of the mesh there, and do not \
             always find them; leave only that program in the file, or say --redirect-all-dns-traffic and name its user, as \
             --exclude-outbound-ports-for-uids udp:53:UID",
            past.join(" and ")
        )
    })
}

/// Ports of other programs that the proxy's user runs, such as gateways, which would be led to the proxy. Its own for what comes from outside it
/// does not open.
fn others(redirection: &RedirectConfig, machine: &HostInfo) -> Vec<PortRange> {
    let listeners = machine.listeners.iter();
    let others = listeners.filter(|(user, _)| *user == redirection.proxy);
    led(redirection, others.map(|(_, port)| *port))
}

/// Picks the ports from which everybody who comes from outside would be led to the proxy.
fn led(redirection: &RedirectConfig, ports: impl Iterator<Item = u16>) -> Vec<PortRange> {
    let Some(inbound) = redirection.inbound else {
        return Vec::new();
    };
    let own = [inbound, redirection.outbound, redirection.dns];
    let spared = &redirection.spared.inbound_ports;
    let led = ports
        .filter(|port| !own.contains(port) && !spared.iter().any(|ports| ports.contains(*port)));
    led.map(PortRange::one).collect()
}

/// Others that have addresses where those of names are, or would not lead them to the proxy.
fn in_the_way(names: IpNet, redirection: &RedirectConfig, machine: &HostInfo) -> Option<String> {
    let given = IpNet::V4(GIVEN);
    if let Some(clash) = machine.clash(names) {
        let is_beside = names.contains(&given)
            && !given.contains(&clash.network())
            && !clash.network().contains(&given);
        let advice = match is_beside {
            true => format!("say --vip-range {GIVEN}, where all names have theirs"),
            false => "have the zone give them others (`torii zone run --vip-range NETWORK`), and say the same --vip-range here"
                .to_owned(),
        };
        return Some(format!(
            "{names} is for names, but {clash} is there: {advice}"
        ));
    }
    let mut spared = redirection.spared.outbound_destinations.iter();
    let network = spared.find(|network| network.contains(&names) || names.contains(*network))?;
    Some(format!(
        "--exclude-outbound-ips {network} would take names away: their addresses are in {names}"
    ))
}

#[cfg(test)]
mod tests;
