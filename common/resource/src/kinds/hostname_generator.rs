//! HostnameGenerator.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, Scope, SyncFlags};

/// The HostnameGenerator kind.
#[derive(Debug)]
pub struct HostnameGenerator;

impl JsonKind for HostnameGenerator {
    type Spec = serde_json::Map<String, serde_json::Value>;

    const DESCRIPTOR: Descriptor = Descriptor {
        scope: Scope::Global,
        ..Descriptor::json(
            "HostnameGenerator",
            "hostnamegenerators",
            &["hg"],
            SyncFlags::BOTH,
        )
    };
}
