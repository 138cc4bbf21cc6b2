//! Reverse tunnels (names §9): the identity that the zone's ingresses present, and the acceptor and
//! port that an initiator uses.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use torii_auth::local_ca::LocalCaError;
use torii_auth::tls::{Ca, IssuedCertificate, PERMANENT};
use torii_index::ProxyConnection;
use torii_ir::SecretString;
use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as IngressSpec;
use torii_render::ProxyIdentity;
use torii_resource::kinds::ZoneIngress;
use torii_resource::meta::label;
use torii_resource::tunnel::{TunnelRole, initiator_ports, key_label};
use torii_resource::{Kind as _, ParsedResource, Resource};
use torii_store::View;

/// File in the data directory with the certificate and key.
pub(crate) const FILE_NAME: &str = "tunnel.pem";

/// The tunnel identity of the zone's ingresses. It never changes, because other zones learn the key
/// from ZoneIngress resources and cannot get updates while the global is down.
#[derive(Clone, Debug)]
pub(crate) struct TunnelIdentity {
    pub(crate) proxy: Arc<ProxyIdentity>,
    /// Value of [`label::TUNNEL_KEY`].
    pub(crate) key: Arc<str>,
}

impl TunnelIdentity {
    /// Loads the identity from the data directory, creating it on first start.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written, or is invalid.
    pub(crate) fn load_or_create(
        dir: &Path,
        zone: &str,
        ca: &Ca,
        now: Timestamp,
    ) -> Result<Self, LocalCaError> {
        let issued = torii_auth::local_ca::load_or_issue(&dir.join(FILE_NAME), || {
            let name = format!("Torii ingresses of zone {zone}");
            ca.issue(&name, [], PERMANENT, now)
        })?;
        Self::new(issued)
    }

    fn new(issued: IssuedCertificate) -> Result<Self, LocalCaError> {
        Ok(Self {
            key: key_label(&issued.key_pin()?).into(),
            proxy: Arc::new(ProxyIdentity {
                chain: issued.certificate_pem,
                key: SecretString::new(issued.key_pem),
            }),
        })
    }
}

/// The tunnel settings that the zone adds to a ZoneIngress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TunnelAdvertisement {
    /// Value of [`label::TUNNEL_KEY`].
    key: String,
    /// For an initiator, the address and port on the acceptor at which other zones reach it, or an
    /// empty address and port 0 if there is no acceptor. `None` for an acceptor, whose address the
    /// operator sets.
    advertised: Option<(String, u32)>,
}

impl TunnelAdvertisement {
    /// Computes the settings for an ingress of this zone, or returns `None` if it uses no tunnels.
    pub(crate) fn for_ingress(
        view: &View,
        zone: &str,
        key: &str,
        ingress: &Resource,
    ) -> Option<Self> {
        let advertised = match TunnelRole::from_labels(&ingress.labels)? {
            TunnelRole::Acceptor { .. } => None,
            TunnelRole::Initiator { target_zone } => {
                let all = view.list(ZoneIngress::DESCRIPTOR.name);
                // Include this zone's other ingresses, because each initiator needs its own port.
                let others: Vec<_> = all
                    .filter(|peer| peer.key != ingress.key)
                    .filter_map(|peer| TunnelPeer::from_ingress(peer, zone))
                    .collect();
                let local = TunnelPeer::from_ingress(ingress, zone)?;
                Some(choose_endpoint(&local, zone, &target_zone, &others).unwrap_or_default())
            }
        };
        Some(Self {
            key: key.to_owned(),
            advertised,
        })
    }

    /// Writes the settings to an ingress.
    pub(crate) fn apply(&self, ingress: &mut Resource, spec: &mut IngressSpec) {
        ingress.labels.insert(label::TUNNEL_KEY, &self.key);
        if let Some((address, port)) = &self.advertised {
            let networking = spec.networking.get_or_insert_default();
            networking.advertised_address.clone_from(address);
            networking.advertised_port = *port;
        }
    }
}

