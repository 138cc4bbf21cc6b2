//! `torii dp run`: from a Dataplane and a token to a running Envoy.
//!
//! Decides nothing about what Envoy serves: it asks the zone for a bootstrap, passes on what Envoy and the zone say to each
//! other, and sees to it that Envoy ends without cutting a request.

mod access_log;
mod admin;
mod application_probe;
mod beside;
mod bootstrap;
mod drain;
mod envoy;
mod error;
mod failures;
mod fetch;
mod folder;
mod localize;
mod names;
mod own_port;
mod readiness;
mod resource;
mod socket;
mod supervise;
mod template;
mod uplink;

#[cfg(test)]
mod tests;

pub use envoy::{EnvoyVersion, find_envoy};
pub use error::DataplaneError;

pub(crate) use access_log::AccessLogs;
pub(crate) use admin::Admin;
pub(crate) use application_probe::ApplicationProbe;
pub(crate) use beside::{Beside, KnownNames, Offer};
pub(crate) use bootstrap::ProxyRequest;
pub(crate) use envoy::{EnvoyOptions, version};
pub(crate) use failures::EndpointFailures;
pub(crate) use fetch::{Fetch, fetch};
pub(crate) use folder::{ProxyFolder, SocketFolder};
pub(crate) use localize::{Sockets, localize};
pub(crate) use own_port::wait_for_own_port;
pub(crate) use readiness::{ReadinessPort, readiness_address};
pub(crate) use resource::{ProxyType, StartingProxy, read, read_beside};
pub(crate) use supervise::{Departure, supervise};
pub(crate) use template::{render, variable};
pub(crate) use uplink::Uplink;
