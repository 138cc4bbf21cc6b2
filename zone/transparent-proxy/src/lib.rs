//! Transparent proxying on a Linux machine: one nftables table that leads an application's connections and its questions
//! for names to the proxy beside it, and brings the proxy what comes from outside.
//!
//! [`RedirectConfig::rules`] and [`check()`] decide, and do no I/O; [`install()`], [`HostInfo::look`] and [`Heartbeat`] act.
//! What the proxy does with a connection is the business of its zone.

mod heartbeat;
mod host;
mod install;
mod ports;
mod preflight;
mod rules;

pub use heartbeat::{Heartbeat, RulesPresence};
pub use host::{HostInfo, LocalNetwork, Route, led_to_the_proxy, name_servers, user_id};
pub use install::{RedirectError, install, uninstall};
pub use ports::{ExcludedUids, PortError, PortRange, port_spans};
pub use preflight::{PreflightWarning, check};
pub use rules::{DnsRedirect, Exclusions, RedirectConfig};
