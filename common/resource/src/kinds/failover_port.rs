//! FailoverPort: what a zone tells the other zones about the failover port of one Gateway
//! (decision 047). The zone control plane writes it, and Kuma has no such kind.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{Access, Descriptor, SyncFlags};

/// The failover port of a Gateway in one zone, and the Services behind it. It has no endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FailoverPort {
    /// `NAMESPACE/NAME` of the Gateway.
    pub gateway: String,
    /// The IP addresses or DNS names of the Gateway. Empty while the zone is drained.
    pub addresses: Vec<String>,
    /// The port on those addresses.
    pub port: u16,
    /// The Service ports that the Gateway's routes use in the zone.
    pub services: Vec<OfferedService>,
}

/// A Service port behind a failover port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OfferedService {
    /// `NAMESPACE/NAME` of the Service, or the name of a `Host`.
    pub name: String,
    /// The port that routes refer to.
    pub port: u32,
    /// Whether it has a ready endpoint in the zone.
    pub ready: bool,
    /// Whether its `appProtocol` declares HTTP/2.
    pub http2: bool,
}

impl JsonKind for FailoverPort {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor {
        // Anyone who could write one would decide where the requests of other zones go.
        access: Access::Internal,
        namespaced: false,
        ..Descriptor::json(
            "FailoverPort",
            "failoverports",
            &[],
            SyncFlags::ACROSS_ZONES,
        )
    };
}
