//! Announcements of ZoneIngresses: what the zone has for others (mesh-traffic §4.2).
//!
//! The engine finds it, since it knows the meshes; a keeper writes it into each ingress.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message as _;
use tokio::sync::Notify;

use torii_mesh::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as IngressSpec;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::kinds::ZoneIngress;
use torii_resource::{ParsedResource, Resource};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::cross_zone::tunnel::{self, TunnelAdvertisement};
use crate::proxies::registration::SubmittedDataplane;
use crate::storage::replica;

/// Offer of the zone to others. Cheap to clone: all clones are one.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdvertisedServices(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// None until the engine has read the meshes.
    services: Mutex<Option<Arc<Vec<AvailableService>>>>,
    news: Notify,
}

impl AdvertisedServices {
    /// The zone has these from now on.
    pub(crate) fn put(&self, services: Vec<AvailableService>) {
        *self.lock() = Some(Arc::new(services));
        self.look_again();
    }

    /// Services that the zone has; none when nobody knows yet.
    pub(crate) fn services(&self) -> Option<Arc<Vec<AvailableService>>> {
        self.lock().clone()
    }

    /// Something that decides what an ingress says is another, and no resource shows it.
    pub(crate) fn look_again(&self) {
        self.0.news.notify_one();
    }

    /// Told when an ingress may have to say something else.
    pub(crate) fn news(&self) -> &Notify {
        &self.0.news
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Vec<AvailableService>>>> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0
            .services
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Puts these services into an ingress, and what it says of its tunnels; nothing when it has them, or cannot be read.
pub(crate) fn announce(
    ingress: &Resource,
    services: &[AvailableService],
    tunnels: Option<&TunnelAdvertisement>,
) -> Option<Change> {
    let before: IngressSpec = ingress.decode::<ZoneIngress>().ok()?;
    let (mut after, mut spec) = (ingress.clone(), before.clone());
    spec.available_services = services.to_vec();
    if let Some(tunnels) = tunnels {
        tunnels.put(&mut after, &mut spec);
    }
    if spec == before && after.labels == ingress.labels {
        return None;
    }
    Some(Change {
        key: ingress.key.clone(),
        expect: KeyPrecondition::Modified(ingress.modified.revision),
        op: Op::Put {
            labels: after.labels,
            spec: spec.encode_to_vec().into(),
            created: None,
        },
    })
}

/// An ingress that is written anew keeps what its zone has said: others would lose their way until it is said again. What is in
/// the file of its proxy nobody keeps up to date, and does not count.
pub(crate) fn keep_announced(brought: &mut ParsedResource, stored: Option<&Resource>) {
    let Ok(mut spec) = IngressSpec::decode(brought.spec.clone()) else {
        return;
    };
    if let Some(stored) = stored {
        tunnel::keep(brought, &mut spec, stored);
    }
    let stored = stored.and_then(|stored| stored.decode::<ZoneIngress>().ok());
    spec.available_services = stored.map_or_else(Vec::new, |stored| stored.available_services);
    brought.spec = spec.encode_to_vec().into();
}

/// Sends nobody to an ingress that is lost; nothing when that is so, or when the proxy did not bring its resource.
pub(crate) fn missed(view: &View, id: &ProxyId) -> Option<Proposal> {
    let mark = replica::registration(id);
    let mut brought = SubmittedDataplane::read(view.mark(&mark)?);
    let stored = view.get(&id.key())?;
    let port = stored.decode::<ZoneIngress>().ok()?.networking?.port;
    brought.out.is_empty().then(|| {
        brought.out.push(port);
        Proposal {
            changes: announce(stored, &[], None).into_iter().collect(),
            marks: [(mark, Some(brought.to_mark()))].into(),
            by: id.key().to_string(),
        }
    })
}

/// Forgets that an ingress was lost; nothing when it was not. What it leads to is announced again by the keeper.
pub(crate) fn found(view: &View, id: &ProxyId) -> Option<Proposal> {
    let mark = replica::registration(id);
    let mut brought = SubmittedDataplane::read(view.mark(&mark)?);
    (!brought.out.is_empty()).then(|| {
        brought.out.clear();
        Proposal {
            marks: [(mark, Some(brought.to_mark()))].into(),
            by: id.key().to_string(),
            ..Proposal::default()
        }
    })
}
