//! Policies that govern what a proxy sends to a service, whoever the proxy is.

use torii_mesh::{ListenerPolicies, OutboundView, Protocol};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_resource::kinds::Timeout;
use torii_resource::policy::{self, ConnectionPolicy, Policy};
use torii_resource::tags::Tags;

use crate::policy::timeout::Timeouts;
use crate::upstream::name;

/// The policies of a proxy beside an application (policies §1.4, M2): all of them select it by any of its tag sets, and the
/// destination by its service alone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SidecarPolicies<'a> {
    pub(crate) client: &'a OutboundView,
    pub(crate) proxy: &'a [&'a Tags],
}

impl<'a> SidecarPolicies<'a> {
    /// The policy of a kind for connections to a service.
    pub(crate) fn by<K: ConnectionPolicy>(&self, service: &str) -> Option<&'a Policy<K>> {
        policy::for_outbound(self.client.policies(), self.proxy, service)
    }

    /// All policies of a kind for connections to a service, the one that governs them first: what one leaves out, the next
    /// says.
    pub(crate) fn layers<K: ConnectionPolicy>(&self, service: &str) -> Vec<&'a K::Spec> {
        let policies = self.client.policies::<K>();
        let layers = policy::layers_for_outbound(policies, self.proxy, service);
        layers.into_iter().map(|policy| &policy.spec).collect()
    }
}

/// Sender to a cluster, whose policies govern it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PolicySource<'a> {
    /// Listeners of a gateway.
    Listener(&'a ListenerPolicies),
    /// An outbound of a proxy beside an application.
    Outbound {
        policies: SidecarPolicies<'a>,
        /// The service that it is for; a TrafficRoute may lead it to others.
        service: &'a str,
        /// Load balancing between instances; none: in turn.
        balancer: Option<&'a LoadBalancer>,
    },
}

impl<'a> PolicySource<'a> {
    /// The policy of a kind for connections to a destination.
    pub(crate) fn by<K: ConnectionPolicy>(&self, destination: &Tags) -> Option<&'a K::Spec> {
        let policy: Option<&Policy<K>> = match self {
            Self::Listener(policies) => policy::for_destination(&policies.of(), destination),
            Self::Outbound { policies, .. } => {
                policies.by(name::service(destination).unwrap_or_default())
            }
        };
        policy.map(|policy| &policy.spec)
    }

    /// All policies of a kind for connections to a destination, the one that governs them first: what one leaves out, the
    /// next says.
    pub(crate) fn layers<K: ConnectionPolicy>(&self, destination: &Tags) -> Vec<&'a K::Spec> {
        match self {
            Self::Listener(policies) => {
                let layers = policy::layers_for_destination(&policies.of::<K>(), destination);
                layers.into_iter().map(|policy| &policy.spec).collect()
            }
            Self::Outbound { policies, .. } => {
                policies.layers::<K>(name::service(destination).unwrap_or_default())
            }
        }
    }

    /// Times that connections may take: those of an outbound are what the service that it is for says.
    pub(crate) fn times(&self, destination: &Tags, protocol: Protocol) -> Timeouts {
        match self {
            Self::Listener(_) => {
                Timeouts::at_gateway(&self.layers::<Timeout>(destination), protocol)
            }
            Self::Outbound {
                policies, service, ..
            } => Timeouts::beside_application(&policies.layers::<Timeout>(service), protocol),
        }
    }

    pub(crate) fn balancer(&self) -> Option<&'a LoadBalancer> {
        match self {
            Self::Listener(_) => None,
            Self::Outbound { balancer, .. } => *balancer,
        }
    }
}
