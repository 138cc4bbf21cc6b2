//! The outbounds of a sidecar.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use torii_resource::policy::{AttachmentPoint, Policy, PolicyKind};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::MatchedPolicies;

use super::{AddressOutbounds, CrossMeshGateways, UpstreamView, VipOutbounds};
use crate::model::{PolicySet, assert_applies_to, service_and_mesh};

/// The dependencies of a proxy's outbounds.
#[derive(Clone, Debug)]
pub struct OutboundView {
    /// Upstreams of the services that outbounds and TrafficRoutes reference.
    pub upstreams: UpstreamView,
    /// The hostnames that applications may resolve, with their VIPs.
    pub hostnames: VipOutbounds,
    /// The addresses of Kubernetes Services, pods and ExternalServices that applications may reach.
    /// Includes those of the proxy's own pod, so that replicas can share the map.
    pub addresses: AddressOutbounds,
    /// The referenced cross-mesh gateways, by mesh. May include the proxy's own mesh.
    pub cross_mesh: BTreeMap<Arc<str>, CrossMeshGateways>,
    /// The targetRef policies that select the proxy and have `to` items or are invalid, and its
    /// MeshTLS policies, MeshTraces and MeshProxyPatches.
    pub matched: MatchedPolicies,
    /// All policies of the mesh.
    pub(crate) policies: PolicySet,
}

impl OutboundView {
    /// Returns the values of `hostnames`, with those of the three service kinds last. If two have
    /// the same hostname, it resolves to the later one.
    pub fn vips(&self) -> impl Iterator<Item = &VipOutbound> {
        [false, true].into_iter().flat_map(|is_backend| {
            let all = self.hostnames.values().map(Arc::as_ref);
            all.filter(move |vip| vip.is_backend() == is_backend)
        })
    }

    /// Returns the policies of kind `K` that may apply to the outbounds, sorted by name.
    pub fn policies<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        const { assert_applies_to::<K>(AttachmentPoint::Client) };
        self.policies.of_kind()
    }
}

/// A hostname with its VIPs and the targets of its ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VipOutbound {
    /// The primary hostname, followed by its aliases. Empty if no generator names the service.
    pub names: Vec<Arc<str>>,
    /// The current VIP, followed by previous ones that clients may have cached.
    pub addresses: Vec<Ipv4Addr>,
    /// The ports in ascending order, each with its target.
    pub ports: Vec<(u16, VipTarget)>,
}

impl VipOutbound {
    /// Returns whether the VIP is that of a MeshService, MeshExternalService or MeshMultiZoneService.
    pub(crate) fn is_backend(&self) -> bool {
        let mut services = self.target_services();
        services.any(|(service, _)| crate::catalog::is_generated_name(service))
    }

    /// Returns the target of `port`, or `None` if the hostname does not have that port.
    pub fn target(&self, port: u16) -> Option<&VipTarget> {
        self.ports
            .iter()
            .find(|(number, _)| *number == port)
            .map(|(_, target)| target)
    }

    /// Returns the service and optional mesh of each port's target, possibly with duplicates.
    pub(crate) fn target_services(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.ports
            .iter()
            .filter_map(|(_, target)| target.service_and_mesh())
    }
}

/// The target of one port of a hostname.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VipTarget {
    /// A service in the same mesh. This is by far the most common case and there may be thousands,
    /// so it avoids a tag map, which would be ten times larger.
    Service(Arc<str>),
    /// The endpoints that match these tags.
    Tags(Arc<Tags>),
}

impl VipTarget {
    /// Returns the destination tags.
    pub fn tags(&self) -> Cow<'_, Tags> {
        match self {
            Self::Service(service) => {
                Cow::Owned(Tags::from([(SERVICE.to_owned(), service.to_string())]))
            }
            Self::Tags(tags) => Cow::Borrowed(tags),
        }
    }

    /// Returns the service and, for a cross-mesh target, its mesh.
    pub(crate) fn service_and_mesh(&self) -> Option<(&str, Option<&str>)> {
        match self {
            Self::Service(service) => Some((service, None)),
            Self::Tags(tags) => service_and_mesh(tags),
        }
    }
}

impl From<&Arc<Tags>> for VipTarget {
    fn from(tags: &Arc<Tags>) -> Self {
        match tags.get(SERVICE) {
            Some(service) if tags.len() == 1 => Self::Service(Arc::from(service.as_str())),
            _ => Self::Tags(tags.clone()),
        }
    }
}
