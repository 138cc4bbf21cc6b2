//! A hot-reloadable certificate. Servers and clients resolve it on each handshake, so renewal needs
//! no restart.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::certificate::CertificateInfo;
use super::crypto::provider;
use super::error::{TlsError, config_error};
use super::identity::TlsIdentity;

/// A replaceable certificate and key. Clones share the same state.
#[derive(Clone)]
pub struct ReloadableCert(Arc<RwLock<LoadedCert>>);

struct LoadedCert {
    certified: Arc<CertifiedKey>,
    info: Arc<CertificateInfo>,
}

impl ReloadableCert {
    /// Creates a resolver that presents `identity` until it is [replaced](Self::replace).
    ///
    /// # Errors
    /// Fails if the key does not match the certificate or the certificate cannot be parsed.
    pub fn new(identity: TlsIdentity) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(RwLock::new(LoadedCert::new(identity)?))))
    }

    /// Replaces the certificate for future handshakes. Existing connections are unaffected.
    ///
    /// # Errors
    /// Fails in the same cases as [`ReloadableCert::new`], and keeps the current certificate.
    pub fn replace(&self, identity: TlsIdentity) -> Result<(), TlsError> {
        let next = LoadedCert::new(identity)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = next;
        Ok(())
    }

    /// Returns the fields of the current certificate.
    pub fn info(&self) -> Arc<CertificateInfo> {
        self.read(|current| Arc::clone(&current.info))
    }

    pub(super) fn certified(&self) -> Arc<CertifiedKey> {
        self.read(|current| Arc::clone(&current.certified))
    }

    fn read<T>(&self, read: impl FnOnce(&LoadedCert) -> T) -> T {
        // Poisoning is harmless because the value is only ever replaced as a whole.
        read(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl LoadedCert {
    fn new(identity: TlsIdentity) -> Result<Self, TlsError> {
        let leaf = identity.chain.first();
        let info = CertificateInfo::parse(leaf.ok_or(TlsError::NoPem("certificate"))?)?;
        let certified = CertifiedKey::from_der(identity.chain, identity.key, &provider());
        Ok(Self {
            certified: Arc::new(certified.map_err(config_error)?),
            info: Arc::new(info),
        })
    }
}

impl ResolvesServerCert for ReloadableCert {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.certified())
    }
}

impl ResolvesClientCert for ReloadableCert {
    fn resolve(
        &self,
        _issuers: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        Some(self.certified())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl fmt::Debug for ReloadableCert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.info().common_name.clone();
        f.debug_tuple("ReloadableCert").field(&name).finish()
    }
}
