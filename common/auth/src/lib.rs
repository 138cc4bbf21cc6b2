//! Authentication and authorization: signing keys, tokens, revocation, TLS, mesh CAs and RBAC.
//!
//! This crate runs no servers and has no access to the store. Callers pass in the current time.
//! Keys and tokens never appear in logs, errors or `Debug` output. Loopback connections get no
//! special privileges.
//!
//! # Where decisions are made
//!
//! - When a token is renewed, and what its successor is: `token/renewal.rs`.

pub mod duration;
pub mod keyring;
pub mod keys;
pub mod local_ca;
pub mod mesh_ca;
pub mod principal;
pub mod rbac;
pub mod tls;
pub mod token;
mod trust_bundle;
pub mod validity;

pub use keyring::{KeyRing, NoSigningKey};
pub use keys::{KeyError, PublicKey, SigningKey, TokenFamily};
pub use principal::{DataplaneToken, Principal, ProxyToken, ZoneProxyToken};
pub use rbac::{
    AccessPolicy, AccessVerb, Action, Identity, PermissionDenied, Permissions, Target, check,
};
pub use token::{
    Claims, DataplaneClaims, DataplaneRole, HostGrant, IssueError, JoinClaims, NodeClaims,
    TokenError, TokenKind, UserClaims, ZoneClaims, ZoneScope, bearer, bearer_or_raw,
};
pub use trust_bundle::TrustBundle;
pub use validity::Validity;
