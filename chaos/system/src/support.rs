//! Shared setup for tests that run real processes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use torii_local::PlaygroundOptions;

/// Timeout for every wait in a test.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the path of the binary under test.
pub fn binary() -> PathBuf {
    torii_testing::torii_binary()
}

/// Returns options for a deployment with gateways. Returns `None`, and reports the test as skipped,
/// if no Envoy is found.
pub fn with_envoy() -> Option<PlaygroundOptions> {
    torii_auth::tls::install_provider();
    // `make envoy` installs Envoy here.
    let bundled = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.envoy/bin/envoy");
    let envoy_override = std::env::var_os("TORII_ENVOY")
        .map(PathBuf::from)
        .or_else(|| bundled.exists().then_some(bundled));
    match torii_agent::find_envoy(envoy_override.as_deref()) {
        Ok(envoy) => Some(PlaygroundOptions::new(&binary()).envoy(&envoy)),
        Err(error) => {
            torii_testing::skip("envoy", error);
            None
        }
    }
}

/// Returns options for a deployment without gateways.
pub fn without_envoy() -> PlaygroundOptions {
    torii_auth::tls::install_provider();
    PlaygroundOptions::new(&binary()).without_gateways()
}
