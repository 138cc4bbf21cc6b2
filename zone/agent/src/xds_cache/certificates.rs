//! The certificates that Envoy loads on demand. They stay in memory, so that a handshake depends on
//! neither the zone nor the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};

use super::accepted::CERTIFICATE;

/// One version of a certificate.
pub(crate) struct Certificate {
    pub(crate) version: String,
    /// An encoded Envoy `Secret`, with the private key.
    pub(crate) secret: Vec<u8>,
}

/// The certificates, by [resource name](torii_ir::name::on_demand_certificate).
#[derive(Default)]
pub(crate) struct Certificates {
    all: Mutex<BTreeMap<String, watch::Sender<Certificate>>>,
    /// The names of those whose current version Envoy has rejected.
    pub(crate) rejected: watch::Sender<BTreeSet<String>>,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Certificates({})", self.lock().len())
    }
}

impl Certificates {
    /// Returns a certificate and its renewals. The channel closes when the certificate is removed.
    pub(crate) fn watch(&self, name: &str) -> Option<watch::Receiver<Certificate>> {
        self.lock().get(name).map(watch::Sender::subscribe)
    }

    /// Returns the request with which a new ADS stream asks for what has changed.
    pub(crate) fn subscription(&self) -> DeltaDiscoveryRequest {
        let mut request = DeltaDiscoveryRequest {
            type_url: CERTIFICATE.to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        for (name, certificate) in self.lock().iter() {
            let version = certificate.borrow().version.clone();
            request
                .initial_resource_versions
                .insert(name.clone(), version);
        }
        request
    }

    /// Applies a response of the zone. Returns its ACK, or `None` if the response is for Envoy.
    pub(crate) fn apply(&self, response: &DeltaDiscoveryResponse) -> Option<DeltaDiscoveryRequest> {
        if response.type_url != CERTIFICATE {
            return None;
        }
        for name in &response.removed_resources {
            self.lock().remove(name);
            self.rejected
                .send_if_modified(|rejected| rejected.remove(name));
        }
        for resource in &response.resources {
            self.insert(resource);
        }
        Some(DeltaDiscoveryRequest {
            type_url: CERTIFICATE.to_owned(),
            response_nonce: response.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        })
    }

    /// Adds or renews a certificate. Ignores a resource of another type.
    pub(super) fn insert(&self, resource: &Resource) {
        let body = resource.resource.as_ref();
        let Some(body) = body.filter(|body| body.type_url == CERTIFICATE) else {
            return;
        };
        let certificate = Certificate {
            version: resource.version.clone(),
            secret: body.value.clone(),
        };
        self.rejected
            .send_if_modified(|rejected| rejected.remove(&resource.name));
        let mut certificates = self.lock();
        if let Some(current) = certificates.get(&resource.name) {
            current.send_replace(certificate);
        } else {
            certificates.insert(resource.name.clone(), watch::Sender::new(certificate));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, watch::Sender<Certificate>>> {
        // Nothing that runs under the lock panics.
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
