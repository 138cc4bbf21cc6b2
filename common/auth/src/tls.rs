//! The cluster CA, certificates and rustls configurations. Uses TLS 1.2 and 1.3 with the *ring*
//! provider.

mod ca;
mod cert_resolver;
mod certificate;
mod certificate_files;
mod config;
mod crypto;
mod error;
mod files;
mod handshake_error;
mod identity;
mod pem;
mod pinned;
mod trust_store;

pub use self::ca::{Ca, CertificateRequest, IssuedCertificate, PERMANENT, check_name};
pub use self::cert_resolver::ReloadableCert;
pub use self::certificate::{CertificateInfo, fingerprint};
pub use self::certificate_files::CertificateFiles;
pub use self::config::{
    ALPN_ANY, ALPN_H2, ClientAuth, client_config, reloadable_client_config,
    reloadable_server_config, server_config,
};
pub use self::crypto::{generate_key, install_provider, provider};
pub use self::error::TlsError;
pub use self::files::{write_private, write_public};
pub use self::handshake_error::explain_handshake_error;
pub use self::identity::TlsIdentity;
pub(crate) use self::pem::encode_pem;
pub use self::pem::{certificates_from_pem, key_from_pem};
pub use self::pinned::pinned_client_config;
pub use self::trust_store::ReloadableTrustStore;

#[cfg(test)]
mod tests;
