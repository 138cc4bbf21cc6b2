//! The hostnames that HostnameGenerators give to MeshServices, MeshExternalServices and
//! MeshMultiZoneServices (targetref §1.5).
//!
//! Hostnames depend on the zone, so the VIP belongs to the service: it is leased under
//! [`service_lease_name`], and all hostnames of the service resolve to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::HostnameGenerator;
use torii_resource::kinds::hostname_generator::{HostnameGeneratorSelector, HostnameTemplate};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};

use crate::validation;

/// The kinds that have generated hostnames.
pub const SERVICE_KINDS: [&str; 3] = ["MeshExternalService", "MeshMultiZoneService", "MeshService"];
/// The kind that generates them.
pub const GENERATOR_KIND: &str = HostnameGenerator::DESCRIPTOR.name;

/// Returns the name under which a service's VIP is leased, or `None` for other kinds. It is the
/// same on all control planes, and is not a DNS name.
pub fn service_lease_name(service: &Resource) -> Option<Arc<str>> {
    let ResourceKey { kind, mesh, .. } = &service.key;
    SERVICE_KINDS.contains(&kind.as_str()).then(|| {
        let [zone, namespace] =
            [label::ZONE, label::NAMESPACE].map(|key| service.label(key).unwrap_or_default());
        let name = service.display_name();
        format!("{kind}/{mesh}/{zone}/{namespace}/{name}").into()
    })
}

/// Precedence of a generator, as in Kuma: the zone's own, then the oldest, then by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_foreign: bool,
    created: Timestamp,
    name: Arc<str>,
}

#[derive(Clone, Debug)]
struct Generator {
    rank: Rank,
    selector: HostnameGeneratorSelector,
    template: Result<HostnameTemplate, String>,
}

/// A service's claim to a hostname. The first claim wins.
type Claim = (Rank, Timestamp, ResourceKey);

/// What one generator yields for one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedAddress {
    /// Name of the HostnameGenerator.
    pub generator: Arc<str>,
    /// The hostname, or why the service does not get one.
    pub hostname: Result<Arc<str>, GenerationError>,
}

/// Why a generator gives no hostname to a service that it selects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenerationError {
    /// The template is invalid, or fails for the service.
    #[error("{0}")]
    Template(String),
    /// Another service has the hostname.
    #[error("hostname {0} is already used by {1}")]
    Collision(Arc<str>, ResourceKey),
}

/// The generated hostnames of all meshes, as seen from one zone. A change of a service costs time
/// proportional to the number of generators.
#[derive(Clone, Debug, Default)]
pub struct ServiceHostnames {
    generators: BTreeMap<String, Generator>,
    services: BTreeMap<ResourceKey, Resource>,
    /// Claims by mesh and hostname.
    claims: BTreeMap<(String, Arc<str>), BTreeSet<Claim>>,
    zone: String,
}

