//! Tests the REST API in process against a real single-node store.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test code"
)]

mod admin_socket;
mod authz;
mod batch;
mod crud;
mod fixture;
mod hosts;
mod input;
mod inspect;
mod inspect_target_refs;
mod lists;
mod lockout;
mod login;
mod maintenance;
mod openapi;
mod prune;
mod redaction;
mod replay;
mod resource_ownership;
mod roles;
mod tokens;
mod undo;
mod watch;
