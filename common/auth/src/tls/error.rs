//! The error type for certificates and TLS configuration.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// An error parsing or creating a certificate, key or TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The PEM data does not contain the expected item.
    #[error("no {0} found in PEM data")]
    NoPem(&'static str),
    /// A file cannot be read.
    #[error("failed to read {}: {source}", .path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A certificate that is selected by server name has no such name.
    #[error("certificate `{0}` has no DNS name: add one as a subject alternative name")]
    NoDnsName(String),
    /// The certificate cannot be parsed.
    #[error("failed to parse certificate: {0}")]
    Certificate(String),
    /// The certificate is not a CA certificate.
    #[error("certificate `{0}` is not a CA certificate: provide the certificate of the CA itself")]
    NotCa(String),
    /// The private key does not match the certificate.
    #[error("private key does not match certificate `{0}`")]
    KeyMismatch(String),
    /// A leaf has the same name as its CA, so OpenSSL would treat it as self-signed (dependencies,
    /// trap 4).
    #[error("common name `{0}` is already used by the CA: choose a different name")]
    SameName(String),
    /// A name cannot be used as a subject alternative name.
    #[error("`{0}` is neither an IP address nor a DNS name")]
    Name(String),
    /// The expiry is out of range.
    #[error("certificate lifetime {0:?} is out of range")]
    Validity(Duration),
    /// The certificate signing request is invalid.
    #[error("invalid certificate signing request: {0}")]
    Request(String),
    /// Signing or encoding failed.
    #[error("failed to generate certificate: {0}")]
    Generate(String),
    /// rustls rejected the configuration.
    #[error("invalid TLS configuration: {0}")]
    Config(String),
}

pub(super) fn config_error(error: rustls::Error) -> TlsError {
    TlsError::Config(error.to_string())
}
