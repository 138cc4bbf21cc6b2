//! Identities and rights: signing keys, tokens, revocation, TLS, the authorities of meshes, and the one table of
//! rights.
//!
//! Serves nothing and stores nothing; the time is an argument. No key and no token is ever in a log line, an error or a
//! `Debug` output. Loopback is not an identity.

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
pub use rbac::{Action, Identity, PermissionDenied, check};
pub use token::{
    Claims, DataplaneClaims, IssueError, NodeClaims, TokenError, TokenKind, UserClaims, ZoneClaims,
    ZoneScope, bearer, bearer_or_raw,
};
pub use trust_bundle::TrustBundle;
pub use validity::Validity;
