//! TLS for the test: one certificate for all gateways, and a client that accepts any certificate.

use std::net::{IpAddr, TcpStream};
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, SignatureScheme, StreamOwned,
};

/// The certificate and key of all listeners, as concatenated PEM.
pub(crate) static PEM: LazyLock<String> = LazyLock::new(|| {
    // `explain` reports a hostname that the certificate does not cover instead of the route.
    let hosts = crate::requests::HOSTS.map(|host| host.trim_end_matches('.').to_ascii_lowercase());
    let generated = rcgen::generate_simple_self_signed(hosts).unwrap();
    generated.cert.pem() + &generated.signing_key.serialize_pem()
});

static CLIENT: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let config = ClientConfig::builder_with_provider(torii_auth::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCert))
        .with_no_client_auth();
    Arc::new(config)
});

/// Wraps `stream` in TLS. If `name` is `None`, the client sends no SNI.
pub(crate) fn connect(
    stream: TcpStream,
    name: Option<&str>,
    address: IpAddr,
) -> StreamOwned<ClientConnection, TcpStream> {
    let name = match name {
        Some(name) => ServerName::try_from(name.to_owned()).unwrap(),
        None => ServerName::IpAddress(address.into()),
    };
    let connection = ClientConnection::new(CLIENT.clone(), name).unwrap();
    StreamOwned::new(connection, stream)
}

/// Accepts every certificate. Certificate selection is tested elsewhere.
#[derive(Debug)]
struct AcceptAnyCert;

impl ServerCertVerifier for AcceptAnyCert {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        torii_auth::tls::provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
