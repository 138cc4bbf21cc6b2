//! A TLS client that exposes the server certificate without verifying it.

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A TLS connection that uses `host` for both SNI and the `Host` header.
pub(super) struct Connection {
    stream: TlsStream<TcpStream>,
    host: &'static str,
}

impl Connection {
    pub(super) async fn open(gateway: SocketAddr, host: &'static str) -> Result<Self, String> {
        let provider = CryptoProvider::get_default().unwrap();
        let mut config = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(NoCertificateVerification(provider.clone())))
            .with_no_client_auth();
        // Disable resumption so that every handshake presents the certificate.
        config.resumption = rustls::client::Resumption::disabled();
        let tcp = TcpStream::connect(gateway)
            .await
            .map_err(|error| format!("{host}: {error}"))?;
        let name = ServerName::try_from(host).unwrap();
        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, tcp)
            .await
            .map_err(|error| format!("{host}: {error}"))?;
        Ok(Self { stream, host })
    }

    /// Returns the server's leaf certificate.
    pub(super) fn certificate(&self) -> CertificateDer<'static> {
        let (_, session) = self.stream.get_ref();
        session.peer_certificates().unwrap()[0].clone().into_owned()
    }

    /// Sends a request. Fails unless the status is 200.
    pub(super) async fn send_request(&mut self) -> Result<(), String> {
        let request = format!("HEAD / HTTP/1.1\r\nhost: {}\r\n\r\n", self.host);
        let exchange = async {
            self.stream.write_all(request.as_bytes()).await?;
            let mut response = Vec::new();
            while !response.ends_with(b"\r\n\r\n") {
                response.push(self.stream.read_u8().await?);
            }
            std::io::Result::Ok(response)
        };
        let response = exchange.await.map_err(|error| error.to_string())?;
        let response = String::from_utf8_lossy(&response);
        response
            .starts_with("HTTP/1.1 200")
            .then_some(())
            .ok_or_else(|| response.into_owned())
    }
}

/// Accepts any server certificate.
#[derive(Debug)]
struct NoCertificateVerification(Arc<CryptoProvider>);

impl ServerCertVerifier for NoCertificateVerification {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
