//! Parses and validates certificates, keys and CA bundles.
//!
//! A certificate that Envoy rejects leaves a listener warming forever or makes a cluster fail, so
//! such certificates are rejected here with a reason.

mod certificate;
mod pem;
mod private_key;

pub use certificate::{CaBundle, KeyType, ServerCertificate, covers_hostname};
