//! Features of the data plane agent that runs an Envoy.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use torii_ir::AgentTelemetry;

/// Name of the RDS resource in which a proxy receives the hostnames.
pub const DNS_TABLE_ROUTE_CONFIG: &str = "_kuma:dynamicconfig:*";

/// The trust store of Debian and of Torii's images, which is assumed when there is no agent to ask.
pub const DEFAULT_SYSTEM_CA: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The settings that a data plane agent reports and that affect its Envoy's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataplaneFeatures {
    /// Path of the pipe from which the agent reads access logs.
    pub log_pipe: Option<Arc<str>>,
    /// How the agent gets the mesh hostnames. `None` if it runs no DNS proxy.
    pub dns: Option<DnsMode>,
    /// Additional local addresses on which a gateway listens.
    pub extra_listen_addresses: Arc<[IpAddr]>,
    /// The host's addresses when the agent started. Empty if the agent does not report them.
    pub host_addresses: Arc<[IpAddr]>,
    /// Whether the agent resolves the hostnames of clusters, and reports the results.
    pub reports_lookups: bool,
    /// Whether the host has IPv6.
    pub ipv6: bool,
    /// Whether the agent was told that traffic is redirected (`kuma-dp run --transparent-proxy`).
    pub expects_redirection: bool,
    /// Whether the operator turned off `kuma-dp`'s strict inbound ports (names §7).
    pub open_undeclared_ports: bool,
    /// Inbound ports that the host's rules did not redirect when the agent started.
    pub excluded_inbound_ports: Arc<[RangeInclusive<u16>]>,
    /// Path of the file with the CA certificates that the host trusts.
    pub system_ca: Option<Arc<str>>,
    /// The settings for metrics and collectors.
    pub telemetry: AgentTelemetry,
    /// Which listeners of a sidecar, ingress or egress set `SO_REUSEPORT`.
    pub port_reuse: PortReuse,
    /// The version of Envoy, on which it depends what is rejected. Empty if not reported.
    pub envoy_version: Arc<str>,
}

/// The listeners that set `SO_REUSEPORT`. Envoy rejects an update that changes the option, so
/// `kuma-dp` gets what a Kuma zone would give it, and can move between the two while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortReuse {
    /// None, so that a port conflict is an error.
    #[default]
    Never,
    /// All outbound listeners. Envoy compares the option even if a listener binds no port.
    Outbounds,
    /// Those, and the inbounds and metrics ports (`feature-reuse-port`).
    All,
}

/// How the DNS proxy of a data plane agent gets the mesh hostnames (names §1).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DnsMode {
    /// The agent fetches the whole table from Envoy on this Unix socket.
    Socket(Arc<str>),
    /// The agent forwards each query to Envoy on this loopback UDP port.
    Port(u32),
}
