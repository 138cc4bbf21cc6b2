//! Token errors. Messages suggest a fix and never contain the token itself.

use std::fmt;

use jiff::Timestamp;
use serde_json::{Map, Value};

use super::role::DataplaneRole;
use crate::keyring::NoSigningKey;

/// The fix for a dataplane token that does not match its Dataplane.
const REISSUE: &str =
    "generate a token with `torii generate dataplane-token --dataplane-file FILE`";

/// The kind of a token, by the caller that it identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenKind {
    /// A REST API user.
    User,
    /// A zone control plane, ingress or egress.
    Zone,
    /// A data plane proxy.
    Dataplane,
    /// A host that joins the global control plane cluster.
    Node,
    /// An invitation for hosts.
    Join,
}

impl fmt::Display for TokenKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Zone => "zone",
            Self::Dataplane => "dataplane",
            Self::Node => "node",
            Self::Join => "join",
        })
    }
}

impl TokenKind {
    /// Infers the kind from claims with lowercase names. Returns `None` if they match no kind.
    pub(super) fn from_claims(claims: &Map<String, Value>) -> Option<Self> {
        let has = |name| claims.contains_key(name);
        match () {
            () if has("node") => Some(Self::Node),
            () if has("join") => Some(Self::Join),
            () if has("zone") && has("scope") => Some(Self::Zone),
            () if has("groups") => Some(Self::User),
            () if has("mesh") => Some(Self::Dataplane),
            () => None,
        }
    }

    /// Returns a hint about another reason why the signing key could be missing.
    const fn unknown_key_hint(self) -> &'static str {
        match self {
            Self::Dataplane => {
                ". In a zone, the mesh may be scoped to other zones: check the Mesh's torii.io/zones label on the global control plane"
            }
            Self::User | Self::Zone | Self::Node | Self::Join => "",
        }
    }

    /// Returns the other way to get this kind of token, if there is one.
    const fn login_hint(self) -> &'static str {
        match self {
            Self::User => ", or log in with `torii login`",
            Self::Zone | Self::Dataplane | Self::Node | Self::Join => "",
        }
    }

    /// Returns the command that issues this kind of token.
    const fn issue_command(self) -> &'static str {
        match self {
            Self::User => "torii generate user-token",
            Self::Zone => "torii generate zone-token",
            Self::Dataplane => "torii generate dataplane-token",
            Self::Node => "torii global members add",
            Self::Join => "torii host invite",
        }
    }
}

