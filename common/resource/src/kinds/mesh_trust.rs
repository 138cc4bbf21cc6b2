//! MeshTrust: the CA certificates of a trust domain. Torii stores and syncs it for Kuma zones, but
//! does not implement it.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::validation::check_spec;
use crate::violation::Violations;

/// The MeshTrust kind.
#[derive(Debug)]
pub struct MeshTrust;

impl JsonKind for MeshTrust {
    type Spec = MeshTrustSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const STORED_ONLY: bool = true;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTrust", "meshtrusts", &["mtrust"], SyncFlags::BOTH);

    fn warnings(_: &Self::Spec) -> Violations {
        let reason = "is stored for Kuma zones, but not implemented in Torii zones, whose proxies trust only the CA in the Mesh's mtls";
        check_spec(|checker| checker.reject("", reason))
    }
}

/// The CAs that Kuma zones trust for a SPIFFE trust domain. Torii only stores and syncs it.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshTrustSpec {
    /// The SPIFFE trust domain.
    pub trust_domain: String,
    /// The trusted CA certificates.
    pub ca_bundles: Vec<Map<String, Value>>,
    /// The MeshIdentity that this was generated from.
    pub origin: Option<Map<String, Value>>,
}
