//! Requests and responses of `/tokens`, `/torii/tokens` and `/who-am-i`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_auth::{KeyRing, TokenFamily, TokenKind, token};
use utoipa::ToSchema;

/// Header of a zone's response to a proxy whose token is on a revocation list. The agent then deletes
/// its saved configuration.
pub const REVOKED_HEADER: &str = "torii-token-revoked";

/// Body of `POST /tokens/dataplane`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataplaneTokenRequest {
    /// Name of the Dataplane. Empty for a token that is valid for any name.
    pub name: String,
    /// Mesh of the Dataplane.
    #[schema(required, example = "default")]
    pub mesh: String,
    /// Allowed values for each tag of the Dataplane. With `kuma.io/service`, the Dataplane can have
    /// no other tags, except `kuma.io/zone` and the `kuma.io/protocol` of an application.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<BTreeMap<String, Vec<String>>>,
    /// Proxy type: `sidecar`, `delegated-gateway` or `builtin-gateway`. Kuma's values `dataplane`,
    /// `ingress`, `egress` and the empty string are accepted too.
    pub r#type: String,
    /// Workload that the Dataplane belongs to.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workload: String,
    /// Lifetime, such as `24h`. The default and maximum is ten years.
    #[schema(example = "24h")]
    pub valid_for: String,
    /// If true, the holder cannot renew the token, so it ends after `validFor`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_renewal: bool,
}

/// Body of `POST /tokens/zone`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ZoneTokenRequest {
    /// Name of the zone.
    #[schema(required, example = "east")]
    pub zone: String,
    /// What the token authenticates: any of `cp`, `ingress` and `egress`.
    #[schema(required, example = json!(["cp"]))]
    pub scope: Option<Vec<String>>,
    /// Lifetime, such as `24h`. The default and maximum is ten years.
    #[schema(example = "24h")]
    pub valid_for: String,
    /// If true, the holder cannot renew the token, so it ends after `validFor`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_renewal: bool,
}

/// Body of `POST /tokens/user`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserTokenRequest {
    /// Name of the user.
    #[schema(required, example = "jo")]
    pub name: String,
    /// Groups of the user, such as `mesh-system:admin`.
    pub groups: Option<Vec<String>>,
    /// Lifetime, such as `24h`. The maximum is ten years.
    #[schema(required, example = "24h")]
    pub valid_for: String,
}

/// Record of an issued token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenRecord {
    /// Token id (`jti`), used for revocation.
    pub id: String,
    /// Token kind: `user`, `zone`, `dataplane` or `join`.
    pub kind: String,
    /// Name of the user, zone or Dataplane. Empty if the token is valid for any Dataplane.
    pub name: String,
    /// Mesh of the Dataplane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// The user's groups, the zone's scopes or the Dataplane's type and tags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<String>,
    /// Expiration time of the token as it was issued. Its successors expire later.
    pub expires: Timestamp,
    /// Whether this is the token of a zone or proxy that its holder cannot renew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_renewal: bool,
    /// Serial number of the signing key, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// The caller that requested the token. Empty if the control plane issued it itself.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// Whether the token is on the revocation list. Set only in responses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked: bool,
}

impl TokenRecord {
    /// Returns the record of an admin token that the control plane issued at bootstrap or through
    /// the admin socket, on behalf of `actor`. Returns `None` if `jwt` is malformed.
    pub fn for_admin_token(jwt: &str, actor: &str) -> Option<Self> {
        Some(Self {
            id: token::id(jwt)?,
            kind: TokenKind::User.to_string(),
            name: torii_auth::rbac::ADMIN.to_owned(),
            mesh: String::new(),
            permissions: vec![torii_auth::rbac::ADMIN.to_owned()],
            expires: token::expiry(jwt)?,
            no_renewal: false,
            key: token::serial(jwt),
            by: actor.to_owned(),
            revoked: false,
        })
    }

    /// Returns whether the token can have successors.
    pub fn is_renewable(&self) -> bool {
        !self.no_renewal && !self.family().is_user()
    }

    /// Returns whether the token has expired and cannot have a valid successor. Renewals are not
    /// recorded, so only a revocation or the deletion of its key rules out a successor.
    pub fn has_ended(&self, keys: &KeyRing, now: Timestamp) -> bool {
        self.expires <= now
            && (!self.is_renewable()
                || keys.is_revoked(&self.family(), &self.id)
                || self.is_key_deleted(keys))
    }

    /// Returns whether the token's signing key was deleted, which invalidates the token.
    pub fn is_key_deleted(&self, keys: &KeyRing) -> bool {
        let is_deleted = |serial| keys.public_key(&self.family(), serial).is_none();
        self.key.is_some_and(is_deleted)
    }

    /// Returns the key family that signed the token.
    pub fn family(&self) -> TokenFamily {
        match self.kind.as_str() {
            "zone" => TokenFamily::Zone,
            "dataplane" => TokenFamily::Dataplane {
                mesh: self.mesh.clone(),
            },
            _ => TokenFamily::User,
        }
    }
}

/// Response to `GET /torii/tokens`, and to a revocation, where it lists the revoked tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenList {
    /// Tokens, sorted by expiry.
    pub tokens: Vec<TokenRecord>,
}

/// Body of `POST /torii/tokens/revoke`. Selects tokens by id, by name, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RevokeRequest {
    /// Ids of the tokens to revoke.
    pub ids: Vec<String>,
    /// Revokes all tokens of this user, zone or Dataplane.
    pub name: String,
    /// Token kind. Required for ids that have no record here, such as those of tokens signed
    /// elsewhere.
    pub kind: String,
    /// Mesh of dataplane tokens.
    pub mesh: String,
}

/// Body of `POST /torii/tokens/keys`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RotateRequest {
    /// Token kind whose signing key to rotate: `user`, `zone` or `dataplane`.
    pub kind: String,
    /// Mesh of dataplane tokens.
    pub mesh: String,
}

/// Response to a `RotateRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RotateResponse {
    /// The secret that holds the new key.
    pub key: String,
    /// The previous keys. Tokens signed with one of them stay valid until that key is deleted.
    pub older: Vec<String>,
}

/// Response to `GET /who-am-i`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// Name of the user or other principal.
    pub name: String,
    /// Groups that the user belongs to.
    #[serde(default)]
    pub groups: Vec<String>,
}

/// Response to `GET /torii/zones/{name}/connection`: what a client needs to call a zone directly.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ZoneConnection {
    /// URLs of the zone's REST API, as the zone reports them.
    pub addresses: Vec<String>,
    /// The zone's CA certificate as PEM.
    pub ca: String,
    /// A copy of the caller's token that only this zone accepts. It expires and is revoked together
    /// with the original.
    pub token: String,
}

impl std::fmt::Debug for ZoneConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ZoneConnection({:?})", self.addresses)
    }
}
