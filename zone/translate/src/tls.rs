//! The hostname checks of listener certificates, and the SDS names of those of Kuma's resources.

mod hostnames;
mod secret_name;

pub use hostnames::listener_mismatch;
pub(crate) use hostnames::{certified_hosts, hostname_mismatch, route_mismatch};
pub use secret_name::{CertificateSource, secret_name};
pub use torii_ir::tls::{CaBundle, KeyType, ServerCertificate};
