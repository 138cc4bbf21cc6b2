//! Issues workload certificates to the zone's proxies (mesh-traffic §1.4-§1.6). They are signed by
//! the mesh CA, whose Secrets are synced from the global control plane. A zone never creates a mesh
//! CA.
//!
//! `spec` defines a certificate's identity, `cache` schedules renewals, and `mesh_cas` loads the
//! CAs. Private keys are held only in memory and never stored or logged.
//!
//! The engine re-renders all proxies of a mesh when the Mesh or its CA Secrets change, and
//! individual proxies when [`ProxyCertificates::due`] returns them. Rendering calls
//! [`ProxyCertificates::identity`], preceded by [`ProxyCertificates::prepare`] for large batches.

mod cache;
mod mesh_cas;
pub(crate) mod metrics;
mod spec;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZero;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use torii_auth::mesh_ca::{ProxyCertificateRequest, WorkloadCertificate};
use torii_index::ProxyId;
use torii_runtime::clock::CHECK_INTERVAL;
use torii_status_proto::status::v1::ProxyActivity;
use torii_store::View;

use cache::CertificateTable;
use mesh_cas::{MeshCaCache, Signer};
use spec::CertificateSpec;

/// A proxy's certificate and private key. `Debug` omits both.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct IssuedIdentity {
    /// The certificate as PEM.
    pub(crate) chain_pem: String,
    /// The private key as PEM.
    pub(crate) key_pem: String,
    /// When the certificate was issued.
    pub(crate) issued_at: Timestamp,
    /// When the certificate expires.
    pub(crate) not_after: Timestamp,
}

impl fmt::Debug for IssuedIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuedIdentity")
            .field("issued_at", &self.issued_at)
            .field("not_after", &self.not_after)
            .finish_non_exhaustive()
    }
}

/// Issues and caches workload certificates. Clones share the same cache.
#[derive(Clone)]
pub(crate) struct ProxyCertificates {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<CertificateState>,
    /// Notified when the next renewal time may have moved earlier.
    rescheduled: Notify,
    clock: Clock,
}

type Clock = Box<dyn Fn() -> Timestamp + Send + Sync>;

#[derive(Default)]
struct CertificateState {
    table: CertificateTable,
    cas: MeshCaCache,
}

impl ProxyCertificates {
    /// Creates an empty cache that reads the time from `clock`.
    pub(crate) fn new(clock: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self {
            shared: Arc::new(Shared {
                state: Mutex::default(),
                rescheduled: Notify::new(),
                clock: Box::new(clock),
            }),
        }
    }

    /// Returns a proxy's identity, issuing a new certificate if the cached one is outdated or due
    /// for renewal. If issuing fails, returns the previous one.
    ///
    /// Returns `None` if the mesh has no mTLS, the Dataplane does not exist, or no certificate
    /// could ever be issued (see [`ProxyCertificates::ca_errors`]).
    ///
    /// Signing blocks the calling thread for 1-2 ms.
    pub(crate) fn identity(&self, view: &View, id: &ProxyId) -> Option<Arc<IssuedIdentity>> {
        let Some(desired) = spec::for_proxy(view, id) else {
            self.forget(id);
            return None;
        };
        let now = (self.shared.clock)();
        let signer = {
            let mut state = self.lock();
            let Some(signer) = state.cas.signer(view, &desired.mesh) else {
                return state.table.last(id);
            };
            if let Some(cached) = state.table.get_valid(id, &desired, &signer, now) {
                return Some(cached);
            }
            signer
        };
        self.issue(id, desired, signer, now)
    }

