//! Objects of our kinds, through the plane's one door and back: what `kubectl` writes becomes a resource, and what becomes
//! of that is said on the object.
//!
//! The object is the truth: what is changed at the plane is written again. Objects of a kind that this plane does not own
//! are refused by the door, with its reason.

mod controller;
mod convert;
mod secret_type;
mod served_condition;
mod state;
mod status_poll;

pub(crate) use controller::{ResourceSyncContext, keep, kinds, taker};
pub(crate) use convert::{ClusterOrigin, ConvertedObject, ORIGIN};
pub(crate) use state::SyncState;
