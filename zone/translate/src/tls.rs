//! Parses and validates certificates, keys and CA bundles.
//!
//! A certificate that Envoy rejects leaves a listener warming forever or makes a cluster fail, so
//! such certificates are rejected here with a reason.

mod certificate;
mod pem;
mod private_key;
mod secret_name;

pub(crate) use certificate::covers_hostname;
pub use certificate::{CaBundle, KeyType, ServerCertificate};
pub use secret_name::{CertificateSource, secret_name};
