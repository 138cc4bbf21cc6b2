//! Shared setup for tests that run real processes.

use std::path::PathBuf;
use std::time::Duration;

use torii_local::LocalOptions;

/// Timeout for every wait in a test.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the path of the binary under test. Tests that measure get a release build in `TORII_BENCH_BINARY`.
pub fn binary() -> PathBuf {
    std::env::var_os("TORII_BENCH_BINARY").map_or_else(torii_testing::torii_binary, PathBuf::from)
}

/// Returns options for a deployment with gateways. The test must declare `needs Envoy`.
pub fn with_envoy() -> LocalOptions {
    torii_auth::tls::install_provider();
    LocalOptions::new(&binary()).envoy(&torii_testing::envoy())
}

/// Like [`with_envoy`], for tests of Kuma's kinds: the gateways serve a MeshGateway.
pub fn with_mesh_gateway() -> LocalOptions {
    with_envoy().mesh_gateway()
}

/// Returns options for a deployment without gateways.
pub fn without_envoy() -> LocalOptions {
    torii_auth::tls::install_provider();
    LocalOptions::new(&binary()).without_gateways()
}
