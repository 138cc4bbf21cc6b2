//! Pairs the ingresses at the two ends of a reverse tunnel. The initiator chooses an address and
//! port of the acceptor and advertises it in its ZoneIngress. This module only reads that choice.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::tunnel::{TunnelRole, initiator_ports};

use crate::model::{AcceptorIngress, Ingress, IngressTunnels, InitiatorIngress};

/// Reverse tunnels of the local ingresses, by ingress name.
pub(super) type Tunnels = BTreeMap<Arc<str>, IngressTunnels>;

/// Computes the tunnels of the ingresses in `zone`, given the ingresses of all zones.
pub(super) fn compute_tunnels(ingresses: &BTreeMap<Arc<str>, Ingress>, zone: &str) -> Tunnels {
    let local = ingresses
        .iter()
        .filter(|(_, ingress)| ingress.is_in_zone(zone));
    let remote = || {
        ingresses
            .values()
            .filter(|ingress| !ingress.is_in_zone(zone))
    };
    let tunnels = local.filter_map(|(name, local)| {
        let end = local.tunnel.as_ref()?;
        let tunnels = match &end.role {
            TunnelRole::Acceptor { port } => {
                let mut initiators: BTreeMap<u32, (&str, InitiatorIngress)> = BTreeMap::new();
                for ingress in remote() {
                    let Some(found) = matching_initiator(local, *port, ingress, zone) else {
                        continue;
                    };
                    // If two initiators chose the same port concurrently, the one that sorts later
                    // will choose again.
                    let first = initiators.get(&found.port);
                    if first.is_none_or(|(zone, first)| {
                        (&*ingress.zone, &found.id) < (*zone, &first.id)
                    }) {
                        initiators.insert(found.port, (&ingress.zone, found));
                    }
                }
                IngressTunnels::Acceptor {
                    port: *port,
                    initiators: initiators
                        .into_values()
                        .map(|(_, ingress)| ingress)
                        .collect(),
                }
            }
            TunnelRole::Initiator { target_zone } => IngressTunnels::Initiator {
                id: end.id(zone),
                target_zone: target_zone.clone(),
                acceptor: remote()
                    .filter(|ingress| ingress.zone == *target_zone)
                    .find_map(|acceptor| matching_acceptor(local, acceptor)),
            },
        };
        Some((name.clone(), tunnels))
    });
    tunnels.collect()
}

/// Returns `initiator` if it tunnels to the local `acceptor`, which accepts tunnels on `port`.
fn matching_initiator(
    acceptor: &Ingress,
    port: u32,
    initiator: &Ingress,
    zone: &str,
) -> Option<InitiatorIngress> {
    let end = initiator.tunnel.as_ref()?;
    let address_matches = initiator.advertised_address == acceptor.advertised_address
        && initiator_ports(port).contains(&initiator.advertised_port);
    let targets_zone =
        matches!(&end.role, TunnelRole::Initiator { target_zone } if target_zone == zone);
    (targets_zone && address_matches).then_some(InitiatorIngress {
        id: end.id(&initiator.zone),
        port: initiator.advertised_port,
        key_hash: end.key.clone()?,
    })
}

/// Returns `acceptor` if it accepts the tunnels of `initiator`.
fn matching_acceptor(initiator: &Ingress, acceptor: &Ingress) -> Option<AcceptorIngress> {
    let end = acceptor.tunnel.as_ref()?;
    let TunnelRole::Acceptor { port } = end.role else {
        return None;
    };
    let address_matches = initiator.advertised_address == acceptor.advertised_address
        && initiator_ports(port).contains(&initiator.advertised_port);
    address_matches.then_some(AcceptorIngress {
        address: acceptor.advertised_address.clone(),
        port,
        key_hash: end.key.clone()?,
    })
}
