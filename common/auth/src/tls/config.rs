//! rustls configurations for servers and clients, and reading PEM.

use std::fmt;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::ca::{IssuedCertificate, TlsError};
use super::cert_resolver::ReloadableCert;
use super::trust_store::ReloadableTrustStore;

/// HTTP/2, or HTTP/1.1 for those who do not speak it.
pub const ALPN_ANY: &[&[u8]] = &[b"h2", b"http/1.1"];
/// HTTP/2 alone: gRPC clients.
pub const ALPN_H2: &[&[u8]] = &[b"h2"];

/// Makes *ring* the process's provider: first thing in every `main` and every test that uses TLS (dependencies, trap
/// 3). More than once does no harm.
pub fn install_provider() {
    // An error means that one is installed already.
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// A certificate chain, leaf first, and its private key.
pub struct TlsIdentity {
    /// Leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// Of the leaf.
    pub key: PrivateKeyDer<'static>,
}

impl TlsIdentity {
    /// Reads both from PEM.
    ///
    /// # Errors
    /// When one of them is not in its text.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self {
            chain: certificates_from_pem(chain)?,
            key: key_from_pem(key)?,
        })
    }
}

impl TryFrom<&IssuedCertificate> for TlsIdentity {
    type Error = TlsError;

    fn try_from(issued: &IssuedCertificate) -> Result<Self, TlsError> {
        Self::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())
    }
}

impl Clone for TlsIdentity {
    fn clone(&self) -> Self {
        Self {
            chain: self.chain.clone(),
            key: self.key.clone_key(),
        }
    }
}

impl fmt::Debug for TlsIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsIdentity(…)")
    }
}

/// Whether a server asks clients for a certificate.
#[derive(Clone, Copy, Debug)]
pub enum ClientAuth<'a> {
    /// No: they have tokens.
    None,
    /// Yes, of one of these CAs, if they have one.
    Optional(&'a [CertificateDer<'static>]),
    /// Yes, of one of these CAs; without one there is no connection.
    Required(&'a [CertificateDer<'static>]),
    /// The same, of one of those that are trusted at the moment.
    Present(&'a ReloadableTrustStore),
}

/// Configuration of a server that shows `identity`, with ALPN [`ALPN_ANY`].
///
/// # Errors
/// When key and certificate do not belong together or a CA certificate does not parse.
pub fn server_config(
    identity: TlsIdentity,
    clients: ClientAuth<'_>,
) -> Result<Arc<ServerConfig>, TlsError> {
    server_config_showing(ReloadableCert::new(identity)?, clients)
}

/// Configuration as by [`server_config`], with a certificate that can be replaced while the server runs.
///
/// # Errors
/// When a CA certificate does not parse.
pub fn server_config_showing(
    shown: ReloadableCert,
    clients: ClientAuth<'_>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)
        .map_err(config)?;
    let builder = match clients {
        ClientAuth::None => builder.with_no_client_auth(),
        ClientAuth::Present(trusted) => {
            builder.with_client_cert_verifier(Arc::new(trusted.clone()))
        }
        ClientAuth::Optional(cas) | ClientAuth::Required(cas) => {
            let verifier =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots(cas)?), provider());
            let verifier = if matches!(clients, ClientAuth::Optional(_)) {
                verifier.allow_unauthenticated()
            } else {
                verifier
            };
            builder.with_client_cert_verifier(
                verifier
                    .build()
                    .map_err(|error| TlsError::Config(error.to_string()))?,
            )
        }
    };
    let mut server = builder.with_cert_resolver(Arc::new(shown));
    if !matches!(clients, ClientAuth::None) {
        // A resumed session brings the client's former certificate, and nobody looks at its end again.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
    }
    server.alpn_protocols = ALPN_ANY.iter().map(|name| name.to_vec()).collect();
    Ok(Arc::new(server))
}

/// Configuration of a client that trusts `cas` alone and shows `identity`, if it has one. `alpn`: [`ALPN_H2`] for
/// gRPC; empty where the HTTP client sets it itself.
///
/// # Errors
/// When key and certificate do not belong together or a CA certificate does not parse.
pub fn client_config(
    cas: &[CertificateDer<'static>],
    identity: Option<TlsIdentity>,
    alpn: &[&[u8]],
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)
        .map_err(config)?
        .with_root_certificates(roots(cas)?);
    let mut client = match identity {
        Some(identity) => builder
            .with_client_auth_cert(identity.chain, identity.key)
            .map_err(config)?,
        None => builder.with_no_client_auth(),
    };
    client.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    Ok(client)
}

/// Configuration of a gRPC client that trusts these CAs alone, and shows a certificate; both can be replaced.
///
/// # Errors
/// When the provider has no version of TLS.
pub fn client_config_showing(
    trusted: ReloadableTrustStore,
    shown: ReloadableCert,
) -> Result<ClientConfig, TlsError> {
    let mut client = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)
        .map_err(config)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trusted))
        .with_client_cert_resolver(Arc::new(shown));
    // A resumed session would show the certificate that it began with.
    client.resumption = Resumption::disabled();
    client.alpn_protocols = ALPN_H2.iter().map(|name| name.to_vec()).collect();
    Ok(client)
}

/// Every certificate of a PEM text, in its order; at least one.
///
/// # Errors
/// When there is none or the PEM is broken.
pub fn certificates_from_pem(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|_| TlsError::NoPem("certificate"))?;
    if certificates.is_empty() {
        return Err(TlsError::NoPem("certificate"));
    }
    Ok(certificates)
}

/// The first private key of a PEM text: PKCS#8, PKCS#1 or SEC1.
///
/// # Errors
/// When there is none.
pub fn key_from_pem(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|_| TlsError::NoPem("private key"))
}

pub(super) const VERSIONS: &[&rustls::SupportedProtocolVersion] =
    &[&rustls::version::TLS13, &rustls::version::TLS12];

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(super) fn roots(cas: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for ca in cas {
        roots.add(ca.clone()).map_err(config)?;
    }
    Ok(roots)
}

pub(super) fn config(error: rustls::Error) -> TlsError {
    TlsError::Config(error.to_string())
}
