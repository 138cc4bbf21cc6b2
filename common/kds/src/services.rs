//! Generates the ServiceInsight resources that Kuma zones expect.
//!
//! In a PERMISSIVE mesh, a Kuma zone uses TLS only for services listed there, so an unlisted
//! service is also unreachable across zones (kds §6.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message;

use torii_proto::kuma::mesh::v1alpha1::{KumaResource, kuma_resource};
use torii_resource::kinds::{Dataplane, ExternalService};
use torii_resource::meta::label;
use torii_resource::name::hashed;
use torii_resource::tags::SERVICE;
use torii_resource::{Kind as _, Resource};

use crate::key::WireKey;
use crate::scope::{Changes, SyncEntry, Variant};

/// The name of Kuma's kind. Torii generates these resources but never stores them.
pub const SERVICE_INSIGHT: &str = "ServiceInsight";
const TYPE_URL: &str = "type.googleapis.com/kuma.mesh.v1alpha1.ServiceInsight";

/// Tracks the services of each mesh.
#[derive(Clone, Debug)]
pub struct ServiceInsights {
    variant: Variant,
    meshes: BTreeMap<String, BTreeMap<String, ServiceRefCount>>,
}

/// The number of resources that refer to a service.
#[derive(Clone, Copy, Debug, Default)]
struct ServiceRefCount {
    proxies: usize,
    external: usize,
}

/// The subset of Kuma's `ServiceInsight` message that Torii sends.
#[derive(Clone, PartialEq, Message)]
struct Insight {
    #[prost(btree_map = "string, message", tag = "2")]
    services: BTreeMap<String, Service>,
}

#[derive(Clone, PartialEq, Message)]
struct Service {
    /// Proxy counts of the service. Left at zero, so that Kuma sees no proxy without a certificate.
    #[prost(message, optional, tag = "2")]
    dataplanes: Option<Dataplanes>,
    #[prost(int32, tag = "4")]
    service_type: i32,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Dataplanes {}

/// The `service_type` of an external service.
const EXTERNAL: i32 = 1;

impl ServiceInsights {
    /// Collects the services in `resources` for zones of the given variant.
    pub fn from_resources<'a>(
        variant: Variant,
        resources: impl Iterator<Item = &'a Arc<Resource>>,
    ) -> Self {
        let mut services = Self {
            variant,
            meshes: BTreeMap::new(),
        };
        for resource in resources {
            services.update_counts(resource, |count| *count += 1);
        }
        services
    }

    /// Encodes one entry for each mesh that has services.
    pub fn entries(&self) -> Vec<Arc<SyncEntry>> {
        self.meshes
            .keys()
            .filter_map(|mesh| self.entry(mesh))
            .collect()
    }

    /// Applies `(before, after)` resource changes and returns the resulting changes for a zone.
    pub fn apply_changes<'a>(
        &mut self,
        changes: impl Iterator<Item = (Option<&'a Resource>, Option<&'a Resource>)>,
    ) -> Changes {
        let mut affected_meshes = BTreeSet::new();
        for (before, after) in changes {
            let removed = before.filter(|resource| {
                self.update_counts(resource, |count| *count = count.saturating_sub(1))
            });
            let added = after.filter(|resource| self.update_counts(resource, |count| *count += 1));
            affected_meshes.extend(
                removed
                    .into_iter()
                    .chain(added)
                    .map(|resource| &resource.key.mesh),
            );
        }
        let mut changes = Changes::default();
        for mesh in affected_meshes {
            match self.entry(mesh) {
                Some(entry) => changes.upserts.push(entry),
                None => changes.removals.push(self.key(mesh)),
            }
        }
        changes
    }

    /// Adjusts the reference counts for a resource. Returns whether the services of its mesh
    /// changed.
    fn update_counts(&mut self, resource: &Resource, change: impl Fn(&mut usize)) -> bool {
        let (names, external) = service_names(resource);
        if names.is_empty() {
            return false;
        }
        let services = self.meshes.entry(resource.key.mesh.clone()).or_default();
        let mut changed = false;
        for name in names {
            let count = services.entry(name.clone()).or_default();
            let before = count.service_type();
            change(if external {
                &mut count.external
            } else {
                &mut count.proxies
            });
            let after = count.service_type();
            changed |= before != after;
            if after.is_none() {
                services.remove(&name);
            }
        }
        if services.is_empty() {
            self.meshes.remove(&resource.key.mesh);
        }
        changed
    }

    fn entry(&self, mesh: &str) -> Option<Arc<SyncEntry>> {
        let services = self.meshes.get(mesh)?;
        let services: BTreeMap<_, _> = services
            .iter()
            .filter_map(|(name, count)| {
                let service = Service {
                    dataplanes: Some(Dataplanes {}),
                    service_type: count.service_type()?,
                };
                Some((name.clone(), service))
            })
            .collect();
        if services.is_empty() {
            return None;
        }
        let key = self.key(mesh);
        let body = KumaResource {
            meta: Some(kuma_resource::Meta {
                name: key.name.to_string(),
                mesh: mesh.to_owned(),
                version: String::new(),
                labels: BTreeMap::from([
                    (label::DISPLAY_NAME.to_owned(), display_name(mesh)),
                    (label::ORIGIN.to_owned(), "global".to_owned()),
                ]),
            }),
            spec: Some(prost_types::Any {
                type_url: TYPE_URL.to_owned(),
                value: Insight { services }.encode_to_vec(),
            }),
            status: None,
        };
        Some(Arc::new(SyncEntry::new(key, body.encode_to_vec())))
    }

    fn key(&self, mesh: &str) -> WireKey {
        let name = display_name(mesh);
        let name = if self.variant.hashes_names() {
            hashed(mesh, &name, &[])
        } else {
            name
        };
        WireKey::new(mesh, &name)
    }
}

