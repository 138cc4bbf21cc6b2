//! Configuration of a gateway's Envoy, seen from outside: golden files, Kuma's own cases, the real Envoy, properties.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests; clippy's own setting covers #[test] functions only"
)]

mod client;
mod conformance;
mod ecds;
mod egress;
mod envoy;
mod golden;
mod home;
mod hostile;
mod ingress;
mod long;
mod names;
mod policies;
mod properties;
mod remembered;
mod renderer;
mod sidecar;
mod support;
mod tls;
mod tunnel;
