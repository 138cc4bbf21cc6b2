//! Compares the zone's copy of the global resources with the global control plane's, for resuming
//! and for the periodic digest.

use torii_kds::WireKey;
use torii_kds::digest::{ReceivedStore, StoredVersions, stored_version};
use torii_kds::scope::SyncOrigin;
use torii_resource::{KindName, Resource};
use torii_store::View;

use crate::metrics;
use crate::storage::replica;

/// The resources in a view that came from the global control plane.
pub(super) struct GlobalResources(pub(super) View);

impl GlobalResources {
    /// Returns the versions to resume from.
    pub(super) fn versions(&self) -> StoredVersions {
        let mut versions = StoredVersions::new();
        for stored in self
            .0
            .iter()
            .filter(|stored| replica::is_from_global(stored))
        {
            let key = SyncOrigin::Global.wire_key(&stored.key);
            let version = stored_version(stored, &key.name);
            let of_kind = versions.entry(stored.key.kind.clone()).or_default();
            of_kind.insert(key, version);
        }
        versions
    }
}

impl ReceivedStore for GlobalResources {
    fn get(&self, kind: &KindName, key: &WireKey) -> Option<&Resource> {
        let stored = self.0.get(&SyncOrigin::Global.stored_key(kind, key))?;
        replica::is_from_global(stored).then_some(&**stored)
    }

    fn list(&self, kind: &KindName) -> impl Iterator<Item = &Resource> {
        let resources = self.0.list(kind.as_str()).map(|stored| &**stored);
        resources.filter(|stored| replica::is_from_global(stored))
    }
}

/// Logs and counts a digest mismatch. The caller must close the stream.
pub(super) fn report_mismatch(kind: &KindName, reason: &str) {
    metrics::record_digest_mismatch(kind.as_str());
    tracing::error!(
        reason,
        "the copy of the global resources is wrong; reconnecting to repair it"
    );
}
