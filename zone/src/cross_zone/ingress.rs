//! The services that ZoneIngresses advertise to other zones (mesh-traffic §4.2).
//!
//! The engine computes the list, and a reconciler writes it to each ingress.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message as _;
use tokio::sync::Notify;

use torii_index::{ProxyConnection, ProxyId};
use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as IngressSpec;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::kinds::ZoneIngress;
use torii_resource::{ParsedResource, Resource};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::cross_zone::tunnel::{self, TunnelAdvertisement};
use crate::proxies::registration::SubmittedDataplane;
use crate::storage::replica;

/// The services that this zone advertises. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdvertisedServices(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// `None` until the engine has indexed the meshes.
    services: Mutex<Option<Arc<Vec<AvailableService>>>>,
    changed: Notify,
}

impl AdvertisedServices {
    /// Replaces the advertised services.
    pub(crate) fn set(&self, services: Vec<AvailableService>) {
        *self.lock() = Some(Arc::new(services));
        self.trigger_reconcile();
    }

    /// Returns the advertised services, or `None` if they have not been computed yet.
    pub(crate) fn services(&self) -> Option<Arc<Vec<AvailableService>>> {
        self.lock().clone()
    }

    /// Triggers reconciliation after a change that is not visible in any resource.
    pub(crate) fn trigger_reconcile(&self) {
        self.0.changed.notify_one();
    }

    /// Returns a handle that is notified when the ingresses need to be reconciled.
    pub(crate) fn changed(&self) -> &Notify {
        &self.0.changed
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Vec<AvailableService>>>> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0
            .services
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the change that sets an ingress's services and tunnel settings, or `None` if it is up to
/// date or cannot be decoded. An ingress whose connection is closed advertises no services.
pub(crate) fn advertisement_change(
    ingress: &Resource,
    connection: ProxyConnection,
    services: &[AvailableService],
    tunnels: Option<&TunnelAdvertisement>,
) -> Option<Change> {
    let before: IngressSpec = ingress.decode::<ZoneIngress>().ok()?;
    let mut after = ingress.clone();
    let mut spec = before.clone();
    spec.available_services = match connection {
        ProxyConnection::Connected | ProxyConnection::Lost => services.to_vec(),
        ProxyConnection::Closed => Vec::new(),
    };
    // Traffic to MeshServices does not depend on the list, which is empty in the mode Exclusive.
    connection.write_to(&mut after.labels);
    if let Some(tunnels) = tunnels {
        tunnels.apply(&mut after, &mut spec);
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

/// Copies the advertised services from the stored ingress to a resubmitted one, so that other zones
/// keep their routes until the next reconciliation. Services in the submitted file are ignored,
/// because they are not kept up to date.
pub(crate) fn preserve_advertised(submitted: &mut ParsedResource, stored: Option<&Resource>) {
    let Ok(mut spec) = IngressSpec::decode(submitted.spec.clone()) else {
        return;
    };
    if let Some(stored) = stored {
        tunnel::preserve_advertised(submitted, &mut spec, stored);
    }
    let stored = stored.and_then(|stored| stored.decode::<ZoneIngress>().ok());
    spec.available_services = stored.map_or_else(Vec::new, |stored| stored.available_services);
    submitted.spec = spec.encode_to_vec().into();
}

/// Returns the proposal that stops routing to a stopped or revoked ingress, or `None` if that is
/// already done or the ingress did not self-register.
pub(crate) fn mark_unready(view: &View, id: &ProxyId) -> Option<Proposal> {
    let metadata_key = replica::registration_key(id);
    let mut submitted = SubmittedDataplane::from_bytes(view.metadata_value(&metadata_key)?);
    let stored = view.get(&id.key())?;
    let port = stored.decode::<ZoneIngress>().ok()?.networking?.port;
    submitted.unready_ports.is_empty().then(|| {
        submitted.unready_ports.push(port);
        Proposal {
            changes: advertisement_change(stored, ProxyConnection::Closed, &[], None)
                .into_iter()
                .collect(),
            metadata: [(metadata_key, Some(submitted.to_bytes()))].into(),
            by: id.key().to_string(),
            unchanged: None,
        }
    })
}

/// Returns the proposal that clears an ingress's disconnected state, or `None` if it is not set.
/// The reconciler then advertises its services again.
pub(crate) fn mark_ready(view: &View, id: &ProxyId) -> Option<Proposal> {
    let metadata_key = replica::registration_key(id);
    let mut submitted = SubmittedDataplane::from_bytes(view.metadata_value(&metadata_key)?);
    (!submitted.unready_ports.is_empty()).then(|| {
        submitted.unready_ports.clear();
        Proposal {
            metadata: [(metadata_key, Some(submitted.to_bytes()))].into(),
            by: id.key().to_string(),
            ..Proposal::default()
        }
    })
}
