//! MeshZoneAddress: the public address of a mesh's ingress in one zone.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The MeshZoneAddress kind.
#[derive(Debug)]
pub struct MeshZoneAddress;

impl JsonKind for MeshZoneAddress {
    type Spec = MeshZoneAddressSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshZoneAddress",
        "meshzoneaddresses",
        &["mza"],
        SyncFlags::ACROSS_ZONES,
    );
}

/// The address at which Kuma zones reach a zone.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct MeshZoneAddressSpec {
    /// An IP address or a DNS name.
    pub address: String,
    /// From 1 to 65535.
    pub port: std::num::NonZeroU16,
}
