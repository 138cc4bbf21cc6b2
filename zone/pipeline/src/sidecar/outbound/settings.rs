//! The settings that the listener of an outbound is rendered from.

use torii_index::Protocol;
use torii_ir as ir;
use torii_translate::policy::outbound::OutboundTraffic;

/// The protocol and policy settings of an outbound.
#[derive(Clone, Debug)]
pub(crate) struct OutboundSettings<'a> {
    /// Unknown protocols are treated as TCP.
    pub(crate) protocol: Protocol,
    pub(crate) traffic: OutboundTraffic,
    pub(crate) limit: Option<ir::RateLimit>,
    pub(crate) logs: Vec<ir::AccessLog>,
    pub(crate) tracing: Option<ir::Tracing>,
    /// Value of the `x-kuma-tags` header, which identifies this proxy.
    pub(crate) tags_header: &'a str,
    /// Whether a destination is an external service, which needs its own hostname in the Host
    /// header.
    pub(crate) external: bool,
}
