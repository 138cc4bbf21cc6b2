//! rustls server and client configurations, and PEM parsing.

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

/// ALPN protocols for HTTP/2 with a fallback to HTTP/1.1.
pub const ALPN_ANY: &[&[u8]] = &[b"h2", b"http/1.1"];
/// ALPN protocols for HTTP/2 only, used by gRPC clients.
pub const ALPN_H2: &[&[u8]] = &[b"h2"];

/// Installs *ring* as the process-wide crypto provider. Call this first in every `main` and in
/// every test that uses TLS (dependencies, trap 3). Idempotent.
pub fn install_provider() {
    // An error means that a provider is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// A certificate chain, leaf first, and its private key.
pub struct TlsIdentity {
    /// The certificate chain, leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The leaf's private key.
    pub key: PrivateKeyDer<'static>,
}

impl TlsIdentity {
    /// Parses a certificate chain and a private key from PEM.
    ///
    /// # Errors
    /// Fails if either is missing or malformed.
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

/// A server's client certificate policy.
#[derive(Clone, Copy, Debug)]
pub enum ClientAuth<'a> {
    /// Does not request a certificate. Clients authenticate with tokens.
    None,
    /// Accepts clients without a certificate. A certificate that is presented must be issued by one
    /// of these CAs.
    Optional(&'a [CertificateDer<'static>]),
    /// Requires a certificate issued by one of these CAs.
    Required(&'a [CertificateDer<'static>]),
    /// Requires a certificate issued by a CA that is in the trust store at the time of the
    /// handshake.
    Reloadable(&'a ReloadableTrustStore),
}

/// Builds a server configuration that presents `identity` and offers [`ALPN_ANY`].
///
/// # Errors
/// Fails if the key does not match the certificate or a CA certificate cannot be parsed.
pub fn server_config(
    identity: TlsIdentity,
    clients: ClientAuth<'_>,
) -> Result<Arc<ServerConfig>, TlsError> {
    reloadable_server_config(ReloadableCert::new(identity)?, clients)
}

/// Like [`server_config`], but with a certificate that can be replaced while the server runs.
///
/// # Errors
/// Fails if a CA certificate cannot be parsed.
pub fn reloadable_server_config(
    certificate: ReloadableCert,
    clients: ClientAuth<'_>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(TLS_VERSIONS)
        .map_err(config_error)?;
    let builder = match clients {
        ClientAuth::None => builder.with_no_client_auth(),
        ClientAuth::Reloadable(trust_store) => {
            builder.with_client_cert_verifier(Arc::new(trust_store.clone()))
        }
        ClientAuth::Optional(cas) | ClientAuth::Required(cas) => {
            let verifier = WebPkiClientVerifier::builder_with_provider(
                Arc::new(build_root_store(cas)?),
                provider(),
            );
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
    let mut server = builder.with_cert_resolver(Arc::new(certificate));
    if !matches!(clients, ClientAuth::None) {
        // A resumed session would reuse the client's earlier certificate without checking its
        // expiry.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
    }
    server.alpn_protocols = ALPN_ANY.iter().map(|name| name.to_vec()).collect();
    Ok(Arc::new(server))
}

/// Builds a client configuration that trusts only `cas` and presents `identity`, if given. Set
/// `alpn` to [`ALPN_H2`] for gRPC, or leave it empty if the HTTP client sets it.
///
/// # Errors
/// Fails if the key does not match the certificate or a CA certificate cannot be parsed.
pub fn client_config(
    cas: &[CertificateDer<'static>],
    identity: Option<TlsIdentity>,
    alpn: &[&[u8]],
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(TLS_VERSIONS)
        .map_err(config_error)?
        .with_root_certificates(build_root_store(cas)?);
    let mut client = match identity {
        Some(identity) => builder
            .with_client_auth_cert(identity.chain, identity.key)
            .map_err(config_error)?,
        None => builder.with_no_client_auth(),
    };
    client.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    Ok(client)
}

/// Builds a gRPC client configuration whose trust roots and client certificate can be replaced at
/// runtime.
///
/// # Errors
/// Fails if the crypto provider supports none of the TLS versions.
pub fn reloadable_client_config(
    trust_store: ReloadableTrustStore,
    certificate: ReloadableCert,
) -> Result<ClientConfig, TlsError> {
    let mut client = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(TLS_VERSIONS)
        .map_err(config_error)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust_store))
        .with_client_cert_resolver(Arc::new(certificate));
    // A resumed session would keep using the certificate of the original handshake.
    client.resumption = Resumption::disabled();
    client.alpn_protocols = ALPN_H2.iter().map(|name| name.to_vec()).collect();
    Ok(client)
}

/// Parses all certificates in PEM data, in order. The result is never empty.
///
/// # Errors
/// Fails if the PEM is malformed or contains no certificate.
pub fn certificates_from_pem(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|_| TlsError::NoPem("certificate"))?;
    if certificates.is_empty() {
        return Err(TlsError::NoPem("certificate"));
    }
    Ok(certificates)
}

/// Parses the first PKCS#8, PKCS#1 or SEC1 private key in PEM data.
///
/// # Errors
/// Fails if there is no private key.
pub fn key_from_pem(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|_| TlsError::NoPem("private key"))
}

pub(super) const TLS_VERSIONS: &[&rustls::SupportedProtocolVersion] =
    &[&rustls::version::TLS13, &rustls::version::TLS12];

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(super) fn build_root_store(cas: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for ca in cas {
        roots.add(ca.clone()).map_err(config_error)?;
    }
    Ok(roots)
}

pub(super) fn config_error(error: rustls::Error) -> TlsError {
    TlsError::Config(error.to_string())
}
