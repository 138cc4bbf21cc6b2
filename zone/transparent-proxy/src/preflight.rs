//! Preflight checks that a redirect configuration can work on a host.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::{IpNet, Ipv4Net};

use crate::ports::{ExcludedUids, PortRange, format_port_set};
use crate::{DnsRedirect, HostInfo, RedirectConfig};

/// A problem found before installing the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PreflightWarning {
    /// The rules would be harmful or ineffective, so they are not installed.
    Fatal(String),
    /// The rules can be installed, but something will not work until the operator fixes it.
    Advisory(String),
}

/// Smallest CIDR that covers the VIPs that control planes allocate: 240.0.0.0/8 and 244.0.0.0/8.
const ALLOCATED_VIP_CIDR: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 5);

/// Returns the problems with installing `config` on `host`. Each message includes the fix.
pub fn check(config: &RedirectConfig, host: &HostInfo) -> Vec<PreflightWarning> {
    let mut warnings = Vec::new();
    let mut fail = |reason: String| warnings.push(PreflightWarning::Fatal(reason));
    if config.proxy_uid == 0 {
        fail(
            "the sidecar must not run as root, because all traffic of root would bypass it; create a dedicated user and pass it with --user"
                .to_owned(),
        );
    }
    if host.has_kuma_rules {
        fail(
            "rules from `kumactl install transparent-proxy` are already installed and would conflict; run `kumactl uninstall transparent-proxy` first"
                .to_owned(),
        );
    }
    if let [port] = *redirected_ports(config, host.ssh_port.into_iter()) {
        fail(format!(
            "your SSH session uses port {port}, which would be redirected to the sidecar and lock you out; exclude it with --exclude-inbound-ports {port}"
        ));
    }
    let mut ports = vec![config.outbound_port, config.dns_port];
    ports.extend(config.inbound_port);
    ports.sort_unstable();
    if ports.windows(2).any(|pair| pair[0] == pair[1]) {
        fail("the inbound, outbound and DNS redirect ports must be different".to_owned());
    }
    for vip_cidr in &config.vip_cidrs {
        if let Some(reason) = vip_cidr_conflict(*vip_cidr, config, host) {
            fail(reason);
        }
    }
    let forwarder = config
        .nameservers
        .iter()
        .find(|server| server.is_loopback() || host.addresses.contains(server));
    let redirects_all_dns = config.dns_redirect == DnsRedirect::All;
    let excludes_forwarder = config
        .exclusions
        .users
        .iter()
        .any(ExcludedUids::excludes_dns);
    if let Some(server) = forwarder
        && redirects_all_dns
        && !excludes_forwarder
    {
        fail(format!(
            "nameserver {server} in /etc/resolv.conf is a local forwarder, and --redirect-all-dns-traffic would loop its queries back to it; exclude its user with --exclude-outbound-ports-for-uids udp:53:UID, or omit the flag"
        ));
    }
    let mut warn = |reason: String| warnings.push(PreflightWarning::Advisory(reason));
    for vip_cidr in &config.vip_cidrs {
        let covers_vips = |route: &crate::Route| route.network.contains(vip_cidr);
        let is_excluded = vip_cidr.addr().is_ipv6() && !config.ipv6;
        if is_excluded || host.routes.iter().any(covers_vips) {
            continue;
        }
        let device = host.routes.first().map_or("DEVICE", |route| &route.device);
        warn(format!(
            "this host has no default route, so connections to VIPs fail before they can be redirected; run `ip route add {vip_cidr} dev {device}` (the device must not be lo)"
        ));
    }
    if let Some(port) = config.inbound_port
        && host.has_firewall
    {
        warn(format!(
            "a firewall on this host restricts inbound ports and will see all redirected connections on port {port}; allow that port (`ufw allow {port}/tcp`)"
        ));
    }
    let unredirected = host.addresses.iter().find(|address| match address {
        IpAddr::V4(_) => false,
        IpAddr::V6(address) => {
            !config.ipv6 && !address.is_loopback() && !address.is_unicast_link_local()
        }
    });
    if let Some(address) = unredirected
        && config.inbound_port.is_some()
    {
        warn(format!(
            "IPv6 is not redirected, so any client can connect to {address} without mTLS or a TrafficPermission; omit --ip-family-mode ipv4, or block inbound IPv6 in a firewall"
        ));
    }
    let published = redirected_ports(config, host.published_ports.iter().copied());
    if !published.is_empty() {
        let ports = format_port_set(&published).replace(' ', "");
        warn(format!(
            "port {ports} is published by a container and would be redirected to the sidecar. If it is a mesh service, set `serviceAddress: 127.0.0.1` on its inbound, or connections to it will hang. Otherwise exclude it, which lets any client connect without mTLS or a TrafficPermission, with --exclude-inbound-ports {ports}"
        ));
    }
    let other_ports = other_listener_ports(config, host);
    if !other_ports.is_empty() {
        let ports = format_port_set(&other_ports).replace(' ', "");
        warn(format!(
            "the sidecar's user listens on port {ports}, which would be redirected to the sidecar; if it is this sidecar's redirectPortOutbound, pass it with --redirect-outbound-port; if it belongs to another proxy on this host, exclude it from this sidecar's mTLS and TrafficPermissions with --exclude-inbound-ports {ports}"
        ));
    }
    if host.uses_systemd_resolved && config.dns_redirect != DnsRedirect::None {
        warn(
            "applications on this host query systemd-resolved over its Unix socket, so lookups of mesh hostnames bypass the sidecar; remove `resolve` from the `hosts:` line of /etc/nsswitch.conf"
                .to_owned(),
        );
    }
    warnings.extend(dns_bypass_warning(config, host).map(PreflightWarning::Advisory));
    warnings
}

