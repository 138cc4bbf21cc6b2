//! The requests that a restriction has covered, and that no weaker route may take (decision 050).

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::gateway_api::descriptor;
use crate::http_match::{HttpMatch, PathMatch};
use crate::json_kind::JsonKind;
use crate::kind::Descriptor;
use crate::meta::ResourceKey;

/// The matches that a restriction has lost through a change of something else. Only control planes
/// write this, and a change of the policy removes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RetainedMatches {
    /// The kind of the policy.
    pub policy_kind: String,
    /// The stored name of the policy.
    pub policy_name: String,
    /// The matches. Those with `closedOn` answer 500, because a weaker route would serve them.
    #[schemars(with = "Vec<Value>")]
    pub matches: Vec<RetainedMatch>,
}

impl RetainedMatches {
    /// Returns the key of the policy on the control plane that wrote this.
    pub fn policy(&self) -> ResourceKey {
        ResourceKey::new(&self.policy_kind, "", &self.policy_name)
    }
}

impl JsonKind for RetainedMatches {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = descriptor("RetainedMatches", "retainedmatches", &[]);
}

/// One match that a restriction has lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RetainedMatch {
    /// What it covered.
    pub requests: Requests,
    /// Where they went. Empty if that is not known.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub backends: BTreeSet<BackendName>,
    /// The Gateway or MeshGateway that must close the requests. `None` while no route serves them.
    pub closed_on: Option<ResourceKey>,
    /// Since when no route serves them, in Unix seconds.
    pub since: i64,
    /// Whether the policy has named another target instead, and is only waiting for that to exist.
    pub awaits_target: bool,
}

/// A backend, as far as it can be identified without a zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BackendName {
    /// `NAMESPACE/NAME:PORT`.
    Service(String),
    /// A name, address or socket, and its port.
    Host(String, u32),
    /// The kind and the name of a service in a mesh. The kind is empty for a `kuma.io/service`.
    Mesh(String, String),
}

/// A port of the proxies of one gateway.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GatewayPort {
    /// The key of a Gateway. That of a MeshGateway has its selectors in place of its name, because a
    /// renamed one configures the same proxies.
    pub gateway: ResourceKey,
    /// The number of the port.
    pub number: u32,
    /// The protocol of its listeners, such as `HTTPS`.
    pub protocol: String,
}

/// The requests or connections that one match of a route selects, for one hostname and port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Requests {
    /// Where they arrive.
    pub port: GatewayPort,
    /// Their normalized hostname, which may have a wildcard.
    pub hostname: String,
    /// The hostname in the route, which is part of its precedence.
    pub route_hostname: String,
    /// The kind of match.
    pub kind: MatchKind,
    /// The conditions. Those of connections and listeners hold for everything.
    #[serde(rename = "match")]
    pub matcher: HttpMatch,
}

/// The kind of a match, which decides its precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MatchKind {
    /// Of an HTTPRoute.
    HttpRoute,
    /// Of a GRPCRoute, with the lengths of its service and its method.
    GrpcRoute(usize, usize),
    /// Of a MeshGatewayRoute for HTTP.
    MeshGatewayRoute,
    /// Of a MeshHTTPRoute.
    MeshHttpRoute,
    /// A server name of a TLSRoute.
    ServerName,
    /// Of a route that gets all connections of its listener.
    Connections,
    /// Everything that a listener serves, whatever its routes.
    Listener,
}

/// Shows `METHOD HOSTNAME:PORT/PATH`, without the values of headers, which may be secret.
impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(method) = self.matcher.method {
            write!(f, "{method} ")?;
        }
        write!(f, "{}:{}", self.hostname, self.port.number)?;
        match &self.matcher.path {
            PathMatch::Exact(path) | PathMatch::Prefix(path) => f.write_str(path),
            PathMatch::Regex(pattern) => write!(f, " ~ {pattern}"),
        }
    }
}
