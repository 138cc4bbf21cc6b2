//! The certificates of Kuma's resources, and the names of their SDS secrets.

mod secret_name;

pub use secret_name::{CertificateSource, secret_name};
pub(crate) use torii_ir::tls::covers_hostname;
pub use torii_ir::tls::{CaBundle, KeyType, ServerCertificate};
