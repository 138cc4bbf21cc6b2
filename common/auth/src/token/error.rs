//! Faults of tokens, and what to do about them. Never any of the token, apart from its id.

use std::fmt;

use jiff::Timestamp;
use serde_json::{Map, Value};

use crate::keyring::NoSigningKey;

/// Kind of a token, by whose it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenKind {
    /// A user of REST.
    User,
    /// A zone's control plane, ingress or egress.
    Zone,
    /// A data plane proxy.
    Dataplane,
    /// A machine that is to become a node of the global.
    Node,
}

impl fmt::Display for TokenKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Zone => "zone",
            Self::Dataplane => "dataplane",
            Self::Node => "node",
        })
    }
}

impl TokenKind {
    /// Kind of the tokens with such claims, their names in lower case. `None`: nobody can tell.
    pub(super) fn of(claims: &Map<String, Value>) -> Option<Self> {
        let has = |name| claims.contains_key(name);
        match () {
            () if has("node") => Some(Self::Node),
            () if has("zone") && has("scope") => Some(Self::Zone),
            () if has("groups") => Some(Self::User),
            () if has("mesh") => Some(Self::Dataplane),
            () => None,
        }
    }

    /// Why else the key may not be here.
    const fn without_key(self) -> &'static str {
        match self {
            Self::Dataplane => {
                ". In a zone: it may be that the mesh is for others, see the label torii.io/zones of the Mesh at the global"
            }
            Self::User | Self::Zone | Self::Node => "",
        }
    }

    /// The command that makes such tokens.
    const fn maker(self) -> &'static str {
        match self {
            Self::User => "torii generate user-token",
            Self::Zone => "torii generate zone-token",
            Self::Dataplane => "torii generate dataplane-token",
            Self::Node => "torii global members add",
        }
    }
}

/// Why a caller's token does not let it in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// None was sent.
    #[error("a {kind} token is missing: make one with `{}` and send it as `authorization`", .kind.maker())]
    Missing {
        /// Kind of the token.
        kind: TokenKind,
    },
    /// Not such a token.
    #[error("the {kind} token is not valid: {reason}; make one with `{}`", .kind.maker())]
    Malformed {
        /// Kind of the token.
        kind: TokenKind,
        /// Fault of the token.
        reason: &'static str,
    },
    /// Signed with a key that is not here.
    #[error("the {kind} token was signed with an unknown key: {key}{}", .kind.without_key())]
    UnknownKey {
        /// Kind of the token.
        kind: TokenKind,
        /// The key that is missing.
        key: NoSigningKey,
    },
    /// Not signed with the key that it names.
    #[error(
        "the {kind} token's signature is wrong: it was made by another control plane or changed on the way; make one \
         here with `{}`", .kind.maker()
    )]
    BadSignature {
        /// Kind of the token.
        kind: TokenKind,
    },
    /// Somebody else's: a user's given to a zone, say.
    #[error("this is a {found} token, and a {kind} token is needed: make one with `{}`", .kind.maker())]
    OtherSort {
        /// Kind that is needed.
        kind: TokenKind,
        /// Kind that the token says it is.
        found: TokenKind,
    },
    /// Too old.
    #[error("the {kind} token expired at {at}: make a new one with `{}`", .kind.maker())]
    Expired {
        /// Kind of the token.
        kind: TokenKind,
        /// Expiry.
        at: Timestamp,
    },
    /// Too new.
    #[error(
        "the {kind} token is valid from {from} on: compare the clocks of the machine that made it and of this one"
    )]
    NotYetValid {
        /// Kind of the token.
        kind: TokenKind,
        /// Start of the validity.
        from: Timestamp,
    },
    /// On the revocation list.
    #[error("the {kind} token {id} is revoked: make a new one with `{}`", .kind.maker())]
    Revoked {
        /// Kind of the token.
        kind: TokenKind,
        /// The token's id (`jti`).
        id: String,
    },
    /// A zone with the token of another.
    #[error(
        "the token is of zone `{token}`, not of `{zone}`: use `torii generate zone-token --zone {zone} --scope {needed}`"
    )]
    WrongZone {
        /// In the token.
        token: String,
        /// Zone that sent it.
        zone: String,
        /// Scope that it needs.
        needed: &'static str,
    },
    /// A zone token for other uses.
    #[error(
        "the zone token has the scopes {scopes:?}, not `{needed}`: make one with `--scope {needed}`"
    )]
    WrongScope {
        /// Scope that it needs.
        needed: &'static str,
        /// Scopes that it has.
        scopes: Vec<String>,
    },
    /// A zone token for no proxy, shown by one of which it is not known yet what it is.
    #[error(
        "the zone token has the scopes {scopes:?}, and is for no proxy: make one with `--scope ingress` for a ZoneIngress, with \
         `--scope egress` for a ZoneEgress"
    )]
    NoProxyScope {
        /// Scopes that it has.
        scopes: Vec<String>,
    },
    /// A data plane token for a proxy of another mesh.
    #[error(
        "the dataplane token is for mesh `{token}`, the proxy is in mesh `{mesh}`: make one for that mesh"
    )]
    WrongMesh {
        /// In the token.
        token: String,
        /// Of the proxy.
        mesh: String,
    },
    /// A data plane token for a proxy of another name.
    #[error(
        "the dataplane token is for the proxy `{token}`, not for `{name}`: make one with `--name {name}`"
    )]
    WrongName {
        /// In the token.
        token: String,
        /// Of the proxy.
        name: String,
    },
    /// A data plane token for another type of proxy.
    #[error("the dataplane token is for a proxy of type `{token}`, this one is a dataplane")]
    WrongType {
        /// In the token.
        token: String,
    },
    /// A data plane token that asks for a tag that the proxy does not have, or allows other values.
    #[error(
        "the dataplane token allows {allowed:?} for the tag `{tag}`, the Dataplane has {found:?}"
    )]
    WrongTags {
        /// The tag.
        tag: String,
        /// The values in the token.
        allowed: Vec<String>,
        /// The values of the proxy, over all its inbounds.
        found: Vec<String>,
    },
    /// A proxy that brings its own Dataplane, with a token that does not say which service it may be.
    #[error(
        "the dataplane token names no `kuma.io/service`, so it is good only for a Dataplane that is written in the zone; \
         the proxy brings its own, for {services:?}: make a token with `torii generate dataplane-token --dataplane-file \
         FILE`, or start the zone with --name-only-dataplane-tokens"
    )]
    NoService {
        /// The services of the Dataplane.
        services: Vec<String>,
    },
    /// A data plane token for another workload.
    #[error(
        "the dataplane token is for the workload `{token}`, the Dataplane's label `kuma.io/workload` is `{label}`"
    )]
    WrongWorkload {
        /// In the token.
        token: String,
        /// Of the proxy; empty without the label.
        label: String,
    },
}

