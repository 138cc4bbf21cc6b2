//! Matching and ranking of selectors against tag sets (gateway-xds §1.3).

use std::collections::BTreeMap;
use std::ops::Add;

use crate::compact_map::CompactMap;

/// Tags of a proxy, a listener or a destination.
pub type Tags = BTreeMap<String, String>;

/// The tag that names a service.
pub const SERVICE: &str = "kuma.io/service";
/// The tag that names a protocol.
pub const PROTOCOL: &str = "kuma.io/protocol";
/// The tag that names a zone.
pub const ZONE: &str = "kuma.io/zone";
/// The tag that names another mesh.
pub const MESH: &str = "kuma.io/mesh";
/// The tag that marks an external service.
pub const EXTERNAL_SERVICE: &str = "kuma.io/external-service-name";
/// The value that matches every value.
pub const ANY: &str = "*";

/// Returns the Kubernetes namespace of a service whose tag is `NAME_NAMESPACE_svc[_PORT]`, or
/// `NAME_NAMESPACE_gateway` for a Gateway. Kubernetes names have no underscores.
pub fn service_namespace(service: &str) -> Option<&str> {
    let (namespace, suffix) = service.split_once('_')?.1.split_once('_')?;
    let port = suffix.strip_prefix("svc_");
    (matches!(suffix, "svc" | "gateway") || port.is_some_and(|port| port.parse::<u16>().is_ok()))
        .then_some(namespace)
}

/// Specificity of a match. Ordered by number of tags, then by number of exact values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TagRank {
    /// Number of tags in the selector.
    pub tags: usize,
    /// Number of tags with a value other than `*`.
    pub exact: usize,
}

impl Add for TagRank {
    type Output = Self;

    /// Combines the ranks of a source and a destination.
    fn add(self, other: Self) -> Self {
        Self {
            tags: self.tags + other.tags,
            exact: self.exact + other.exact,
        }
    }
}

/// Tags whose values can be looked up by key.
pub trait TagSet {
    /// Returns the value of a tag.
    fn tag(&self, key: &str) -> Option<&str>;
}

impl TagSet for Tags {
    fn tag(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}

impl TagSet for CompactMap {
    fn tag(&self, key: &str) -> Option<&str> {
        self.get(key)
    }
}

/// Returns the rank with which `selector` matches `tags`, or `None` if it does not. An empty
/// selector matches everything with rank zero.
pub fn match_rank(selector: &Tags, tags: &impl TagSet) -> Option<TagRank> {
    let mut rank = TagRank::default();
    for (key, expected) in selector {
        let value = tags.tag(key)?;
        rank.tags += 1;
        if expected != ANY {
            if expected != value {
                return None;
            }
            rank.exact += 1;
        }
    }
    Some(rank)
}
