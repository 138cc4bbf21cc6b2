//! The certificate that a proxy presents to other proxies.

use torii_ir::SecretString;

/// A proxy's mesh mTLS certificate and key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyIdentity {
    /// The certificate chain in PEM format.
    pub chain: String,
    /// The private key in PEM format.
    pub key: SecretString,
}

impl ProxyIdentity {
    /// Returns a placeholder for offline rendering, where no certificate is issued.
    pub fn placeholder() -> Self {
        Self {
            chain: "<certificate of the proxy>".to_owned(),
            key: SecretString::new("<private key of the proxy>"),
        }
    }
}
