//! Black-box tests of the rendered Envoy configuration: golden files, Kuma's test cases, validation
//! by a real Envoy, and property tests.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test helpers; clippy's test exemption covers only #[test] functions"
)]

mod addresses;
mod budgets;
mod client;
mod conformance;
mod ecds;
mod edge_policies;
mod egress;
mod envoy;
mod failover;
mod fields;
mod gateway_api_routes;
mod gateway_api_updates;
mod golden;
mod hostnames;
mod incremental;
mod ingress;
mod invalid_routes;
mod ir;
mod isolation;
mod kuma_form;
mod kuma_targetref;
mod loop_guard;
mod policies;
mod policy_messages;
mod policy_routes;
mod properties;
mod renderer;
mod services;
mod sidecar;
mod support;
mod telemetry;
mod tls;
mod traffic;
mod traffic_policies;
mod tunnel;
mod warnings;
mod zone_health;
