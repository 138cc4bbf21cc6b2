//! The authorities that a process trusts at the moment: servers and clients ask for them at each handshake, so that another one
//! needs no restart.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::ca::TlsError;
use super::config::{provider, roots};

/// Authorities that can be replaced. A clone is another handle on the same ones.
#[derive(Clone)]
pub struct ReloadableTrustStore(Arc<RwLock<Verifiers>>);

#[derive(Clone)]
struct Verifiers {
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
}

impl ReloadableTrustStore {
    /// Trusts these, until they are [replaced](Self::replace).
    ///
    /// # Errors
    /// When a certificate does not parse.
    pub fn new(authorities: &[CertificateDer<'static>]) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(RwLock::new(Verifiers::new(authorities)?))))
    }

    /// Trusts others at the next handshakes. Open connections go on.
    ///
    /// # Errors
    /// As [`ReloadableTrustStore::new`]; the present ones stay then.
    pub fn replace(&self, authorities: &[CertificateDer<'static>]) -> Result<(), TlsError> {
        let next = Verifiers::new(authorities)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = next;
        Ok(())
    }

    fn now(&self) -> Verifiers {
        // Only whole ones are put in.
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Verifiers {
    fn new(authorities: &[CertificateDer<'static>]) -> Result<Self, TlsError> {
        let roots = Arc::new(roots(authorities)?);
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
        let servers = self.now().servers;
        servers.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let servers = self.now().servers;
        servers.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let servers = self.now().servers;
        servers.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.now().servers.supported_verify_schemes()
    }
}

/// A client without a certificate of one of the authorities gets no connection.
impl ClientCertVerifier for ReloadableTrustStore {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // Clients have one certificate each: there is nothing to choose.
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let clients = self.now().clients;
        clients.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let clients = self.now().clients;
        clients.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let clients = self.now().clients;
        clients.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.now().clients.supported_verify_schemes()
    }
}

impl fmt::Debug for ReloadableTrustStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trusted(…)")
    }
}
