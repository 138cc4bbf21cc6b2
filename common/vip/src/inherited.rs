//! The VIPs that a zone keeps from the Kuma zone that it replaced.
//!
//! They cannot be leases: Kuma allocates in each zone on its own, and partly from the CIDR of Torii's
//! global control plane. They do not expire, because applications must be able to go back to Kuma
//! with what they have cached.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::Config as Spec;
use torii_resource::kinds::Config;
use torii_resource::{Kind as _, Resource, ResourceKey};

/// Name of the Config resource that stores the VIPs.
const RESOURCE_NAME: &str = "torii-inherited-addresses";

/// Kuma's VIP of each hostname, or of each service by its [lease name](crate::service_lease_name).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct InheritedVips(pub BTreeMap<Arc<str>, Ipv4Addr>);

impl InheritedVips {
    /// Returns the key of the resource that stores the VIPs.
    pub fn key() -> ResourceKey {
        ResourceKey::of::<Config>("", RESOURCE_NAME)
    }

    /// Returns whether `key` equals [`Self::key`].
    pub(crate) fn is_key(key: &ResourceKey) -> bool {
        key.name == RESOURCE_NAME && key.kind.as_str() == Config::DESCRIPTOR.name
    }

    /// Decodes the VIPs. There are none if the resource is missing or invalid.
    pub(crate) fn from_resource(resource: Option<&Resource>) -> Self {
        let decode = || serde_json::from_str(&resource?.decode::<Config>().ok()?.config).ok();
        decode().unwrap_or_default()
    }

    /// Returns the Config resource that stores these VIPs.
    pub fn to_resource(&self) -> Resource {
        let spec = Spec {
            // Serializing strings and addresses cannot fail.
            config: serde_json::to_string(self).unwrap_or_default(),
        };
        Resource::new::<Config>("", RESOURCE_NAME, &spec)
    }
}
