//! PURE: which proxy has which certificate, and when it needs another (mesh-traffic §1.5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use torii_mesh::ProxyId;

use super::IssuedIdentity;
use super::mesh_cas::Signer;
use super::spec::CertificateSpec;

/// After this a proxy that got nothing is tried again.
const AGAIN: Duration = Duration::from_secs(30);

/// Certificates that were issued, and when proxies need new ones.
#[derive(Default)]
pub(super) struct CertificateTable {
    issued: BTreeMap<ProxyId, Issued>,
    /// Time at which each proxy needs a new certificate: each once.
    due: BTreeMap<ProxyId, Timestamp>,
    order: BTreeSet<(Timestamp, ProxyId)>,
}

struct Issued {
    want: CertificateSpec,
    signer: Signer,
    identity: Arc<IssuedIdentity>,
    renew: Timestamp,
}

impl CertificateTable {
    /// Certificate of a proxy, if it is what it is to have and not due for renewal.
    pub(super) fn fitting(
        &self,
        id: &ProxyId,
        want: &CertificateSpec,
        signer: &Signer,
        now: Timestamp,
    ) -> Option<Arc<IssuedIdentity>> {
        let issued = self.issued.get(id)?;
        let fits = issued.want == *want && issued.signer.is(signer) && now < issued.renew;
        fits.then(|| Arc::clone(&issued.identity))
    }

    /// Certificate that a proxy was issued last.
    pub(super) fn last(&self, id: &ProxyId) -> Option<Arc<IssuedIdentity>> {
        self.issued
            .get(id)
            .map(|issued| Arc::clone(&issued.identity))
    }

    /// A proxy has got a certificate: the next is due after four fifths of its lifetime.
    pub(super) fn issued(
        &mut self,
        id: &ProxyId,
        want: CertificateSpec,
        signer: Signer,
        identity: Arc<IssuedIdentity>,
    ) {
        let renew = after(identity.issued_at, want.lifetime / 5 * 4);
        self.set_due(id, renew);
        let issued = Issued {
            want,
            signer,
            identity,
            renew,
        };
        self.issued.insert(id.clone(), issued);
    }

    /// A proxy has got none: it is tried again, also if nothing changes.
    pub(super) fn failed(&mut self, id: &ProxyId, now: Timestamp) {
        self.set_due(id, after(now, AGAIN));
    }

    /// Nothing is known of a proxy any more.
    pub(super) fn forget(&mut self, id: &ProxyId) {
        self.issued.remove(id);
        if let Some(due) = self.due.remove(id) {
            self.order.remove(&(due, id.clone()));
        }
    }

    /// Time at which the next proxy needs a certificate.
    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.order.first().map(|(due, _)| *due)
    }

    /// The proxies that need a certificate now; each is told again after a while, unless it gets one.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Vec<ProxyId> {
        let due: Vec<ProxyId> = self
            .order
            .iter()
            .take_while(|(due, _)| *due <= now)
            .map(|(_, id)| id.clone())
            .collect();
        for id in &due {
            self.set_due(id, after(now, AGAIN));
        }
        due
    }

    /// The proxies that have a certificate.
    pub(super) fn proxies(&self) -> BTreeSet<ProxyId> {
        self.issued.keys().cloned().collect()
    }

    fn set_due(&mut self, id: &ProxyId, due: Timestamp) {
        if let Some(before) = self.due.insert(id.clone(), due) {
            self.order.remove(&(before, id.clone()));
        }
        self.order.insert((due, id.clone()));
    }
}

/// The end of time for what would be after it.
fn after(time: Timestamp, duration: Duration) -> Timestamp {
    time.saturating_add(duration).unwrap_or(Timestamp::MAX)
}