impl ServiceHostnames {
    /// Creates an empty table for a zone. `zone` is the `.Zone` of services without a zone label.
    pub fn new(zone: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            ..Self::default()
        }
    }

    /// Applies a change of a service or generator, and ignores other kinds. Returns the services
    /// whose hostnames may have changed.
    pub fn apply(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
    ) -> BTreeSet<ResourceKey> {
        let mut affected = BTreeSet::new();
        if key.kind.as_str() == GENERATOR_KIND {
            self.generators.remove(&key.name);
            let generator = resource.map(|resource| (key.name.clone(), Generator::new(resource)));
            self.generators.extend(generator);
            self.claims.clear();
            for service in std::mem::take(&mut self.services).into_values() {
                self.insert(service, &mut affected);
            }
        } else if SERVICE_KINDS.contains(&key.kind.as_str()) {
            if let Some(before) = self.services.remove(key) {
                self.set_claims(&before, false, &mut affected);
            }
            if let Some(service) = resource {
                self.insert(service.clone(), &mut affected);
            }
        }
        affected
    }

    fn insert(&mut self, service: Resource, affected: &mut BTreeSet<ResourceKey>) {
        self.set_claims(&service, true, affected);
        self.services.insert(service.key.clone(), service);
    }

    fn set_claims(
        &mut self,
        service: &Resource,
        present: bool,
        affected: &mut BTreeSet<ResourceKey>,
    ) {
        affected.insert(service.key.clone());
        for generator in self.generators.values() {
            let Some(Ok(hostname)) = generator.generate(service, &self.zone) else {
                continue;
            };
            let id = (service.key.mesh.clone(), hostname);
            let mut claims = self.claims.remove(&id).unwrap_or_default();
            let claim = (
                generator.rank.clone(),
                service.created.time,
                service.key.clone(),
            );
            // The hostname can pass from the previous winner to the next.
            affected.extend(claims.first().map(|(.., owner)| owner.clone()));
            if present {
                claims.insert(claim);
            } else {
                claims.remove(&claim);
            }
            if let Some((.., owner)) = claims.first() {
                affected.insert(owner.clone());
                self.claims.insert(id, claims);
            }
        }
    }

    /// Returns a service.
    pub fn service(&self, key: &ResourceKey) -> Option<&Resource> {
        self.services.get(key)
    }

    /// Returns all services.
    pub fn services(&self) -> impl Iterator<Item = &Resource> {
        self.services.values()
    }

    /// Returns the keys of the generators.
    pub fn generator_keys(&self) -> impl Iterator<Item = ResourceKey> {
        self.generators
            .keys()
            .map(|name| ResourceKey::new(GENERATOR_KIND, "", name))
    }

    /// Returns why a generator cannot generate any hostname, if so.
    pub fn generator_error(&self, name: &str) -> Option<&String> {
        self.generators.get(name)?.template.as_ref().err()
    }

    /// Returns the service that has `hostname` in `mesh`.
    pub fn owner(&self, mesh: &str, hostname: &str) -> Option<&ResourceKey> {
        let claims = self.claims.get(&(mesh.to_owned(), hostname.into()))?;
        claims.first().map(|(.., owner)| owner)
    }

    /// Returns the result of each generator that selects `service`, ordered by generator name.
    pub fn addresses(&self, service: &Resource) -> impl Iterator<Item = GeneratedAddress> {
        self.generators.values().filter_map(move |generator| {
            let hostname = generator
                .generate(service, &self.zone)?
                .map_err(GenerationError::Template)
                .and_then(|hostname| match self.owner(&service.key.mesh, &hostname) {
                    Some(owner) if *owner != service.key => {
                        Err(GenerationError::Collision(hostname, owner.clone()))
                    }
                    _ => Ok(hostname),
                });
            let generator = generator.rank.name.clone();
            Some(GeneratedAddress {
                generator,
                hostname,
            })
        })
    }

    /// Returns the hostnames that `service` has.
    pub fn hostnames(&self, service: &Resource) -> BTreeSet<Arc<str>> {
        let addresses = self.addresses(service);
        addresses
            .filter_map(|address| address.hostname.ok())
            .collect()
    }
}

impl Generator {
    fn new(resource: &Resource) -> Self {
        let spec = HostnameGenerator::decode(&resource.spec);
        let template = match &spec {
            Ok(spec) => HostnameTemplate::parse(&spec.template),
            Err(error) => Err(error.to_string()),
        };
        Self {
            rank: Rank {
                is_foreign: resource.label(label::ORIGIN) != Some(ORIGIN_ZONE),
                created: resource.created.time,
                name: resource.key.name.as_str().into(),
            },
            selector: spec.unwrap_or_default().selector,
            template,
        }
    }

    /// Returns `None` if the generator does not select the service.
    fn generate(&self, service: &Resource, zone: &str) -> Option<Result<Arc<str>, String>> {
        self.selector.selects(service).then(|| {
            let hostname = self.template.as_ref()?.render(service, zone)?;
            // Also excludes what resolvers take for an address or for the local host.
            let usable =
                validation::normalize(&hostname).filter(|name| !validation::is_localhost(name));
            let invalid = || format!("generated hostname {hostname:?} is not a valid DNS name");
            usable.map(Arc::from).ok_or_else(invalid)
        })
    }
}

#[cfg(test)]
mod tests;
