//! Collects the sources of hostnames: services, ExternalServices, VirtualOutbounds and cross-mesh
//! gateways.

mod external;
mod gateway;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_resource::kinds::{
    Dataplane, ExternalService, GeneratedHostname, HostnameError, MeshGateway, PodInboundRole,
    VirtualOutbound, ZoneIngress,
};
use torii_resource::policy::Policy;
use torii_resource::tags::{MESH, SERVICE, TagRank, Tags};
use torii_resource::{Kind, Resource, Stamp};

use crate::hostname_table::{
    ClaimOrder, ConflictReason, HostnameClaim, HostnameConflict, HostnameProvider, HostnameTable,
};
use crate::lease::VipLeases;
use crate::origin::{HostnameCreator, HostnameOrigin};
use crate::validation;

use external::ExternalSource;
use gateway::CrossMeshListener;
pub use gateway::generated_gateway_names;

/// Port on which every `<service>.mesh` hostname is reachable, regardless of the ports that the
/// service's instances listen on.
const HTTP_PORT: u16 = 80;

/// The services and policies of all meshes that define hostnames. Instances with identical tags are
/// stored once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HostnameSources {
    meshes: BTreeMap<Arc<str>, MeshSources>,
    /// Cross-mesh gateway listeners, whose hostnames exist in every mesh.
    cross_mesh_listeners: BTreeSet<CrossMeshListener>,
    /// Removed services whose hostnames still resolve.
    removed_services: BTreeSet<Arc<str>>,
    /// Hostnames that are no longer defined by any resource, but that still resolve for a grace
    /// period. A lease does not record the hostname's target, so the target is recovered by
    /// matching the hostname against the templates of the VirtualOutbounds in its origin.
    lingering: BTreeMap<Arc<str>, HostnameOrigin>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct MeshSources {
    services: BTreeSet<Arc<str>>,
    /// Tag sets of the service instances, which VirtualOutbounds select from.
    instances: BTreeSet<Tags>,
    external_services: BTreeSet<ExternalSource>,
    virtual_outbounds: BTreeMap<Arc<str>, (Stamp, <VirtualOutbound as Kind>::Spec)>,
}

impl HostnameSources {
    /// The resource kinds that define hostnames.
    pub const KINDS: [&str; 5] = [
        Dataplane::DESCRIPTOR.name,
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        VirtualOutbound::DESCRIPTOR.name,
        ZoneIngress::DESCRIPTOR.name,
    ];

