//! Pairs of ingresses that are two ends of a reverse tunnel. The hidden one has chosen an address and port of the other one for
//! itself, and says so in its resource; here it is only read.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::tunnel::{TunnelRole, ports_behind};

use crate::model::{AcceptorIngress, Ingress, IngressTunnels, InitiatorIngress};

/// Reverse tunnels of the own zone's ingresses, by name of the ingress.
pub(super) type Tunnels = BTreeMap<Arc<str>, IngressTunnels>;

/// Of all ingresses, those of the zone and of others.
pub(super) fn tunnels(ingresses: &BTreeMap<Arc<str>, Ingress>, zone: &str) -> Tunnels {
    let own = ingresses.iter().filter(|(_, one)| one.is_of(zone));
    let remote = || ingresses.values().filter(|one| !one.is_of(zone));
    let tunnels = own.filter_map(|(name, own)| {
        let end = own.tunnel.as_ref()?;
        let tunnels = match &end.role {
            TunnelRole::Hub { port } => {
                let mut hidden: BTreeMap<u32, (&str, InitiatorIngress)> = BTreeMap::new();
                for one in remote() {
                    let Some(found) = behind(own, *port, one, zone) else {
                        continue;
                    };
                    // Two that have chosen one port at the same time: the second in this order is about to choose again.
                    let first = hidden.get(&found.port);
                    if first
                        .is_none_or(|(zone, first)| (&*one.zone, &found.id) < (*zone, &first.id))
                    {
                        hidden.insert(found.port, (&one.zone, found));
                    }
                }
                IngressTunnels::Hub {
                    port: *port,
                    hidden: hidden.into_values().map(|(_, one)| one).collect(),
                }
            }
            TunnelRole::Hidden { through } => IngressTunnels::Hidden {
                id: end.id(zone),
                through: through.clone(),
                hub: remote()
                    .filter(|one| one.zone == *through)
                    .find_map(|hub| hub_of(own, hub)),
            },
        };
        Some((name.clone(), tunnels))
    });
    tunnels.collect()
}

/// A hidden ingress, if it is behind this one of the zone, which takes tunnels at `port`.
fn behind(hub: &Ingress, port: u32, hidden: &Ingress, zone: &str) -> Option<InitiatorIngress> {
    let end = hidden.tunnel.as_ref()?;
    let chosen = hidden.address == hub.address && ports_behind(port).contains(&hidden.port);
    let comes = matches!(&end.role, TunnelRole::Hidden { through } if through == zone);
    (comes && chosen).then_some(InitiatorIngress {
        id: end.id(&hidden.zone),
        port: hidden.port,
        key: end.key.clone()?,
    })
}

/// The end that takes the tunnels of a hidden ingress, if this is it.
fn hub_of(hidden: &Ingress, hub: &Ingress) -> Option<AcceptorIngress> {
    let end = hub.tunnel.as_ref()?;
    let TunnelRole::Hub { port } = end.role else {
        return None;
    };
    let chosen = hidden.address == hub.address && ports_behind(port).contains(&hidden.port);
    chosen.then_some(AcceptorIngress {
        address: hub.address.clone(),
        port,
        key: end.key.clone()?,
    })
}
