//! Origin of a name, which its address remembers: `up.api.mesh` does not say whether there was a service `up.api`.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use torii_resource::tags::SERVICE;

use crate::hostname_table::{HostnameClaim, HostnameProvider};
use crate::validation;

/// Giver of a name, as far as that matters when the name has gone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HostnameCreator {
    /// The service whose own name it is. The least of all.
    Service,
    /// A VirtualOutbound of this name, in whichever mesh.
    VirtualOutbound(Arc<str>),
    /// A gateway, or the host of an ExternalService: such a name goes with the resource.
    Other,
}

impl HostnameCreator {
    pub(crate) fn of(claim: &HostnameClaim) -> Self {
        let is_own =
            || validation::service(&claim.name) == claim.tags.get(SERVICE).map(String::as_str);
        match &claim.provider {
            HostnameProvider::Service(_) => Self::Service,
            HostnameProvider::ExternalService(_) if is_own() => Self::Service,
            HostnameProvider::VirtualOutbound(name) => Self::VirtualOutbound(name.clone()),
            _ => Self::Other,
        }
    }
}

/// Origin of a name when it was last used: the VirtualOutbounds that gave it, where no service had it. The default is a service, and
/// is what an earlier global says of all names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostnameOrigin(Option<Box<[Arc<str>]>>);

impl HostnameOrigin {
    pub(crate) fn of(givers: impl IntoIterator<Item = HostnameCreator>) -> Self {
        let mut policies = BTreeSet::new();
        for giver in givers {
            match giver {
                HostnameCreator::Service => return Self(None),
                HostnameCreator::VirtualOutbound(name) => policies.extend([name]),
                HostnameCreator::Other => {}
            }
        }
        Self(Some(policies.into_iter().collect()))
    }

    /// The givers, but for those whose names go with them.
    pub(crate) fn givers(&self) -> impl Iterator<Item = HostnameCreator> {
        let policies = self.0.iter().flatten().cloned();
        let service = self.is_service().then_some(HostnameCreator::Service);
        policies
            .map(HostnameCreator::VirtualOutbound)
            .chain(service)
    }

    pub(crate) fn is_service(&self) -> bool {
        self.0.is_none()
    }

    /// Whether the VirtualOutbound of this name may have given it.
    pub(crate) fn may_be_of(&self, policy: &Arc<str>) -> bool {
        self.0.as_ref().is_none_or(|all| all.contains(policy))
    }
}
