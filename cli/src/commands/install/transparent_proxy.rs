//! `torii install transparent-proxy`.

use std::net::{IpAddr, Ipv4Addr};

use clap::{Args, ValueEnum};
use ipnet::{IpNet, Ipv4Net};
use torii_transparent_proxy::{
    DnsRedirect, ExcludedUids, Exclusions, HostInfo, PortRange, PreflightWarning, RedirectConfig,
    check, install, led_to_the_proxy, name_servers, user_id,
};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

const EXAMPLES: &str = "\
Applications then need no settings: what they open goes through the proxy (`torii dp run`) beside them, names of the mesh
work (curl http://backend.mesh), and what comes from outside comes through the proxy. The Dataplane says so too:
  networking: {transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}, …}

It is one nftables table, `inet torii`, put there as a whole or not at all; a second time changes nothing. It is gone after
a restart of the machine: the service torii-transparent-proxy brings it back.

While no `torii dp run` lives, what applications open goes its own way, and only names of the mesh fail. What comes from
outside waits for the proxy: it would get past the mesh's permissions. With --fail-closed everything waits, which
`kuma-dp` needs: it does not tell the kernel that it lives.

Examples:
  torii install transparent-proxy --dry-run
  torii install transparent-proxy --exclude-inbound-ports 9100 --exclude-outbound-ports 443,8000-8100
  torii install transparent-proxy --redirect-inbound=false     beside an API gateway, which listens itself
  torii uninstall transparent-proxy";

/// Inbound ports that are reached directly unless a flag says otherwise: ssh, those of Torii's own planes, and the one at which a proxy says
/// whether it serves.
const OWN_PORTS: &str = "22,5678,5680-5682,5685-5686,9902";

/// Network of the names' virtual addresses, unless a zone's operator wants them elsewhere.
const NAMES: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 4);

/// Lead an application's traffic through the proxy beside it (Linux, as root)
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct TransparentProxy {
    /// Print the rules, and change nothing
    #[arg(long)]
    dry_run: bool,

    /// Name or id of the user that the proxy runs as, and no application: what that user opens is left alone
    #[arg(
        long,
        visible_alias = "kuma-dp-user",
        alias = "kuma-dp-uid",
        value_name = "USER",
        default_value = "torii"
    )]
    user: String,

    /// Lead what comes from outside through the proxy
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    redirect_inbound: bool,

    /// Ask the proxy for names, instead of the servers in /etc/resolv.conf
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    redirect_dns: bool,

    /// Ask the proxy for names, whichever server an application asks
    #[arg(long)]
    redirect_all_dns_traffic: bool,

    /// Lead nothing past a proxy that is gone: applications wait for it
    #[arg(long)]
    fail_closed: bool,

    /// Ports of this machine that are reached directly, besides 22 and Torii's own
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    exclude_inbound_ports: Vec<PortRange>,

    /// Spare no ports but those that are named here: for a pod, whose port 22 is an application's
    #[arg(long, alias = "all-inbound-ports")]
    all_inbound_ports: bool,

    /// Addresses and networks that reach this machine directly
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',', value_parser = network)]
    exclude_inbound_ips: Vec<IpNet>,

    /// Ports elsewhere that applications reach directly; names of the mesh go through the proxy at every port
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    exclude_outbound_ports: Vec<PortRange>,

    /// Addresses and networks that applications reach directly
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',', value_parser = network)]
    exclude_outbound_ips: Vec<IpNet>,

    /// Users who reach ports directly, e.g. tcp:443,8000-8100:1000-1005 or udp:53:101 (repeatable)
    #[arg(long, value_name = "PROTOCOL:PORTS:USERS")]
    exclude_outbound_ports_for_uids: Vec<ExcludedUids>,

    /// IPv4 alone, or IPv6 too
    #[arg(long, value_name = "MODE", value_enum, default_value = "dualstack")]
    ip_family_mode: Families,

    /// The proxy's port for what comes from outside: redirectPortInbound of the Dataplane
    #[arg(long, value_name = "PORT", default_value_t = 15006, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_inbound_port: u16,

    /// The proxy's port for what applications open: redirectPortOutbound of the Dataplane
    #[arg(long, value_name = "PORT", default_value_t = 15001, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_outbound_port: u16,

    /// The proxy's port for questions: --dns-port of `torii dp run`
    #[arg(long, value_name = "PORT", default_value_t = 15053, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_dns_port: u16,

    /// Addresses that the zone gives to names: what `torii zone run --vip-range` was told
    #[arg(
        long, alias = "vip-range",
        value_name = "NETWORK",
        value_delimiter = ',',
        default_values_t = [IpNet::V4(NAMES)]
    )]
    vip_range: Vec<IpNet>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Families {
    Dualstack,
    Ipv4,
}

