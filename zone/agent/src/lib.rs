//! `torii dp run`: from a Dataplane and a token to a running Envoy.
//!
//! Decides nothing about what Envoy serves: it asks the zone for a bootstrap, passes on what Envoy and the zone say to each
//! other, and sees to it that Envoy ends without cutting a request.

mod access_log;
mod admin;
mod application_probe;
mod bootstrap;
mod bootstrap_client;
mod bootstrap_patch;
mod config;
mod dns_table;
mod drain;
mod endpoint_failures;
mod envoy;
mod error;
mod local_services;
mod port_check;
mod readiness;
mod resource;
mod run;
mod supervisor;
mod template;
mod unix_http;
mod work_dir;
mod xds_proxy;

#[cfg(test)]
mod tests;

pub use admin::Admin;
pub use config::AgentFlags;
pub use envoy::{EnvoyVersion, find_envoy};
pub use error::DataplaneError;

pub(crate) use access_log::AccessLogs;
pub(crate) use application_probe::ApplicationProbe;
pub(crate) use bootstrap::ProxyRequest;
pub(crate) use bootstrap_client::{BootstrapClient, fetch};
pub(crate) use bootstrap_patch::{Sockets, localize};
pub(crate) use endpoint_failures::EndpointFailures;
pub(crate) use envoy::{EnvoyOptions, version};
pub(crate) use local_services::{LocalServices, LocalServicesConfig, SharedDnsTable};
pub(crate) use port_check::wait_for_own_port;
pub(crate) use readiness::{ReadinessPort, readiness_address};
pub(crate) use resource::read_beside;
pub use resource::{ProxyType, StartingProxy, read};
pub(crate) use supervisor::{ShutdownPlan, supervise};
pub(crate) use template::render;
pub use template::variable;
pub use work_dir::SocketDir;
pub(crate) use work_dir::WorkDir;
pub(crate) use xds_proxy::XdsProxy;