    /// Collects the sources from `resources`, skipping those that fail to decode.
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut sources = Self::default();
        for resource in resources {
            sources.add(resource);
        }
        sources
    }

    fn add(&mut self, resource: &Resource) {
        let mesh = resource.key.mesh.as_str();
        let name = resource.key.name.as_str();
        let kind = resource.key.kind.as_str();
        if kind == Dataplane::DESCRIPTOR.name {
            let spec = resource.decode::<Dataplane>().unwrap_or_default();
            let networking = spec.networking.unwrap_or_default();
            for inbound in networking
                .inbound
                .iter()
                .filter(|inbound| inbound.state() != State::Ignored)
            {
                self.add_instance(mesh, &inbound.tags, inbound.port);
            }
        } else if kind == ZoneIngress::DESCRIPTOR.name {
            let spec = resource.decode::<ZoneIngress>().unwrap_or_default();
            for available in spec
                .available_services
                .iter()
                .filter(|available| !available.external_service)
            {
                self.add_remote_service(&available.mesh, &available.tags);
            }
        } else if kind == ExternalService::DESCRIPTOR.name {
            let spec = resource.decode::<ExternalService>().unwrap_or_default();
            let service = spec.tags.get(SERVICE).map_or("", String::as_str);
            let networking = spec.networking.unwrap_or_default();
            if let Some((host, port)) = split_host_port(&networking.address) {
                let host = (!networking.disable_host_dns_entry).then_some(host);
                self.add_external_service(mesh, name, resource.created, service, port, host);
            }
        } else if kind == MeshGateway::DESCRIPTOR.name {
            let spec = resource.decode::<MeshGateway>().unwrap_or_default();
            let conf = spec.conf.unwrap_or_default();
            let selector = spec.selectors.first().map(|selector| &selector.r#match);
            self.add_gateway(
                mesh,
                name,
                &generated_gateway_names(resource),
                &spec.tags,
                selector,
                &conf.listeners,
            );
        } else if kind == VirtualOutbound::DESCRIPTOR.name
            && let Ok(policy) = Policy::decode(resource)
        {
            self.add_virtual_outbound(&policy);
        }
    }

    fn mesh_mut(&mut self, name: &str) -> &mut MeshSources {
        if !self.meshes.contains_key(name) {
            self.meshes.insert(Arc::from(name), MeshSources::default());
        }
        self.meshes.entry(Arc::from(name)).or_default()
    }

    /// Adds a Dataplane inbound.
    pub fn add_instance(&mut self, mesh: &str, tags: &Tags, port: u32) {
        if port == Dataplane::SERVICELESS_PORT || !PodInboundRole::is_load_balanced(tags) {
            return;
        }
        if let Some(service) = tags.get(SERVICE).filter(|name| !name.is_empty()) {
            let mesh = self.mesh_mut(mesh);
            if !mesh.services.contains(service.as_str()) {
                mesh.services.insert(Arc::from(service.as_str()));
            }
            if !mesh.instances.contains(tags) {
                mesh.instances.insert(tags.clone());
            }
        }
    }

    /// Adds a hostname that is no longer defined by any resource, but that must keep resolving for
    /// a grace period. Its target has no endpoints.
    ///
    /// A service hostname lingers in all meshes. A hostname generated by a VirtualOutbound lingers
    /// only in that policy's mesh, and only while the policy exists.
    pub fn add_lingering(&mut self, name: &Arc<str>, leases: &VipLeases) {
        let origin = leases.origin(name);
        if origin.is_service() {
            self.removed_services
                .extend(validation::service_name(name).map(Arc::from));
        }
        self.lingering.insert(name.clone(), origin);
    }

    /// Keeps the hostnames of a service that was just removed resolving, if their leases are still
    /// marked as in use.
    ///
    /// The VIP allocator learns of the removal later, and only then marks the leases as lingering.
    /// This covers the time in between, for the default hostname and for those that
    /// VirtualOutbounds generate from the service tag alone.
    pub fn add_removed_service(&mut self, service: &Arc<str>, leases: &VipLeases) {
        let name = validation::normalize(&validation::service_hostname(service));
        if name.is_some_and(|name| leases.is_used(&name)) {
            self.removed_services.insert(service.clone());
        }
        let tags = service_tags(service);
        let policies = self
            .meshes
            .values()
            .flat_map(|mesh| mesh.virtual_outbounds.values());
        let names = policies.filter_map(|(_, spec)| {
            let (_, generated) = VirtualOutbound::generate_hostname(spec, &tags)?;
            validation::normalize(&generated.ok()?.host)
        });
        let used = names
            .filter(|name| leases.is_used(name))
            .map(|name| (Arc::from(name.as_str()), leases.origin(&name)));
        self.lingering.extend(used);
    }

    /// Like [`Self::add_removed_service`], for hostnames that a VirtualOutbound generates from
    /// other tags, such as `v1.web.mesh` from a version tag. Such a hostname loses its source when
    /// the last instance with those tags is removed, even if the service has other instances.
    ///
    /// Must be called after all removed services have been added.
    pub fn add_removed_tag_hostnames(&mut self, leases: &VipLeases) {
        if !self.meshes.values().any(MeshSources::uses_extra_tags) {
            return;
        }
        let current = self.names();
        // A lease can be in use because of a service that this control plane does not know. Its
        // hostname never resolved here, so it must not start to linger.
        let has_known_service = |mesh: &MeshSources, claim: &HostnameClaim| {
            let service = claim.tags.get(SERVICE).map(String::as_str);
            service.is_some_and(|service| {
                mesh.services.contains(service) || self.removed_services.contains(service)
            })
        };
        let removed: Vec<_> = leases
            .used_names()
            .filter(|name| !current.contains(*name))
            .map(|name| (name.clone(), leases.origin(name)))
            .filter(|(name, origin)| {
                self.meshes.values().any(|mesh| {
                    mesh.lingering_claims(name, origin)
                        .any(|claim| has_known_service(mesh, &claim))
                })
            })
            .collect();
        self.lingering.extend(removed);
    }

    /// Adds a service that another zone's ingress exposes. Skips cross-mesh gateways, which have
    /// their own hostnames.
    pub fn add_remote_service(&mut self, mesh: &str, tags: &Tags) {
        if !tags.contains_key(MESH) {
            self.add_instance(mesh, tags, 0);
        }
    }

    /// Adds a VirtualOutbound.
    pub fn add_virtual_outbound(&mut self, policy: &Policy<VirtualOutbound>) {
        let value = (policy.created, policy.spec.clone());
        let name = Arc::from(policy.key.name.as_str());
        self.mesh_mut(&policy.key.mesh)
            .virtual_outbounds
            .insert(name, value);
    }

    /// Builds the hostname table of `mesh`.
    pub fn hostname_table(&self, mesh: &str) -> HostnameTable {
        let local = self
            .meshes
            .get(mesh)
            .into_iter()
            .flat_map(MeshSources::claims);
        let removed = self.removed_services.iter().map(|service| {
            service_claim(service, HostnameProvider::RemovedService(service.clone()))
        });
        let cross_mesh = self
            .cross_mesh_listeners
            .iter()
            .map(CrossMeshListener::claim);
        let lingering = self.meshes.get(mesh).into_iter().flat_map(|local| {
            self.lingering
                .iter()
                .flat_map(|(name, origin)| local.lingering_claims(name, origin))
        });
        let conflicts = self.meshes.get(mesh).map(|mesh| {
            let addresses = external::address_conflicts(&mesh.external_services);
            [mesh.template_conflicts(), addresses].concat()
        });
        let claims = local.chain(cross_mesh).chain(removed).chain(lingering);
        HostnameTable::from_claims(claims).with_conflicts(conflicts.unwrap_or_default())
    }

    /// Returns the hostnames in all meshes that need a VIP.
    pub fn names(&self) -> BTreeSet<Arc<str>> {
        self.hostnames_with_creators()
            .map(|(name, _)| name)
            .collect()
    }

    /// Like [`Self::names`], but with the creator of each hostname and one entry per claim.
    pub(crate) fn hostnames_with_creators(
        &self,
    ) -> impl Iterator<Item = (Arc<str>, HostnameCreator)> {
        let claims = self.meshes.values().flat_map(MeshSources::claims).chain(
            self.cross_mesh_listeners
                .iter()
                .map(CrossMeshListener::claim),
        );
        claims.filter_map(|claim| {
            Some((
                claim.normalized_name()?,
                HostnameCreator::from_claim(&claim),
            ))
        })
    }

    /// Returns the meshes that have at least one source.
    pub fn meshes(&self) -> impl Iterator<Item = &Arc<str>> {
        self.meshes.keys()
    }
}

