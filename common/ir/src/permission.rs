//! The clients that may use a cross-mesh listener.

use serde::Serialize;

use torii_core::CompactMap;
use torii_core::tags::Tags;

use crate::{Source, is_default};

/// The proxies whose requests are accepted. All others get 403.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AllowedClients {
    /// The policy.
    pub source: Source,
    /// A proxy must match one of these. Never empty.
    pub clients: Vec<ClientMatch>,
}

impl AllowedClients {
    /// Returns whether a proxy of `mesh` is allowed. Its certificate has the tags of all `tag_sets`.
    pub fn allows(&self, mesh: &str, tag_sets: &[&Tags]) -> bool {
        let has_tag = |(key, value): (&str, &str)| {
            let mut values = tag_sets.iter().filter_map(|tags| tags.get(key));
            values.any(|actual| actual == value)
        };
        self.clients.iter().any(|client| {
            client.mesh.as_ref().is_none_or(|expected| expected == mesh)
                && client.tags.iter().all(has_tag)
        })
    }
}

/// Conditions on the identity in a proxy's certificate, all of which must hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClientMatch {
    /// The mesh of the proxy. `None` matches any.
    pub mesh: Option<String>,
    /// Tags that the proxy has, including its service. No value is a wildcard.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: CompactMap,
}