/// Why a token was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// No token was sent.
    #[error("missing {kind} token: generate one with `{}` and send it as `authorization`{}", .kind.issue_command(), .kind.login_hint())]
    Missing {
        /// Kind of the token.
        kind: TokenKind,
    },
    /// The token is not a well-formed token of this kind.
    #[error("invalid {kind} token: {reason}; generate a new one with `{}`", .kind.issue_command())]
    Malformed {
        /// Kind of the token.
        kind: TokenKind,
        /// What is wrong with the token.
        reason: &'static str,
    },
    /// The token was signed with a key that this control plane does not have.
    #[error("{kind} token was signed with an unknown key: {key}{}", .kind.unknown_key_hint())]
    UnknownKey {
        /// Kind of the token.
        kind: TokenKind,
        /// The missing key.
        key: NoSigningKey,
    },
    /// The signature does not match the key named by `kid`.
    #[error(
        "invalid {kind} token signature: the token was issued by a different control plane or was modified; generate a new one with `{}`", .kind.issue_command()
    )]
    BadSignature {
        /// Kind of the token.
        kind: TokenKind,
    },
    /// The token is of the wrong kind, such as a user token presented by a zone.
    #[error("expected a {kind} token, but got a {found} token: generate one with `{}`", .kind.issue_command())]
    WrongKind {
        /// The expected kind.
        kind: TokenKind,
        /// The kind inferred from the token's claims.
        found: TokenKind,
    },
    /// The token has expired.
    #[error("{kind} token expired at {at}: generate a new one with `{}`{}", .kind.issue_command(), .kind.login_hint())]
    Expired {
        /// Kind of the token.
        kind: TokenKind,
        /// When the token expired.
        at: Timestamp,
    },
    /// The token is not valid yet.
    #[error(
        "{kind} token is not valid until {from}: check the clocks on this host and on the host that issued it"
    )]
    NotYetValid {
        /// Kind of the token.
        kind: TokenKind,
        /// Start of the validity period.
        from: Timestamp,
    },
    /// The token is on the revocation list.
    #[error("{kind} token {id} is revoked: generate a new one with `{}`{}", .kind.issue_command(), .kind.login_hint())]
    Revoked {
        /// Kind of the token.
        kind: TokenKind,
        /// The token ID (`jti`).
        id: String,
    },
    /// The zone token was issued for a different zone.
    #[error(
        "zone token is for zone `{claimed}`, not `{zone}`: use `torii generate zone-token --zone {zone} --scope {required}`"
    )]
    WrongZone {
        /// The zone in the token.
        claimed: String,
        /// The zone that presented the token.
        zone: String,
        /// The required scope.
        required: &'static str,
    },
    /// The zone token lacks the required scope.
    #[error(
        "zone token has scopes {scopes:?}, but `{required}` is required: generate one with `--scope {required}`"
    )]
    WrongScope {
        /// The required scope.
        required: &'static str,
        /// The scopes in the token.
        scopes: Vec<String>,
    },
    /// A proxy whose type is not known yet presented a zone token with neither the ingress nor the
    /// egress scope.
    #[error(
        "zone token has scopes {scopes:?} and cannot be used by a proxy: generate one with `--scope ingress` for a ZoneIngress or `--scope egress` for a ZoneEgress"
    )]
    NoProxyScope {
        /// The scopes in the token.
        scopes: Vec<String>,
    },
    /// The dataplane token was issued for a different mesh.
    #[error(
        "dataplane token is for mesh `{claimed}`, but the proxy is in mesh `{mesh}`: generate a token for the proxy's mesh"
    )]
    WrongMesh {
        /// The mesh in the token.
        claimed: String,
        /// The proxy's mesh.
        mesh: String,
    },
    /// The dataplane token was issued for a different proxy.
    #[error(
        "dataplane token is for proxy `{claimed}`, not `{name}`: generate one with `--name {name}`"
    )]
    WrongName {
        /// The name in the token.
        claimed: String,
        /// The proxy's name.
        name: String,
    },
    /// The dataplane token was issued for a different proxy type.
    #[error(
        "dataplane token is for proxy type `{claimed}`, but the Dataplane is a `{role}`: {REISSUE}"
    )]
    WrongType {
        /// The proxy type in the token.
        claimed: String,
        /// The type of the Dataplane.
        role: DataplaneRole,
    },
    /// The proxy has a tag that the token does not list.
    #[error(
        "dataplane token was not issued for the Dataplane's tag `{tag}`: {REISSUE}, or remove the tag"
    )]
    UnlistedTag {
        /// The tag name.
        tag: String,
    },
    /// The dataplane token would match every proxy of its mesh.
    #[error("dataplane token names neither a proxy nor a service: {REISSUE}")]
    NoSubject,
    /// A builtin gateway has a token that may have been issued for a sidecar, and no operator has
    /// named its service as a gateway.
    #[error(
        "dataplane token names no proxy type, so it cannot serve MeshGateway {gateway}, which selects any service: {REISSUE} or with `--proxy-type builtin-gateway`"
    )]
    UntypedGateway {
        /// Name of the MeshGateway.
        gateway: String,
    },
    /// The user token is restricted to a zone other than this control plane.
    #[error(
        "user token is valid only in zone `{zone}`: use it with `--context {zone}`, or use a token from `torii generate user-token` on the global control plane"
    )]
    OnlyForZone {
        /// The zone in the token.
        zone: String,
    },
    /// The proxy lacks a tag that the token requires, or has a value that the token does not allow.
    #[error(
        "dataplane token allows {allowed:?} for tag `{tag}`, but the Dataplane has {found:?}: {REISSUE}"
    )]
    WrongTags {
        /// The tag name.
        tag: String,
        /// The values allowed by the token.
        allowed: Vec<String>,
        /// The proxy's values across all inbounds.
        found: Vec<String>,
    },
    /// A proxy tried to self-register with a token that does not restrict its services.
    #[error(
        "dataplane token has no `kuma.io/service` tag, so it works only with a pre-created Dataplane, but the proxy self-registers for {services:?}: {REISSUE}. For tokens from Kuma, you can start the zone with --name-only-dataplane-tokens"
    )]
    NoService {
        /// The services of the Dataplane.
        services: Vec<String>,
    },
    /// The dataplane token was issued for a different workload.
    #[error(
        "dataplane token is for workload `{claimed}`, but the Dataplane's `kuma.io/workload` label is `{label}`"
    )]
    WrongWorkload {
        /// The workload in the token.
        claimed: String,
        /// The proxy's workload label, or empty if it has none.
        label: String,
    },
}

