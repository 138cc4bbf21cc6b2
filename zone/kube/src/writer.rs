//! Makes the resources in a control plane match the cluster's objects. The controllers for Kuma's
//! kinds, for pods and for Gateway API each have a [`ControlPlaneWriter`].
//!
//! A controller tells the writer which resources may have to change, and passes on what it sees in
//! the control plane. The writer asks for the [`DesiredState`] and the document of those resources
//! only, so the work is proportional to the change.
//!
//! Nothing is persisted. The cluster label on each resource says who wrote it, so a restart of
//! either side is repaired by listing both.

mod flush;
mod state;

pub(crate) use flush::{FlushReport, WriteReceipt};
pub(crate) use state::{ControlPlaneWriter, DesiredState, ResourceObservation};