/// Copies the tunnel settings from the stored ingress to a resubmitted one, if its tunnel role is
/// unchanged.
pub(crate) fn preserve_advertised(
    submitted: &mut ParsedResource,
    spec: &mut IngressSpec,
    stored: &Resource,
) {
    let role = TunnelRole::from_labels(&submitted.labels);
    let (Some(role), Some(key)) = (role, stored.label(label::TUNNEL_KEY)) else {
        return;
    };
    if TunnelRole::from_labels(&stored.labels).as_ref() != Some(&role) {
        return;
    }
    submitted.labels.insert(label::TUNNEL_KEY, key);
    if matches!(role, TunnelRole::Initiator { .. })
        && let Some(stored) = stored
            .decode::<ZoneIngress>()
            .ok()
            .and_then(|stored_spec| stored_spec.networking)
    {
        let networking = spec.networking.get_or_insert_default();
        networking.advertised_address = stored.advertised_address;
        networking.advertised_port = stored.advertised_port;
    }
}

/// The tunnel-related fields of a ZoneIngress.
#[derive(Clone, Debug, Default)]
struct TunnelPeer {
    zone: String,
    name: String,
    /// The port on which it accepts tunnels.
    tunnel_port: Option<u32>,
    address: String,
    port: u32,
    /// Whether its proxy is connected and it advertises any services.
    is_serving: bool,
}

impl TunnelPeer {
    /// Decodes an ingress. `local_zone` is used if its spec names no zone.
    fn from_ingress(ingress: &Resource, local_zone: &str) -> Option<Self> {
        let spec: IngressSpec = ingress.decode::<ZoneIngress>().ok()?;
        let networking = spec.networking.unwrap_or_default();
        let has_key = ingress.label(label::TUNNEL_KEY).is_some();
        let tunnel_port = match TunnelRole::from_labels(&ingress.labels) {
            Some(TunnelRole::Acceptor { port }) if has_key => Some(port),
            _ => None,
        };
        let zone = Some(spec.zone).filter(|zone| !zone.is_empty());
        Some(Self {
            zone: zone.unwrap_or_else(|| local_zone.to_owned()),
            name: ingress.display_name().to_owned(),
            tunnel_port,
            address: networking.advertised_address,
            port: networking.advertised_port,
            is_serving: !spec.available_services.is_empty()
                && ProxyConnection::of(&ingress.labels) == ProxyConnection::Connected,
        })
    }
}

