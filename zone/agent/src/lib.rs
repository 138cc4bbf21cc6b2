//! The data plane agent (`torii dp run`): starts and supervises Envoy for a Dataplane, ZoneIngress
//! or ZoneEgress.
//!
//! The agent does not decide what Envoy serves. It fetches the bootstrap from the zone, proxies xDS
//! between Envoy and the zone, saves what Envoy accepted, renews the proxy's token, resolves
//! the names of backends, checks passwords and rate limits for Envoy, and drains it on shutdown or reload. The entry point is [`AgentFlags::run`].
//!
//! # Where decisions are made
//!
//! - What a proxy serves without its zone, and which rejected listener falls back: `xds_cache`.

mod access_log;
mod admin;
mod application_probe;
mod bootstrap;
mod bootstrap_client;
mod bootstrap_patch;
mod config;
mod credentials;
mod dns_table;
mod drain;
mod endpoint_failures;
mod envoy;
mod error;
mod host_check;
mod load_reports;
mod local_services;
mod memory_limit;
mod policy_services;
mod port_check;
mod port_steering;
mod readiness;
mod reload;
mod report;
mod resolver;
mod resource;
mod run;
mod service;
mod state_dir;
mod supervisor;
mod template;
mod traffic;
mod unix_http;
mod work_dir;
mod worker;
mod xds_cache;
mod xds_proxy;
mod zone_addresses;
mod zone_drain;

#[cfg(test)]
mod tests;

pub use admin::EnvoyAdmin;
pub use config::{AgentFlags, START_FROM_SAVED_ENV_VAR};
pub use drain::OpenConnections;
pub use envoy::{EnvoyVersion, find_envoy};
pub use error::DataplaneError;
pub use reload::{CommandLine, request_reload};

pub(crate) use access_log::AccessLogs;
pub(crate) use application_probe::ApplicationProbe;
pub(crate) use bootstrap::ProxyRequest;
pub(crate) use bootstrap_client::{BootstrapClient, fetch_bootstrap};
pub(crate) use bootstrap_patch::{SocketPaths, patch_bootstrap};
pub(crate) use credentials::ZoneCredentials;
pub(crate) use endpoint_failures::EndpointFailures;
pub(crate) use envoy::{EnvoyOptions, read_version};
pub(crate) use local_services::{LocalServices, LocalServicesConfig, SharedDnsTable};
pub(crate) use policy_services::PolicyServices;
pub(crate) use port_check::wait_for_port;
pub(crate) use readiness::{ReadinessCheck, ReadinessPort, parse_readiness_address};
pub(crate) use resource::read_input_async;
pub use resource::{ProxyType, StartingProxy, read_input};
pub(crate) use state_dir::StateDir;
pub(crate) use supervisor::{ShutdownPlan, supervise};
pub use template::parse_variable;
pub(crate) use template::render;
pub(crate) use traffic::TrafficCounter;
pub use work_dir::SocketDir;
pub(crate) use work_dir::WorkDir;
pub(crate) use xds_cache::XdsCache;
pub(crate) use xds_proxy::XdsProxy;
pub(crate) use zone_addresses::ZoneAddresses;
