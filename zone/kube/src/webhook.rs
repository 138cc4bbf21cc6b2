//! Admission webhooks. The validating webhook checks custom resources, so that `kubectl apply`
//! fails immediately. The mutating webhook injects sidecars into pods.
//!
//! The control plane validates each object again when `resource_sync` writes it, because the
//! webhook can be bypassed and cannot see other resources.

mod certs;
mod dry_run;
mod inject;
mod metrics;
mod queue;
mod routing;
mod server;
mod start;
#[cfg(test)]
mod tests;
mod validate;

pub(crate) use dry_run::ControlPlaneChecker;
pub(crate) use inject::Injector;
pub(crate) use metrics::WEBHOOK_METRICS;
pub(crate) use start::{start, sync_ca_bundle};
pub(crate) use validate::AdmissionValidator;
