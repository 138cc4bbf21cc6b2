//! Selects the policies that apply to a proxy's traffic to a service, for both gateways and
//! sidecars.

use torii_ir::Balancer;
use torii_mesh::{ListenerPolicies, OutboundView, Protocol};
use torii_resource::kinds::Timeout;
use torii_resource::policy::{self, ConnectionPolicy, Policy};
use torii_resource::tags::Tags;
use torii_resource::targetref::MatchedPolicies;

use crate::policy::timeout::Timeouts;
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
    /// The listeners of a gateway.
    Listener(&'a ListenerPolicies),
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
            Self::Listener(policies) => &policies.matched,
            Self::Outbound { policies, .. } => &policies.client.matched,
        }
    }

    /// Returns the policy of kind `K` that applies to connections to a destination.
    pub fn select<K: ConnectionPolicy>(&self, destination: &Tags) -> Option<&'a Policy<K>> {
        match self {
            Self::Listener(policies) => policy::for_destination(&policies.of_kind(), destination),
            Self::Outbound { policies, .. } => {
                policies.select(name::service(destination).unwrap_or_default())
            }
        }
    }

    /// Returns all matching policies of kind `K`, from most to least specific. A field that one
    /// leaves unset is taken from the next.
    pub fn layers<K: ConnectionPolicy>(&self, destination: &Tags) -> Vec<&'a Policy<K>> {
        match self {
            Self::Listener(policies) => {
                policy::layers_for_destination(&policies.of_kind::<K>(), destination)
            }
            Self::Outbound { policies, .. } => {
                policies.layers::<K>(name::service(destination).unwrap_or_default())
            }
        }
    }

    /// Returns the timeouts for a destination. For an outbound they are selected by the outbound's
    /// own service instead.
    pub fn timeouts(&self, destination: &Tags, protocol: Protocol) -> Timeouts {
        match self {
            Self::Listener(_) => {
                Timeouts::for_gateway(&self.layers::<Timeout>(destination), protocol)
            }
            Self::Outbound {
                policies, service, ..
            } => Timeouts::for_sidecar(&policies.layers::<Timeout>(service), protocol),
        }
    }

    pub(crate) fn balancer(&self) -> Option<&'a Balancer> {
        match self {
            Self::Listener(_) => None,
            Self::Outbound { balancer, .. } => *balancer,
        }
    }
}
