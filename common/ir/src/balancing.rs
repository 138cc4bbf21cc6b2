//! What decides between the endpoints of a cluster: request hashes and localities.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Duration, Source, is_default};

/// The parts of a request that a consistent hashing load balancer hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RequestHash {
    /// The policy field.
    pub source: Source,
    /// Evaluated in order. Never empty.
    pub keys: Vec<HashKey>,
}

/// One part of a request that is hashed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HashKey {
    /// Where the value comes from.
    pub input: HashInput,
    /// Whether later keys are skipped if the request has this one.
    #[serde(skip_serializing_if = "is_default")]
    pub terminal: bool,
}

/// The origin of a hashed value. No name is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HashInput {
    /// The request header with this name.
    Header(String),
    /// A cookie.
    Cookie {
        /// Name of the cookie.
        name: String,
        /// If set, the proxy creates a missing cookie with this lifetime. Zero creates a session
        /// cookie.
        ttl: Option<Duration>,
        /// Path of a created cookie. May be empty.
        path: String,
    },
    /// The client's IP address.
    SourceIp,
    /// The query parameter with this name.
    QueryParameter(String),
    /// The object with this key in Envoy's filter state.
    FilterState(String),
}

/// The preferences of a policy among the endpoints of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Localities {
    /// The policy fields.
    pub sources: Vec<Source>,
    /// Groups of local endpoints. An endpoint belongs to the first group whose tag it has. The
    /// remaining endpoints form a group with weight 1.
    #[serde(skip_serializing_if = "is_default")]
    pub affinities: Vec<Affinity>,
    /// The priority of each other zone that has endpoints, at least 1. Lower values are preferred.
    #[serde(skip_serializing_if = "is_default")]
    pub priorities: BTreeMap<String, u32>,
    /// Whether each other zone gets the sum of its endpoints' weights as its own weight.
    #[serde(skip_serializing_if = "is_default")]
    pub weighs_zones: bool,
    /// In percent, at least 100. Traffic starts to move to the next priority when the share of
    /// healthy endpoints times this factor is below 100%.
    pub overprovisioning: u32,
}

/// The local endpoints that share a tag with the proxy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Affinity {
    /// Name of the tag.
    pub key: String,
    /// The proxy's value of the tag.
    pub value: String,
    /// Relative share of the traffic, at least 1. The sum of all weights is below `u32::MAX`.
    pub weight: u32,
}
