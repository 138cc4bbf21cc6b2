//! The clients that may use an inbound of a sidecar or an external service of a zone egress.

use serde::Serialize;

use torii_core::tags::{SERVICE, Tags};

use crate::{Source, is_default};

/// Rules that allow or deny clients. A client that matches none is denied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AccessRules {
    /// Strongest first. A rule applies to the clients that it matches, except those that a stronger
    /// and [compatible](ClientCondition::is_compatible_with) rule matches.
    pub rules: Vec<AccessRule>,
}

/// A decision for some clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AccessRule {
    /// The item of the policy.
    pub source: Source,
    /// The decision.
    pub action: PermissionAction,
    /// The clients.
    pub client: ClientCondition,
}

/// What happens to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum PermissionAction {
    /// The client may connect.
    Allow,
    /// HTTP requests get 403, and other connections are closed.
    Deny,
    /// The client may connect, and Envoy counts it in `rbac.shadow_denied`.
    AllowWithShadowDeny,
}

/// Conditions on a client, all of which must hold. The default matches every client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientCondition {
    /// Tags that the client has, including its service. No value is a wildcard.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: Tags,
    /// A SPIFFE ID in the client's certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub spiffe_id: Option<SpiffeIdPattern>,
    /// The server name that the client requested.
    #[serde(skip_serializing_if = "is_default")]
    pub sni: Option<String>,
}

/// A condition on a SPIFFE ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SpiffeIdPattern {
    /// The ID equals this.
    Exact(String),
    /// The ID starts with this, even in the middle of a path segment.
    Prefix(String),
}

impl SpiffeIdPattern {
    /// Returns whether `id` matches.
    pub fn matches(&self, id: &str) -> bool {
        match self {
            Self::Exact(expected) => id == expected,
            Self::Prefix(prefix) => id.starts_with(prefix),
        }
    }
}

impl ClientCondition {
    /// Returns `false` if the conditions require different values for one tag.
    ///
    /// A proxy with several inbounds can still match both. As in Kuma, neither rule then overrides
    /// the other, so the proxy is allowed if one of its services is.
    pub fn is_compatible_with(&self, other: &Self) -> bool {
        self.tags
            .iter()
            .all(|(key, value)| other.tags.get(key).is_none_or(|other| other == value))
    }

    /// Returns whether the certificate of a proxy of `mesh` with these tag sets matches. Ignores
    /// the server name.
    fn matches(&self, mesh: &str, tag_sets: &[&Tags]) -> bool {
        let has_tag = |(key, value)| tag_sets.iter().any(|tags| tags.get(key) == Some(value));
        let mut services = tag_sets.iter().filter_map(|tags| tags.get(SERVICE));
        self.tags.iter().all(has_tag)
            && self.spiffe_id.as_ref().is_none_or(|pattern| {
                services.any(|service| pattern.matches(&format!("spiffe://{mesh}/{service}")))
            })
    }
}

impl AccessRules {
    /// Denies all clients because of `source`.
    pub fn deny_all(source: Source) -> Self {
        let rule = AccessRule {
            source,
            action: PermissionAction::Deny,
            client: ClientCondition::default(),
        };
        Self { rules: vec![rule] }
    }

    /// Returns the rules that may override the one at `index`.
    pub fn overriding(&self, index: usize) -> impl Iterator<Item = &AccessRule> {
        let current = self.rules.get(index);
        let stronger = self.rules.iter().take(index);
        stronger.filter(move |rule| {
            current.is_some_and(|current| current.client.is_compatible_with(&rule.client))
        })
    }

    /// Returns the rule that decides for a proxy of `mesh` with these tag sets, or `None` if no
    /// rule matches it. Assumes that the proxy requests a server name that is not denied.
    pub fn decide(&self, mesh: &str, tag_sets: &[&Tags]) -> Option<&AccessRule> {
        let matches = |rule: &AccessRule| rule.client.matches(mesh, tag_sets);
        let denies = |rule: &&AccessRule| {
            rule.action == PermissionAction::Deny && rule.client.sni.is_none() && matches(rule)
        };
        let allowing = self.rules.iter().enumerate().find(|(index, rule)| {
            rule.action != PermissionAction::Deny
                && matches(rule)
                && self.overriding(*index).find(denies).is_none()
        });
        allowing
            .map(|(_, rule)| rule)
            .or_else(|| self.rules.iter().find(denies))
    }
}
