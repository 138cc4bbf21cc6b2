//! The certificate that a process shows at the moment: servers and clients ask for it at each handshake, so that a renewed
//! one needs no restart.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::ca::TlsError;
use super::certificate::CertificateInfo;
use super::config::{TlsIdentity, config, provider};

/// A certificate with its key that can be replaced. A clone is another handle on the same one.
#[derive(Clone)]
pub struct ReloadableCert(Arc<RwLock<Current>>);

struct Current {
    certified: Arc<CertifiedKey>,
    info: Arc<CertificateInfo>,
}

impl ReloadableCert {
    /// Shows this certificate until it is [replaced](Self::replace).
    ///
    /// # Errors
    /// When key and certificate do not belong together, or the certificate does not parse.
    pub fn new(identity: TlsIdentity) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(RwLock::new(Current::new(identity)?))))
    }

    /// Shows another one at the next handshakes. Open connections go on.
    ///
    /// # Errors
    /// As [`ReloadableCert::new`]; the present one stays then.
    pub fn replace(&self, identity: TlsIdentity) -> Result<(), TlsError> {
        let next = Current::new(identity)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = next;
        Ok(())
    }

    /// Details of the present certificate.
    pub fn info(&self) -> Arc<CertificateInfo> {
        self.read(|current| Arc::clone(&current.info))
    }

    fn certified(&self) -> Arc<CertifiedKey> {
        self.read(|current| Arc::clone(&current.certified))
    }

    fn read<T>(&self, read: impl FnOnce(&Current) -> T) -> T {
        // Only whole ones are put in.
        read(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Current {
    fn new(identity: TlsIdentity) -> Result<Self, TlsError> {
        let leaf = identity.chain.first();
        let info = CertificateInfo::read(leaf.ok_or(TlsError::NoPem("certificate"))?)?;
        let certified = CertifiedKey::from_der(identity.chain, identity.key, &provider());
        Ok(Self {
            certified: Arc::new(certified.map_err(config)?),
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
        f.debug_tuple("Shown").field(&name).finish()
    }
}
