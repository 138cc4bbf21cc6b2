//! Builds Envoy's TLS configuration: validated certificates, SDS secrets and the TLS contexts that
//! reference them.
//!
//! A certificate that Envoy rejects leaves a listener warming forever or makes a cluster fail, so
//! such certificates are rejected here with a reason. This module does not issue certificates or
//! choose which context a listener or cluster uses.

mod certificate;
pub mod context;
pub(crate) mod inspector;
mod pem;
mod private_key;
pub mod secret;
mod secret_string;
pub(crate) mod sni;

pub(crate) use certificate::covers_hostname;
pub use certificate::{CaBundle, KeyType, ServerCertificate};
pub use context::{ExternalTls, Pem, TlsSocket};
pub use secret::{CertificateSource, SecretName};
pub use secret_string::SecretString;
pub use sni::sni;