    /// Issues a certificate. The lock is not held while signing, so that other threads can proceed.
    fn issue(
        &self,
        id: &ProxyId,
        desired: CertificateSpec,
        signer: Signer,
        now: Timestamp,
    ) -> Option<Arc<IssuedIdentity>> {
        let request = ProxyCertificateRequest {
            uris: &desired.uris,
            lifetime: desired.lifetime,
            now,
        };
        let result = signer.ca.issue(request);
        let mut state = self.lock();
        let identity = match result {
            Ok(issued) => {
                metrics::record_issued();
                let identity = Arc::new(to_issued_identity(issued, now));
                state
                    .table
                    .record_issued(id, desired, signer, Arc::clone(&identity));
                Some(identity)
            }
            Err(error) => {
                metrics::record_failure();
                tracing::warn!(proxy = %id, %error, "failed to issue workload certificate");
                state.table.record_failure(id, now);
                state.table.last(id)
            }
        };
        drop(state);
        self.shared.rescheduled.notify_one();
        identity
    }

    /// Issues the certificates that these proxies need in parallel on the blocking pool, so that
    /// [`ProxyCertificates::identity`] finds them cached.
    pub(crate) async fn prepare(&self, view: &View, proxies: impl IntoIterator<Item = ProxyId>) {
        let proxies: Vec<ProxyId> = proxies.into_iter().collect();
        let workers = std::thread::available_parallelism().map_or(1, NonZero::get);
        let chunk_size = proxies.len().div_ceil(workers).max(1);
        let mut jobs = JoinSet::new();
        for chunk in proxies.chunks(chunk_size) {
            let certificates = self.clone();
            let view = view.clone();
            let chunk = chunk.to_vec();
            jobs.spawn_blocking(move || {
                for id in &chunk {
                    certificates.identity(&view, id);
                }
            });
        }
        while let Some(result) = jobs.join_next().await {
            if let Err(error) = result {
                tracing::error!(%error, "certificate issuing task failed; affected proxies keep their current certificates");
            }
        }
    }

    /// Waits until certificates are due for renewal and returns their proxies. A proxy that is not
    /// renewed is returned again after a delay.
    pub(crate) async fn due(&self) -> Vec<ProxyId> {
        loop {
            let now = (self.shared.clock)();
            let (due, next) = {
                let mut state = self.lock();
                (state.table.take_due(now), state.table.next_due())
            };
            if !due.is_empty() {
                return due;
            }
            let remaining = next.map(|next| {
                let remaining = next.duration_since(now);
                Duration::try_from(remaining).unwrap_or_default()
            });
            tokio::select! {
                // `Notify` stores a permit, so a notification sent since the check above is not
                // lost.
                () = self.shared.rescheduled.notified() => {}
                () = tokio::time::sleep(remaining.unwrap_or_default().min(CHECK_INTERVAL)), if remaining.is_some() => {}
            }
        }
    }

    /// Drops a proxy's certificate, for example when its stream ends. Its next stream gets a new
    /// one.
    pub(crate) fn forget(&self, id: &ProxyId) {
        self.lock().table.forget(id);
    }

    /// Returns the CA error of each mesh whose CA is unusable. The message names the Secret.
    pub(crate) fn ca_errors(&self, view: &View) -> BTreeMap<String, String> {
        self.lock().cas.errors(view)
    }

    /// Returns the certificate fields of a proxy's report, or `None` if it has no certificate.
    pub(crate) fn describe(&self, id: &ProxyId) -> Option<ProxyActivity> {
        self.lock().table.describe(id)
    }

    /// Returns the proxies that have a certificate.
    pub(crate) fn proxies(&self) -> BTreeSet<ProxyId> {
        self.lock().table.proxies()
    }

    fn lock(&self) -> MutexGuard<'_, CertificateState> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.shared
            .state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for ProxyCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyCertificates")
            .field("proxies", &self.proxies().len())
            .finish_non_exhaustive()
    }
}

fn to_issued_identity(issued: WorkloadCertificate, now: Timestamp) -> IssuedIdentity {
    IssuedIdentity {
        chain_pem: issued.chain_pem,
        key_pem: issued.key_pem,
        issued_at: now,
        not_after: issued.not_after,
    }
}

#[cfg(test)]
mod tests;
