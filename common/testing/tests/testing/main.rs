//! Tests the shared test helpers with real sockets and a real Envoy.

#![allow(clippy::unwrap_used, reason = "test helpers")]

mod client;
mod echo_server;
mod envoy;
mod eventually;
mod fault_proxy;