impl MeshSources {
    fn claims(&self) -> Vec<HostnameClaim> {
        let services = self
            .services
            .iter()
            .map(|service| service_claim(service, HostnameProvider::Service(service.clone())));
        let external_services = self
            .external_services
            .iter()
            .flat_map(ExternalSource::claims);
        let mut claims: Vec<_> = services.chain(external_services).collect();
        let external_tags = self.external_tags();
        for (name, (created, spec)) in &self.virtual_outbounds {
            for (_, rank, generated) in self.generate_hostnames(&external_tags, spec) {
                let Ok(hostname) = generated else { continue };
                let provider = HostnameProvider::VirtualOutbound(name.clone());
                claims.push(HostnameClaim {
                    order: ClaimOrder::Generated(Reverse(rank), Reverse(*created)),
                    ..HostnameClaim::new(hostname.host, hostname.port, hostname.tags, provider)
                });
            }
        }
        claims
    }

    /// Returns whether any VirtualOutbound generates hostnames from a tag other than the service
    /// tag.
    fn uses_extra_tags(&self) -> bool {
        let specs = self.virtual_outbounds.values().map(|(_, spec)| spec);
        let confs = specs.filter_map(|spec| spec.conf.as_ref());
        let mut parameters = confs.flat_map(|conf| &conf.parameters);
        parameters.any(|parameter| parameter.tag_key != SERVICE)
    }

