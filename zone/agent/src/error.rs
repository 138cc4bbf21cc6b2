//! Errors of the data plane agent.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Why a data plane proxy failed to start or stopped.
#[derive(Debug, thiserror::Error)]
pub enum DataplaneError {
    /// A file named on the command line could not be read.
    #[error("{flag}: failed to read {}: {source}", .path.display())]
    Read {
        /// The flag that named the file.
        flag: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// Underlying I/O error.
        source: io::Error,
    },
    /// A flag has an invalid value.
    #[error("{flag}: {reason}")]
    Flag {
        /// Name of the flag.
        flag: &'static str,
        /// The cause and the fix.
        reason: String,
    },
    /// The proxy's resource is invalid.
    #[error("{file}: {reason}")]
    Resource {
        /// File that contains the resource.
        file: String,
        /// Validation errors, with field paths.
        reason: String,
    },
    /// A zone ingress or egress cannot bind its address.
    #[error("the proxy cannot listen on {address}: {reason}")]
    Listen {
        /// Address and port from the resource.
        address: SocketAddr,
        /// The cause and the fix.
        reason: &'static str,
    },
    /// No Envoy binary was found.
    #[error(
        "Envoy not found: install Torii's package, which includes it, or download Envoy 1.40 from \
         https://github.com/envoyproxy/envoy/releases (in a checkout: `make envoy`) and name it with --envoy or TORII_ENVOY; searched {0}"
    )]
    EnvoyNotFound(String),
    /// The binary is not Envoy or does not run.
    #[error("{} is not a working Envoy binary: {reason}", .path.display())]
    InvalidEnvoy {
        /// Path of the binary.
        path: PathBuf,
        /// The error or unexpected output.
        reason: String,
    },
    /// The zone has revoked the token of the running proxy.
    #[error(
        "the proxy's token was revoked, so it has stopped: put a new one into --dataplane-token-file, and start it again"
    )]
    Revoked,
    /// The zone rejected the proxy permanently.
    #[error("the zone at {address} rejected the proxy ({status}): {reason}")]
    Rejected {
        /// Address of the zone.
        address: String,
        /// HTTP status code.
        status: u16,
        /// The zone's error message.
        reason: String,
        /// Whether the cause is that the token was revoked.
        is_revoked: bool,
    },
    /// A reload did not replace the running proxy.
    #[error("failed to reload the proxy: {0}")]
    Reload(String),
    /// Fetching the bootstrap timed out.
    #[error("timed out after {}s fetching the Envoy bootstrap from {address}: {reason}", .waited.as_secs())]
    BootstrapTimeout {
        /// Address of the zone.
        address: String,
        /// Time spent retrying.
        waited: Duration,
        /// Why the last attempt failed.
        reason: String,
    },
    /// The working directory could not be prepared.
    #[error("failed to prepare the working directory {}: {source}", .path.display())]
    WorkDir {
        /// Path of the directory.
        path: PathBuf,
        /// Underlying I/O error.
        source: io::Error,
    },
    /// Running Envoy or handling signals failed.
    #[error("failed to run Envoy: {0}")]
    Run(io::Error),
}
