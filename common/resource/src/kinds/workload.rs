//! Workload: a group of Dataplanes that a Kuma zone reports. Torii stores and syncs it.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The Workload kind.
#[derive(Debug)]
pub struct Workload;

impl JsonKind for Workload {
    type Spec = WorkloadSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const STORED_ONLY: bool = true;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("Workload", "workloads", &["wl"], SyncFlags::ZONE_TO_GLOBAL);
}

/// A group of Dataplanes in a Kuma zone. It has no fields, and Torii only stores and syncs it.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct WorkloadSpec {}
