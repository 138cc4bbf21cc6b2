//! Reconcilers for resources that the control plane manages itself.
//!
//! Examples: creating a new cluster's keys, garbage-collecting orphaned resources, and
//! deregistering disconnected proxies.
//!
//! A [`Reconciler`] is a pure function from the store's state to a [`ReconcilePlan`]. [`run()`]
//! calls it after each relevant change and commits the plan, like a Kubernetes controller. Every
//! node computes the plan and reports blocked work in [`ReconcileStatus`], but only the leader
//! writes.

mod controller;
pub mod metrics;
mod rate_limit;
mod reconciler;
mod status;

pub use controller::run;
pub use reconciler::{BlockedReason, ReconcilePlan, Reconciler};
pub use status::{BlockedItem, ReconcileStatus};
