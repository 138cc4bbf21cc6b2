//! Indexes the listeners of one Gateway by port and hostname: which conflict, overlap or stay closed,
//! and whose answer a change can alter.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::wildcard::covering;

use crate::gateway::OwnerId;
use crate::listener::CheckedListener;
use crate::model::{ListenerProtocol, ResolvedListener};
use crate::multimap::MultiMap;
use crate::reference::ApiFailure;

/// What all listeners of a port must have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PortProtocol {
    Http,
    Tls,
    Tcp,
    Udp,
}

const TCP_PROTOCOLS: [PortProtocol; 3] = [PortProtocol::Http, PortProtocol::Tls, PortProtocol::Tcp];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Port {
    number: u32,
    protocol: PortProtocol,
}

impl Port {
    /// Returns the other uses of the same socket.
    fn other_uses(self) -> impl Iterator<Item = Self> {
        let all = TCP_PROTOCOLS.map(|protocol| Self { protocol, ..self });
        all.into_iter()
            .filter(move |other| *other != self && self.protocol != PortProtocol::Udp)
    }
}

/// A hostname that is written backward, so that the names below a wildcard sort next to each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReversedHostname(Arc<str>);

impl ReversedHostname {
    pub(crate) fn new(hostname: &str) -> Self {
        Self(hostname.chars().rev().collect::<String>().into())
    }

    pub(crate) fn hostname(&self) -> String {
        self.0.chars().rev().collect()
    }

    /// Returns where the hostnames that it covers start in a sorted collection.
    pub(crate) fn first_covered(&self) -> Self {
        Self(self.0.trim_end_matches('*').into())
    }

