//! Maps the addresses of Kubernetes Services, pods and ExternalServices to the services that
//! sidecars route them to (decision 021).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode;
use torii_resource::ResourceKey;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{KubernetesService, MeshService, PodInboundRole};
use torii_resource::meta::label;

use crate::index::Index;
use crate::index::context::CrossMeshContext;
use crate::index::reachability::Reachability;
use crate::index::tables::Tables;
use crate::model::{AddressClaim, AddressOwner, AddressTarget, SidecarProxy};
use crate::view::AddressOutbounds;

impl Index {
    /// Returns the address that Kubernetes DNS gives a proxy's application for the name of a Service
    /// (`SERVICE[.NAMESPACE[.svc...]]`), or of a pod in the same mesh (`POD.SERVICE...`).
    pub fn kubernetes_address(&self, client: &SidecarProxy, host: &str) -> Option<IpAddr> {
        if torii_vip::validation::service_name(host).is_some() {
            return None;
        }
        let tag_sets = client.tag_sets();
        let client_namespace = tag_sets
            .iter()
            .find_map(|tags| tags.get(label::NAMESPACE))?;
        let service = |name: &str, namespace: &str| {
            let all = &self.context.kubernetes_services.by_name;
            let spec = all.get(&format!("{name}.{namespace}"))?;
            spec.cluster_ips.first().copied()
        };
        let pod = |name: &str, service: &str, namespace: &str| {
            let mesh = self.meshes.get(&client.id.mesh)?;
            let networking = mesh
                .dataplane(&format!("{name}.{namespace}"))?
                .spec
                .networking?;
            let tags = networking.inbound.iter().map(|inbound| &inbound.tags);
            let mut names = tags.filter_map(|tags| tags.get(PodInboundRole::SERVICE_NAME_TAG));
            names.find(|name| *name == service)?;
            networking.address.parse().ok()
        };
        let labels: Vec<_> = host
            .split('.')
            .take_while(|label| *label != "svc")
            .collect();
        match labels[..] {
            [name] => service(name, client_namespace),
            [first, second] => {
                pod(first, second, client_namespace).or_else(|| service(first, second))
            }
            [name, service, namespace] => pod(name, service, namespace),
            _ => None,
        }
    }
}

/// The addresses that the sidecars of one mesh route.
#[derive(Clone, Debug, Default)]
pub(super) struct AddressTable {
    /// The target of the winning claim to each address.
    all: AddressOutbounds,
    /// Like `all`, without the claims of MeshServices.
    of_tags: AddressOutbounds,
    /// The claims other than those of pods, by the service tag that they were computed for.
    computed: BTreeMap<Arc<str>, Vec<AddressClaim>>,
    by_address: BTreeMap<SocketAddr, BTreeSet<Arc<AddressClaim>>>,
    by_service: BTreeMap<Arc<str>, BTreeSet<Arc<AddressClaim>>>,
    /// Services whose claims, other than those of pods, must be computed again.
    stale: BTreeSet<Arc<str>>,
    /// Services whose claims changed since the last refresh.
    changed: BTreeSet<Arc<str>>,
}

impl AddressTable {
    /// Marks a service whose endpoints, KubernetesService or ExternalServices changed.
    pub(super) fn invalidate(&mut self, service: Arc<str>) {
        self.stale.insert(service);
    }

    /// Replaces the claims `before` with `after`.
    pub(super) fn replace(&mut self, before: &[AddressClaim], after: &[AddressClaim]) {
        for claim in before.iter().filter(|claim| !after.contains(claim)) {
            self.put(claim, false);
        }
        for claim in after.iter().filter(|claim| !before.contains(claim)) {
            self.put(claim, true);
        }
    }

    /// Updates the stale services. Returns the services whose addresses changed.
    pub(super) fn refresh(
        &mut self,
        tables: &Tables,
        context: &CrossMeshContext,
    ) -> BTreeSet<Arc<str>> {
        for service in std::mem::take(&mut self.stale) {
            let before = self.computed.remove(&service).unwrap_or_default();
            let after = service_claims(&service, tables, context);
            self.replace(&before, &after);
            if !after.is_empty() {
                self.computed.insert(service, after);
            }
        }
        std::mem::take(&mut self.changed)
    }

    /// Returns the addresses of the services that the proxy's application may reach.
    pub(super) fn reachable(&self, reachable: &Reachability) -> AddressOutbounds {
        let mut addresses = match (reachable.tag_addresses, reachable.backends) {
            (_, true) => return self.all.clone(),
            (true, false) => self.of_tags.clone(),
            (false, false) => AddressOutbounds::new(),
        };
        let claims: BTreeSet<_> = reachable
            .listed
            .iter()
            .filter_map(|service| self.by_service.get(service))
            .flatten()
            .collect();
        // The last entry for an address is kept.
        let entries = claims.into_iter().rev();
        addresses.extend(entries.map(|claim| (claim.address, claim.target.clone())));
        addresses
    }

