//! Verifies a server certificate against a fixed name instead of the host that was connected to.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use torii_auth::tls::certificates_from_pem;

/// Makes `tls` accept only certificates for `host` that a PEM certificate in `ca` has signed.
///
/// reqwest's DNS overrides cannot do this, because `host` may be an IP address.
pub(super) fn require_name(
    tls: &mut ClientConfig,
    ca: &str,
    host: &str,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates_from_pem(ca.as_bytes())?);
    let provider = Arc::clone(tls.crypto_provider());
    let verifier = FixedNameVerifier {
        name: ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?,
        webpki: WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build()?,
    };
    tls.dangerous().set_certificate_verifier(Arc::new(verifier));
    Ok(())
}

#[derive(Debug)]
struct FixedNameVerifier {
    name: ServerName<'static>,
    webpki: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for FixedNameVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _connected_to: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.webpki
            .verify_server_cert(end_entity, intermediates, &self.name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
