//! The reasons why a hostname does not resolve, for `torii explain`.

use std::fmt;

use torii_resource::ResourceKey;
use torii_vip::{HostnameConflict, HostnameProvider};

/// Why a proxy cannot resolve a hostname that is claimed in its mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnresolvedReason {
    /// The hostname has no VIP yet.
    NoVip(HostnameProvider),
    /// The proxy is not allowed to reach the target.
    NotReachable(HostnameProvider),
    /// The claim to the hostname was rejected.
    Conflict(HostnameConflict),
    /// The hostname is generated for this service, which has no VIP yet.
    ServiceWithoutVip(ResourceKey),
    /// The hostname is generated for this service, which the proxy is not allowed to reach.
    ServiceNotReachable(ResourceKey),
}

impl fmt::Display for UnresolvedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVip(provider) => {
                write!(
                    f,
                    "{provider} defines this hostname, but it has no VIP yet; allocation takes a few seconds unless the zone's --vip-cidr is full"
                )
            }
            Self::NotReachable(provider) => write!(
                f,
                "it belongs to {provider}, which is not in the proxy's transparentProxying.reachableServices or reachableBackends, or which the Mesh's meshServices.mode hides"
            ),
            Self::ServiceWithoutVip(service) => write!(
                f,
                "it belongs to {service}, which has no VIP yet; allocation takes a few seconds unless the zone's --vip-cidr is full"
            ),
            Self::ServiceNotReachable(service) => write!(
                f,
                "it belongs to {service}, which has no ports or is not in the proxy's transparentProxying.reachableBackends"
            ),
            Self::Conflict(conflict) => write!(
                f,
                "{} claims this hostname: {}",
                conflict.provider, conflict.reason
            ),
        }
    }
}
