//! Hot-reloadable trust roots. Servers and clients read them on each handshake, so CA rotation
//! needs no restart.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::crypto::{build_root_store, provider};
use super::error::TlsError;

/// A replaceable set of trusted CAs. Clones share the same state.
#[derive(Clone)]
pub struct ReloadableTrustStore(Arc<RwLock<Verifiers>>);

#[derive(Clone)]
struct Verifiers {
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
}

impl ReloadableTrustStore {
    /// Creates a trust store that trusts `cas` until they are [replaced](Self::replace).
    ///
    /// # Errors
    /// Fails if a certificate cannot be parsed.
    pub fn new(cas: &[CertificateDer<'static>]) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(RwLock::new(Verifiers::new(cas)?))))
    }

    /// Replaces the trusted CAs for future handshakes. Existing connections are unaffected.
    ///
    /// # Errors
    /// Fails in the same cases as [`ReloadableTrustStore::new`], and keeps the current CAs.
    pub fn replace(&self, cas: &[CertificateDer<'static>]) -> Result<(), TlsError> {
        let next = Verifiers::new(cas)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = next;
        Ok(())
    }

    fn current(&self) -> Verifiers {
        // Poisoning is harmless because the value is only ever replaced as a whole.
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Verifiers {
    fn new(cas: &[CertificateDer<'static>]) -> Result<Self, TlsError> {
        let roots = Arc::new(build_root_store(cas)?);
        let servers =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
        Ok(Self {
            servers: servers.map_err(|error| TlsError::Config(error.to_string()))?,
            clients: clients.map_err(|error| TlsError::Config(error.to_string()))?,
        })
    }
}

impl ServerCertVerifier for ReloadableTrustStore {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let servers = self.current().servers;
        servers.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let servers = self.current().servers;
        servers.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let servers = self.current().servers;
        servers.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().servers.supported_verify_schemes()
    }
}

/// Rejects clients that do not present a certificate issued by a trusted CA.
impl ClientCertVerifier for ReloadableTrustStore {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // Each client has only one certificate, so hints are unnecessary.
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let clients = self.current().clients;
        clients.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let clients = self.current().clients;
        clients.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let clients = self.current().clients;
        clients.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().clients.supported_verify_schemes()
    }
}

impl fmt::Debug for ReloadableTrustStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReloadableTrustStore(…)")
    }
}
