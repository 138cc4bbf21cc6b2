//! Reverse tunnels (names §9): what the zone's ingresses show at the other end, and which other end a hidden one chooses.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use torii_auth::local_ca::LocalCaError;
use torii_auth::tls::{Ca, IssuedCertificate};
use torii_auth::token::TEN_YEARS;
use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as IngressSpec;
use torii_render::ProxyIdentity;
use torii_render::tls::SecretString;
use torii_resource::kinds::ZoneIngress;
use torii_resource::meta::label;
use torii_resource::tunnel::{TunnelRole, key_label, ports_behind};
use torii_resource::{Kind as _, ParsedResource, Resource};
use torii_store::View;

/// File of the certificate and its key, in the zone's folder.
const FILE: &str = "tunnel.pem";

/// Identity of the zone's ingresses. It stays the same for good: others know the key from the ingresses'
/// resources, and are not told anew when there is no global.
#[derive(Clone, Debug)]
pub(crate) struct TunnelIdentity {
    pub(crate) proxy: Arc<ProxyIdentity>,
    /// Value of [`label::TUNNEL_KEY`].
    pub(crate) key: Arc<str>,
}

impl TunnelIdentity {
    /// Reads it from the zone's folder; made at the first start.
    ///
    /// # Errors
    /// When the file cannot be read or written, or has something else.
    pub(crate) fn load_or_create(
        folder: &Path,
        zone: &str,
        ca: &Ca,
        now: Timestamp,
    ) -> Result<Self, LocalCaError> {
        let issued = torii_auth::local_ca::kept(&folder.join(FILE), || {
            let name = format!("Torii ingresses of zone {zone}");
            ca.issue(&name, [], TEN_YEARS, now)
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

/// Tunnels of an ingress as it tells others of them, beside what people wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TunnelAdvertisement {
    /// Value of [`label::TUNNEL_KEY`].
    key: String,
    /// Address and port by which others reach a hidden ingress, at the other end of its tunnel; an empty address and no port:
    /// nowhere. None for one that is no hidden one: people say where it is.
    advertised: Option<(String, u32)>,
}

impl TunnelAdvertisement {
    /// For an ingress of the own zone; none when it has to do with no tunnels.
    pub(crate) fn of(view: &View, zone: &str, key: &str, ingress: &Resource) -> Option<Self> {
        let advertised = match TunnelRole::of(&ingress.labels)? {
            TunnelRole::Hub { .. } => None,
            TunnelRole::Hidden { through } => {
                let all = view.list(ZoneIngress::DESCRIPTOR.name);
                // Also those of the own zone: two hidden ones need two ports.
                let others = all.filter(|one| one.key != ingress.key);
                let others: Vec<_> = others.filter_map(|one| Other::read(one, zone)).collect();
                let own = Other::read(ingress, zone)?;
                Some(choose(&own, zone, &through, &others).unwrap_or_default())
            }
        };
        Some(Self {
            key: key.to_owned(),
            advertised,
        })
    }

    /// Writes it into the ingress.
    pub(crate) fn put(&self, ingress: &mut Resource, spec: &mut IngressSpec) {
        ingress.labels.insert(label::TUNNEL_KEY, &self.key);
        if let Some((address, port)) = &self.advertised {
            let networking = spec.networking.get_or_insert_default();
            networking.advertised_address.clone_from(address);
            networking.advertised_port = *port;
        }
    }
}

/// Keeps in an ingress that is brought what its zone has said of its tunnels, as long as it is the same end of them.
pub(crate) fn keep(brought: &mut ParsedResource, spec: &mut IngressSpec, stored: &Resource) {
    let role = TunnelRole::of(&brought.labels);
    let (Some(role), Some(key)) = (role, stored.label(label::TUNNEL_KEY)) else {
        return;
    };
    if TunnelRole::of(&stored.labels).as_ref() != Some(&role) {
        return;
    }
    brought.labels.insert(label::TUNNEL_KEY, key);
    if matches!(role, TunnelRole::Hidden { .. })
        && let Some(stored) = stored
            .decode::<ZoneIngress>()
            .ok()
            .and_then(|it| it.networking)
    {
        let networking = spec.networking.get_or_insert_default();
        networking.advertised_address = stored.advertised_address;
        networking.advertised_port = stored.advertised_port;
    }
}

/// An ingress, as far as tunnels go.
#[derive(Clone, Debug, Default)]
struct Other {
    zone: String,
    name: String,
    /// Port at which it takes tunnels.
    takes: Option<u32>,
    address: String,
    port: u32,
    /// Whether it says that it leads to anything: one that is lost does not.
    leads: bool,
}

impl Other {
    /// `here`: the own zone, whose ingresses need not say it.
    fn read(ingress: &Resource, here: &str) -> Option<Self> {
        let spec: IngressSpec = ingress.decode::<ZoneIngress>().ok()?;
        let networking = spec.networking.unwrap_or_default();
        let known = ingress.label(label::TUNNEL_KEY).is_some();
        let takes = match TunnelRole::of(&ingress.labels) {
            Some(TunnelRole::Hub { port }) if known => Some(port),
            _ => None,
        };
        let zone = Some(spec.zone).filter(|zone| !zone.is_empty());
        Some(Self {
            zone: zone.unwrap_or_else(|| here.to_owned()),
            name: ingress.display_name().to_owned(),
            takes,
            address: networking.advertised_address,
            port: networking.advertised_port,
            leads: !spec.available_services.is_empty(),
        })
    }
}

/// Address and port at the other end by which others reach a hidden ingress of `zone`, whose tunnels go to the zone `through`.
///
/// What it has stays as long as it is good: each change cuts connections. Nobody gives ports away. Of two that have chosen one at
/// the same time, the first by zone and name keeps it, and the other takes the next.
fn choose(own: &Other, zone: &str, through: &str, others: &[Other]) -> Option<(String, u32)> {
    let takers = others.iter().filter(|one| one.zone == through);
    let takers = takers.filter_map(|one| Some((one, one.takes?)));
    let mut takers: Vec<_> = takers.filter(|(one, _)| !one.address.is_empty()).collect();
    takers.sort_by_key(|(one, _)| (!one.leads, one.address != own.address, &one.name));
    let (hub, port) = takers.first()?;
    let here = others.iter().filter(|one| one.address == hub.address);
    let taken: BTreeSet<u32> = here.clone().map(|one| one.port).collect();
    let first = |one: &Other| (&*one.zone, &*one.name) < (zone, &*own.name);
    let mut ports = ports_behind(*port);
    let keeps = own.address == hub.address
        && ports.contains(&own.port)
        && !here.clone().any(|one| one.port == own.port && first(one));
    let chosen = if keeps {
        Some(own.port)
    } else {
        ports.find(|port| !taken.contains(port))
    };
    Some((hub.address.clone(), chosen?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hub(name: &str, address: &str) -> Other {
        Other {
            zone: "west".to_owned(),
            name: name.to_owned(),
            takes: Some(9000),
            address: address.to_owned(),
            port: 443,
            leads: true,
        }
    }

    fn hidden(zone: &str, address: &str, port: u32) -> Other {
        Other {
            zone: zone.to_owned(),
            name: "in".to_owned(),
            address: address.to_owned(),
            port,
            ..Other::default()
        }
    }

    #[test]
    fn a_hidden_ingress_takes_a_free_port_and_stays_there() {
        let (new, hub) = (hidden("", "", 0), hub("in", "192.0.2.1"));
        let place = |own: &Other, others: &[Other]| choose(own, "b", "west", others);
        let at = |port| Some(("192.0.2.1".to_owned(), port));
        assert_eq!(place(&new, &[]), None);
        assert_eq!(place(&new, &[hidden("west", "192.0.2.1", 443)]), None);
        assert_eq!(place(&new, std::slice::from_ref(&hub)), at(9001));
        let first = hidden("a", "192.0.2.1", 9001);
        let others = [hub.clone(), first];
        assert_eq!(place(&new, &others), at(9002));
        // Both have chosen the same: the first by zone keeps it.
        let chosen = hidden("", "192.0.2.1", 9001);
        assert_eq!(place(&chosen, &others), at(9002));
        let others = [hub.clone(), hidden("c", "192.0.2.1", 9001)];
        assert_eq!(place(&chosen, &others), at(9001));
        // Those ports are other ones now.
        let moved = Other {
            takes: Some(7000),
            ..hub
        };
        assert_eq!(place(&chosen, &[moved]), at(7001));
    }

    #[test]
    fn two_hidden_ingresses_of_one_zone_come_to_have_two_ports() {
        let ingress = |name: &str, zone: &str, label: (&str, &str)| {
            let spec = IngressSpec {
                zone: zone.to_owned(),
                ..IngressSpec::default()
            };
            let mut ingress = Resource::new::<ZoneIngress>("", name, &spec);
            ingress.labels.insert(label.0, label.1);
            ingress
        };
        let say = |place: &TunnelAdvertisement, ingress: &Resource| {
            let (mut said, mut spec) = (ingress.clone(), ingress.decode::<ZoneIngress>().unwrap());
            place.put(&mut said, &mut spec);
            Resource {
                labels: said.labels,
                ..Resource::new::<ZoneIngress>("", &ingress.key.name, &spec)
            }
        };
        let hub = TunnelAdvertisement {
            key: "k".to_owned(),
            advertised: Some(("192.0.2.1".to_owned(), 443)),
        };
        let hub = say(&hub, &ingress("hub", "west", (label::TUNNELS_AT, "9000")));
        let mut own = ["a", "b"].map(|name| ingress(name, "", (label::TUNNEL_TO, "west")));
        let mut ports = Vec::new();
        // Both are written at the same time, and each sees then what the other has taken.
        for _ in 0..3 {
            let view = View::from_iter([hub.clone()].into_iter().chain(own.clone()));
            own = own.map(|one| {
                say(
                    &TunnelAdvertisement::of(&view, "east", "k", &one).unwrap(),
                    &one,
                )
            });
            ports.push(
                own.each_ref()
                    .map(|one| Other::read(one, "east").unwrap().port),
            );
        }
        assert_eq!(ports, [[9001, 9001], [9001, 9002], [9001, 9002]]);
    }

    #[test]
    fn a_hidden_ingress_leaves_one_that_is_lost_and_no_other() {
        let [first, second] = [("a", "192.0.2.1"), ("b", "192.0.2.2")].map(|(n, a)| hub(n, a));
        let own = hidden("", "192.0.2.2", 9001);
        let place = |others: &[Other]| choose(&own, "hidden", "west", others).unwrap().0;
        assert_eq!(place(&[first.clone(), second.clone()]), "192.0.2.2");
        let lost = Other {
            leads: false,
            ..second
        };
        assert_eq!(place(&[first, lost.clone()]), "192.0.2.1");
        assert_eq!(place(&[lost]), "192.0.2.2");
    }
}
