//! Requests and responses of `/torii/tokens` and `/who-am-i`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_auth::{KeyRing, TokenFamily, TokenKind, token};

/// A token that was made here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenRecord {
    /// Id of the token (`jti`), by which it is revoked.
    pub id: String,
    /// Kind of the token: `user`, `zone`, `dataplane`.
    pub kind: String,
    /// Name of the user, zone or Dataplane; empty: of any Dataplane.
    pub name: String,
    /// Mesh of the Dataplane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Groups of the user, scopes of the zone, tags of the Dataplane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rights: Vec<String>,
    /// Expiry.
    pub expires: Timestamp,
    /// Serial of the key that has signed it; `None`: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// Caller that asked for it; empty: the control plane itself.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// Whether it is on the revocation list. In answers only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked: bool,
}

impl TokenRecord {
    /// The record of a token of the operator that a control plane makes itself, when it starts or for whoever has its
    /// machine; `by` says for whom. `None`: it is not a token.
    pub fn of_admin(made: &str, by: &str) -> Option<Self> {
        Some(Self {
            id: token::id(made)?,
            kind: TokenKind::User.to_string(),
            name: torii_auth::rbac::ADMIN.to_owned(),
            mesh: String::new(),
            rights: vec![torii_auth::rbac::ADMIN.to_owned()],
            expires: token::expiry(made)?,
            key: token::serial(made),
            by: by.to_owned(),
            revoked: false,
        })
    }

    /// Whether the key that has signed it was deleted: nobody can use it then.
    pub fn has_lost_its_key(&self, keys: &KeyRing) -> bool {
        let is_gone = |serial| keys.public_key(&self.family(), serial).is_none();
        self.key.is_some_and(is_gone)
    }

    /// Family of keys that have signed it.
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

/// Answer of `GET /torii/tokens`, and of a revocation: those that are concerned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenList {
    /// Tokens; those that end first come first.
    pub tokens: Vec<TokenRecord>,
}

/// Body of `POST /torii/tokens/revoke`: by id, by name, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RevokeRequest {
    /// Ids of tokens.
    pub ids: Vec<String>,
    /// All tokens of this user, zone or Dataplane.
    pub name: String,
    /// Kind of the tokens' holders; needed for ids that are not known here, e.g. of tokens that were signed elsewhere.
    pub kind: String,
    /// Mesh of Dataplanes.
    pub mesh: String,
}

/// Body of `POST /torii/tokens/keys`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RotateRequest {
    /// Kind of tokens to be signed with a new key: `user`, `zone` or `dataplane`.
    pub kind: String,
    /// Mesh of Dataplanes.
    pub mesh: String,
}

/// Answer to [`RotateRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotateResponse {
    /// The resource of the new key.
    pub key: String,
    /// The others: tokens that they have signed are good until they are deleted.
    pub older: Vec<String>,
}

/// `GET /who-am-i`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WhoAmI {
    /// Name of the user, or of whatever else asks.
    pub name: String,
    /// Groups of a user.
    #[serde(default)]
    pub groups: Vec<String>,
}
