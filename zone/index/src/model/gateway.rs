//! Decoded MeshGateways.

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::kinds;
use torii_resource::namespace::NamespaceList;
use torii_resource::tags::Tags;
use torii_resource::{Resource, ResourceKey, Stamp};

/// A decoded MeshGateway. It is shared by all proxies that it selects, so their tags are never
/// merged into it (gateway-xds §1.4).
#[derive(Clone, Debug, PartialEq)]
pub struct Gateway {
    /// Key of the MeshGateway.
    pub key: ResourceKey,
    /// The name by which policies refer to it.
    pub display_name: String,
    /// Creation revision and time.
    pub created: Stamp,
    /// The hostname and alias of cross-mesh listeners that have no hostname.
    pub(crate) generated_names: [String; 2],
    /// Selectors that match the tags of gateway proxies.
    pub selectors: Vec<Tags>,
    /// The namespaces that may run it. `None` allows all.
    pub namespaces: Option<NamespaceList>,
    /// Tags common to all listeners.
    pub tags: Tags,
    /// Listeners in document order.
    pub listeners: Vec<Arc<Listener>>,
    /// The last version with valid inline certificates. Set only while this version has an invalid
    /// one.
    pub(crate) last_known_good: Option<Arc<Self>>,
}

impl Gateway {
    /// Decodes a MeshGateway.
    ///
    /// # Errors
    /// Fails if the spec is not a valid MeshGateway.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::MeshGateway>()?;
        let listeners = spec.conf.unwrap_or_default().listeners;
        Ok(Self {
            key: resource.key.clone(),
            display_name: resource.display_name().to_owned(),
            created: resource.created,
            generated_names: torii_vip::generated_gateway_names(resource),
            selectors: spec
                .selectors
                .into_iter()
                .map(|selector| selector.r#match)
                .collect(),
            namespaces: NamespaceList::from_labels(&resource.labels),
            tags: spec.tags,
            listeners: listeners.into_iter().map(Arc::new).collect(),
            last_known_good: None,
        })
    }

    /// Attaches the last version with valid inline certificates.
    pub(crate) fn set_last_known_good(&mut self, previous: &Resource) {
        self.last_known_good = Self::decode(previous).ok().map(Arc::new);
    }

    /// Returns the listener with the same port and hostname in the last known good version. Returns
    /// `None` if there is no such listener or this version is valid.
    pub fn last_known_good_listener(&self, listener: &Listener) -> Option<&Listener> {
        let identity = |candidate: &Listener| (candidate.port, candidate.hostname.clone());
        let mut previous = self
            .last_known_good
            .iter()
            .flat_map(|previous| &previous.listeners);
        let matching = previous.find(|candidate| identity(candidate) == identity(listener));
        matching.map(|candidate| &**candidate)
    }
}
