//! The destinations outside the mesh that an application may reach through a transparent proxy.

use ipnet::IpNet;
use serde::{Serialize, Serializer};

use crate::Source;

/// The handling of redirected connections that match no outbound.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Passthrough {
    /// The field that selects the mode.
    pub source: Source,
    /// `None` allows every destination.
    pub allowed: Option<Vec<PassthroughRule>>,
}

/// An allowed destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PassthroughRule {
    /// The entry of the policy.
    pub source: Source,
    /// The name or address.
    pub target: PassthroughTarget,
    /// From 1 to 65535. `None` matches every port.
    pub port: Option<u32>,
    /// For a domain, TLS or a version of HTTP.
    pub protocol: PassthroughProtocol,
}

/// The protocol that the application speaks to a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PassthroughProtocol {
    /// Any protocol other than TLS in which the client sends first.
    Tcp,
    /// TLS that the application originates.
    Tls,
    /// gRPC without TLS.
    Grpc,
    /// HTTP/1.1.
    Http,
    /// HTTP/2 without TLS.
    Http2,
    /// A protocol in which the server sends first.
    Mysql,
}

impl PassthroughProtocol {
    /// Returns whether the proxy handles the connection as HTTP.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Grpc | Self::Http | Self::Http2)
    }
}

/// How a destination is recognized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PassthroughTarget {
    /// By SNI or Host header: a lowercase hostname, `*.DOMAIN`, or `*` for any.
    Domain(String),
    /// By its address.
    Network(#[serde(serialize_with = "serialize_network")] IpNet),
}

fn serialize_network<S: Serializer>(network: &IpNet, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(network)
}
