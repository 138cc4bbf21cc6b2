//! Compares the Envoy configuration that Kuma gave to a proxy with the one that Torii would send.
//!
//! Both are first rewritten in one form, by the same code. Every field is then compared, including
//! those that this code has never heard of. A difference blocks unless `harmless.yaml` lists it.

mod clusters;
mod config;
mod diff;
mod harmless;
mod json;
mod listeners;
mod part;
mod permissions;
mod routes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_proto::descriptor::DescriptorError;

pub use config::{EnvoyConfig, agent_features};
pub(crate) use json::digest;
pub use permissions::MeshClient;

use crate::options::ZoneRename;

/// Why a proxy or the settings of a zone cannot be compared.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The dump is empty, or is not Envoy's.
    #[error("the config dump has no listeners; wait until the proxy is configured")]
    NoListeners,
    /// A listener is warming or was rejected.
    #[error("Envoy has not activated the listener {0}; see the proxy's log")]
    InactiveListener(String),
    /// The configuration refers to an xDS resource that it does not have.
    #[error("{kind} {name:?} not found; wait until the proxy is configured")]
    Missing {
        /// The type of the resource, in words.
        kind: &'static str,
        /// Its name.
        name: String,
    },
    /// Torii has no configuration for the proxy.
    #[error("Torii would not serve it; check that its mesh is imported")]
    NotServed,
    /// A message has an unknown type or invalid content.
    #[error(transparent)]
    Message(#[from] DescriptorError),
    /// The node metadata cannot be decoded.
    #[error("invalid node metadata: {0}")]
    Metadata(#[from] prost::DecodeError),
    /// The response has no settings.
    #[error("Kuma has not reported them; check that the zone is connected")]
    NoSettings,
    /// A list that is built into Torii cannot be parsed.
    #[error("failed to parse the built-in {0}; report this as a bug")]
    BuiltIn(&'static str),
}

/// What the comparison needs to know of the other proxies.
#[derive(Default)]
pub struct Peers {
    pub(crate) clients: BTreeSet<MeshClient>,
    /// The services of the builtin gateways.
    pub(crate) gateways: BTreeSet<String>,
}

/// A difference that is not known to be harmless. It has no value that can be a secret.
#[derive(Debug)]
pub struct Difference {
    /// Such as `listener 10.0.0.1:80 > host * > route /*`.
    pub(crate) place: String,
    /// Such as `route.timeout`.
    pub(crate) field: String,
    /// Such as `changes from 5s to 15s`.
    pub(crate) change: String,
    /// The [`digest`] of both values.
    pub(crate) values: String,
    pub(crate) effect: Effect,
}

/// How a difference relates to the endpoints of a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// Other endpoints serve.
    Moves,
    /// No endpoint is left.
    Refuses,
    /// No endpoint is left until the zone with the new name has proxies.
    AwaitsProxies,
    /// Something else changes.
    Other,
    /// The configuration could not be read.
    Unknown,
}

impl Difference {
    pub(crate) fn new(place: String, field: &str, change: String, values: &Value) -> Self {
        Self {
            place,
            field: field.to_owned(),
            change,
            values: digest(values),
            effect: Effect::Other,
        }
    }
}

/// The result for one proxy.
#[derive(Debug, Default)]
pub struct Differences {
    /// Those that an operator must correct or accept.
    pub blocking: Vec<Difference>,
    /// The reasons of the others, and whether applications can notice them.
    pub(crate) harmless: BTreeMap<String, bool>,
}

/// Lists how `torii` differs from `kuma`. Permissions may differ for the clients of `ignored_zone`.
///
/// # Errors
/// Fails if the list of harmless differences is invalid.
pub fn compare(
    kuma: &EnvoyConfig,
    torii: &EnvoyConfig,
    peers: &Peers,
    ignored_zone: Option<&str>,
) -> Result<Differences, ConfigError> {
    let rules = harmless::rules()?;
    Ok(diff::Diff::new(kuma, torii, rules, peers, ignored_zone).run())
}

/// Lists what a zone's new name changes. `after` is rendered from
/// [`renamed`](super::installation::renamed) resources, in which the two names have changed places.
///
/// # Errors
/// Fails as [`compare`] does.
pub fn compare_renamed(
    before: &EnvoyConfig,
    after: &EnvoyConfig,
    peers: &Peers,
    rename: ZoneRename<'_>,
) -> Result<Vec<Difference>, ConfigError> {
    let mut found = compare(before, after, peers, Some(rename.new))?.blocking;
    // Backends are meant to move from one of the two zones to the other.
    found.retain(|difference| difference.effect != Effect::Moves);
    for Difference { change, effect, .. } in &mut found {
        *change = format!("with {} as {}, {change}", rename.old, rename.new);
        if *effect == Effect::Refuses {
            *effect = Effect::AwaitsProxies;
        }
    }
    Ok(found)
}