    /// Returns the claims for a lingering hostname, recovered from the VirtualOutbounds that may
    /// have generated it.
    fn lingering_claims(
        &self,
        name: &str,
        origin: &HostnameOrigin,
    ) -> impl Iterator<Item = HostnameClaim> {
        let policies = self
            .virtual_outbounds
            .iter()
            .filter(|(policy, _)| origin.may_come_from(policy));
        policies.filter_map(|(_, (created, spec))| {
            let generated = VirtualOutbound::parse_hostname(spec, name)?;
            let service = generated.tags.get(SERVICE)?;
            let provider = HostnameProvider::RemovedService(Arc::from(service.as_str()));
            Some(HostnameClaim {
                order: ClaimOrder::Generated(Reverse(TagRank::default()), Reverse(*created)),
                ..HostnameClaim::new(generated.host, generated.port, generated.tags, provider)
            })
        })
    }

    /// Reports the VirtualOutbounds whose template fails for every tag set that they select. A
    /// template that fails for only some services is normal and is not reported.
    fn template_conflicts(&self) -> Vec<HostnameConflict> {
        let external_tags = self.external_tags();
        let conflicts = self
            .virtual_outbounds
            .iter()
            .filter_map(|(name, (_, spec))| {
                let mut selected = self.generate_hostnames(&external_tags, spec);
                let (tags, _, first) = selected.next()?;
                let reason = first.err()?;
                if selected.any(|(.., generated)| generated.is_ok()) {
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
        conflicts.collect()
    }

    /// Returns the tags of the ExternalServices, which VirtualOutbounds select from.
    fn external_tags(&self) -> BTreeSet<Tags> {
        self.external_services
            .iter()
            .map(|source| service_tags(&source.service))
            .collect()
    }

    /// Returns each tag set that a VirtualOutbound selects, with the rank of the match and the
    /// generated hostname.
    fn generate_hostnames<'a>(
        &'a self,
        external_tags: &'a BTreeSet<Tags>,
        spec: &'a <VirtualOutbound as Kind>::Spec,
    ) -> impl Iterator<Item = (&'a Tags, TagRank, Result<GeneratedHostname, HostnameError>)> {
        let tag_sets = self.instances.union(external_tags);
        tag_sets.filter_map(|tags| {
            let (rank, generated) = VirtualOutbound::generate_hostname(spec, tags)?;
            Some((tags, rank, generated))
        })
    }
}

/// Returns the claim of a service to its default hostname.
fn service_claim(service: &str, provider: HostnameProvider) -> HostnameClaim {
    let name = validation::service_hostname(service);
    HostnameClaim::new(name, HTTP_PORT, service_tags(service), provider)
}

fn service_tags(service: &str) -> Tags {
    Tags::from([(SERVICE.to_owned(), service.to_owned())])
}

fn split_host_port(address: &str) -> Option<(&str, u32)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    Some((host, port.parse().ok()?))
}

#[cfg(test)]
mod tests;