impl TokenError {
    /// Returns the message to send to the client.
    ///
    /// An unknown key and a bad signature get the same message, so that it reveals nothing about
    /// this control plane's keys or meshes. Use `Display` in logs, and for a client whose token was
    /// verified before.
    pub fn client_message(&self) -> String {
        match self {
            Self::UnknownKey { kind, .. } | Self::BadSignature { kind } => format!(
                "invalid {kind} token: it was issued by another control plane, or its signing key was deleted. A zone accepts its own tokens and those of the global control plane that it has synced from. No other control plane accepts a zone's tokens. Generate a new one with `{}`",
                kind.issue_command()
            ),
            other => other.to_string(),
        }
    }

    /// Returns a short, constant reason for metrics and aggregated logs.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Missing { .. } => "no token",
            Self::Malformed { .. } => "malformed token",
            Self::UnknownKey { .. } => "unknown key",
            Self::BadSignature { .. } => "bad signature",
            Self::WrongKind { .. } => "wrong token kind",
            Self::Expired { .. } => "expired token",
            Self::NotYetValid { .. } => "token not yet valid",
            Self::Revoked { .. } => "revoked token",
            Self::WrongZone { .. } | Self::OnlyForZone { .. } => "wrong zone",
            Self::WrongScope { .. } | Self::NoProxyScope { .. } => "wrong scope",
            Self::WrongMesh { .. } => "wrong mesh",
            Self::WrongName { .. } => "wrong proxy name",
            Self::WrongType { .. } | Self::UntypedGateway { .. } => "wrong proxy type",
            Self::WrongTags { .. } | Self::UnlistedTag { .. } => "wrong tags",
            Self::NoService { .. } | Self::NoSubject => "missing service tag",
            Self::WrongWorkload { .. } => "wrong workload",
        }
    }

    /// Returns true if the token is valid but does not permit the request (HTTP 403, gRPC
    /// `PERMISSION_DENIED`). Otherwise the caller is unauthenticated (HTTP 401, gRPC
    /// `UNAUTHENTICATED`). See kds §3.4.
    pub fn is_forbidden(&self) -> bool {
        match self {
            Self::Missing { .. }
            | Self::Malformed { .. }
            | Self::UnknownKey { .. }
            | Self::BadSignature { .. }
            | Self::WrongKind { .. }
            | Self::Expired { .. }
            | Self::NotYetValid { .. }
            | Self::OnlyForZone { .. }
            | Self::Revoked { .. } => false,
            Self::WrongZone { .. }
            | Self::WrongScope { .. }
            | Self::NoProxyScope { .. }
            | Self::WrongMesh { .. }
            | Self::WrongName { .. }
            | Self::WrongType { .. }
            | Self::WrongTags { .. }
            | Self::UnlistedTag { .. }
            | Self::NoSubject
            | Self::UntypedGateway { .. }
            | Self::NoService { .. }
            | Self::WrongWorkload { .. } => true,
        }
    }
}
