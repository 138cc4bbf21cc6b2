//! How a destination is reached, and with which protocol.

use torii_index::Protocol;

/// The properties of a destination that affect its routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestinationInfo {
    /// How requests reach the destination.
    pub kind: UpstreamKind,
    /// The protocol that HTTP routes use for the destination.
    pub protocol: Protocol,
}

/// How requests reach a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpstreamKind {
    /// Sent to mesh endpoints.
    Mesh,
    /// Sent to an external service through the ZoneEgress.
    Egress,
    /// Sent directly to an external service.
    External,
}
