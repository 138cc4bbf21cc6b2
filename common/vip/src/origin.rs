//! Records in a lease what defined its hostname. The hostname alone is ambiguous: `up.api.mesh`
//! does not show whether a service `up.api` existed.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use torii_resource::tags::SERVICE;

use crate::hostname_table::{HostnameClaim, HostnameProvider};
use crate::validation;

/// What defines a hostname, in as much detail as is needed once the hostname is unused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HostnameCreator {
    /// The service that the hostname is named after. Sorts first.
    Service,
    /// A VirtualOutbound with this name, in any mesh.
    VirtualOutbound(Arc<str>),
    /// A gateway, the host of an ExternalService, or a service with generated hostnames. Such a
    /// hostname disappears with its resource.
    Other,
}

impl HostnameCreator {
    pub(crate) fn from_claim(claim: &HostnameClaim) -> Self {
        let is_service_hostname =
            || validation::service_name(&claim.name) == claim.tags.get(SERVICE).map(String::as_str);
        match &claim.provider {
            HostnameProvider::Service(_) => Self::Service,
            HostnameProvider::ExternalService(_) if is_service_hostname() => Self::Service,
            HostnameProvider::VirtualOutbound(name) => Self::VirtualOutbound(name.clone()),
            _ => Self::Other,
        }
    }
}

/// What defined a hostname when it was last in use: a service, or otherwise a list of
/// VirtualOutbounds. The default is a service, which also applies to all leases written by older
/// global control planes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostnameOrigin(Option<Box<[Arc<str>]>>);

impl HostnameOrigin {
    pub(crate) fn from_creators(creators: impl IntoIterator<Item = HostnameCreator>) -> Self {
        let mut policies = BTreeSet::new();
        for creator in creators {
            match creator {
                HostnameCreator::Service => return Self(None),
                HostnameCreator::VirtualOutbound(name) => policies.extend([name]),
                HostnameCreator::Other => {}
            }
        }
        Self(Some(policies.into_iter().collect()))
    }

    /// Returns the creators, except those whose hostnames disappear with their resource.
    pub(crate) fn creators(&self) -> impl Iterator<Item = HostnameCreator> {
        let policies = self.0.iter().flatten().cloned();
        let service = self.is_service().then_some(HostnameCreator::Service);
        policies
            .map(HostnameCreator::VirtualOutbound)
            .chain(service)
    }

    pub(crate) fn is_service(&self) -> bool {
        self.0.is_none()
    }

    /// Returns whether the VirtualOutbound named `policy` may have defined the hostname.
    pub(crate) fn may_come_from(&self, policy: &Arc<str>) -> bool {
        self.0.as_ref().is_none_or(|all| all.contains(policy))
    }
}
