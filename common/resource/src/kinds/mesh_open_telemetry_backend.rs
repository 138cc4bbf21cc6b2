//! MeshOpenTelemetryBackend.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The MeshOpenTelemetryBackend kind.
#[derive(Debug)]
pub struct MeshOpenTelemetryBackend;

impl JsonKind for MeshOpenTelemetryBackend {
    type Spec = serde_json::Map<String, serde_json::Value>;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshOpenTelemetryBackend",
        "meshopentelemetrybackends",
        &["motb"],
        SyncFlags::BOTH,
    );
}
