//! Objects of our kinds, through the plane's one door and back: what `kubectl` writes becomes a resource, and what becomes
//! of that is said on the object.
//!
//! The object is the truth: what is changed at the plane is written again. Objects of a kind that this plane does not own
//! are refused by the door, with its reason.

mod asking;
mod desk;
mod keeper;
mod object;
mod secrets;
mod served;

pub(crate) use desk::Desk;
pub(crate) use keeper::{Documents, keep, kinds, taker};
pub(crate) use object::{ClusterHome, HeldObject, ORIGIN};
