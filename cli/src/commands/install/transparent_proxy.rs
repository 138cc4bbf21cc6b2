//! `torii install transparent-proxy`.

use std::net::{IpAddr, Ipv4Addr};

use clap::{Args, ValueEnum};
use ipnet::{IpNet, Ipv4Net};
use torii_transparent_proxy::{
    DnsRedirect, ExcludedUids, Exclusions, HostInfo, PortRange, PreflightWarning, RedirectConfig,
    check, install, name_servers, redirected_nameservers, user_id,
};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

const EXAMPLES: &str = "\
Redirects inbound and outbound traffic through the sidecar (`torii dp run`), so applications need no configuration and
can use mesh hostnames (curl http://backend.mesh). The Dataplane must enable it too:
  networking: {transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}, …}

The rules form one nftables table, `inet torii`, and installing it is atomic and idempotent. The table does not survive a
reboot; the torii-transparent-proxy service reinstalls it.

While `torii dp run` is down, outbound traffic bypasses the sidecar and only mesh hostnames fail. Inbound traffic stays
blocked because it would otherwise bypass mesh permissions. --fail-closed blocks both directions. It is required with
`kuma-dp`, which does not send the heartbeat that fail-open needs.

Examples:
  torii install transparent-proxy --dry-run
  torii install transparent-proxy --exclude-inbound-ports 9100 --exclude-outbound-ports 443,8000-8100
  torii install transparent-proxy --redirect-inbound=false     for an API gateway that accepts traffic directly
  torii uninstall transparent-proxy";

/// Inbound ports excluded from redirection by default: SSH, the control plane ports and the proxy's
/// readiness port.
const DEFAULT_EXCLUDED_PORTS: &str = "22,5678,5680-5682,5685-5686,9902";

/// Default CIDR of virtual IPs.
const DEFAULT_VIP_CIDR: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 4);

/// Redirect application traffic through the sidecar (Linux, requires root)
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct TransparentProxy {
    /// Print the rules without installing them
    #[arg(long)]
    dry_run: bool,

    /// Name or UID of the user that runs the proxy. Its traffic is not redirected, so applications
    /// must run as other users
    #[arg(
        long,
        visible_alias = "kuma-dp-user",
        alias = "kuma-dp-uid",
        value_name = "USER",
        default_value = "torii"
    )]
    user: String,

    /// Redirect inbound traffic to the proxy
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    redirect_inbound: bool,

    /// Redirect DNS queries for the servers in /etc/resolv.conf to the proxy
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    redirect_dns: bool,

    /// Redirect DNS queries to the proxy regardless of their destination server
    #[arg(long)]
    redirect_all_dns_traffic: bool,

    /// Block traffic while the sidecar is down
    #[arg(long)]
    fail_closed: bool,

    /// Inbound ports to exclude from redirection, in addition to 22 and Torii's own ports
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    exclude_inbound_ports: Vec<PortRange>,

    /// Also redirect inbound port 22 and Torii's own ports. Use this in pods
    #[arg(long)]
    no_default_exclusions: bool,

    /// Source IPs and CIDRs to exclude from inbound redirection
    #[arg(long, value_name = "CIDRS", value_delimiter = ',', value_parser = parse_cidr)]
    exclude_inbound_ips: Vec<IpNet>,

    /// Outbound ports to exclude from redirection; mesh hostnames are redirected on every port
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    exclude_outbound_ports: Vec<PortRange>,

    /// Destination IPs and CIDRs to exclude from outbound redirection
    #[arg(long, value_name = "CIDRS", value_delimiter = ',', value_parser = parse_cidr)]
    exclude_outbound_ips: Vec<IpNet>,

    /// Outbound ports to exclude for specific UIDs, e.g. tcp:443,8000-8100:1000-1005 or udp:53:101
    /// (repeatable)
    #[arg(long, value_name = "PROTOCOL:PORTS:USERS")]
    exclude_outbound_ports_for_uids: Vec<ExcludedUids>,

    /// IP families to redirect
    #[arg(long, value_name = "MODE", value_enum, default_value = "dualstack")]
    ip_family_mode: IpFamilyMode,

    /// Proxy port for inbound traffic; must match the Dataplane's redirectPortInbound
    #[arg(long, value_name = "PORT", default_value_t = 15006, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_inbound_port: u16,

    /// Proxy port for outbound traffic; must match the Dataplane's redirectPortOutbound
    #[arg(long, value_name = "PORT", default_value_t = 15001, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_outbound_port: u16,

    /// Proxy port for DNS queries; must match --dns-port of `torii dp run`
    #[arg(long, value_name = "PORT", default_value_t = 15053, value_parser = clap::value_parser!(u16).range(1..))]
    redirect_dns_port: u16,

    /// CIDRs of virtual IPs; must match --vip-cidr of `torii zone run`
    #[arg(
        long,
        value_name = "CIDR",
        value_delimiter = ',',
        default_values_t = [IpNet::V4(DEFAULT_VIP_CIDR)]
    )]
    vip_cidr: Vec<IpNet>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum IpFamilyMode {
    Dualstack,
    Ipv4,
}

