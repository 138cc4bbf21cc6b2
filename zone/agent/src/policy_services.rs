//! The gRPC services that Envoy calls to enforce edge policies: basic authentication and the shared
//! rate limit (decision 041). Envoy also gets the certificates that it loads on demand here.
//!
//! They have their own socket and tasks, so they keep answering while the xDS proxy is paused, shut
//! down or handed over.

mod authorization;
mod passwords;
mod rate_limit;
mod secrets;

use std::io;
use std::path::Path;
use std::thread::available_parallelism;

use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;

use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::auth::v3::authorization_server::AuthorizationServer;
use torii_proto::envoy::service::ratelimit::v3::rate_limit_service_server::RateLimitServiceServer;

use crate::XdsProxy;
use authorization::BasicAuthentication;
use passwords::PasswordChecker;
use secrets::SecretService;

/// Maximum size of a call's metadata, in bytes. A full password file has about 100 kB.
const MAX_METADATA_BYTES: u32 = 256 << 10;
/// Envoy cancels a call when its client leaves. With the default of 20, a burst of those would close
/// the connection, and fail the calls of other clients.
const MAX_CANCELED_CALLS: usize = 65_536;
/// Maximum number of threads that check passwords.
const MAX_THREADS: usize = 4;

/// The running services. Dropping this value stops them, so it must outlive Envoy.
#[derive(Debug)]
pub(crate) struct PolicyServices {
    _tasks: JoinSet<()>,
}

impl PolicyServices {
    /// Listens on `socket`, and asks the zone about rate limits as the proxy `node`.
    ///
    /// # Errors
    /// Fails if the socket cannot be bound, or the system provides no random numbers.
    pub(crate) fn start(socket: &Path, xds_proxy: &XdsProxy, node: Node) -> io::Result<Self> {
        // The other cores are left to Envoy.
        let threads = available_parallelism().map_or(1, |cores| cores.get() / 2);
        let checker = PasswordChecker::new(threads.clamp(1, MAX_THREADS))?;
        let is_needed = xds_proxy.cache().has_agent_cluster();
        let (limits, stream) = rate_limit::forward(xds_proxy.channel(), node, is_needed);
        let server = Server::builder()
            .http2_max_header_list_size(MAX_METADATA_BYTES)
            .http2_max_pending_accept_reset_streams(Some(MAX_CANCELED_CALLS))
            .add_service(AuthorizationServer::new(BasicAuthentication(checker)))
            .add_service(RateLimitServiceServer::new(limits))
            .add_service(SecretService::new(xds_proxy.cache().certificates()))
            .serve_with_incoming(UnixListenerStream::new(UnixListener::bind(socket)?));
        let mut tasks = JoinSet::new();
        tasks.spawn(stream.run());
        tasks.spawn(async {
            if let Err(error) = server.await {
                tracing::error!(%error, "failed to serve basic authentication, rate limits and certificates");
            }
        });
        Ok(Self { _tasks: tasks })
    }
}

/// Hashes a list of values so that their boundaries count.
fn digest<'a>(
    mut hasher: blake3::Hasher,
    values: impl IntoIterator<Item = &'a [u8]>,
) -> blake3::Hash {
    for value in values {
        hasher.update(&(value.len() as u64).to_le_bytes());
        hasher.update(value);
    }
    hasher.finalize()
}
