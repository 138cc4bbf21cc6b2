//! Builds Envoy's TLS configuration: SDS secrets and the TLS contexts that reference them.

pub mod context;
pub(crate) mod identity;
pub mod inspector;
pub mod on_demand;
pub mod secret;
pub(crate) mod service;

pub use context::TlsSocket;
