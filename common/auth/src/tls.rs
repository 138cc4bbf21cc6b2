//! TLS: the cluster's CA, certificates, and rustls configurations. TLS 1.2 and 1.3, always with *ring*.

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
    client_config_showing, install_provider, key_from_pem, server_config, server_config_showing,
};
pub use self::files::{write_private, write_public};
pub use self::handshake_error::meaning;
pub use self::pinned::client_config_with_known;
pub use self::trust_store::ReloadableTrustStore;

#[cfg(test)]
mod tests;
