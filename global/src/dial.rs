//! Connections from a node to others: it shows its own certificate, the newest, and takes only those of the cluster's CA.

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

use torii_auth::tls::{ReloadableCert, ReloadableTrustStore, TlsError, client_config_showing};
use torii_store::{Member, PeerTransport, sim::failpoint, tuned};

/// The way to other nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Dialer(Arc<ClientConfig>);

impl Dialer {
    /// Of a node that proves itself by `shown`.
    ///
    /// # Errors
    /// When there is no TLS.
    pub(crate) fn new(
        trusted: &ReloadableTrustStore,
        shown: &ReloadableCert,
    ) -> Result<Self, TlsError> {
        let tls = client_config_showing(trusted.clone(), shown.clone())?;
        Ok(Self(Arc::new(tls)))
    }

    /// A channel that connects when it is used.
    pub(crate) fn channel(&self, member: &Member) -> Result<Channel, Error> {
        let address = failpoint::detour(&member.address);
        // TLS is the connector's: tonic's own takes a certificate once and for all.
        let endpoint = tuned(Endpoint::from_shared(format!("http://{address}"))?);
        // The certificate names the node by its name, whatever its address.
        let (tls, name) = (Arc::clone(&self.0), member.name.clone());
        let connector = tower::service_fn(move |_| {
            let (tls, name, address) = (Arc::clone(&tls), name.clone(), address.clone());
            async move { connect(tls, name, &address).await.map(TokioIo::new) }
        });
        Ok(endpoint.connect_with_connector_lazy(connector))
    }

    /// The same for the store.
    pub(crate) fn transport(&self) -> PeerTransport {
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
