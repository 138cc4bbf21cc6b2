//! The cluster CA, certificates and rustls configurations. Uses TLS 1.2 and 1.3 with the *ring*
//! provider.

mod ca;
mod cert_resolver;
mod certificate;
mod config;
mod files;
mod handshake_error;
mod pinned;
mod trust_store;

pub use self::ca::{Ca, CertificateRequest, IssuedCertificate, TlsError, check_name};
pub use self::cert_resolver::ReloadableCert;
pub use self::certificate::{CertificateInfo, fingerprint};
pub use self::config::{
    ALPN_ANY, ALPN_H2, ClientAuth, TlsIdentity, certificates_from_pem, client_config,
    install_provider, key_from_pem, reloadable_client_config, reloadable_server_config,
    server_config,
};
pub use self::files::{write_private, write_public};
pub use self::handshake_error::explain_handshake_error;
pub use self::pinned::pinned_client_config;
pub use self::trust_store::ReloadableTrustStore;

#[cfg(test)]
mod tests;
