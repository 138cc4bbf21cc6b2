//! Sources of names: services, ExternalServices, VirtualOutbounds, and gateways that are open to all meshes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::kinds::{
    Dataplane, ExternalService, GeneratedHostname, HostnameError, MeshGateway, VirtualOutbound,
    ZoneIngress,
};
use torii_resource::policy::Policy;
use torii_resource::tags::{MESH, SERVICE, TagRank, Tags};
use torii_resource::{Kind, Resource, Stamp};

use crate::hostname_table::{
    ClaimOrder, ConflictReason, HostnameClaim, HostnameConflict, HostnameProvider, HostnameTable,
};
use crate::lease::VipLeases;
use crate::origin::{HostnameCreator, HostnameOrigin};
use crate::validation::{self, SUFFIX};

/// Port of a service's name, whatever port its instances have.
const HTTP: u16 = 80;

/// Everything of a state that gives names. What comes twice counts once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HostnameSources {
    meshes: BTreeMap<Arc<str>, Mesh>,
    /// Names that every mesh has.
    open: BTreeSet<Open>,
    /// Services that nobody has any more, and whose names are still told.
    departed: BTreeSet<Arc<str>>,
    /// Names that nothing gives any more, and that are still told. VirtualOutbounds that gave them say what was behind them.
    lingering: BTreeMap<Arc<str>, HostnameOrigin>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Mesh {
    services: BTreeSet<Arc<str>>,
    /// Tag sets of instances, for VirtualOutbounds.
    instances: BTreeSet<Tags>,
    externals: BTreeSet<External>,
    virtual_outbounds: BTreeMap<Arc<str>, (Stamp, <VirtualOutbound as Kind>::Spec)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct External {
    name: Arc<str>,
    service: Arc<str>,
    port: u16,
    /// Name under which applications know it already; none when that is to stay what it is.
    host: Option<Arc<str>>,
}

/// A listener of a gateway that is open to all meshes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Open {
    mesh: Arc<str>,
    gateway: Arc<str>,
    index: usize,
    name: String,
    port: u16,
    tags: Tags,
}

impl HostnameSources {
    /// The kinds that give names.
    pub const KINDS: [&str; 5] = [
        Dataplane::DESCRIPTOR.name,
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        VirtualOutbound::DESCRIPTOR.name,
        ZoneIngress::DESCRIPTOR.name,
    ];