impl TransparentProxy {
    pub(super) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let host = HostInfo::detect();
        let config = self.redirect_config(&host)?;
        let warnings = check(&config, &host);
        for warning in &warnings {
            match warning {
                PreflightWarning::Advisory(advice) => error::warn(advice, terminal),
                PreflightWarning::Fatal(reason) if self.dry_run => error::warn(reason, terminal),
                PreflightWarning::Fatal(_) => {}
            }
        }
        if self.dry_run {
            print(&config.rules())?;
            return Ok(Exit::Success);
        }
        let blockers: Vec<String> = warnings
            .into_iter()
            .filter_map(|warning| match warning {
                PreflightWarning::Fatal(reason) => Some(reason),
                PreflightWarning::Advisory(_) => None,
            })
            .collect();
        if !blockers.is_empty() {
            return Err(Failure::Other(format!(
                "failed to install the transparent proxy: {}",
                blockers.join("; ")
            )));
        }
        install(&config)?;
        error::note(
            &format!(
                "transparent proxy installed for proxy user {}; remove it with `torii uninstall transparent-proxy`",
                self.user
            ),
            terminal,
        );
        Ok(Exit::Success)
    }

    fn redirect_config(&self, host: &HostInfo) -> Result<RedirectConfig, Failure> {
        let proxy_uid = user_id(&self.user).ok_or_else(|| {
            Failure::Other(format!(
                "failed to install the transparent proxy: user {:?} not found; create it (`useradd --system \
                 {0}`), or choose another with --user",
                self.user
            ))
        })?;
        let mut inbound_ports = if self.no_default_exclusions {
            Vec::new()
        } else {
            torii_transparent_proxy::parse_port_ranges(DEFAULT_EXCLUDED_PORTS)
                .map_err(|error| Failure::Other(error.to_string()))?
        };
        inbound_ports.extend(&self.exclude_inbound_ports);
        Ok(RedirectConfig {
            proxy_uid,
            inbound_port: self.redirect_inbound.then_some(self.redirect_inbound_port),
            outbound_port: self.redirect_outbound_port,
            dns_port: self.redirect_dns_port,
            dns_redirect: match (self.redirect_all_dns_traffic, self.redirect_dns) {
                (true, _) => DnsRedirect::All,
                (false, true) => DnsRedirect::ResolvConf,
                (false, false) => DnsRedirect::None,
            },
            nameservers: redirected_nameservers(&name_servers())
                .iter()
                .map(|server| server.ip())
                .collect(),
            fail_open: !self.fail_closed,
            ipv6: host.ipv6 && self.ip_family_mode == IpFamilyMode::Dualstack,
            vip_cidrs: vip_cidrs(&self.vip_cidr),
            exclusions: Exclusions {
                inbound_ports,
                inbound_sources: self.exclude_inbound_ips.clone(),
                outbound_ports: self.exclude_outbound_ports.clone(),
                outbound_destinations: self.exclude_outbound_ips.clone(),
                users: self.exclude_outbound_ports_for_uids.clone(),
            },
        })
    }
}

/// Returns all VIP CIDRs. A zone configured with only an IPv6 CIDR still uses the default IPv4
/// CIDR.
fn vip_cidrs(configured: &[IpNet]) -> Vec<IpNet> {
    let fallback = configured
        .iter()
        .all(|network| network.addr().is_ipv6())
        .then_some(IpNet::V4(DEFAULT_VIP_CIDR));
    fallback
        .into_iter()
        .chain(configured.iter().copied())
        .collect()
}

/// Parses a CIDR, or a single IP address as a host CIDR.
fn parse_cidr(text: &str) -> Result<IpNet, String> {
    let address = text.parse::<IpAddr>().map(IpNet::from);
    address
        .or_else(|_| text.parse())
        .map_err(|_| format!("{text:?} is not an IP address (10.0.0.1) or a CIDR (10.0.0.0/8)"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        install: TransparentProxy,
    }

    /// A pod may serve port 22 (for example, Git over SSH). Client sidecars connect to it with
    /// mTLS, so it must be redirected.
    #[test]
    fn default_exclusions_can_be_disabled() {
        let excluded = |extra: &[&str]| {
            let args = ["torii", "--user=5678", "--exclude-inbound-ports=9902"];
            let args = TestCli::parse_from(args.iter().chain(extra));
            let config = args.install.redirect_config(&HostInfo::detect());
            config.ok().unwrap().exclusions.inbound_ports
        };
        let port_ranges = |text: &str| torii_transparent_proxy::parse_port_ranges(text).unwrap();
        assert_eq!(
            excluded(&[]),
            port_ranges(&format!("{DEFAULT_EXCLUDED_PORTS},9902"))
        );
        assert_eq!(excluded(&["--no-default-exclusions"]), port_ranges("9902"));
    }
}
