//! Opens mTLS connections to other nodes. The node presents its current certificate and trusts only
//! the cluster CA.

use std::fmt;
use std::io;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Error};

use torii_auth::tls::{ReloadableCert, ReloadableTrustStore, TlsError, reloadable_client_config};
use torii_store::{Member, Node, PeerTransport, sim::failpoint, tune_endpoint};

/// Creates gRPC channels to other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Dialer(Arc<ClientConfig>);

impl Dialer {
    /// Creates a dialer that authenticates with `certificate`.
    ///
    /// # Errors
    /// Fails if the TLS configuration cannot be built.
    pub fn new(
        trust_store: &ReloadableTrustStore,
        certificate: &ReloadableCert,
    ) -> Result<Self, TlsError> {
        let tls = reloadable_client_config(trust_store.clone(), certificate.clone())?;
        Ok(Self(Arc::new(tls)))
    }

    /// Returns a channel to `member` that connects on first use.
    pub fn channel(&self, member: &Member) -> Result<Channel, Error> {
        let address = failpoint::dial_address(&member.address);
        // The connector handles TLS because tonic's TLS support cannot reload certificates.
        let endpoint = tune_endpoint(Endpoint::from_shared(format!("http://{address}"))?);
        // Verify the peer by its node name, which does not change with its address.
        let tls = Arc::clone(&self.0);
        let name = member.name.clone();
        let connector = tower::service_fn(move |_| {
            let tls = Arc::clone(&tls);
            let name = name.clone();
            let address = address.clone();
            async move { connect(tls, name, &address).await.map(TokioIo::new) }
        });
        Ok(endpoint.connect_with_connector_lazy(connector))
    }

    /// Opens a connection to the peer port of `node`.
    ///
    /// # Errors
    /// Fails if the node is unreachable, or has no valid certificate for its name.
    pub async fn connect(&self, node: &Node) -> io::Result<TlsStream<TcpStream>> {
        connect(Arc::clone(&self.0), node.name.clone(), &node.address).await
    }

    /// Returns a store transport that connects through this dialer.
    pub fn transport(&self) -> PeerTransport {
        let dialer = self.clone();
        PeerTransport::new(move |member| dialer.channel(member))
    }
}

async fn connect(
    tls: Arc<ClientConfig>,
    name: String,
    address: &str,
) -> io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(name).map_err(io::Error::other)?;
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    TlsConnector::from(tls).connect(name, stream).await
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}
