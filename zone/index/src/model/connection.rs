//! Whether a proxy is connected to its control plane, as its zone records it in a label
//! (decision 009).

use torii_resource::CompactMap;
use torii_resource::meta::label;

/// Value of the label for [`ProxyConnection::Lost`]. Any other value means that it is closed.
const LOST: &str = "lost";

/// The meaning of `torii.io/disconnected`. As a label of a Dataplane or ZoneIngress, it describes
/// that proxy. As a label of a MeshService or a tag of an endpoint, it describes all ready proxies
/// behind it. Ordered from the most to the least preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProxyConnection {
    /// The proxy is connected, or within its grace period.
    Connected,
    /// The proxy may still serve, and gets traffic when the connected ones cannot take it.
    Lost,
    /// The proxy has stopped or its access was revoked. It gets no traffic.
    Closed,
}

impl ProxyConnection {
    /// Reads the state from labels or tags.
    pub fn of(labels: &CompactMap) -> Self {
        match labels.get(label::DISCONNECTED) {
            None => Self::Connected,
            Some(LOST) => Self::Lost,
            Some(_) => Self::Closed,
        }
    }

    /// Records the state in labels or tags.
    pub fn write_to(self, labels: &mut CompactMap) {
        match self {
            Self::Connected => labels.remove(label::DISCONNECTED),
            Self::Lost => labels.insert(label::DISCONNECTED, LOST),
            Self::Closed => labels.insert(label::DISCONNECTED, "true"),
        }
    }

    /// Returns the tags of an endpoint that is reached through a proxy in this state.
    pub(crate) fn mark(self, mut tags: CompactMap) -> CompactMap {
        if self == Self::Lost {
            self.write_to(&mut tags);
        }
        tags
    }
}
