//! Certificates of the zone's proxies (mesh-traffic §1.4-§1.6): issued here, with the authority of the proxy's mesh, whose
//! Secrets came from the global. A zone never makes an authority.
//!
//! What a certificate proves and when a new one is due is decided in `want.rs` and `book.rs`; `authorities.rs` reads the
//! authorities of a state. Private keys stay in memory: they are neither stored nor logged.
//!
//! The engine uses it so: a change of a Mesh, or of a Secret that its authority is in, touches every proxy of the mesh;
//! [`ProxyCertificates::due`] touches the others; whoever renders a proxy asks for its [`ProxyCertificates::identity`], after
//! [`ProxyCertificates::prepare`] when there are many.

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
use torii_mesh::ProxyId;
use torii_store::View;

use cache::CertificateTable;
use mesh_cas::{MeshCaCache, Signer};
use spec::CertificateSpec;

/// Longest sleep: the wall clock, which certificates follow, may be set meanwhile, or the machine suspended.
const LONGEST_SLEEP: Duration = Duration::from_secs(600);

/// Identity that a proxy proves itself with. Shows nothing of the key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct IssuedIdentity {
    /// PEM of the certificate.
    pub(crate) chain_pem: String,
    /// PEM of its private key.
    pub(crate) key_pem: String,
    /// Time of issue.
    pub(crate) issued_at: Timestamp,
    /// End of its validity.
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

/// Issues certificates, and remembers them for as long as they fit. Cheap to clone: all clones share one memory.
#[derive(Clone)]
pub(crate) struct ProxyCertificates {
    shared: Arc<Shared>,
}

struct Shared {
    known: Mutex<CertificateState>,
    /// Something may be due earlier than before.
    earlier: Notify,
    clock: Clock,
}

type Clock = Box<dyn Fn() -> Timestamp + Send + Sync>;

#[derive(Default)]
struct CertificateState {
    book: CertificateTable,
    authorities: MeshCaCache,
}

impl ProxyCertificates {
    /// None issued yet; times are what `clock` says.
    pub(crate) fn new(clock: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self {
            shared: Arc::new(Shared {
                known: Mutex::default(),
                earlier: Notify::new(),
                clock: Box::new(clock),
            }),
        }
    }

    /// The identity of a proxy in this state, a new one when the last does not fit or is due; `None`: its mesh has no
    /// mTLS, there is no such Dataplane, or nothing could ever be issued to it ([`ProxyCertificates::faults`] says why).
    /// While no new one can be issued, the last one stays.
    ///
    /// Issues on the caller's thread, which takes a millisecond or two.
    pub(crate) fn identity(&self, view: &View, id: &ProxyId) -> Option<Arc<IssuedIdentity>> {
        let Some(want) = spec::of(view, id) else {
            self.forget(id);
            return None;
        };
        let now = (self.shared.clock)();
        let signer = {
            let mut known = self.known();
            let Some(signer) = known.authorities.signer(view, &want.mesh) else {
                return known.book.last(id);
            };
            if let Some(fits) = known.book.fitting(id, &want, &signer, now) {
                return Some(fits);
            }
            signer
        };
        self.issue(id, want, signer, now)
    }

    /// Without the lock while it signs: others need it meanwhile.
    fn issue(
        &self,
        id: &ProxyId,
        want: CertificateSpec,
        signer: Signer,
        now: Timestamp,
    ) -> Option<Arc<IssuedIdentity>> {
        let request = ProxyCertificateRequest {
            uris: &want.uris,
            lifetime: want.lifetime,
            now,
        };
        let result = signer.ca.issue(request);
        let mut known = self.known();
        let identity = match result {
            Ok(issued) => {
                metrics::issued();
                let identity = Arc::new(identity(issued, now));
                known.book.issued(id, want, signer, Arc::clone(&identity));
                Some(identity)
            }
            Err(error) => {
                metrics::failed();
                tracing::warn!(proxy = %id, %error, "the proxy gets no new certificate");
                known.book.failed(id, now);
                known.book.last(id)
            }
        };
        drop(known);
        self.shared.earlier.notify_one();
        identity
    }

    /// Issues what these proxies need in this state, several at a time on the blocking pool; then
    /// [`ProxyCertificates::identity`] answers at once.
    pub(crate) async fn prepare(&self, view: &View, proxies: impl IntoIterator<Item = ProxyId>) {
        let proxies: Vec<ProxyId> = proxies.into_iter().collect();
        let workers = std::thread::available_parallelism().map_or(1, NonZero::get);
        let share = proxies.len().div_ceil(workers).max(1);
        let mut jobs = JoinSet::new();
        for chunk in proxies.chunks(share) {
            let (certificates, view, chunk) = (self.clone(), view.clone(), chunk.to_vec());
            jobs.spawn_blocking(move || {
                for id in &chunk {
                    certificates.identity(&view, id);
                }
            });
        }
        while let Some(done) = jobs.join_next().await {
            if let Err(error) = done {
                tracing::error!(%error, "issuing failed; the proxies concerned keep what they have");
            }
        }
    }

    /// Waits until some proxies need a new certificate, and says which. Those for which nobody asks are told again after
    /// a while.
    pub(crate) async fn due(&self) -> Vec<ProxyId> {
        loop {
            let now = (self.shared.clock)();
            let (due, next) = {
                let mut known = self.known();
                (known.book.take_due(now), known.book.next_due())
            };
            if !due.is_empty() {
                return due;
            }
            let left = next.map(|next| {
                let left = next.duration_since(now);
                Duration::try_from(left).unwrap_or_default()
            });
            tokio::select! {
                // Keeps a word that came since the look.
                () = self.shared.earlier.notified() => {}
                () = tokio::time::sleep(left.unwrap_or_default().min(LONGEST_SLEEP)), if left.is_some() => {}
            }
        }
    }

    /// Forgets a proxy, e.g. when its stream has ended: the next one gets a new certificate.
    pub(crate) fn forget(&self, id: &ProxyId) {
        self.known().book.forget(id);
    }

    /// Why meshes have no working authority in this state, by name of the mesh; the reason names the Secret.
    pub(crate) fn faults(&self, view: &View) -> BTreeMap<String, String> {
        self.known().authorities.faults(view)
    }

    /// The proxies that have a certificate.
    pub(crate) fn proxies(&self) -> BTreeSet<ProxyId> {
        self.known().book.proxies()
    }

    fn known(&self) -> MutexGuard<'_, CertificateState> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.shared
            .known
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

fn identity(issued: WorkloadCertificate, now: Timestamp) -> IssuedIdentity {
    IssuedIdentity {
        chain_pem: issued.chain_pem,
        key_pem: issued.key_pem,
        issued_at: now,
        not_after: issued.not_after,
    }
}

#[cfg(test)]
mod tests;
