//! Whether backends answer: told by the Envoys that send to them, judged here, shown by status and `torii explain`.

mod endpoint;
mod explain;
mod lrs;
mod service;
mod tracker;

pub(crate) use explain::{fill_in, fill_in_client};
pub(crate) use lrs::LrsService;
pub(crate) use service::{DegradedService, unreached};
pub(crate) use tracker::EndpointHealthTracker;

#[cfg(test)]
mod tests;
