//! rustls server and client configurations, and PEM parsing.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, ServerConfig};

use super::cert_resolver::ReloadableCert;
use super::crypto::{build_root_store, provider};
use super::error::{TlsError, config_error};
use super::identity::TlsIdentity;
use super::trust_store::ReloadableTrustStore;

/// ALPN protocols for HTTP/2 with a fallback to HTTP/1.1.
pub const ALPN_ANY: &[&[u8]] = &[b"h2", b"http/1.1"];
/// ALPN protocols for HTTP/2 only, used by gRPC clients.
pub const ALPN_H2: &[&[u8]] = &[b"h2"];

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

pub(super) const TLS_VERSIONS: &[&rustls::SupportedProtocolVersion] =
    &[&rustls::version::TLS13, &rustls::version::TLS12];
