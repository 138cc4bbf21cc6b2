//! Syncs custom resources to the control plane through its REST API, and reports the result in each
//! object's status.
//!
//! The Kubernetes object is the source of truth, so changes made directly in the control plane are
//! overwritten. The control plane rejects kinds that it does not own, and its reason appears in the
//! status.

mod controller;
mod convert;
mod object_kind;
mod secret_type;
mod served_condition;
mod state;
mod tls_secrets;

pub(crate) use controller::{CONTROLLER, ResourceSyncContext, belongs_to, kinds, start};
pub(crate) use convert::{CLUSTER_LABEL, ClusterOrigin, ConvertedObject};
use object_kind::api_resource;
pub(crate) use state::{ApplyResult, StoredResource, SyncState};
