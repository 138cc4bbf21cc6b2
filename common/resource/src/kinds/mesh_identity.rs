//! MeshIdentity: how Kuma issues workload certificates without `Mesh.mtls`. Torii stores and syncs it
//! for Kuma zones, but does not implement it.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::validation::check_spec;
use crate::violation::Violations;

/// The MeshIdentity kind.
#[derive(Debug)]
pub struct MeshIdentity;

impl JsonKind for MeshIdentity {
    type Spec = MeshIdentitySpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const STORED_ONLY: bool = true;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshIdentity", "meshidentities", &["mid"], SyncFlags::BOTH);

    fn warnings(_: &Self::Spec) -> Violations {
        let reason = "is stored for Kuma zones, but not implemented in Torii zones: a selected sidecar there denies all clients";
        check_spec(|checker| checker.reject("", reason))
    }
}

/// How Kuma zones issue the identities of proxies. Torii only stores and syncs it.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct MeshIdentitySpec {
    /// The Dataplanes that get the identity.
    pub selector: Option<Map<String, Value>>,
    /// The templates of the SPIFFE ID.
    #[serde(rename = "spiffeID")]
    pub spiffe_id: Option<Map<String, Value>>,
    /// The issuer of the certificates.
    pub provider: Option<Map<String, Value>>,
}