/// Chooses the acceptor address and port for an initiator in `zone` that tunnels to `target_zone`.
///
/// A valid current choice is kept, because every change drops connections. There is no central
/// allocator. If two initiators choose the same port, the first by zone and name keeps it and the
/// other takes the next free one.
fn choose_endpoint(
    local: &TunnelPeer,
    zone: &str,
    target_zone: &str,
    others: &[TunnelPeer],
) -> Option<(String, u32)> {
    let mut acceptors: Vec<_> = others
        .iter()
        .filter(|peer| peer.zone == target_zone)
        .filter_map(|peer| Some((peer, peer.tunnel_port?)))
        .filter(|(peer, _)| !peer.address.is_empty())
        .collect();
    acceptors
        .sort_by_key(|(peer, _)| (!peer.is_serving, peer.address != local.address, &peer.name));
    let (acceptor, port) = acceptors.first()?;
    let same_host = others
        .iter()
        .filter(|peer| peer.address == acceptor.address);
    let used_ports: BTreeSet<u32> = same_host.clone().map(|peer| peer.port).collect();
    let has_priority = |peer: &TunnelPeer| (&*peer.zone, &*peer.name) < (zone, &*local.name);
    let mut ports = initiator_ports(*port);
    let keep_current = local.address == acceptor.address
        && ports.contains(&local.port)
        && !same_host
            .clone()
            .any(|peer| peer.port == local.port && has_priority(peer));
    let chosen = if keep_current {
        Some(local.port)
    } else {
        ports.find(|port| !used_ports.contains(port))
    };
    Some((acceptor.address.clone(), chosen?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acceptor(name: &str, address: &str) -> TunnelPeer {
        TunnelPeer {
            zone: "west".to_owned(),
            name: name.to_owned(),
            tunnel_port: Some(9000),
            address: address.to_owned(),
            port: 443,
            is_serving: true,
        }
    }

    fn initiator(zone: &str, address: &str, port: u32) -> TunnelPeer {
        TunnelPeer {
            zone: zone.to_owned(),
            name: "in".to_owned(),
            address: address.to_owned(),
            port,
            ..TunnelPeer::default()
        }
    }

    #[test]
    fn initiator_takes_free_port_and_keeps_it() {
        let new = initiator("", "", 0);
        let acceptor = acceptor("in", "192.0.2.1");
        let choose =
            |local: &TunnelPeer, others: &[TunnelPeer]| choose_endpoint(local, "b", "west", others);
        let endpoint_at = |port| Some(("192.0.2.1".to_owned(), port));
        assert_eq!(choose(&new, &[]), None);
        assert_eq!(choose(&new, &[initiator("west", "192.0.2.1", 443)]), None);
        assert_eq!(
            choose(&new, std::slice::from_ref(&acceptor)),
            endpoint_at(9001)
        );
        let first = initiator("a", "192.0.2.1", 9001);
        let others = [acceptor.clone(), first];
        assert_eq!(choose(&new, &others), endpoint_at(9002));
        // Both chose the same port. The first by zone name keeps it.
        let chosen = initiator("", "192.0.2.1", 9001);
        assert_eq!(choose(&chosen, &others), endpoint_at(9002));
        let others = [acceptor.clone(), initiator("c", "192.0.2.1", 9001)];
        assert_eq!(choose(&chosen, &others), endpoint_at(9001));
        // The acceptor's port range has moved.
        let moved = TunnelPeer {
            tunnel_port: Some(7000),
            ..acceptor
        };
        assert_eq!(choose(&chosen, &[moved]), endpoint_at(7001));
    }

    #[test]
    fn two_initiators_in_one_zone_converge_on_distinct_ports() {
        let ingress = |name: &str, zone: &str, label: (&str, &str)| {
            let spec = IngressSpec {
                zone: zone.to_owned(),
                ..IngressSpec::default()
            };
            let mut ingress = Resource::new::<ZoneIngress>("", name, &spec);
            ingress.labels.insert(label.0, label.1);
            ingress
        };
        let advertise = |settings: &TunnelAdvertisement, ingress: &Resource| {
            let mut updated = ingress.clone();
            let mut spec = ingress.decode::<ZoneIngress>().unwrap();
            settings.apply(&mut updated, &mut spec);
            Resource {
                labels: updated.labels,
                ..Resource::new::<ZoneIngress>("", &ingress.key.name, &spec)
            }
        };
        let acceptor = TunnelAdvertisement {
            key: "k".to_owned(),
            advertised: Some(("192.0.2.1".to_owned(), 443)),
        };
        let acceptor = advertise(
            &acceptor,
            &ingress("hub", "west", (label::TUNNEL_PORT, "9000")),
        );
        let mut local =
            ["a", "b"].map(|name| ingress(name, "", (label::TUNNEL_TARGET_ZONE, "west")));
        let mut ports = Vec::new();
        // Both are written concurrently, and then each sees the other's choice.
        for _ in 0..3 {
            let view = View::from_iter([acceptor.clone()].into_iter().chain(local.clone()));
            local = local.map(|peer| {
                advertise(
                    &TunnelAdvertisement::for_ingress(&view, "east", "k", &peer).unwrap(),
                    &peer,
                )
            });
            ports.push(
                local
                    .each_ref()
                    .map(|peer| TunnelPeer::from_ingress(peer, "east").unwrap().port),
            );
        }
        assert_eq!(ports, [[9001, 9001], [9001, 9002], [9001, 9002]]);
    }

    #[test]
    fn initiator_switches_acceptor_only_when_disconnected() {
        let [first, second] = [("a", "192.0.2.1"), ("b", "192.0.2.2")].map(|(n, a)| acceptor(n, a));
        let local = initiator("", "192.0.2.2", 9001);
        let choose =
            |others: &[TunnelPeer]| choose_endpoint(&local, "hidden", "west", others).unwrap().0;
        assert_eq!(choose(&[first.clone(), second.clone()]), "192.0.2.2");
        let disconnected = TunnelPeer {
            is_serving: false,
            ..second
        };
        assert_eq!(choose(&[first, disconnected.clone()]), "192.0.2.1");
        assert_eq!(choose(&[disconnected]), "192.0.2.2");
    }
}