    /// Sources among these resources. One that cannot be read gives nothing.
    pub fn of<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut sources = Self::default();
        for resource in resources {
            sources.add(resource);
        }
        sources
    }

    fn add(&mut self, resource: &Resource) {
        let (mesh, name) = (resource.key.mesh.as_str(), resource.key.name.as_str());
        let kind = resource.key.kind.as_str();
        if kind == Dataplane::DESCRIPTOR.name {
            let spec = resource.decode::<Dataplane>().unwrap_or_default();
            let networking = spec.networking.unwrap_or_default();
            let inbounds = networking.inbound.iter();
            for inbound in inbounds.filter(|inbound| inbound.state() != State::Ignored) {
                self.instance(mesh, &inbound.tags, inbound.port);
            }
        } else if kind == ZoneIngress::DESCRIPTOR.name {
            let spec = resource.decode::<ZoneIngress>().unwrap_or_default();
            let inside = spec.available_services.iter();
            for available in inside.filter(|available| !available.external_service) {
                self.elsewhere(&available.mesh, &available.tags);
            }
        } else if kind == ExternalService::DESCRIPTOR.name {
            let spec = resource.decode::<ExternalService>().unwrap_or_default();
            let service = spec.tags.get(SERVICE).map_or("", String::as_str);
            let networking = spec.networking.unwrap_or_default();
            if let Some((host, port)) = host_and_port(&networking.address) {
                let host = (!networking.disable_host_dns_entry).then_some(host);
                self.external(mesh, name, service, port, host);
            }
        } else if kind == MeshGateway::DESCRIPTOR.name {
            let spec = resource.decode::<MeshGateway>().unwrap_or_default();
            let conf = spec.conf.unwrap_or_default();
            let selector = spec.selectors.first().map(|selector| &selector.r#match);
            self.gateway(mesh, name, (&spec.tags, selector), &conf.listeners);
        } else if kind == VirtualOutbound::DESCRIPTOR.name
            && let Ok(policy) = Policy::decode(resource)
        {
            self.virtual_outbound(&policy);
        }
    }

    fn mesh(&mut self, name: &str) -> &mut Mesh {
        if !self.meshes.contains_key(name) {
            self.meshes.insert(Arc::from(name), Mesh::default());
        }
        self.meshes.entry(Arc::from(name)).or_default()
    }

    /// An inbound of a Dataplane.
    pub fn instance(&mut self, mesh: &str, tags: &Tags, port: u32) {
        if port == Dataplane::NO_PORT {
            return;
        }
        if let Some(service) = tags.get(SERVICE).filter(|name| !name.is_empty()) {
            let mesh = self.mesh(mesh);
            if !mesh.services.contains(service.as_str()) {
                mesh.services.insert(Arc::from(service.as_str()));
            }
            if !mesh.instances.contains(tags) {
                mesh.instances.insert(tags.clone());
            }
        }
    }

    /// A name that nothing gives any more. As that of a service it goes on to lead to nobody, in all meshes; one that a VirtualOutbound
    /// has given, in the mesh of that and as long as that is there.
    pub fn departed(&mut self, name: &Arc<str>, leases: &VipLeases) {
        let origin = leases.origin(name);
        if origin.is_service() {
            self.departed
                .extend(validation::service(name).map(Arc::from));
        }
        self.lingering.insert(name.clone(), origin);
    }

    /// A service that nobody has any more, as long as its name has an address that counts as used: whoever gives addresses away hears
    /// of it later, and nobody is to be told meanwhile that there is no such name.
    pub fn just_departed(&mut self, service: &Arc<str>, leases: &VipLeases) {
        let name = validation::name(&validation::of_service(service));
        if name.is_some_and(|name| leases.is_used(&name)) {
            self.departed.insert(service.clone());
        }
        let tags = of_service(service);
        let policies = self
            .meshes
            .values()
            .flat_map(|mesh| mesh.virtual_outbounds.values());
        let names = policies.filter_map(|(_, spec)| {
            let (_, given) = VirtualOutbound::name(spec, &tags)?;
            validation::name(&given.ok()?.host)
        });
        let used = names.filter(|name| leases.is_used(name));
        let used = used.map(|name| (Arc::from(name.as_str()), leases.origin(&name)));
        self.lingering.extend(used);
    }

    /// The same for names that say more than the service: the last instance with these tags has gone, whether the service has others or not.
    /// Comes after all services that have [`just_departed`](Self::just_departed).
    pub fn just_ungiven(&mut self, leases: &VipLeases) {
        if !self.meshes.values().any(Mesh::names_tags) {
            return;
        }
        let given = self.names();
        // Of a service that is not known here nobody was told.
        let is_known = |mesh: &Mesh, claim: &HostnameClaim| {
            let service = claim.tags.get(SERVICE).map(String::as_str);
            service.is_some_and(|service| {
                mesh.services.contains(service) || self.departed.contains(service)
            })
        };
        let gone = leases.used().filter(|name| !given.contains(*name));
        let gone = gone.map(|name| (name.clone(), leases.origin(name)));
        let gone = gone.filter(|(name, origin)| {
            let mut meshes = self.meshes.values();
            meshes.any(|mesh| {
                mesh.behind(name, origin)
                    .any(|claim| is_known(mesh, &claim))
            })
        });
        let gone: Vec<_> = gone.collect();
        self.lingering.extend(gone);
    }

    /// Adds a service of another zone, to which the ingress there leads. Gateways that are open to all meshes have names of
    /// their own.
    pub fn elsewhere(&mut self, mesh: &str, tags: &Tags) {
        if !tags.contains_key(MESH) {
            self.instance(mesh, tags, 0);
        }
    }

    /// An ExternalService; `host` when its own name is to lead to it too.
    pub fn external(
        &mut self,
        mesh: &str,
        name: &str,
        service: &str,
        port: u32,
        host: Option<&str>,
    ) {
        let Ok(port) = u16::try_from(port) else {
            return;
        };
        if service.is_empty() {
            return;
        }
        self.mesh(mesh).externals.insert(External {
            name: Arc::from(name),
            service: Arc::from(service),
            port,
            // An address needs no name, and the own machine keeps the one that it has.
            host: host
                .filter(|host| host.parse::<IpAddr>().is_err() && !validation::is_local(host))
                .map(Arc::from),
        });
    }

    /// A MeshGateway with the tags of all its listeners and its only selector.
    pub fn gateway<'a>(
        &mut self,
        mesh: &str,
        name: &str,
        (tags, selector): (&Tags, Option<&Tags>),
        listeners: impl IntoIterator<Item = &'a Listener>,
    ) {
        let Some(selector) = selector.filter(|selector| selector.contains_key(SERVICE)) else {
            return;
        };
        for (index, listener) in listeners.into_iter().enumerate() {
            let Some(port) = u16::try_from(listener.port)
                .ok()
                .filter(|_| listener.cross_mesh)
            else {
                continue;
            };
            // The same as gateways and ingresses have (mesh-traffic §5.1).
            let own = Tags::from([(MESH.to_owned(), mesh.to_owned())]);
            let merged = [tags, &listener.tags, &own, selector].into_iter().flatten();
            let host =
                Some(&listener.hostname).filter(|host| !host.is_empty() && !host.contains('*'));
            self.open.insert(Open {
                mesh: Arc::from(mesh),
                gateway: Arc::from(name),
                index,
                name: host.map_or_else(|| format!("internal.{name}.{mesh}.{SUFFIX}"), Clone::clone),
                port,
                tags: merged
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect(),
            });
        }
    }

    /// A VirtualOutbound.
    pub fn virtual_outbound(&mut self, policy: &Policy<VirtualOutbound>) {
        let value = (policy.created, policy.spec.clone());
        let name = Arc::from(policy.key.name.as_str());
        self.mesh(&policy.key.mesh)
            .virtual_outbounds
            .insert(name, value);
    }

    /// The names that applications of a mesh may ask for.
    pub fn directory(&self, mesh: &str) -> HostnameTable {
        let own = self.meshes.get(mesh);
        let own = own.into_iter().flat_map(Mesh::claims);
        let departed = self.departed.iter();
        let departed =
            departed.map(|service| claim(service, HostnameProvider::Departed(service.clone())));
        let open = self.open.iter().map(Open::claim);
        let lingering = self.meshes.get(mesh).into_iter();
        let lingering = lingering.flat_map(|own| {
            let names = self.lingering.iter();
            names.flat_map(|(name, origin)| own.behind(name, origin))
        });
        let losses = self.meshes.get(mesh).map(Mesh::without_names);
        let claims = own.chain(open).chain(departed).chain(lingering);
        HostnameTable::of(claims).with_losses(losses.unwrap_or_default())
    }

    /// Every name that needs an address, of all meshes.
    pub fn names(&self) -> BTreeSet<Arc<str>> {
        self.given().map(|(name, _)| name).collect()
    }

    /// The same with their givers, each as often as it is given.
    pub(crate) fn given(&self) -> impl Iterator<Item = (Arc<str>, HostnameCreator)> {
        let claims = self.meshes.values().flat_map(Mesh::claims);
        let claims = claims.chain(self.open.iter().map(Open::claim));
        claims.filter_map(|claim| Some((claim.canonical()?, HostnameCreator::of(&claim))))
    }

    /// The meshes that have anything of their own.
    pub fn meshes(&self) -> impl Iterator<Item = &Arc<str>> {
        self.meshes.keys()
    }
}

