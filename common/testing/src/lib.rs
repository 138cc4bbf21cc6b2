//! Helpers that the tests of several crates share.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "test helpers")]

pub mod cli_reference;
mod client;
pub mod delay_relay;
mod echo_server;
mod envoy_process;
pub mod envoy_validate;
mod eventually;
mod fault_proxy;
mod prerequisites;
pub mod proc_stats;
pub mod reference_page;
pub mod stable;
pub mod static_envoy;
pub mod stub_server;

use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub use client::{Client, Response};
pub use echo_server::{EchoServer, serve_http};
pub use envoy_process::{Bootstrap, Envoy};
pub use eventually::{CheckResult, eventually, eventually_blocking};
pub use fault_proxy::{ConnectionFault, FaultProxy};
pub use prerequisites::{assert_declared, envoy, kubernetes, kuma_programs, shared};

/// An RSA-2048 private key as PKCS#1 PEM. Generating one in every test process would be slow.
pub const RSA_KEY: &[u8] = include_bytes!("../keys/rsa-1.pem");
/// A second key like [`RSA_KEY`].
pub const OTHER_RSA_KEY: &[u8] = include_bytes!("../keys/rsa-2.pem");

/// Returns the crypto provider for tests of crates that cannot use `torii_auth::tls::provider`.
#[expect(deprecated, reason = "see `torii_auth::tls::provider`")]
pub fn tls_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns the path of the `torii` binary that was built with the same profile as the running test
/// or benchmark. Cargo rebuilds it only when `torii-cli` is selected too, as the make targets do.
///
/// # Panics
/// Panics if the binary has not been built.
pub fn torii_binary() -> PathBuf {
    // Test executables are in `target/PROFILE/build/PACKAGE/HASH/out`.
    let executable = env::current_exe().unwrap();
    let binary = executable.ancestors().nth(5).unwrap().join("torii");
    assert!(
        binary.is_file(),
        "{} not found. Run `make build`",
        binary.display()
    );
    binary
}
