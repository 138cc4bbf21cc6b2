//! Caches issued certificates and schedules their renewal (mesh-traffic §1.5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use torii_index::ProxyId;
use torii_runtime::clock::STEP_THRESHOLD;
use torii_status_proto::status::v1::ProxyActivity;

use super::IssuedIdentity;
use super::mesh_cas::Signer;
use super::spec::CertificateSpec;

/// Delay before a failed or skipped renewal is retried.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Issued certificates and their renewal times.
#[derive(Default)]
pub(super) struct CertificateTable {
    issued: BTreeMap<ProxyId, CacheEntry>,
    /// Next renewal time of each proxy.
    due: BTreeMap<ProxyId, Timestamp>,
    schedule: BTreeSet<(Timestamp, ProxyId)>,
    /// The latest time from which `schedule` was computed.
    scheduled_at: Timestamp,
}

struct CacheEntry {
    spec: CertificateSpec,
    signer: Signer,
    identity: Arc<IssuedIdentity>,
    renew_at: Timestamp,
    /// Number of certificates issued to the proxy since it connected.
    count: u32,
}

impl CacheEntry {
    /// Returns the renewal time. A certificate from a clock that was ahead lasts too long, so it is
    /// due at once.
    fn due_at(&self, now: Timestamp) -> Timestamp {
        if self.identity.issued_at > saturating_add(now, STEP_THRESHOLD) {
            now
        } else {
            self.renew_at
        }
    }
}

impl CertificateTable {
    /// Returns a proxy's certificate if it matches `spec` and `signer` and is not due for renewal.
    pub(super) fn get_valid(
        &self,
        id: &ProxyId,
        spec: &CertificateSpec,
        signer: &Signer,
        now: Timestamp,
    ) -> Option<Arc<IssuedIdentity>> {
        let issued = self.issued.get(id)?;
        let is_valid =
            issued.spec == *spec && issued.signer.is_same(signer) && now < issued.due_at(now);
        is_valid.then(|| Arc::clone(&issued.identity))
    }

    /// Returns the certificate most recently issued to a proxy.
    pub(super) fn last(&self, id: &ProxyId) -> Option<Arc<IssuedIdentity>> {
        self.issued
            .get(id)
            .map(|issued| Arc::clone(&issued.identity))
    }

    /// Describes the certificate most recently issued to a proxy.
    pub(super) fn describe(&self, id: &ProxyId) -> Option<ProxyActivity> {
        let issued = self.issued.get(id)?;
        let unix_ms = |time: Timestamp| u64::try_from(time.as_millisecond()).unwrap_or_default();
        Some(ProxyActivity {
            certificate_backend: issued.spec.backend.clone(),
            certificate_issued_at_unix_ms: unix_ms(issued.identity.issued_at),
            certificate_expires_at_unix_ms: unix_ms(issued.identity.not_after),
            certificates_issued: issued.count,
            ..ProxyActivity::default()
        })
    }

    /// Records a new certificate and schedules its renewal at 80% of its lifetime.
    pub(super) fn record_issued(
        &mut self,
        id: &ProxyId,
        spec: CertificateSpec,
        signer: Signer,
        identity: Arc<IssuedIdentity>,
    ) {
        let renew_at = saturating_add(identity.issued_at, spec.lifetime / 5 * 4);
        self.set_due(id, renew_at);
        self.scheduled_at = self.scheduled_at.max(identity.issued_at);
        let issued = CacheEntry {
            spec,
            signer,
            identity,
            renew_at,
            count: self
                .issued
                .get(id)
                .map_or(1, |previous| previous.count.saturating_add(1)),
        };
        self.issued.insert(id.clone(), issued);
    }

    /// Schedules a retry after issuing failed.
    pub(super) fn record_failure(&mut self, id: &ProxyId, now: Timestamp) {
        self.scheduled_at = self.scheduled_at.max(now);
        self.set_due(id, saturating_add(now, RETRY_DELAY));
    }

    /// Removes a proxy's certificate and renewal time.
    pub(super) fn forget(&mut self, id: &ProxyId) {
        self.issued.remove(id);
        if let Some(due) = self.due.remove(id) {
            self.schedule.remove(&(due, id.clone()));
        }
    }

    /// Returns the earliest renewal time.
    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.schedule.first().map(|(due, _)| *due)
    }

    /// Returns the proxies that are due for renewal, and schedules a retry in case they are not
    /// renewed.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Vec<ProxyId> {
        if self.scheduled_at > saturating_add(now, STEP_THRESHOLD) {
            self.schedule.clear();
            for (id, due) in &mut self.due {
                *due = self.issued.get(id).map_or(now, |issued| issued.due_at(now));
                self.schedule.insert((*due, id.clone()));
            }
        }
        self.scheduled_at = now;
        let due: Vec<ProxyId> = self
            .schedule
            .iter()
            .take_while(|(due, _)| *due <= now)
            .map(|(_, id)| id.clone())
            .collect();
        for id in &due {
            self.set_due(id, saturating_add(now, RETRY_DELAY));
        }
        due
    }

    /// Returns the proxies that have a certificate.
    pub(super) fn proxies(&self) -> BTreeSet<ProxyId> {
        self.issued.keys().cloned().collect()
    }

    fn set_due(&mut self, id: &ProxyId, due: Timestamp) {
        if let Some(previous) = self.due.insert(id.clone(), due) {
            self.schedule.remove(&(previous, id.clone()));
        }
        self.schedule.insert((due, id.clone()));
    }
}

/// Adds `duration` to `time`, saturating at the maximum timestamp.
fn saturating_add(time: Timestamp, duration: Duration) -> Timestamp {
    time.saturating_add(duration).unwrap_or(Timestamp::MAX)
}
