//! What the health gate watches, where, and how much of it a change may cause.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use torii_resource::ResourceKey;
use utoipa::ToSchema;

/// A sign of a bad change. All but `lost` are shares of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Signal {
    /// Server errors of backends, including those of gRPC, and failures to reach them.
    Failed,
    /// Requests that the gateway denies, limits or rejects.
    Refused,
    /// Requests without a route.
    NoRoute,
    /// Client errors of backends.
    ClientErrors,
    /// Redirects.
    Redirects,
    /// Canceled requests, and those that take over twice the baseline's 95th percentile.
    Slow,
    /// The requests of the baseline that a port no longer gets.
    Silent,
    /// TLS connections that end in the handshake, or before the client sends anything.
    Handshakes,
    /// Probes of a health endpoint that fail.
    Unhealthy,
    /// A canary has stopped or disconnected.
    Lost,
}

impl Signal {
    /// The signals that are shares, and that a change can be expected to raise.
    pub const COUNTED: [Self; 9] = [
        Self::Failed,
        Self::Refused,
        Self::NoRoute,
        Self::ClientErrors,
        Self::Redirects,
        Self::Slow,
        Self::Silent,
        Self::Handshakes,
        Self::Unhealthy,
    ];
}

impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A signal that a change is meant to raise, written as `refused` or `refused=20%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Expectation {
    /// One of [`Signal::COUNTED`].
    pub signal: Signal,
    /// The share up to which it raises no alarm, from 1 to 100.
    pub ceiling_percent: u8,
}

/// Why a text is not an [`Expectation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidExpectation {
    /// The name is unknown.
    #[error("must be one of {}", signal_names())]
    Signal,
    /// The text after `=` is not a percentage.
    #[error("must have a ceiling from 1% to 100%, as in refused=20%")]
    Ceiling,
}

fn signal_names() -> String {
    Signal::COUNTED.map(|signal| signal.to_string()).join(", ")
}

impl From<Signal> for Expectation {
    /// Uses the default ceiling. A change that adds latency or moves clients does so for all requests.
    fn from(signal: Signal) -> Self {
        let ceiling_percent = match signal {
            Signal::Slow | Signal::Silent => 100,
            _ => 50,
        };
        Self {
            signal,
            ceiling_percent,
        }
    }
}

impl FromStr for Expectation {
    type Err = InvalidExpectation;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let signal_named = |name: &str| {
            Signal::COUNTED
                .into_iter()
                .find(|signal| signal.to_string() == name)
                .ok_or(InvalidExpectation::Signal)
        };
        let Some((name, ceiling)) = text.split_once('=') else {
            return signal_named(text).map(Self::from);
        };
        let signal = signal_named(name)?;
        match ceiling.strip_suffix('%').map(str::parse::<u8>) {
            Some(Ok(ceiling_percent @ 1..=100)) => Ok(Self {
                signal,
                ceiling_percent,
            }),
            _ => Err(InvalidExpectation::Ceiling),
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Earlier zones can read only a name.
        if *self == Self::from(self.signal) {
            write!(f, "{}", self.signal)
        } else {
            write!(f, "{}={}%", self.signal, self.ceiling_percent)
        }
    }
}

impl TryFrom<String> for Expectation {
    type Error = InvalidExpectation;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Expectation> for String {
    fn from(expectation: Expectation) -> Self {
        expectation.to_string()
    }
}

/// The requests of a gateway that the health gate evaluates together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct GateScope {
    /// The gateway.
    pub gateway: ResourceKey,
    /// A port. Absent for routes and replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
    /// Absent for a whole port, and for all changed routes together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<ScopePart>,
}

/// A part of a gateway that is evaluated by itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScopePart {
    /// The requests of one rule of a route.
    Rule {
        /// The route.
        route: ResourceKey,
        /// The index of the rule in the candidate, from 0.
        rule: usize,
        /// The path of one of its matches.
        path: String,
    },
    /// The requests for a hostname, which can be a wildcard.
    Hostname(String),
    /// The TLS connections for the hostname of a listener.
    Handshakes(String),
    /// The probes of a hostname's health endpoint.
    HealthEndpoint(String),
    /// The proxy `MESH/NAME`.
    Replica(String),
    /// Stands for a part that the caller may not read.
    Hidden,
}

impl fmt::Display for ScopePart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rule { route, rule, path } => write!(f, "rule {rule} ({path}) of {route}"),
            Self::Hostname(name) => write!(f, "hostname {name}"),
            Self::Handshakes(name) => write!(f, "the TLS listener for {name}"),
            Self::HealthEndpoint(name) => write!(f, "the health endpoint of {name}"),
            Self::Replica(name) => write!(f, "proxy {name}"),
            Self::Hidden => f.write_str("a rule or hostname that is hidden from you"),
        }
    }
}

impl fmt::Display for GateScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let gateway = &self.gateway;
        match (&self.part, self.port) {
            (Some(part), Some(port)) => write!(f, "{part} on port {port} of {gateway}"),
            (Some(part), None) => write!(f, "{part} on {gateway}"),
            (None, Some(port)) => write!(f, "port {port} of {gateway}"),
            (None, None) => write!(f, "the changed routes of {gateway}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expectation_has_valid_ceiling() {
        for (text, percent) in [("refused", 50), ("noRoute=20%", 20), ("slow", 100)] {
            let parsed: Expectation = text.parse().unwrap();
            assert_eq!(parsed.ceiling_percent, percent);
            assert_eq!(parsed.to_string(), text);
        }
        for text in [
            "lost",
            "refused=",
            "refused=20",
            "refused=0%",
            "refused=101%",
        ] {
            assert!(text.parse::<Expectation>().is_err(), "{text}");
        }
    }
}
