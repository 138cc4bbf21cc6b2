//! Common setup of the tests with real processes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use torii_local::PlaygroundOptions;

/// Deadline for anything before a test gives up.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The binary under test.
pub fn binary() -> PathBuf {
    torii_testing::torii_binary()
}

/// The site that a test asks for; none when it needs an Envoy and there is none.
pub fn with_envoy() -> Option<PlaygroundOptions> {
    torii_auth::tls::install_provider();
    // `make envoy` puts one into the repository.
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.envoy/bin/envoy");
    let named = std::env::var_os("TORII_ENVOY")
        .map(PathBuf::from)
        .or_else(|| own.exists().then_some(own));
    match torii_agent::find_envoy(named.as_deref()) {
        Ok(envoy) => Some(PlaygroundOptions::new(&binary()).envoy(&envoy)),
        Err(error) => {
            torii_testing::skip("envoy", error);
            None
        }
    }
}

/// A site without gateways.
pub fn without_envoy() -> PlaygroundOptions {
    torii_auth::tls::install_provider();
    PlaygroundOptions::new(&binary()).without_gateways()
}
