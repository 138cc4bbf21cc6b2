//! Transparent proxying on Linux. A single nftables table redirects the outbound connections and
//! DNS queries of applications, and inbound connections, to the sidecar.
//!
//! [`RedirectConfig::rules`] and [`check()`] do no I/O; [`install()`], [`HostInfo::detect`] and
//! [`Heartbeat`] do. The zone control plane determines how the sidecar handles a redirected
//! connection.

mod heartbeat;
mod host;
mod install;
mod ports;
mod preflight;
mod rules;

pub use heartbeat::{Heartbeat, RulesPresence};
pub use host::{
    HostInfo, LocalNetwork, Route, has_ipv6, name_servers, redirected_nameservers, user_id,
};
pub use install::{RedirectError, install, uninstall};
pub use ports::{ExcludedUids, PortError, PortRange, parse_port_ranges};
pub use preflight::{PreflightWarning, check};
pub use rules::{DnsRedirect, Exclusions, RedirectConfig};
