//! Transport to peers. The caller configures TLS, and the store provides connection tuning.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use tonic::transport::{Channel, Endpoint, Error};

use crate::cluster::members::Member;
use crate::cluster::peer::rpc::{PeerRpc, RpcError};

type Connect = dyn Fn(&Member) -> Result<Channel, Error> + Send + Sync;

/// Future that resolves to the response to a [`PeerRpc`].
pub type CallFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, RpcError>> + Send>>;

/// The responses to a stream of requests, in order.
pub type Replies = BoxStream<'static, Result<Vec<u8>, RpcError>>;

/// Transport for individual requests and responses, such as a simulated network.
pub trait Messages: Send + Sync + 'static {
    /// Sends an RPC to a peer. The future may be dropped at any time, which abandons the response.
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture;

    /// Sends RPCs that the peer must handle in order. By default, each waits for the previous one.
    fn stream(self: Arc<Self>, peer: Member, calls: BoxStream<'static, PeerRpc>) -> Replies {
        calls.then(move |call| self.call(&peer, call)).boxed()
    }
}

/// How a store reaches its peers: gRPC over caller-provided channels, or individual messages.
#[derive(Clone)]
pub struct PeerTransport(TransportKind);

#[derive(Clone)]
enum TransportKind {
    Channels(Arc<Connect>),
    Messages(Arc<dyn Messages>),
}

/// Connection to one peer: a gRPC channel or a message transport.
pub(crate) enum PeerLink {
    Channel(Channel),
    Messages(Arc<dyn Messages>),
}

impl fmt::Debug for PeerTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerTransport")
    }
}

impl PeerTransport {
    /// Creates a gRPC transport. `connect` must create a channel lazily
    /// ([`Endpoint::connect_lazy`]) and is called again when a member's address changes. Pass
    /// endpoints through [`tune_endpoint`].
    pub fn new(
        connect: impl Fn(&Member) -> Result<Channel, Error> + Send + Sync + 'static,
    ) -> Self {
        Self(TransportKind::Channels(Arc::new(connect)))
    }

    /// Creates a transport that sends each request and response as one message, without gRPC.
    pub fn messages(messages: impl Messages) -> Self {
        Self(TransportKind::Messages(Arc::new(messages)))
    }

    /// Creates a gRPC transport without TLS, for tests and simulation only.
    pub fn plaintext() -> Self {
        Self::new(|member| {
            let endpoint = Endpoint::from_shared(format!("http://{}", member.address))?;
            Ok(tune_endpoint(endpoint).connect_lazy())
        })
    }

    pub(crate) fn open(&self, member: &Member) -> Result<PeerLink, Error> {
        match &self.0 {
            TransportKind::Channels(connect) => connect(member).map(PeerLink::Channel),
            TransportKind::Messages(messages) => Ok(PeerLink::Messages(Arc::clone(messages))),
        }
    }
}

/// Applies the connection settings that Raft needs: `TCP_NODELAY`, dead peer detection within
/// seconds, and windows large enough for big entries.
pub fn tune_endpoint(endpoint: Endpoint) -> Endpoint {
    endpoint
        .tcp_nodelay(true)
        // TCP and TLS take two round trips, and a lost packet adds a second.
        .connect_timeout(Duration::from_secs(5))
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(5))
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
}
