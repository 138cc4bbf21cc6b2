//! Parsed certificate fields and fingerprints.

use std::fmt::Write as _;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::pki_types::CertificateDer;
use sha2::{Digest as _, Sha256};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509Name};

use super::error::TlsError;

/// The certificate fields that Torii uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// Common name of the subject, or empty if it has none.
    pub common_name: String,
    /// Common name of the issuer, or empty if it has none.
    pub issuer: String,
    /// DNS subject alternative names.
    pub dns_names: Vec<String>,
    /// IP subject alternative names.
    pub ip_addresses: Vec<IpAddr>,
    /// Whether this is a CA certificate.
    pub is_ca: bool,
    /// Start of the validity period, in Unix seconds.
    pub not_before: i64,
    /// End of the validity period, in Unix seconds.
    pub not_after: i64,
    /// DER-encoded `SubjectPublicKeyInfo`.
    pub(crate) public_key: Vec<u8>,
}

impl CertificateInfo {
    /// Parses a certificate without verifying it.
    ///
    /// # Errors
    /// Fails if the certificate is malformed.
    pub fn parse(certificate: &CertificateDer<'_>) -> Result<Self, TlsError> {
        let parse_error = |reason: String| TlsError::Certificate(reason);
        let (_, parsed) = X509Certificate::from_der(certificate)
            .map_err(|error| parse_error(error.to_string()))?;
        let name = |distinguished_name: &X509Name<'_>| {
            let name = distinguished_name
                .iter_common_name()
                .next()
                .and_then(|name| name.as_str().ok());
            name.unwrap_or_default().to_owned()
        };
        let mut info = Self {
            common_name: name(parsed.subject()),
            issuer: name(parsed.issuer()),
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
            is_ca: parsed.is_ca(),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
            public_key: parsed.public_key().raw.to_vec(),
        };
        let names = parsed
            .subject_alternative_name()
            .map_err(|error| parse_error(error.to_string()))?;
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::DNSName(name) => info.dns_names.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => info.ip_addresses.extend(parse_ip(bytes)),
                _ => {}
            }
        }
        Ok(info)
    }

    /// Returns the SHA-256 hash of the public key in lowercase hex. It does not change when a
    /// certificate is renewed with the same key.
    pub fn key_fingerprint(&self) -> String {
        sha256_hex(&self.public_key)
    }

    /// Returns the SHA-256 hash of the public key in unpadded URL-safe base64.
    pub(crate) fn key_pin(&self) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(&self.public_key))
    }

    /// Returns whether `name` is the common name or one of the DNS names (kds §3.4).
    pub fn has_name(&self, name: &str) -> bool {
        self.common_name == name || self.dns_names.iter().any(|dns| dns == name)
    }
}

fn parse_ip(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

/// Returns the SHA-256 fingerprint of a certificate in lowercase hex.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    sha256_hex(certificate)
}

fn sha256_hex(bytes: &[u8]) -> String {
    Sha256::digest(bytes)
        .iter()
        .fold(String::new(), |mut text, byte| {
            // Writing to a string cannot fail.
            let _ = write!(text, "{byte:02x}");
            text
        })
}
