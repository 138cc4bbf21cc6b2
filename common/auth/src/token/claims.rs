//! Token claims, named as in Kuma, and the checks that match them against the caller.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::CompactMap;
use torii_resource::gateway_api::MASQUERADE_TAG;
use torii_resource::kinds;
use torii_resource::tags::{PROTOCOL, SERVICE, ZONE};

use super::error::{TokenError, TokenKind};
use super::role::DataplaneRole;
use super::zone_scope::ZoneScope;
use crate::keys::TokenFamily;
use crate::rbac::Identity;

/// The label that names a proxy's workload.
const WORKLOAD_LABEL: &str = "kuma.io/workload";

mod sealed {
    #[expect(
        unnameable_types,
        reason = "sealed trait: other crates must not add token kinds"
    )]
    pub trait Sealed {}
}

/// The claims of one kind of token.
pub trait Claims: sealed::Sealed + Serialize + DeserializeOwned {
    /// The kind of token that has these claims.
    const KIND: TokenKind;

    /// Returns the key family that signs this token.
    fn family(&self) -> TokenFamily;

    /// Deserializes the claims from a JSON object with lowercase names.
    ///
    /// # Errors
    /// Fails if a claim has the wrong type.
    fn from_claims(claims: Value) -> Result<Self, serde_json::Error> {
        serde_json::from_value(claims)
    }
}

/// The claims of a user token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct UserClaims {
    /// Name of the user.
    #[serde(default, deserialize_with = "null_is_default")]
    pub name: String,
    /// The groups listed in the token. The implicit group of all authenticated users is not added.
    #[serde(default, deserialize_with = "null_is_default")]
    pub groups: Vec<String>,
}

/// The claims of a zone token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct ZoneClaims {
    /// Name of the zone.
    #[serde(default, deserialize_with = "null_is_default")]
    pub zone: String,
    /// See [`ZoneScope`].
    #[serde(default, deserialize_with = "null_is_default")]
    pub scope: Vec<String>,
}

/// The claims of a dataplane token. An empty claim imposes no restriction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct DataplaneClaims {
    /// Name of the proxy.
    #[serde(default, deserialize_with = "null_is_default")]
    pub name: String,
    /// Mesh of the proxy.
    #[serde(default, deserialize_with = "null_is_default")]
    pub mesh: String,
    /// Allowed values for each of the proxy's tags.
    #[serde(default, deserialize_with = "null_is_default")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// The name of a [`DataplaneRole`]. Kuma's values are `dataplane` and the empty string, which
    /// name no role, and `ingress` and `egress`, which match no Dataplane.
    #[serde(
        default,
        rename(serialize = "Type", deserialize = "type"),
        deserialize_with = "null_is_default"
    )]
    pub proxy_type: String,
    /// Value of the proxy's workload label.
    #[serde(default, deserialize_with = "null_is_default")]
    pub workload: String,
}

/// The claims of a single-use join token, which lets a host become a global control plane node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct NodeClaims {
    /// Name of the node.
    pub node: String,
    /// Address of the node.
    pub address: IpAddr,
    /// The cluster CA certificate in PEM. The joining node connects only to servers with a
    /// certificate from this CA.
    pub ca: String,
}

/// The claims of an invitation, which hosts exchange for their own tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct JoinClaims {
    /// What its hosts may be.
    pub join: HostGrant,
}

/// What an invitation allows its hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostGrant {
    /// To run a zone and its gateways.
    Gateway,
    /// Also to hold the global store, with all its keys.
    Store,
}

impl sealed::Sealed for JoinClaims {}
impl Claims for JoinClaims {
    const KIND: TokenKind = TokenKind::Join;

    /// The same keys as for [`NodeClaims`], for the same reason.
    fn family(&self) -> TokenFamily {
        TokenFamily::User
    }
}

