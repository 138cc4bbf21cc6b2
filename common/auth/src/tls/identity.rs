//! A certificate chain with its private key.

use std::fmt;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::ca::IssuedCertificate;
use super::error::TlsError;
use super::pem::{certificates_from_pem, key_from_pem};

/// A certificate chain, leaf first, and its private key.
pub struct TlsIdentity {
    /// The certificate chain, leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The leaf's private key.
    pub key: PrivateKeyDer<'static>,
}

impl TlsIdentity {
    /// Parses a certificate chain and a private key from PEM.
    ///
    /// # Errors
    /// Fails if either is missing or malformed.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self {
            chain: certificates_from_pem(chain)?,
            key: key_from_pem(key)?,
        })
    }
}

impl TryFrom<&IssuedCertificate> for TlsIdentity {
    type Error = TlsError;

    fn try_from(issued: &IssuedCertificate) -> Result<Self, TlsError> {
        Self::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())
    }
}

impl Clone for TlsIdentity {
    fn clone(&self) -> Self {
        Self {
            chain: self.chain.clone(),
            key: self.key.clone_key(),
        }
    }
}

impl fmt::Debug for TlsIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsIdentity(…)")
    }
}
