//! Explains TLS handshake failures that are caused by a wrong address or CA.

use std::error::Error;
use std::io;

use rustls::{AlertDescription, CertificateError, Error as Tls, InvalidMessage};

/// Returns an explanation if the source chain of `error` contains a TLS error that indicates a
/// wrong address or CA. In that case no request was sent. Returns `None` if the caller should
/// report the original error.
pub fn explain_handshake_error(error: &(dyn Error + 'static)) -> Option<&'static str> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<Tls>() {
            return explain_tls_error(error);
        }
        // `io::Error::source` skips the inner error and returns that error's source.
        let inner = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        if let Some(inner) = inner {
            return explain_handshake_error(inner);
        }
        cause = error.source();
    }
    None
}

fn explain_tls_error(error: &Tls) -> Option<&'static str> {
    Some(match error {
        Tls::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the server does not speak TLS: check the port"
        }
        Tls::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the server certificate is not signed by the configured CA: check that the address and ca.crt belong to the same control plane"
        }
        Tls::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => {
            "the server certificate has no SAN for this address: restart the server with --san ADDRESS"
        }
        Tls::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        ) => "the server certificate has expired: check the clocks on both hosts",
        Tls::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server requires a client certificate: this is the peer port of a global control plane node"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_tls_error_nested_in_io_errors() {
        let inner = || Tls::InvalidMessage(InvalidMessage::InvalidContentType);
        let wrapped = io::Error::other(io::Error::other(inner()));
        assert!(explain_handshake_error(&inner()).unwrap().contains("TLS"));
        assert!(explain_handshake_error(&io::Error::other(inner())).is_some());
        assert!(explain_handshake_error(&wrapped).is_some());
        assert_eq!(explain_handshake_error(&io::Error::other("else")), None);
        assert_eq!(explain_handshake_error(&Tls::DecryptError), None);
    }
}
