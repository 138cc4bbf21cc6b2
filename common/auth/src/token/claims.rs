//! Claims of tokens, with Kuma's names, and the checks against who sends them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_resource::kinds::{self, ZoneEgress, ZoneIngress};
use torii_resource::tags::SERVICE;
use torii_resource::{CompactMap, ResourceKey};

use super::error::{TokenError, TokenKind};
use crate::keys::TokenFamily;
use crate::rbac::Identity;

/// The label of the workload that a proxy belongs to.
const WORKLOAD: &str = "kuma.io/workload";

mod sealed {
    #[expect(
        unnameable_types,
        reason = "sealed: these kinds of tokens are all there are"
    )]
    pub trait Sealed {}
}

/// The kinds of claims.
pub trait Claims: sealed::Sealed + Serialize + DeserializeOwned {
    /// Kind of the tokens that have these claims.
    const KIND: TokenKind;

    /// Family of the keys that sign such a token.
    fn family(&self) -> TokenFamily;

    /// From a JSON object with names in lower case.
    ///
    /// # Errors
    /// When a claim has another type.
    fn from_claims(claims: Value) -> Result<Self, serde_json::Error> {
        serde_json::from_value(claims)
    }
}

/// A user: name and groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct UserClaims {
    /// Name of the user.
    #[serde(default, deserialize_with = "null_is_default")]
    pub name: String,
    /// Groups as in the token, without those that every authenticated user is in.
    #[serde(default, deserialize_with = "null_is_default")]
    pub groups: Vec<String>,
}

/// A zone and what it may use the token for.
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

/// A data plane proxy. Empty = not restricted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct DataplaneClaims {
    /// Name of the proxy.
    #[serde(default, deserialize_with = "null_is_default")]
    pub name: String,
    /// Mesh of the proxy.
    #[serde(default, deserialize_with = "null_is_default")]
    pub mesh: String,
    /// Values that the proxy's tags may have.
    #[serde(default, deserialize_with = "null_is_default")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// `dataplane`, `ingress`, `egress`.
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

/// A machine that may become a node of the global, once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct NodeClaims {
    /// Name of the node.
    pub node: String,
    /// Address of the node.
    pub address: IpAddr,
    /// PEM of the cluster's CA certificate: the bearer talks to nobody who cannot show one of its certificates.
    pub ca: String,
}

impl sealed::Sealed for NodeClaims {}
impl Claims for NodeClaims {
    const KIND: TokenKind = TokenKind::Node;

    /// The users' keys: such a token is an operator's word. It is no user's token, since it has no name of a user.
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
    /// The identity that a verified token gives.
    pub fn identity(self) -> Identity {
        Identity::Newcomer {
            name: self.node,
            address: self.address,
        }
    }
}

impl UserClaims {
    /// The operator: everything is allowed (control-plane-api §8.5).
    pub fn admin() -> Self {
        Self {
            name: crate::rbac::ADMIN.to_owned(),
            groups: vec![crate::rbac::ADMIN.to_owned()],
        }
    }

    /// The identity that a verified token gives.
    pub fn identity(self) -> Identity {
        Identity::user(self.name, self.groups)
    }
}

/// Purpose of a zone token (kds §3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneScope {
    /// The zone's control plane: KDS and status.
    ControlPlane,
    /// The zone's ingress.
    Ingress,
    /// The zone's egress.
    Egress,
}

impl ZoneScope {
    /// Word in tokens.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ControlPlane => "cp",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    /// The scope of this name.
    pub fn parse(name: &str) -> Option<Self> {
        let all = [Self::ControlPlane, Self::Ingress, Self::Egress];
        all.into_iter().find(|scope| scope.as_str() == name)
    }

