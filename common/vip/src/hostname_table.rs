//! Directory of names: what each one leads to, and who keeps one that several give.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use torii_resource::Stamp;
use torii_resource::kinds;
use torii_resource::tags::{TagRank, Tags};

use crate::validation;

/// Giver of a name. Of several for one port the least keeps it: what the own mesh says comes before gateways of others, so no
/// mesh can take the names of another's services.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostnameProvider {
    /// A VirtualOutbound of this name.
    VirtualOutbound(Arc<str>),
    /// A service of the mesh.
    Service(Arc<str>),
    /// An ExternalService of this name.
    ExternalService(Arc<str>),
    /// A gateway that is open to all meshes.
    Gateway {
        /// Mesh of the MeshGateway.
        mesh: Arc<str>,
        /// Name of the MeshGateway.
        name: Arc<str>,
    },
    /// A service that nobody has any more.
    Departed(Arc<str>),
}

impl HostnameProvider {
    fn class(&self) -> u8 {
        match self {
            Self::VirtualOutbound(_) => 0,
            Self::Service(_) => 1,
            Self::ExternalService(_) => 2,
            Self::Gateway { .. } => 3,
            Self::Departed(_) => 4,
        }
    }

    /// Whether it is something that the mesh of those who ask has now.
    fn is_of_the_mesh(&self) -> bool {
        !matches!(self, Self::Gateway { .. } | Self::Departed(_))
    }
}

impl fmt::Display for HostnameProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VirtualOutbound(name) => write!(f, "VirtualOutbound {name}"),
            Self::Service(name) => write!(f, "service {name}"),
            Self::ExternalService(name) => write!(f, "ExternalService {name}"),
            Self::Gateway { mesh, name } => write!(f, "MeshGateway {mesh}/{name}"),
            Self::Departed(name) => write!(f, "service {name}, which nobody has any more"),
        }
    }
}

/// The order among VirtualOutbounds: the most specific, then the newest (mesh-traffic §6.4).
pub(crate) type ClaimOrder = (Reverse<TagRank>, Reverse<Stamp>);

/// A wish for a name.
#[derive(Clone, Debug)]
pub(crate) struct HostnameClaim {
    /// Name as it was written.
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) tags: Tags,
    pub(crate) provider: HostnameProvider,
    pub(crate) order: ClaimOrder,
}

impl HostnameClaim {
    /// The name as DNS has it; none when it cannot, or the mesh must not have it.
    pub(crate) fn canonical(&self) -> Option<Arc<str>> {
        let name = validation::name(&self.name).filter(|name| !validation::is_local(name));
        name.map(Arc::from)
    }

    /// Whether DNS spells it otherwise. Such a one comes later: a new `Backend` must not get the requests for `backend`.
    fn is_respelt(&self) -> bool {
        self.name.bytes().any(|byte| byte.is_ascii_uppercase())
    }
}

/// Destination of a port of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostnameTarget {
    /// Tags of the destination, `kuma.io/mesh` among them when it is a gateway that is open to all meshes.
    pub tags: Arc<Tags>,
    /// Provider that gives the name this target.
    pub provider: HostnameProvider,
}

/// A name and all that it leads to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedHostname {
    /// Other names for the same: a service `a_b` is `a.b` too.
    pub aliases: Vec<Arc<str>>,
    /// By port.
    pub ports: BTreeMap<u16, HostnameTarget>,
}

/// A name that somebody wants and does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostnameConflict {
    /// The name as it was written.
    pub name: String,
    /// The port; 0: none was found.
    pub port: u16,
    /// Provider that wants the name.
    pub provider: HostnameProvider,
    /// Why he does not have it.
    pub reason: ConflictReason,
}

/// Why somebody does not have a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConflictReason {
    /// Somebody before him has the name with this port.
    Taken(HostnameProvider),
    /// He has given the name with this port to something else already.
    Shared,
    /// DNS cannot carry it.
    NoName,
    /// The name is that of the own machine.
    Local,
    /// A VirtualOutbound gives nothing that it selects a name.
    Template {
        /// A service that it selects.
        service: Arc<str>,
        /// Why that one has none.
        reason: kinds::HostnameError,
    },
}

impl fmt::Display for ConflictReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Taken(by) => write!(f, "{by} has it: choose another name or port for one of them"),
            Self::Shared => f.write_str(
                "it gives this name and port to several destinations, and only the first one has them: let the name say in what they differ",
            ),
            Self::NoName => f.write_str(
                "DNS cannot carry it: use letters, digits and hyphens, at most 63 between two dots and 253 in all, and no number at the end",
            ),
            Self::Local => f.write_str("localhost is always the application's own machine: choose another name"),
            Self::Template { service, reason } => {
                write!(f, "it gives no name to anything, as to {service}: {reason}")
            }
        }
    }
}