impl ServiceRefCount {
    /// Returns `None` if no resource refers to the service.
    fn service_type(self) -> Option<i32> {
        match self {
            Self { external: 1.., .. } => Some(EXTERNAL),
            Self { proxies: 1.., .. } => Some(0),
            _ => None,
        }
    }
}

fn display_name(mesh: &str) -> String {
    format!("all-services-{mesh}")
}

/// Returns the service names in a resource, and whether they are external services.
fn service_names(resource: &Resource) -> (BTreeSet<String>, bool) {
    let kind = resource.key.kind.as_str();
    if kind == Dataplane::DESCRIPTOR.name {
        let spec = resource.decode::<Dataplane>().unwrap_or_default();
        let tags = Dataplane::tags(&spec);
        let names = tags.get(SERVICE).into_iter().flatten();
        return (names.map(|name| (*name).to_owned()).collect(), false);
    }
    if kind == ExternalService::DESCRIPTOR.name {
        let spec = resource.decode::<ExternalService>().unwrap_or_default();
        return (spec.tags.get(SERVICE).cloned().into_iter().collect(), true);
    }
    (BTreeSet::new(), false)
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
    use torii_proto::kuma::mesh::v1alpha1::{self as proto};
    use torii_resource::{CompactMap, ResourceKey, Stamp};

    use super::*;

    fn resource(kind: &str, name: &str, spec: Vec<u8>) -> Arc<Resource> {
        Arc::new(Resource {
            key: ResourceKey::new(kind, "default", name),
            labels: CompactMap::default(),
            spec: spec.into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    }

    fn tags(service: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(SERVICE.to_owned(), service.to_owned())])
    }

    fn proxy(name: &str, services: &[&str]) -> Arc<Resource> {
        let inbound = services.iter().map(|service| Inbound {
            tags: tags(service),
            ..Inbound::default()
        });
        let networking = Networking {
            inbound: inbound.collect(),
            ..Networking::default()
        };
        let spec = proto::Dataplane {
            networking: Some(networking),
            ..proto::Dataplane::default()
        };
        resource("Dataplane", name, spec.encode_to_vec())
    }

    fn decode_services(entry: &SyncEntry) -> Vec<(String, i32)> {
        let body = KumaResource::decode(entry.body()).unwrap();
        let spec = body.spec.unwrap();
        assert_eq!(spec.type_url, TYPE_URL);
        let insight = Insight::decode(spec.value.as_slice()).unwrap();
        insight
            .services
            .into_iter()
            .map(|(name, service)| {
                assert!(service.dataplanes.is_some(), "{name}");
                (name, service.service_type)
            })
            .collect()
    }

    #[test]
    fn insight_lists_every_service_of_mesh() {
        let external = proto::ExternalService {
            tags: tags("ext"),
            ..proto::ExternalService::default()
        };
        let resources = [
            proxy("a", &["blue", "blue", "green"]),
            resource("ExternalService", "e", external.encode_to_vec()),
            resource("Mesh", "default", Vec::new()),
        ];
        let services = ServiceInsights::from_resources(Variant::Hashed, resources.iter());
        let [entry] = services.entries().try_into().unwrap();
        // Must match the name that Kuma generates.
        assert_eq!(&*entry.key.name, "all-services-default-wv4b46z9d8z49284");
        let expected = [("blue", 0), ("ext", EXTERNAL), ("green", 0)];
        assert_eq!(
            decode_services(&entry),
            expected.map(|(name, service_type)| (name.to_owned(), service_type))
        );
        let plain = ServiceInsights::from_resources(Variant::Plain, resources.iter()).entries();
        assert_eq!(&*plain[0].key.name, "all-services-default");
    }

    #[test]
    fn insight_changes_only_when_service_is_added_or_removed() {
        let first = proxy("a", &["blue"]);
        let second = proxy("b", &["blue"]);
        let mut services = ServiceInsights::from_resources(Variant::Hashed, [&first].into_iter());
        let mut apply_changes = |before: Option<&Arc<Resource>>, after: Option<&Arc<Resource>>| {
            let change = (
                before.map(|resource| &**resource),
                after.map(|resource| &**resource),
            );
            services.apply_changes([change].into_iter())
        };
        assert_eq!(apply_changes(None, Some(&second)), Changes::default());
        assert_eq!(apply_changes(Some(&first), None), Changes::default());
        let green = proxy("b", &["green"]);
        let changes = apply_changes(Some(&second), Some(&green));
        assert_eq!(
            decode_services(&changes.upserts[0]),
            [("green".to_owned(), 0)]
        );
        let removed = apply_changes(Some(&green), None);
        assert_eq!(removed.removals, [changes.upserts[0].key.clone()]);
        assert!(services.meshes.is_empty(), "the mesh may have been deleted");
    }
}