    /// Key of the resource that a proxy of this sort and name is stored as; none for a control plane, which is no proxy.
    pub fn proxy(self, name: &str) -> Option<ResourceKey> {
        match self {
            Self::ControlPlane => None,
            Self::Ingress => Some(ResourceKey::of::<ZoneIngress>("", name)),
            Self::Egress => Some(ResourceKey::of::<ZoneEgress>("", name)),
        }
    }
}

impl ZoneClaims {
    /// The claims of a zone's control plane.
    pub fn control_plane(zone: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            scope: vec![ZoneScope::ControlPlane.as_str().to_owned()],
        }
    }

    /// Whether `zone` may use the token for `scope`. An empty zone in a token fits ingress and egress of every zone
    /// (control-plane-api §10.5), but no control plane.
    ///
    /// # Errors
    /// [`TokenError::WrongScope`] or [`TokenError::WrongZone`].
    pub fn check(&self, zone: &str, scope: ZoneScope) -> Result<(), TokenError> {
        if !self.has(scope) {
            return Err(TokenError::WrongScope {
                needed: scope.as_str(),
                scopes: self.scope.clone(),
            });
        }
        let any = self.zone.is_empty() && scope != ZoneScope::ControlPlane;
        if self.zone != zone && !any {
            return Err(TokenError::WrongZone {
                token: self.zone.clone(),
                zone: zone.to_owned(),
                needed: scope.as_str(),
            });
        }
        Ok(())
    }

    /// Whether the token is for an ingress or an egress of `zone`.
    pub(crate) fn check_any_proxy(&self, zone: &str) -> Result<(), TokenError> {
        let mut scopes = [ZoneScope::Ingress, ZoneScope::Egress].into_iter();
        match scopes.find(|scope| self.has(*scope)) {
            Some(scope) => self.check(zone, scope),
            None => Err(TokenError::NoProxyScope {
                scopes: self.scope.clone(),
            }),
        }
    }

    fn has(&self, scope: ZoneScope) -> bool {
        self.scope.iter().any(|has| has == scope.as_str())
    }
}

impl DataplaneClaims {
    /// Whether a proxy of this resource may use the token (control-plane-api §10.5): name, mesh and type fit if the
    /// token has them, and of each tag in the token the proxy has values, all of them allowed.
    ///
    /// # Errors
    /// The first of the token's claims that does not fit.
    pub fn check(
        &self,
        mesh: &str,
        name: &str,
        labels: &CompactMap,
        dataplane: &Dataplane,
    ) -> Result<(), TokenError> {
        if !self.mesh.is_empty() && self.mesh != mesh {
            return Err(TokenError::WrongMesh {
                token: self.mesh.clone(),
                mesh: mesh.to_owned(),
            });
        }
        if !self.name.is_empty() && self.name != name {
            return Err(TokenError::WrongName {
                token: self.name.clone(),
                name: name.to_owned(),
            });
        }
        if !matches!(self.proxy_type.as_str(), "" | "dataplane") {
            return Err(TokenError::WrongType {
                token: self.proxy_type.clone(),
            });
        }
        let label = labels.get(WORKLOAD).unwrap_or_default();
        if !self.workload.is_empty() && self.workload != label {
            return Err(TokenError::WrongWorkload {
                token: self.workload.clone(),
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
}

impl DataplaneClaims {
    /// Whether a proxy may bring this Dataplane itself: only with a token that says which services it may be. A name alone
    /// would let its bearer be any service. That the services fit is what [`check`](Self::check) looks at.
    ///
    /// # Errors
    /// [`TokenError::NoService`].
    pub fn check_brought(&self, dataplane: &Dataplane) -> Result<(), TokenError> {
        let services = kinds::Dataplane::tags(dataplane)
            .remove(SERVICE)
            .unwrap_or_default();
        let named = self.tags.get(SERVICE).is_some_and(|all| !all.is_empty());
        if named || services.is_empty() {
            return Ok(());
        }
        Err(TokenError::NoService {
            services: services.into_iter().map(str::to_owned).collect(),
        })
    }
}

/// Go writes `null` for an empty list.
fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests;