    /// Like [`torii_resource::hostname::covers`].
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match self.0.strip_suffix('*') {
            Some(prefix) => other.0.starts_with(prefix),
            None => self == other,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Address {
    port: Port,
    host: ReversedHostname,
}

impl Address {
    fn new(port: Port, hostname: &str) -> Self {
        Self {
            port,
            host: ReversedHostname::new(hostname),
        }
    }

    fn of(listener: &ResolvedListener) -> Self {
        let protocol = match listener.protocol {
            ListenerProtocol::Http => PortProtocol::Http,
            ListenerProtocol::Https
            | ListenerProtocol::TlsPassthrough
            | ListenerProtocol::TlsTerminate
            | ListenerProtocol::TlsClosed => PortProtocol::Tls,
            ListenerProtocol::Tcp => PortProtocol::Tcp,
            ListenerProtocol::Udp => PortProtocol::Udp,
        };
        Self::new(
            Port {
                number: listener.port,
                protocol,
            },
            &listener.hostname,
        )
    }
}

/// A Gateway or ListenerSet, and an index in its listeners.
pub(crate) type Position = (Arc<OwnerId>, usize);
type ByAddress = MultiMap<Address, Position>;

/// Returns the entries on the port of `address` whose hostname it covers.
fn covered(map: &ByAddress, address: Address) -> impl Iterator<Item = (&Address, &Position)> {
    let start = Address {
        port: address.port,
        host: address.host.first_covered(),
    };
    map.iter_from(start).take_while(move |(other, _)| {
        other.port == address.port && address.host.covers(&other.host)
    })
}

fn on_port(map: &ByAddress, port: Port) -> impl Iterator<Item = &Position> {
    covered(map, Address::new(port, "*")).map(|(_, position)| position)
}

fn owner_of(position: &Position) -> Arc<OwnerId> {
    Arc::clone(&position.0)
}

/// All that other listeners can see of one.
#[derive(PartialEq)]
struct Claim {
    address: Address,
    index: usize,
    is_held: bool,
    served: Option<ListenerProtocol>,
}

fn claims_of(listeners: &[CheckedListener]) -> Vec<Claim> {
    let claims = listeners
        .iter()
        .enumerate()
        .filter_map(|(index, listener)| {
            Some(Claim {
                address: Address::of(listener.resolved.as_ref()?),
                index,
                is_held: listener.conflict.is_none(),
                served: listener.served().map(|served| served.protocol),
            })
        });
    claims.collect()
}

/// The Gateways and ListenerSets that changes to the claims affect.
#[derive(Debug, Default)]
pub(crate) struct AffectedOwners {
    /// Their conflicts may differ. Each comes after the owner that changed.
    pub(crate) conflicts: BTreeSet<Arc<OwnerId>>,
    /// Their overlaps or closed listeners may differ.
    pub(crate) outputs: BTreeSet<Arc<OwnerId>>,
}

/// The ports and hostnames that a Gateway and its ListenerSets ask for.
#[derive(Clone, Debug, Default)]
pub(crate) struct PortClaims {
    all: ByAddress,
    /// Those without a conflict.
    held: ByAddress,
    held_ports: MultiMap<Port, Position>,
    served: ByAddress,
    served_https: ByAddress,
}

impl PortClaims {
    /// Marks the listeners of one object that conflict with each other, or with an earlier object. The
    /// claims of all earlier objects must be up to date.
    pub(crate) fn mark_conflicts(&self, owner: &OwnerId, listeners: &mut [CheckedListener]) {
        let claims = claims_of(listeners);
        for Claim { address, index, .. } in &claims {
            let listener = &mut listeners[*index];
            let port = address.port.number;
            // A listener that loses to an earlier object takes nothing from its siblings.
            let has_conflict = !self.is_held_before(address.port, owner)
                && address.port.other_uses().any(|other| {
                    self.is_held_before(other, owner)
                        || claims.iter().any(|sibling| sibling.address.port == other)
                });
            if has_conflict {
                let message = format!(
                    "another listener uses port {port} with another protocol: change the port of one"
                );
                listener.conflict = Some(ApiFailure::new("ProtocolConflict", message));
            } else if self.held.get(address).any(|holder| *holder.0 < *owner)
                || claims
                    .iter()
                    .any(|sibling| sibling.index != *index && sibling.address == *address)
            {
                let hostname = &listener.rules.hostname;
                let message = format!(
                    "another listener has port {port} and hostname {hostname}: change the port or hostname of one"
                );
                listener.conflict = Some(ApiFailure::new("HostnameConflict", message));
            }
        }
    }

    fn is_held_before(&self, port: Port, owner: &OwnerId) -> bool {
        self.held_ports
            .get(&port)
            .next()
            .is_some_and(|first| *first.0 < *owner)
    }

    fn is_served(&self, port: Port) -> bool {
        on_port(&self.served, port).next().is_some()
    }

    /// Replaces the claims of one object.
    pub(crate) fn replace(
        &mut self,
        owner: &Arc<OwnerId>,
        before: &[CheckedListener],
        after: &[CheckedListener],
        affected: &mut AffectedOwners,
    ) {
        let old = claims_of(before);
        let new = claims_of(after);
        for claim in old.iter().filter(|claim| !new.contains(claim)) {
            self.set(owner, claim, false);
            self.mark_neighbors(owner, claim, affected);
        }
        for claim in new.iter().filter(|claim| !old.contains(claim)) {
            self.mark_neighbors(owner, claim, affected);
            self.set(owner, claim, true);
        }
    }

    fn set(&mut self, owner: &Arc<OwnerId>, claim: &Claim, is_present: bool) {
        let position = (Arc::clone(owner), claim.index);
        for (map, applies) in [
            (&mut self.all, true),
            (&mut self.held, claim.is_held),
            (&mut self.served, claim.served.is_some()),
            (
                &mut self.served_https,
                claim.served == Some(ListenerProtocol::Https),
            ),
        ] {
            map.set(
                claim.address.clone(),
                position.clone(),
                is_present && applies,
            );
        }
        self.held_ports
            .set(claim.address.port, position, is_present && claim.is_held);
    }

    /// Marks the owners for which it matters whether a claim exists. It must not be in the index.
    fn mark_neighbors(&self, owner: &Arc<OwnerId>, claim: &Claim, affected: &mut AffectedOwners) {
        let address = &claim.address;
        if claim.is_held {
            let mut conflicting: Vec<&Position> = self.all.get(address).collect();
            if !self.is_held_before(address.port, owner) {
                conflicting.extend(
                    address
                        .port
                        .other_uses()
                        .flat_map(|port| on_port(&self.all, port)),
                );
            }
            affected.conflicts.extend(
                conflicting
                    .into_iter()
                    .map(owner_of)
                    .filter(|other| other > owner),
            );
        }
        let outputs = &mut affected.outputs;
        outputs.extend(self.all.get(address).next().map(owner_of));
        if claim.served.is_some() && !self.is_served(address.port) {
            outputs.extend(on_port(&self.all, address.port).map(owner_of));
        }
        if claim.served == Some(ListenerProtocol::Https) {
            for wider in covering(&address.host.hostname()) {
                outputs.extend(
                    self.served_https
                        .get(&Address::new(address.port, &wider))
                        .map(owner_of),
                );
            }
            let narrower = covered(&self.served_https, address.clone());
            outputs.extend(narrower.map(|(_, position)| owner_of(position)));
        }
    }

    /// Returns a served listener of a TCP port.
    pub(crate) fn served_on(&self, number: u32) -> Option<&Position> {
        TCP_PROTOCOLS
            .into_iter()
            .find_map(|protocol| on_port(&self.served, Port { number, protocol }).next())
    }

    /// Returns a hostname on the same port that overlaps with that of a served HTTPS listener.
    pub(crate) fn overlap(&self, listener: &ResolvedListener) -> Option<String> {
        if listener.protocol != ListenerProtocol::Https {
            return None;
        }
        let address = Address::of(listener);
        for wider in covering(&listener.hostname).skip(1) {
            if self
                .served_https
                .contains_key(&Address::new(address.port, &wider))
            {
                return Some(wider.into_owned());
            }
        }
        let (narrower, _) =
            covered(&self.served_https, address.clone()).find(|(other, _)| **other != address)?;
        Some(narrower.host.hostname())
    }

    /// Returns a listener without routes if the hostname of an unserved one would otherwise be missing
    /// from an HTTP or TLS port, so that a listener with a wildcard does not get its requests. On a TLS
    /// port, it is [closed](ListenerProtocol::TlsClosed).
    pub(crate) fn closed(
        &self,
        position: &Position,
        unserved: &CheckedListener,
    ) -> Option<ResolvedListener> {
        let listener = unserved.resolved.as_ref()?;
        let address = Address::of(listener);
        let protocol = match address.port.protocol {
            PortProtocol::Http => ListenerProtocol::Http,
            PortProtocol::Tls => ListenerProtocol::TlsClosed,
            PortProtocol::Tcp | PortProtocol::Udp => return None,
        };
        let is_needed = self.is_served(address.port)
            && !self.served.contains_key(&address)
            && self.all.get(&address).next() == Some(position);
        is_needed.then(|| ResolvedListener {
            protocol,
            certificates: Vec::new(),
            client_validation: None,
            ..listener.clone()
        })
    }
}