impl TransparentProxy {
    pub(super) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let machine = HostInfo::look();
        let redirection = self.redirection(&machine)?;
        let concerns = check(&redirection, &machine);
        for concern in &concerns {
            match concern {
                PreflightWarning::Advice(advice) => error::warn(advice, terminal),
                PreflightWarning::Obstacle(reason) if self.dry_run => error::warn(reason, terminal),
                PreflightWarning::Obstacle(_) => {}
            }
        }
        if self.dry_run {
            print(&redirection.rules())?;
            return Ok(Exit::Success);
        }
        let obstacles = concerns.into_iter().filter_map(|concern| match concern {
            PreflightWarning::Obstacle(reason) => Some(reason),
            PreflightWarning::Advice(_) => None,
        });
        let obstacles: Vec<String> = obstacles.collect();
        if !obstacles.is_empty() {
            return Err(Failure::Other(format!(
                "nothing is installed: {}",
                obstacles.join("; ")
            )));
        }
        install(&redirection)?;
        error::note(
            &format!(
                "this machine's traffic goes through the proxy that runs as {}; `torii uninstall transparent-proxy` takes it back",
                self.user
            ),
            terminal,
        );
        Ok(Exit::Success)
    }

    fn redirection(&self, machine: &HostInfo) -> Result<RedirectConfig, Failure> {
        let proxy = user_id(&self.user).ok_or_else(|| {
            Failure::Other(format!(
                "nothing is installed: this machine has no user {:?} for the proxy to run as; make one (`useradd --system \
                 {0}`), or name another with --user",
                self.user
            ))
        })?;
        let mut inbound_ports = if self.all_inbound_ports {
            Vec::new()
        } else {
            torii_transparent_proxy::port_spans(OWN_PORTS)
                .map_err(|error| Failure::Other(error.to_string()))?
        };
        inbound_ports.extend(&self.exclude_inbound_ports);
        Ok(RedirectConfig {
            proxy,
            inbound: self.redirect_inbound.then_some(self.redirect_inbound_port),
            outbound: self.redirect_outbound_port,
            dns: self.redirect_dns_port,
            questions: match (self.redirect_all_dns_traffic, self.redirect_dns) {
                (true, _) => DnsRedirect::All,
                (false, true) => DnsRedirect::Own,
                (false, false) => DnsRedirect::None,
            },
            servers: led_to_the_proxy(&name_servers())
                .iter()
                .map(|server| server.ip())
                .collect(),
            open: !self.fail_closed,
            ipv6: machine.ipv6 && self.ip_family_mode == Families::Dualstack,
            virtual_addresses: virtual_addresses(&self.vip_range),
            spared: Exclusions {
                inbound_ports,
                inbound_sources: self.exclude_inbound_ips.clone(),
                outbound_ports: self.exclude_outbound_ports.clone(),
                outbound_destinations: self.exclude_outbound_ips.clone(),
                users: self.exclude_outbound_ports_for_uids.clone(),
            },
        })
    }
}

/// All networks of names: a zone that was told only one of IPv6 has their IPv4 addresses where all have them.
fn virtual_addresses(told: &[IpNet]) -> Vec<IpNet> {
    let usual = told.iter().all(|network| network.addr().is_ipv6());
    let usual = usual.then_some(IpNet::V4(NAMES));
    usual.into_iter().chain(told.iter().copied()).collect()
}

/// An address is a network of one.
fn network(text: &str) -> Result<IpNet, String> {
    let address = text.parse::<IpAddr>().map(IpNet::from);
    address.or_else(|_| text.parse()).map_err(|_| {
        format!("{text:?} is neither an address, as 10.0.0.1, nor a network, as 10.0.0.0/8")
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        install: TransparentProxy,
    }

    /// Guards services on port 22 of pods, such as those of Git: a client's proxy speaks mTLS to them.
    #[test]
    fn a_pod_has_no_ports_of_its_machine() {
        let spared = |more: &[&str]| {
            let words = ["torii", "--user=5678", "--exclude-inbound-ports=9902"];
            let words = Words::parse_from(words.iter().chain(more));
            let redirection = words.install.redirection(&HostInfo::look());
            redirection.ok().unwrap().spared.inbound_ports
        };
        let spans = |text: &str| torii_transparent_proxy::port_spans(text).unwrap();
        assert_eq!(spared(&[]), spans(&format!("{OWN_PORTS},9902")));
        assert_eq!(spared(&["--all-inbound-ports"]), spans("9902"));
    }
}
