//! Maps hostnames to targets and resolves conflicts between resources that claim the same hostname.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use torii_resource::Stamp;
use torii_resource::kinds;
use torii_resource::tags::{TagRank, Tags};

use crate::validation;

/// The source of a hostname. When several providers claim the same hostname and port, the earliest
/// variant wins. A mesh's own resources come before cross-mesh gateways, so that a mesh cannot take
/// over the hostnames of another mesh's services.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostnameProvider {
    /// The VirtualOutbound with this name.
    VirtualOutbound(Arc<str>),
    /// A service in the mesh.
    Service(Arc<str>),
    /// The ExternalService with this name.
    ExternalService(Arc<str>),
    /// A cross-mesh gateway.
    Gateway {
        /// Mesh of the MeshGateway.
        mesh: Arc<str>,
        /// Name of the MeshGateway.
        name: Arc<str>,
    },
    /// A service that no longer exists.
    RemovedService(Arc<str>),
}

impl HostnameProvider {
    fn precedence(&self) -> u8 {
        match self {
            Self::VirtualOutbound(_) => 0,
            Self::Service(_) => 1,
            Self::ExternalService(_) => 2,
            Self::Gateway { .. } => 3,
            Self::RemovedService(_) => 4,
        }
    }

    /// Returns whether the provider currently exists in the client's own mesh.
    fn is_mesh_local(&self) -> bool {
        !matches!(self, Self::Gateway { .. } | Self::RemovedService(_))
    }
}

impl fmt::Display for HostnameProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VirtualOutbound(name) => write!(f, "VirtualOutbound {name}"),
            Self::Service(name) => write!(f, "service {name}"),
            Self::ExternalService(name) => write!(f, "ExternalService {name}"),
            Self::Gateway { mesh, name } => write!(f, "MeshGateway {mesh}/{name}"),
            Self::RemovedService(name) => write!(f, "service {name} (removed)"),
        }
    }
}

/// Precedence among the claims of providers of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClaimOrder {
    /// The provider's name decides.
    ByName,
    /// From a VirtualOutbound: most specific first, then newest (mesh-traffic §6.4).
    Generated(Reverse<TagRank>, Reverse<Stamp>),
    /// From an ExternalService: oldest first, so that a new one does not redirect traffic.
    Declared(Stamp),
    /// Port 80 of an ExternalService's host, which it did not ask for and can lose without a
    /// conflict: oldest first, then the lowest declared port, as in Kuma.
    Implicit(Stamp, u16),
}

/// A provider's claim to a hostname and port.
#[derive(Clone, Debug)]
pub(crate) struct HostnameClaim {
    /// The hostname before normalization.
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) tags: Tags,
    pub(crate) provider: HostnameProvider,
    pub(crate) order: ClaimOrder,
    /// Another hostname for the same VIP, unless a provider claims that hostname itself.
    pub(crate) alias: Option<String>,
}

impl HostnameClaim {
    pub(crate) fn new(name: String, port: u16, tags: Tags, provider: HostnameProvider) -> Self {
        Self {
            name,
            port,
            tags,
            provider,
            order: ClaimOrder::ByName,
            alias: None,
        }
    }

    /// Returns the normalized hostname, or `None` if it is not a valid DNS name or is reserved for
    /// localhost.
    pub(crate) fn normalized_name(&self) -> Option<Arc<str>> {
        let name = validation::normalize(&self.name).filter(|name| !validation::is_localhost(name));
        name.map(Arc::from)
    }

    /// Returns whether normalization changes the case of the name. Such claims have lower
    /// precedence, so that a new service `Backend` does not receive the requests for `backend`.
    fn has_uppercase(&self) -> bool {
        self.name.bytes().any(|byte| byte.is_ascii_uppercase())
    }
}

/// The destination of one port of a hostname.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostnameTarget {
    /// Destination tags. Includes `kuma.io/mesh` for a cross-mesh gateway.
    pub tags: Arc<Tags>,
    /// The provider that defines this target.
    pub provider: HostnameProvider,
}

/// The aliases and targets of a hostname.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedHostname {
    /// Alternative hostnames. For example, service `a_b` is also reachable as `a.b`.
    pub aliases: Vec<Arc<str>>,
    /// Targets by port.
    pub ports: BTreeMap<u16, HostnameTarget>,
}

/// A hostname that a provider claimed but was not assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostnameConflict {
    /// The hostname before normalization.
    pub name: String,
    /// The port, or 0 if it could not be determined.
    pub port: u16,
    /// The provider that claimed the hostname.
    pub provider: HostnameProvider,
    /// Why the claim was rejected.
    pub reason: ConflictReason,
}

/// Why a provider was not assigned a hostname.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConflictReason {
    /// A provider with higher precedence has this hostname and port.
    Taken(HostnameProvider),
    /// The same provider already assigned this hostname and port to another destination.
    Ambiguous,
    /// The hostname is not a valid DNS name.
    InvalidDnsName,
    /// The hostname is reserved for localhost.
    Localhost,
    /// A VirtualOutbound generates no hostname for any service that it selects.
    Template {
        /// One of the selected services.
        service: Arc<str>,
        /// Why no hostname was generated for that service.
        reason: kinds::HostnameError,
    },
}

