//! Selects the policies that apply to a proxy's traffic to a service, for both gateways and
//! sidecars.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use torii_index::{ListenerPolicies, OutboundView};
use torii_ir::{Balancer, format};
use torii_resource::policy::{self, ConnectionPolicy, Policy};
use torii_resource::tags::Tags;
use torii_resource::targetref::MatchedPolicies;

use crate::upstream::name;

/// The outbound policies of a sidecar (policies §1.4, M2). A policy matches the sidecar by any of
/// its tag sets, and the destination by its service name only.
#[derive(Clone, Copy, Debug)]
pub struct SidecarPolicies<'a> {
    /// The policies and upstreams of the sidecar's outbounds.
    pub client: &'a OutboundView,
    /// The tag sets of the sidecar.
    pub proxy: &'a [&'a Tags],
}

impl<'a> SidecarPolicies<'a> {
    /// Returns the policy of kind `K` that applies to connections to a service.
    pub fn select<K: ConnectionPolicy>(&self, service: &str) -> Option<&'a Policy<K>> {
        policy::for_outbound(self.client.policies(), self.proxy, service)
    }

    /// Returns all matching policies of kind `K`, from most to least specific. A field that one
    /// leaves unset is taken from the next.
    pub fn layers<K: ConnectionPolicy>(&self, service: &str) -> Vec<&'a Policy<K>> {
        let policies = self.client.policies::<K>();
        policy::layers_for_outbound(policies, self.proxy, service)
    }
}

/// The source of a cluster's traffic, which determines its policies.
#[derive(Clone, Copy, Debug)]
pub enum PolicySource<'a> {
    /// The listeners of a gateway, and the tags of its Dataplanes.
    Listener(&'a ListenerPolicies, &'a Tags),
    /// A zone egress, with the policies of one mesh.
    Egress(&'a OutboundView),
    /// An outbound of a sidecar.
    Outbound {
        /// The sidecar's policies.
        policies: SidecarPolicies<'a>,
        /// The outbound's service. A TrafficRoute may redirect its traffic to other services.
        service: &'a str,
        /// The load balancing policy. `None` means round robin.
        balancer: Option<&'a Balancer>,
    },
}

impl<'a> PolicySource<'a> {
    /// Returns the targetRef policies that select the source.
    pub fn matched(&self) -> &'a MatchedPolicies {
        match self {
            Self::Listener(policies, _) => &policies.matched,
            Self::Egress(client) => &client.matched,
            Self::Outbound { policies, .. } => &policies.client.matched,
        }
    }

    /// Returns the tag sets of the proxy. A zone egress has none.
    pub(crate) fn proxy_tags(&self) -> Vec<&'a Tags> {
        match self {
            Self::Listener(_, tags) => vec![tags],
            Self::Egress(_) => Vec::new(),
            Self::Outbound { policies, .. } => policies.proxy.to_vec(),
        }
    }

    /// Returns the policy of kind `K` that applies to connections to a destination.
    pub fn select<K: ConnectionPolicy>(&self, destination: &Tags) -> Option<&'a Policy<K>> {
        let service = name::service(destination).unwrap_or_default();
        match self {
            Self::Listener(policies, _) => {
                policy::for_destination(&policies.of_kind(), destination)
            }
            Self::Egress(client) => SidecarPolicies { client, proxy: &[] }.select(service),
            Self::Outbound { policies, .. } => policies.select(service),
        }
    }

    /// Returns all matching policies of kind `K`, from most to least specific. A field that one
    /// leaves unset is taken from the next.
    pub fn layers<K: ConnectionPolicy>(&self, destination: &Tags) -> Vec<&'a Policy<K>> {
        let service = name::service(destination).unwrap_or_default();
        match self {
            Self::Listener(policies, _) => {
                policy::layers_for_destination(&policies.of_kind::<K>(), destination)
            }
            Self::Egress(client) => SidecarPolicies { client, proxy: &[] }.layers(service),
            Self::Outbound { policies, .. } => policies.layers(service),
        }
    }

    pub(crate) fn balancer(&self) -> Option<&'a Balancer> {
        match self {
            Self::Listener(..) | Self::Egress(_) => None,
            Self::Outbound { balancer, .. } => *balancer,
        }
    }
}

/// Serializes all values of each tag in the format that other proxies parse: `&key=value,value&`
/// for each key, sorted by key.
pub fn tags_header(tag_sets: &[&Tags]) -> String {
    let mut values_by_key: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, value) in tag_sets.iter().copied().flatten() {
        values_by_key.entry(key).or_default().insert(value);
    }
    let mut text = String::new();
    for (key, values) in values_by_key {
        let values: Vec<_> = values.into_iter().collect();
        // Writing to a string cannot fail.
        let _ = write!(text, "&{key}={}&", values.join(","));
    }
    format::escape_literal(&text)
}
