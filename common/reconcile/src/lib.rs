//! Keepers: what of the state keeps itself true.
//!
//! People's writes have a door of their own; this is the room for what nobody writes: the first keys of a cluster, the
//! removal of what lost its owner, the Dataplane of a proxy that went away. All have one form: a wish, worked out from the
//! state by a pure function ([`Reconciler`]), and one loop that makes it so ([`run()`]). Every node works it out and can say what
//! is not yet so ([`ReconcileStatus`]); only the one that leads acts.

mod controller;
pub mod metrics;
mod rate_limit;
mod reconciler;
mod status;

pub use controller::run;
pub use reconciler::{BlockedReason, ReconcilePlan, Reconciler};
pub use status::{BlockedItem, ReconcileStatus};
