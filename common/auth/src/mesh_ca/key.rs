//! CA signing keys. Supports RSA, ECDSA and Ed25519 keys in PKCS#1, PKCS#8 or SEC1 encoding.

use std::fmt;
use std::sync::Arc;

use rcgen::{PublicKeyData, SignatureAlgorithm};
use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::x509::SubjectPublicKeyInfo;

use super::MeshCaError;

/// Signature schemes and the corresponding rcgen algorithms, in order of preference.
const SCHEMES: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
    (
        SignatureScheme::ECDSA_NISTP256_SHA256,
        &rcgen::PKCS_ECDSA_P256_SHA256,
    ),
    (
        SignatureScheme::ECDSA_NISTP384_SHA384,
        &rcgen::PKCS_ECDSA_P384_SHA384,
    ),
    (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
];

/// The private key of a CA. Its `Debug` output is redacted.
pub(super) struct CaKey {
    key: Arc<dyn rustls::sign::SigningKey>,
    scheme: SignatureScheme,
    algorithm: &'static SignatureAlgorithm,
    /// DER-encoded `SubjectPublicKeyInfo`. `public_key` contains only the key bits.
    public_key_info: Vec<u8>,
    public_key: Vec<u8>,
}

impl CaKey {
    pub(super) fn new(der: &PrivateKeyDer<'_>) -> Result<Self, MeshCaError> {
        let unsupported = || {
            MeshCaError::Key(
                "unsupported private key: must be RSA (2048 to 4096 bits), ECDSA P-256 or P-384, or Ed25519"
                    .to_owned(),
            )
        };
        let key = any_supported_type(der).map_err(|_| unsupported())?;
        let (scheme, algorithm) = SCHEMES
            .into_iter()
            .find(|(scheme, _)| key.choose_scheme(&[*scheme]).is_some())
            .ok_or_else(unsupported)?;
        let public_key_info = key.public_key().ok_or_else(unsupported)?.to_vec();
        let public_key = SubjectPublicKeyInfo::from_der(&public_key_info)
            .map(|(_, info)| info.subject_public_key.data.to_vec())
            .map_err(|_| unsupported())?;
        Ok(Self {
            key,
            scheme,
            algorithm,
            public_key_info,
            public_key,
        })
    }

    /// Returns whether `certificate` contains this key's public key.
    pub(super) fn matches_certificate(&self, certificate: &CertificateDer<'_>) -> bool {
        X509Certificate::from_der(certificate)
            .is_ok_and(|(_, parsed)| parsed.public_key().raw == self.public_key_info)
    }
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl rcgen::SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.key
            .choose_scheme(&[self.scheme])
            .and_then(|signer| signer.sign(message).ok())
            .ok_or(rcgen::Error::RemoteKeyError)
    }
}

impl fmt::Debug for CaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CaKey(…)")
    }
}