/// Returns a warning about nameservers listed after a local forwarder. Queries to them are not
/// redirected, because they include the forwarder's own queries, and not every application tries
/// the first nameserver first.
fn dns_bypass_warning(config: &RedirectConfig, host: &HostInfo) -> Option<String> {
    let bypassed: Vec<String> = host
        .nameservers
        .iter()
        .filter(|server| !config.nameservers.contains(server))
        .map(ToString::to_string)
        .collect();
    (config.dns_redirect == DnsRedirect::ResolvConf && !bypassed.is_empty()).then(|| {
        format!(
            "nameserver {} is listed after a local forwarder in /etc/resolv.conf, so DNS queries to it bypass the sidecar; applications that query all nameservers or rotate them (musl, `options rotate`) will leak mesh hostnames to it and sometimes fail to resolve them; list only the forwarder, or use --redirect-all-dns-traffic and exclude the forwarder's user with --exclude-outbound-ports-for-uids udp:53:UID",
            bypassed.join(" and ")
        )
    })
}

/// Returns the redirected ports on which other processes of the sidecar's user listen, such as
/// gateways. The sidecar does not bind its own inbound service ports.
fn other_listener_ports(config: &RedirectConfig, host: &HostInfo) -> Vec<PortRange> {
    let same_user = host
        .listeners
        .iter()
        .filter(|(user, _)| *user == config.proxy_uid);
    redirected_ports(config, same_user.map(|(_, port)| *port))
}

/// Returns those of `ports` for which inbound connections would be redirected to the sidecar.
fn redirected_ports(config: &RedirectConfig, ports: impl Iterator<Item = u16>) -> Vec<PortRange> {
    let Some(inbound) = config.inbound_port else {
        return Vec::new();
    };
    let proxy_ports = [inbound, config.outbound_port, config.dns_port];
    let excluded = &config.exclusions.inbound_ports;
    let redirected = ports.filter(|port| {
        !proxy_ports.contains(port) && !excluded.iter().any(|ports| ports.contains(*port))
    });
    redirected.map(PortRange::single).collect()
}

/// Returns an error message if a VIP CIDR overlaps an address or route of the host, or an excluded
/// destination.
fn vip_cidr_conflict(vip_cidr: IpNet, config: &RedirectConfig, host: &HostInfo) -> Option<String> {
    let allocated = IpNet::V4(ALLOCATED_VIP_CIDR);
    if let Some(conflict) = host.find_conflict(vip_cidr) {
        let can_narrow = vip_cidr.contains(&allocated)
            && !allocated.contains(&conflict.network())
            && !conflict.network().contains(&allocated);
        let fix = if can_narrow {
            format!("use --vip-cidr {ALLOCATED_VIP_CIDR}, which covers all allocated VIPs")
        } else {
            "choose another range with `torii zone run --vip-cidr CIDR` and pass the same --vip-cidr here"
                .to_owned()
        };
        return Some(format!("VIP CIDR {vip_cidr} overlaps {conflict}; {fix}"));
    }
    let network = config
        .exclusions
        .outbound_destinations
        .iter()
        .find(|network| network.contains(&vip_cidr) || vip_cidr.contains(*network))?;
    Some(format!(
        "--exclude-outbound-ips {network} overlaps the VIP CIDR {vip_cidr} and would make mesh hostnames unreachable"
    ))
}

#[cfg(test)]
mod tests;