    fn put(&mut self, claim: &AddressClaim, present: bool) {
        let claim = Arc::new(claim.clone());
        let address = claim.address;
        let service = &claim.target.service;
        set_claim(&mut self.by_address, address, &claim, present);
        set_claim(&mut self.by_service, service.clone(), &claim, present);
        let mut claims = self.by_address.get(&address).into_iter().flatten();
        let first = claims.clone().next();
        let first_of_tag = claims.find(|claim| claim.owner != AddressOwner::MeshService);
        for (map, winner) in [(&mut self.all, first), (&mut self.of_tags, first_of_tag)] {
            match winner {
                Some(winner) => map.insert(address, winner.target.clone()),
                None => map.remove(&address),
            };
        }
        self.changed.insert(service.clone());
    }
}

fn set_claim<K: Ord>(
    index: &mut BTreeMap<K, BTreeSet<Arc<AddressClaim>>>,
    key: K,
    claim: &Arc<AddressClaim>,
    present: bool,
) {
    if present {
        index.entry(key).or_default().insert(claim.clone());
    } else if let Some(claims) = index.get_mut(&key) {
        claims.remove(claim);
        if claims.is_empty() {
            index.remove(&key);
        }
    }
}

/// Returns the claims of a service to the addresses of its Kubernetes Service and ExternalServices.
fn service_claims(
    service: &Arc<str>,
    tables: &Tables,
    context: &CrossMeshContext,
) -> Vec<AddressClaim> {
    let claim = |address, owner| AddressClaim {
        address,
        owner,
        target: AddressTarget {
            service: service.clone(),
            pod: None,
        },
    };
    let externals = tables
        .externals
        .for_service(service)
        .filter_map(|external| {
            let owner =
                AddressOwner::ExternalService(external.created, Arc::from(&*external.key.name));
            Some(claim(external.intercepted_address()?, owner))
        });
    let mut claims: Vec<_> = externals.collect();
    let specs = context.kubernetes_services.for_service(service);
    for (name, spec) in specs.filter(|(_, spec)| is_in_mesh(service, spec, tables, context)) {
        for port in spec
            .ports
            .iter()
            .filter(|port| port.service == **service && port.port > 0)
        {
            if let Some(generated) = mesh_service_port(name, port.port, tables) {
                claims.extend(spec.cluster_ips.iter().map(|ip| AddressClaim {
                    address: SocketAddr::new(*ip, port.port),
                    owner: AddressOwner::MeshService,
                    target: AddressTarget {
                        service: generated.clone(),
                        pod: None,
                    },
                }));
            }
            for (ips, owner) in [
                (&spec.cluster_ips, AddressOwner::ClusterIp),
                (&spec.external_ips, AddressOwner::ExternalIp),
            ] {
                let addresses = ips.iter().map(|ip| SocketAddr::new(*ip, port.port));
                claims.extend(addresses.map(|address| claim(address, owner.clone())));
            }
        }
    }
    claims
}

/// Returns the generated name for a port of a Kubernetes Service's MeshService, which has the same
/// name.
fn mesh_service_port<'a>(name: &str, port: u16, tables: &'a Tables) -> Option<&'a Arc<str>> {
    if tables.settings().services_mode() == Mode::Disabled {
        return None;
    }
    let key = ResourceKey::new(MeshService::DESCRIPTOR.name, &tables.mesh, name);
    let mut ports = tables.catalog.ports_of(&key).iter();
    Some(&ports.find(|entry| entry.port == u32::from(port))?.service)
}

/// Returns whether the mesh, rather than kube-proxy, routes the port of a Kubernetes Service.
fn is_in_mesh(
    service: &str,
    spec: &KubernetesService,
    tables: &Tables,
    context: &CrossMeshContext,
) -> bool {
    let mut roles = tables
        .services
        .instances_of(service)
        .map(|(tags, _)| PodInboundRole::from_tags(tags));
    if roles.any(|role| role == Some(PodInboundRole::Excluded)) {
        return false;
    }
    let local = tables.services.get(service);
    if spec.has_pods_outside(&tables.mesh) {
        // While sidecars are rolled out, the other pods serve until the first new one is ready.
        return local.is_some_and(|local| !local.endpoints.is_empty());
    }
    local.is_some()
        || context.remote_service(&tables.mesh, service).is_some()
        || tables.last_protocols.all().contains_key(service)
}
