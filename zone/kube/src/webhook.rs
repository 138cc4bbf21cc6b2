//! Admission webhook: the API server asks here before it stores an object of ours, or a pod that may get a proxy. Whoever uses
//! `kubectl apply` is told at once.
//!
//! The door asks the same again (`documents`): the webhook may be passed by, and it does not know the other resources.

mod certs;
mod server;
#[cfg(test)]
mod tests;
mod validate;

pub(crate) use certs::{WebhookCerts, announce};
pub(crate) use server::{Injector, router};
pub(crate) use validate::AdmissionValidator;