impl fmt::Display for ConflictReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Taken(provider) => write!(f, "already used by {provider}; change the hostname or port of one of them"),
            Self::Ambiguous => f.write_str(
                "this hostname and port are generated for several destinations, and only the first is used; include the tags that distinguish them in the hostname",
            ),
            Self::InvalidDnsName => f.write_str(
                "invalid DNS name: use only letters, digits and hyphens, at most 63 characters per label and 253 in total, and a non-numeric last label",
            ),
            Self::Localhost => f.write_str("localhost always resolves to the application's own host; choose another hostname"),
            Self::Template { service, reason } => {
                write!(f, "generates no hostname for any selected service, for example {service}: {reason}")
            }
        }
    }
}

/// The hostnames that applications in one mesh can resolve.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostnameTable {
    names: BTreeMap<Arc<str>, ResolvedHostname>,
    conflicts: Vec<HostnameConflict>,
}

impl HostnameTable {
    pub(crate) fn from_claims(claims: impl IntoIterator<Item = HostnameClaim>) -> Self {
        let mut claims: Vec<_> = claims.into_iter().collect();
        claims.sort_by(|left, right| {
            let key = |claim: &HostnameClaim| (claim.provider.precedence(), claim.order);
            key(left)
                .cmp(&key(right))
                .then_with(|| left.has_uppercase().cmp(&right.has_uppercase()))
                .then_with(|| left.provider.cmp(&right.provider))
                .then_with(|| left.name.cmp(&right.name))
        });
        let mut table = Self::default();
        let mut needs_alias = Vec::new();
        for claim in claims {
            let Some(name) = claim.normalized_name() else {
                let reason = if validation::is_localhost(&claim.name) {
                    ConflictReason::Localhost
                } else {
                    ConflictReason::InvalidDnsName
                };
                table.record_conflict(claim, reason);
                continue;
            };
            let ports = &mut table.names.entry(name.clone()).or_default().ports;
            let existing = match ports.entry(claim.port) {
                Entry::Vacant(vacant) => {
                    let provider = claim.provider;
                    let is_service_hostname = match &provider {
                        HostnameProvider::Service(service)
                        | HostnameProvider::RemovedService(service) => {
                            claim.name == validation::service_hostname(service)
                        }
                        _ => false,
                    };
                    let dotted =
                        (is_service_hostname && name.contains('_')).then(|| name.replace('_', "."));
                    let alias = claim.alias.as_deref().and_then(validation::normalize);
                    needs_alias.extend(dotted.or(alias).map(|alias| (name, Arc::from(alias))));
                    vacant.insert(HostnameTarget {
                        tags: Arc::new(claim.tags),
                        provider,
                    });
                    continue;
                }
                Entry::Occupied(occupied) => occupied.into_mut(),
            };
            if *existing.tags != claim.tags && !matches!(claim.order, ClaimOrder::Implicit(..)) {
                let reason = if existing.provider == claim.provider {
                    ConflictReason::Ambiguous
                } else {
                    ConflictReason::Taken(existing.provider.clone())
                };
                table.record_conflict(claim, reason);
            }
        }
        table.add_aliases(needs_alias);
        table
    }

    /// Returns the table with additional conflicts.
    pub(crate) fn with_conflicts(mut self, conflicts: Vec<HostnameConflict>) -> Self {
        self.conflicts.extend(conflicts);
        self
    }

    fn record_conflict(&mut self, claim: HostnameClaim, reason: ConflictReason) {
        self.conflicts.push(HostnameConflict {
            name: claim.name,
            port: claim.port,
            provider: claim.provider,
            reason,
        });
    }

    /// Adds an alias to each hostname. That of a service has dots in place of underscores, which
    /// Kubernetes service names contain and many clients do not accept in a hostname.
    fn add_aliases(&mut self, aliases: Vec<(Arc<str>, Arc<str>)>) {
        let mut assigned = BTreeSet::new();
        for (name, alias) in aliases {
            if assigned.contains(&alias) || !self.claim_alias(&name, &alias) {
                continue;
            }
            if let Some(hostname) = self.names.get_mut(&name) {
                hostname.aliases.push(alias.clone());
                assigned.insert(alias);
            }
        }
    }

    /// Returns whether the service with hostname `name` gets `alias`, and records a conflict for
    /// the loser. An existing service displaces gateways, which may belong to another mesh, as it
    /// does for its own hostname. It does not displace a provider in the same mesh.
    fn claim_alias(&mut self, name: &str, alias: &str) -> bool {
        let Some(current_owner) = self.names.get(alias) else {
            return true;
        };
        let mut target = self
            .names
            .get(name)
            .into_iter()
            .flat_map(|target| &target.ports);
        let target =
            target.find(|(_, target)| matches!(target.provider, HostnameProvider::Service(_)));
        let Some((&port, target)) = target else {
            return false;
        };
        let conflict =
            |port, provider: &HostnameProvider, winner: &HostnameProvider| HostnameConflict {
                name: alias.to_owned(),
                port,
                provider: provider.clone(),
                reason: ConflictReason::Taken(winner.clone()),
            };
        let mut existing = current_owner.ports.values();
        if let Some(existing) = existing.find(|existing| existing.provider.is_mesh_local()) {
            if existing.tags != target.tags {
                self.conflicts
                    .push(conflict(port, &target.provider, &existing.provider));
            }
            return false;
        }
        let displaced = current_owner
            .ports
            .iter()
            .map(|(port, existing)| conflict(*port, &existing.provider, &target.provider));
        self.conflicts.extend(displaced);
        self.names.remove(alias);
        true
    }

    /// Returns the hostnames in sorted order.
    pub fn names(&self) -> &BTreeMap<Arc<str>, ResolvedHostname> {
        &self.names
    }

    /// Returns the claims that were rejected.
    pub fn conflicts(&self) -> &[HostnameConflict] {
        &self.conflicts
    }
}
