//! Connections to peers. The caller brings TLS; the store brings the tuning.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tonic::transport::{Channel, Endpoint, Error};

use crate::cluster::members::Member;
use crate::cluster::peer::rpc::{PeerRpc, RpcError};

type Connect = dyn Fn(&Member) -> Result<Channel, Error> + Send + Sync;

/// The answer to a [`PeerRpc`], when it comes.
pub type CallFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, RpcError>> + Send>>;

/// Carries single questions and answers, e.g. over a simulated network.
pub trait Messages: Send + Sync + 'static {
    /// Asks a peer. The future may be dropped at any time: nobody waits for the answer then.
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture;
}

/// The way to peers: gRPC over channels that the caller opens, or single messages.
#[derive(Clone)]
pub struct PeerTransport(Way);

#[derive(Clone)]
enum Way {
    Channels(Arc<Connect>),
    Messages(Arc<dyn Messages>),
}

/// Link to one peer: a gRPC channel, or single messages.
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
    /// From a function that makes a channel without waiting for the connection ([`Endpoint::connect_lazy`]); it is
    /// called again when a member's address changes. Pass endpoints through [`tuned`].
    pub fn new(
        connect: impl Fn(&Member) -> Result<Channel, Error> + Send + Sync + 'static,
    ) -> Self {
        Self(Way::Channels(Arc::new(connect)))
    }

    /// Without gRPC: each question and each answer is one message.
    pub fn messages(messages: impl Messages) -> Self {
        Self(Way::Messages(Arc::new(messages)))
    }

    /// Without TLS: tests and simulation only.
    pub fn plaintext() -> Self {
        Self::new(|member| {
            let endpoint = Endpoint::from_shared(format!("http://{}", member.address))?;
            Ok(tuned(endpoint).connect_lazy())
        })
    }

    pub(crate) fn open(&self, member: &Member) -> Result<PeerLink, Error> {
        match &self.0 {
            Way::Channels(connect) => connect(member).map(PeerLink::Channel),
            Way::Messages(messages) => Ok(PeerLink::Messages(Arc::clone(messages))),
        }
    }
}

/// Settings that Raft needs of a connection: no delay, dead peers noticed in seconds, room for large entries.
pub fn tuned(endpoint: Endpoint) -> Endpoint {
    endpoint
        .tcp_nodelay(true)
        .connect_timeout(Duration::from_secs(1))
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(3))
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
}