impl sealed::Sealed for NodeClaims {}
impl Claims for NodeClaims {
    const KIND: TokenKind = TokenKind::Node;

    /// Join tokens are signed with the user token keys, because an operator issues them. They
    /// cannot be used as user tokens because they have no user name.
    fn family(&self) -> TokenFamily {
        TokenFamily::User
    }
}

impl sealed::Sealed for UserClaims {}
impl Claims for UserClaims {
    const KIND: TokenKind = TokenKind::User;

    fn family(&self) -> TokenFamily {
        TokenFamily::User
    }
}

impl sealed::Sealed for ZoneClaims {}
impl Claims for ZoneClaims {
    const KIND: TokenKind = TokenKind::Zone;

    fn family(&self) -> TokenFamily {
        TokenFamily::Zone
    }
}

impl sealed::Sealed for DataplaneClaims {}
impl Claims for DataplaneClaims {
    const KIND: TokenKind = TokenKind::Dataplane;

    fn family(&self) -> TokenFamily {
        TokenFamily::Dataplane {
            mesh: self.mesh.clone(),
        }
    }
}

impl NodeClaims {
    /// Converts verified claims to an identity.
    pub fn identity(self) -> Identity {
        Identity::JoiningNode {
            name: self.node,
            address: self.address,
        }
    }
}

impl UserClaims {
    /// Returns the claims of the admin user, which has all user permissions
    /// (control-plane-api §8.5).
    pub fn admin() -> Self {
        Self {
            name: crate::rbac::ADMIN.to_owned(),
            groups: vec![crate::rbac::ADMIN.to_owned()],
        }
    }

    /// Converts verified claims to an identity.
    pub fn identity(self) -> Identity {
        Identity::user(self.name, self.groups)
    }
}

impl ZoneClaims {
    /// Returns the claims for the control plane of `zone`.
    pub fn control_plane(zone: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            scope: vec![ZoneScope::ControlPlane.as_str().to_owned()],
        }
    }

    /// Checks that `zone` can use the token for `scope`. An empty zone claim matches the ingress
    /// and egress of any zone (control-plane-api §10.5), but never a control plane.
    ///
    /// # Errors
    /// Returns [`TokenError::WrongScope`] or [`TokenError::WrongZone`].
    pub fn check(&self, zone: &str, scope: ZoneScope) -> Result<(), TokenError> {
        if !self.has_scope(scope) {
            return Err(TokenError::WrongScope {
                required: scope.as_str(),
                scopes: self.scope.clone(),
            });
        }
        let matches_any_zone = self.zone.is_empty() && scope != ZoneScope::ControlPlane;
        if self.zone != zone && !matches_any_zone {
            return Err(TokenError::WrongZone {
                claimed: self.zone.clone(),
                zone: zone.to_owned(),
                required: scope.as_str(),
            });
        }
        Ok(())
    }

    /// Checks that the token is for an ingress or egress of `zone`.
    pub(crate) fn check_any_proxy(&self, zone: &str) -> Result<(), TokenError> {
        let mut scopes = [ZoneScope::Ingress, ZoneScope::Egress].into_iter();
        match scopes.find(|scope| self.has_scope(*scope)) {
            Some(scope) => self.check(zone, scope),
            None => Err(TokenError::NoProxyScope {
                scopes: self.scope.clone(),
            }),
        }
    }

    fn has_scope(&self, scope: ZoneScope) -> bool {
        self.scope.iter().any(|granted| granted == scope.as_str())
    }
}

