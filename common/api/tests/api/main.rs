//! The REST API against a real single-node store, called without a socket.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "everything here is a test"
)]

mod admin_socket;
mod authz;
mod batch;
mod crud;
mod input;
mod inspect;
mod lockout;
mod maintenance;
mod owners;
mod pages;
mod private;
mod replay;
mod rig;
mod tokens;
mod undo;
mod watch;
