//! Differential test of the route engine against a real Envoy. Generates gateways, routes and
//! requests, and checks that both agree on the status, redirect, route, backend, upstream path,
//! upstream request headers and response headers.
//!
//! `TORII_CONFORMANCE_GATEWAYS` and `TORII_CONFORMANCE_REQUESTS` set the size of the run
//! (`make test-conformance` uses large values), and `TORII_CONFORMANCE_SEED` sets the first seed.
//! Each difference is printed with everything needed to reproduce it.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test helpers; clippy's test exemption covers only #[test] functions"
)]

mod client;
mod compare;
mod echo;
mod envoy;
mod fixture;
mod gateway_api;
mod requests;
mod run;
mod seed;
mod tls;
mod weights;