impl DataplaneClaims {
    /// Checks that the proxy with this Dataplane can use the token (control-plane-api §10.5).
    ///
    /// The name, mesh, type and workload claims must match if they are set. For each tag in the
    /// token, the proxy must have that tag and only allowed values.
    ///
    /// # Errors
    /// Returns an error for the first claim that does not match.
    pub fn check(
        &self,
        mesh: &str,
        name: &str,
        labels: &CompactMap,
        dataplane: &Dataplane,
    ) -> Result<(), TokenError> {
        if !self.mesh.is_empty() && self.mesh != mesh {
            return Err(TokenError::WrongMesh {
                claimed: self.mesh.clone(),
                mesh: mesh.to_owned(),
            });
        }
        if !self.name.is_empty() && self.name != name {
            return Err(TokenError::WrongName {
                claimed: self.name.clone(),
                name: name.to_owned(),
            });
        }
        let role = DataplaneRole::of(dataplane);
        if !self.is_untyped() && self.proxy_type != role.as_str() {
            return Err(TokenError::WrongType {
                claimed: self.proxy_type.clone(),
                role,
            });
        }
        let label = labels.get(WORKLOAD_LABEL).unwrap_or_default();
        if !self.workload.is_empty() && self.workload != label {
            return Err(TokenError::WrongWorkload {
                claimed: self.workload.clone(),
                label: label.to_owned(),
            });
        }
        let tags = kinds::Dataplane::tags(dataplane);
        for (tag, allowed) in &self.tags {
            let found = tags.get(tag.as_str());
            if found.is_none_or(|found| !found.iter().all(|value| allowed.contains(*value))) {
                return Err(TokenError::WrongTags {
                    tag: tag.clone(),
                    allowed: allowed.iter().cloned().collect(),
                    found: found
                        .into_iter()
                        .flatten()
                        .map(|value| (*value).to_owned())
                        .collect(),
                });
            }
        }
        Ok(())
    }

    /// Returns whether the token names no proxy type, like those that Kuma issues.
    pub fn is_untyped(&self) -> bool {
        matches!(self.proxy_type.as_str(), "" | "dataplane")
    }

    /// Checks that the Dataplane is no more than the token was issued for, which Kuma does not.
    ///
    /// A token that names services lists every tag that its proxies may have, because any other tag
    /// could match a selector that grants a key or a permission. Exempt are the zone, which the
    /// control plane sets, and the protocol of an application. Any other token must name its proxy
    /// or workload.
    ///
    /// # Errors
    /// Returns [`TokenError::UnlistedTag`] or [`TokenError::NoSubject`].
    pub fn check_least_privilege(&self, dataplane: &Dataplane) -> Result<(), TokenError> {
        if !self.tags.contains_key(SERVICE) {
            return if self.name.is_empty() && self.workload.is_empty() {
                Err(TokenError::NoSubject)
            } else {
                Ok(())
            };
        }
        let has_application = DataplaneRole::of(dataplane) != DataplaneRole::BuiltinGateway;
        let is_allowed = |tag: &str| {
            self.tags.contains_key(tag)
                || tag == ZONE
                || tag == MASQUERADE_TAG
                || tag == PROTOCOL && has_application
        };
        let mut tags = kinds::Dataplane::tags(dataplane).into_keys();
        match tags.find(|tag| !is_allowed(tag)) {
            Some(tag) => Err(TokenError::UnlistedTag {
                tag: tag.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Checks that a proxy can self-register this Dataplane. The token must restrict
    /// `kuma.io/service`, because a token with only a name would let its holder impersonate any
    /// service. [`check`](Self::check) verifies that the services match.
    ///
    /// # Errors
    /// Returns [`TokenError::NoService`] if the token has no service restriction.
    pub fn check_self_registration(&self, dataplane: &Dataplane) -> Result<(), TokenError> {
        let services = kinds::Dataplane::tags(dataplane)
            .remove(SERVICE)
            .unwrap_or_default();
        let restricts_service = self.tags.get(SERVICE).is_some_and(|all| !all.is_empty());
        if restricts_service || services.is_empty() {
            return Ok(());
        }
        Err(TokenError::NoService {
            services: services.into_iter().map(str::to_owned).collect(),
        })
    }
}

/// Deserializes `null` as the default value, because Go encodes an empty list as `null`.
fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests;
