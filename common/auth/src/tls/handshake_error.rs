//! Meaning of a failed TLS handshake for the person who gave the address or the CA. PURE.

use std::error::Error;
use std::io;

use rustls::{AlertDescription, CertificateError, Error as Tls, InvalidMessage};

/// The meaning of an error that has one of TLS among its causes, when it comes from a wrong address or a wrong CA: nothing was
/// asked then. `None`: its own words have to do.
pub fn meaning(error: &(dyn Error + 'static)) -> Option<&'static str> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<Tls>() {
            return of_tls(error);
        }
        // It shows the causes of its inner error, and not that itself.
        let inner = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        if let Some(inner) = inner {
            return meaning(inner);
        }
        cause = error.source();
    }
    None
}

fn of_tls(error: &Tls) -> Option<&'static str> {
    Some(match error {
        Tls::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "it does not speak TLS: this is another port"
        }
        Tls::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "its certificate is not from the CA that was given: this is another control plane, or the file is another's ca.crt"
        }
        Tls::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "its certificate does not name this address: start it with --san ADDRESS",
        Tls::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        ) => "its certificate has expired: compare the clocks of the machines",
        Tls::AlertReceived(AlertDescription::CertificateRequired) => {
            "it asks for a certificate: this is the port between the nodes of a global"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_found_wherever_it_is() {
        let inner = || Tls::InvalidMessage(InvalidMessage::InvalidContentType);
        let wrapped = io::Error::other(io::Error::other(inner()));
        assert!(meaning(&inner()).unwrap().contains("TLS"));
        assert!(meaning(&io::Error::other(inner())).is_some());
        assert!(meaning(&wrapped).is_some());
        assert_eq!(meaning(&io::Error::other("else")), None);
        assert_eq!(meaning(&Tls::DecryptError), None);
    }
}