impl Mesh {
    fn claims(&self) -> Vec<HostnameClaim> {
        let services = self.services.iter();
        let services =
            services.map(|service| claim(service, HostnameProvider::Service(service.clone())));
        let externals = self.externals.iter().flat_map(External::claims);
        let mut claims: Vec<_> = services.chain(externals).collect();
        let external = self.external();
        for (name, (created, spec)) in &self.virtual_outbounds {
            for (_, rank, given) in self.selected(&external, spec) {
                let Ok(named) = given else { continue };
                claims.push(HostnameClaim {
                    name: named.host,
                    port: named.port,
                    tags: named.tags,
                    provider: HostnameProvider::VirtualOutbound(name.clone()),
                    order: (Reverse(rank), Reverse(*created)),
                });
            }
        }
        claims
    }

    /// Whether any VirtualOutbound makes names of other tags than the service.
    fn names_tags(&self) -> bool {
        let specs = self.virtual_outbounds.values().map(|(_, spec)| spec);
        let confs = specs.filter_map(|spec| spec.conf.as_ref());
        let mut parameters = confs.flat_map(|conf| &conf.parameters);
        parameters.any(|parameter| parameter.tag_key != SERVICE)
    }

    /// Claims for what a name led to that VirtualOutbounds have given, now that its last instance has gone.
    fn behind(&self, name: &str, origin: &HostnameOrigin) -> impl Iterator<Item = HostnameClaim> {
        let policies = self.virtual_outbounds.iter();
        let policies = policies.filter(|(policy, _)| origin.may_be_of(policy));
        policies.filter_map(|(_, (created, spec))| {
            let given = VirtualOutbound::behind(spec, name)?;
            let service = given.tags.get(SERVICE)?;
            Some(HostnameClaim {
                provider: HostnameProvider::Departed(Arc::from(service.as_str())),
                name: given.host,
                port: given.port,
                tags: given.tags,
                order: (Reverse(TagRank::default()), Reverse(*created)),
            })
        })
    }

