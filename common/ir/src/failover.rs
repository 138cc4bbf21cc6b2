//! The port through which Services fail over between the zones of a gateway (decision 047).

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use crate::{SecretName, Source, TlsLimits, is_default};

/// The port on which a gateway's proxies in other zones reach the Services of this zone. It works like
/// a zone ingress that terminates mTLS itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FailoverPort {
    /// The policy field.
    pub source: Source,
    /// Name of the Envoy listener.
    pub name: String,
    /// From 1 to 65535. No other TCP listener has it.
    pub port: u32,
    /// The [secret](crate::SecretContent::PeerTrust) that says which clients are accepted. They can
    /// therefore change without draining the listener.
    pub clients: SecretName,
    /// `None` selects Envoy's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub limits: Option<TlsLimits>,
    /// The cluster of each server name, which has only local endpoints. Connections with other names
    /// are closed.
    pub clusters: OrdMap<Arc<str>, Arc<str>>,
    /// The clusters whose connections are closed before their handshake, because no endpoint works. Other zones
    /// check a TCP backend only by that handshake.
    #[serde(skip_serializing_if = "is_default")]
    pub closed: Vec<Arc<str>>,
}
