//! The cryptography provider, new keys and the root certificates of rustls.

use std::sync::Arc;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;

use super::error::{TlsError, config_error};

/// Installs *ring* as the process-wide crypto provider. Call this first in every `main` and in
/// every test that uses TLS (dependencies, trap 3). Idempotent.
pub fn install_provider() {
    // An error means that a provider is already installed.
    let _ = Arc::unwrap_or_clone(provider()).install_default();
}

/// Returns the crypto provider of every TLS connection that Torii itself makes or accepts.
#[expect(
    deprecated,
    reason = "ring lacks a post-quantum key exchange. deny.toml says why aws-lc-rs is not used"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Generates the key of a certificate, with ECDSA on P-256.
///
/// rcgen's default is P-384. Envoy does not offer that curve by default, so over TLS 1.2 it rejects
/// such a server (findings/envoy-rejects-rcgen-default-key.sh).
///
/// # Errors
/// Fails if the system random number generator fails.
pub fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

pub(super) fn build_root_store(cas: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for ca in cas {
        roots.add(ca.clone()).map_err(config_error)?;
    }
    Ok(roots)
}
