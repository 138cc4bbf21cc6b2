//! The control planes' clients of outside issuers: OpenID Connect providers, whose [`keys`] verify
//! tokens, and [`acme`] CAs, which issue the certificates of listeners.
//!
//! All requests go through [`HttpClient`], which keeps a tenant's URLs out of private networks.
//!
//! # Where decisions are made
//!
//! - Which addresses the URLs of a tenant may reach: `networks.rs`.
//! - When an ACME certificate is renewed, and when without a failing name: `acme/renewal.rs`.
//! - Which hostnames of routes get a certificate: `acme/routes.rs`.

pub mod acme;
mod context;
mod http_client;
pub mod keys;
mod networks;
#[cfg(test)]
mod testing;
mod workers;

pub use context::{IssuerContext, MetadataUpdates};
pub use http_client::{HttpClient, HttpError};
pub use networks::{InvalidNetwork, TenantNetworks};