/// The names that applications of one mesh may ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostnameTable {
    names: BTreeMap<Arc<str>, ResolvedHostname>,
    losses: Vec<HostnameConflict>,
}

impl HostnameTable {
    pub(crate) fn of(claims: impl IntoIterator<Item = HostnameClaim>) -> Self {
        let mut claims: Vec<_> = claims.into_iter().collect();
        claims.sort_by(|one, other| {
            let key = |claim: &HostnameClaim| (claim.provider.class(), claim.order);
            key(one)
                .cmp(&key(other))
                .then_with(|| one.is_respelt().cmp(&other.is_respelt()))
                .then_with(|| one.provider.cmp(&other.provider))
                .then_with(|| one.name.cmp(&other.name))
        });
        let mut directory = Self::default();
        let mut dotted = Vec::new();
        for claim in claims {
            let Some(name) = claim.canonical() else {
                let reason = match validation::is_local(&claim.name) {
                    true => ConflictReason::Local,
                    false => ConflictReason::NoName,
                };
                directory.lose(claim, reason);
                continue;
            };
            let ports = &mut directory.names.entry(name.clone()).or_default().ports;
            let lead = match ports.entry(claim.port) {
                Entry::Vacant(free) => {
                    let provider = claim.provider;
                    let of_service = match &provider {
                        HostnameProvider::Service(service)
                        | HostnameProvider::Departed(service) => {
                            claim.name == validation::of_service(service)
                        }
                        _ => false,
                    };
                    if of_service && name.contains('_') {
                        dotted.push(name);
                    }
                    free.insert(HostnameTarget {
                        tags: Arc::new(claim.tags),
                        provider,
                    });
                    continue;
                }
                Entry::Occupied(taken) => taken.into_mut(),
            };
            if *lead.tags != claim.tags {
                let reason = match lead.provider == claim.provider {
                    true => ConflictReason::Shared,
                    false => ConflictReason::Taken(lead.provider.clone()),
                };
                directory.lose(claim, reason);
            }
        }
        directory.add_aliases(dotted);
        directory
    }

    /// The same, with more that somebody does not have.
    pub(crate) fn with_losses(mut self, losses: Vec<HostnameConflict>) -> Self {
        self.losses.extend(losses);
        self
    }

    fn lose(&mut self, claim: HostnameClaim, reason: ConflictReason) {
        self.losses.push(HostnameConflict {
            name: claim.name,
            port: claim.port,
            provider: claim.provider,
            reason,
        });
    }

    /// Names of services on Kubernetes have underscores, which many programs do not take for part of a host.
    fn add_aliases(&mut self, names: Vec<Arc<str>>) {
        let mut taken = BTreeSet::new();
        for name in names {
            let alias: Arc<str> = Arc::from(name.replace('_', "."));
            if taken.contains(&alias) || !self.make_room(&name, &alias) {
                continue;
            }
            if let Some(known) = self.names.get_mut(&name) {
                known.aliases.push(alias.clone());
                taken.insert(alias);
            }
        }
    }

    /// Whether the service that has `name` gets its alias. Gateways, which may be another mesh's, give way to a service that is there, as they do
    /// for its name. What the own mesh has given the alias keeps it. The loser is noted.
    fn make_room(&mut self, name: &str, alias: &str) -> bool {
        let Some(holder) = self.names.get(alias) else {
            return true;
        };
        let mut own = self.names.get(name).into_iter().flat_map(|own| &own.ports);
        let own = own.find(|(_, own)| matches!(own.provider, HostnameProvider::Service(_)));
        let Some((&port, own)) = own else {
            return false;
        };
        let loss = |port, provider: &HostnameProvider, to: &HostnameProvider| HostnameConflict {
            name: alias.to_owned(),
            port,
            provider: provider.clone(),
            reason: ConflictReason::Taken(to.clone()),
        };
        let mut held = holder.ports.values();
        if let Some(held) = held.find(|held| held.provider.is_of_the_mesh()) {
            if held.tags != own.tags {
                self.losses.push(loss(port, &own.provider, &held.provider));
            }
            return false;
        }
        let ousted = holder.ports.iter();
        let ousted = ousted.map(|(port, held)| loss(*port, &held.provider, &own.provider));
        self.losses.extend(ousted);
        self.names.remove(alias);
        true
    }

    /// The names, in order.
    pub fn names(&self) -> &BTreeMap<Arc<str>, ResolvedHostname> {
        &self.names
    }

    /// Names that somebody wants and does not have.
    pub fn losses(&self) -> &[HostnameConflict] {
        &self.losses
    }
}
