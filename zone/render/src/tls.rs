//! TLS as Envoy's messages: certificates that are known to be good, secrets (SDS), and the contexts that name them.
//!
//! A certificate that Envoy would refuse makes a listener warm for ever, or a cluster fail: it is refused here, with a
//! reason. Which listener or cluster needs which context is decided elsewhere, and nothing is issued here.

mod certificate;
pub mod context;
pub(crate) mod inspector;
mod pem;
mod private_key;
pub mod secret;
mod secret_string;
pub(crate) mod sni;

pub(crate) use certificate::are_for;
pub use certificate::{CaBundle, KeyType, ServerCertificate};
pub use context::{ExternalTls, Pem, TlsSocket};
pub use secret::{CertificateSource, SecretName};
pub use secret_string::SecretString;
pub use sni::sni;