impl TokenError {
    /// Message for the caller. Whoever has no genuine token hears the same, whatever is wrong with it and whatever there is
    /// here; the reason itself is for the operator's log.
    pub fn told(&self) -> String {
        match self {
            Self::Missing { kind }
            | Self::Malformed { kind, .. }
            | Self::UnknownKey { kind, .. }
            | Self::BadSignature { kind } => format!(
                "a valid {kind} token is missing: make one with `{}` and send it as `authorization`",
                kind.maker()
            ),
            genuine => genuine.to_string(),
        }
    }

    /// In a word what is wrong: for metrics, and for logs that count.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Missing { .. } => "no token",
            Self::Malformed { .. } => "malformed token",
            Self::UnknownKey { .. } => "unknown key",
            Self::BadSignature { .. } => "bad signature",
            Self::OtherSort { .. } => "token of another sort",
            Self::Expired { .. } => "expired token",
            Self::NotYetValid { .. } => "token of the future",
            Self::Revoked { .. } => "revoked token",
            Self::WrongZone { .. } => "token of another zone",
            Self::WrongScope { .. } | Self::NoProxyScope { .. } => "token of another scope",
            Self::WrongMesh { .. } => "token of another mesh",
            Self::WrongName { .. } => "token of another proxy",
            Self::WrongType { .. } => "token of another type",
            Self::WrongTags { .. } => "token of another service",
            Self::NoService { .. } => "token without a service",
            Self::WrongWorkload { .. } => "token of another workload",
        }
    }

    /// Whether the token is genuine but does not allow this (HTTP 403, gRPC `PERMISSION_DENIED`); otherwise the caller
    /// is nobody (HTTP 401, gRPC `UNAUTHENTICATED`), as kds §3.4 has it.
    pub fn is_forbidden(&self) -> bool {
        match self {
            Self::Missing { .. }
            | Self::Malformed { .. }
            | Self::UnknownKey { .. }
            | Self::BadSignature { .. }
            | Self::OtherSort { .. }
            | Self::Expired { .. }
            | Self::NotYetValid { .. }
            | Self::Revoked { .. } => false,
            Self::WrongZone { .. }
            | Self::WrongScope { .. }
            | Self::NoProxyScope { .. }
            | Self::WrongMesh { .. }
            | Self::WrongName { .. }
            | Self::WrongType { .. }
            | Self::WrongTags { .. }
            | Self::NoService { .. }
            | Self::WrongWorkload { .. } => true,
        }
    }
}