    /// The VirtualOutbounds that give no name to anything that they select. One that only some have no use for is as it should be.
    fn without_names(&self) -> Vec<HostnameConflict> {
        let external = self.external();
        let all = self.virtual_outbounds.iter();
        let losses = all.filter_map(|(name, (_, spec))| {
            let mut selected = self.selected(&external, spec);
            let (tags, _, first) = selected.next()?;
            let reason = first.err()?;
            if selected.any(|(.., given)| given.is_ok()) {
                return None;
            }
            let conf = spec.conf.as_ref();
            Some(HostnameConflict {
                name: conf.map_or_else(String::new, |conf| conf.host.clone()),
                port: 0,
                provider: HostnameProvider::VirtualOutbound(name.clone()),
                reason: ConflictReason::Template {
                    service: Arc::from(tags.get(SERVICE).map_or("", String::as_str)),
                    reason,
                },
            })
        });
        losses.collect()
    }

    /// Tags of what is outside of the mesh, for VirtualOutbounds.
    fn external(&self) -> BTreeSet<Tags> {
        let external = self.externals.iter();
        external.map(|one| of_service(&one.service)).collect()
    }

    /// Selection of a VirtualOutbound: tags, how specifically they are selected, and the name that they are given.
    fn selected<'a>(
        &'a self,
        external: &'a BTreeSet<Tags>,
        spec: &'a <VirtualOutbound as Kind>::Spec,
    ) -> impl Iterator<Item = (&'a Tags, TagRank, Result<GeneratedHostname, HostnameError>)> {
        let all = self.instances.union(external);
        all.filter_map(|tags| {
            let (rank, given) = VirtualOutbound::name(spec, tags)?;
            Some((tags, rank, given))
        })
    }
}

impl External {
    fn claims(&self) -> Vec<HostnameClaim> {
        let claim = |name: &str, port| HostnameClaim {
            name: name.to_owned(),
            port,
            tags: of_service(&self.service),
            provider: HostnameProvider::ExternalService(self.name.clone()),
            order: ClaimOrder::default(),
        };
        let own = format!("{}.{SUFFIX}", self.service);
        let names = [Some(own.as_str()), self.host.as_deref()];
        let names = names.into_iter().flatten();
        // Its own port first: where another one has 80, that one keeps it.
        names
            .flat_map(|name| [claim(name, self.port), claim(name, HTTP)])
            .collect()
    }
}

impl Open {
    fn claim(&self) -> HostnameClaim {
        HostnameClaim {
            name: self.name.clone(),
            port: self.port,
            tags: self.tags.clone(),
            provider: HostnameProvider::Gateway {
                mesh: self.mesh.clone(),
                name: self.gateway.clone(),
            },
            order: ClaimOrder::default(),
        }
    }
}

/// The wish of a service for its name.
fn claim(service: &str, provider: HostnameProvider) -> HostnameClaim {
    HostnameClaim {
        name: validation::of_service(service),
        port: HTTP,
        tags: of_service(service),
        provider,
        order: ClaimOrder::default(),
    }
}

fn of_service(service: &str) -> Tags {
    Tags::from([(SERVICE.to_owned(), service.to_owned())])
}

fn host_and_port(address: &str) -> Option<(&str, u32)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    Some((host, port.parse().ok()?))
}

#[cfg(test)]
mod tests;
