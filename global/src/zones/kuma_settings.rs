//! Records the settings with which a Kuma zone last connected, for the check before its takeover.

use bytes::Bytes;
use serde_json::{Map, Value};

use torii_api::resources::system_change;
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_store::{Change, Error as StoreError, KeyPrecondition, Op, Proposal, Store, View};

/// Kind of the records. It is not in the kind registry, so no zone receives them.
const RECORD_KIND: &str = "KumaZoneSettings";
/// Larger settings count as unknown.
const MAX_BYTES: usize = 256 << 10;

fn record_key(zone: &str) -> ResourceKey {
    ResourceKey::new(RECORD_KIND, "", zone)
}

/// Returns the settings as Kuma's `/config` has them, or `None` if they are unknown or unreadable.
pub(crate) fn kuma_settings(view: &View, zone: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&view.get(&record_key(zone))?.spec).ok()
}

/// Returns the writes that delete the records of deleted zones.
pub(super) fn delete_orphans(view: &View) -> Vec<Change> {
    let mut changes = Vec::new();
    for record in view.list(RECORD_KIND) {
        let zone = ResourceKey::of::<Zone>("", &record.key.name);
        if view.get(&zone).is_none() {
            changes.push(system_change::remove(record));
        }
    }
    changes
}

/// Stores the `config` in the node metadata of a Kuma zone, unless it is unchanged.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(super) async fn record(store: &Store, zone: &str, config: &str) -> Result<(), StoreError> {
    let key = record_key(zone);
    let spec = if config.len() > MAX_BYTES {
        Bytes::new()
    } else {
        Bytes::from(config.to_owned())
    };
    let stored = store.view().get(&key).map(|record| record.spec.clone());
    if stored.unwrap_or_default() == spec {
        return Ok(());
    }
    let change = Change {
        key,
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            spec,
            created: None,
        },
    };
    let proposal = Proposal {
        changes: vec![change],
        by: format!("zone {zone}"),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(drop)
}
