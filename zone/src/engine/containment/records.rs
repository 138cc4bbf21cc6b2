//! What the Envoys of each gateway have rejected and accepted. It is kept in the store's metadata, so that
//! a proxy gets a valid configuration at once after the zone has restarted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use torii_api::resources::system_change;
use torii_pipeline::SharedResources;
use torii_pipeline::containment::{AcceptedPatches, Rejections};
use torii_resource::ResourceKey;
use torii_store::{Store, View};

use crate::engine::render::GatewayInputs;

/// Prefix of the metadata keys.
const PREFIX: &str = "envoy-answers/";
/// Size above which a record is stored without its rejections, which a search can find again.
const MAX_RECORD_BYTES: usize = 1 << 20;
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The records by gateway. Cheap to clone. An Envoy's answers affect only the proxies of its own gateway,
/// because a tenant can run a proxy that lies.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayRecords(Arc<BTreeMap<ResourceKey, Record>>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Record {
    /// By the version of Envoy, so that an outdated replica takes nothing from the others.
    rejections: BTreeMap<Arc<str>, Arc<Rejections>>,
    patches: AcceptedPatches,
}

pub(super) fn gateway_key(shared: &SharedResources) -> Option<ResourceKey> {
    Some(shared.gateway().source.as_ref()?.resource.key())
}

impl GatewayRecords {
    /// Reads the stored records.
    pub(in crate::engine) fn load(view: &View) -> Self {
        let mut records = BTreeMap::new();
        for (name, value) in view
            .metadata_from(PREFIX)
            .take_while(|(name, _)| name.starts_with(PREFIX))
        {
            match serde_json::from_slice(value) {
                Ok((gateway, record)) => drop(records.insert(gateway, record)),
                // The error could quote a patch.
                Err(_) => {
                    tracing::warn!(%name, "ignoring an unreadable record of Envoy's rejections")
                }
            }
        }
        Self(Arc::new(records))
    }

    /// Returns what this version of Envoy rejects of the gateway of `shared`, if anything.
    pub(in crate::engine) fn get(
        &self,
        shared: &SharedResources,
        envoy_version: &str,
    ) -> Option<&Arc<Rejections>> {
        self.0
            .get(&gateway_key(shared)?)?
            .rejections
            .get(envoy_version)
    }

    pub(super) fn of(&self, inputs: &GatewayInputs) -> Option<&Arc<Rejections>> {
        self.get(&inputs.shared, &inputs.envoy_version)
    }

    pub(super) fn accepted_patches(&self, inputs: &GatewayInputs) -> AcceptedPatches {
        let record = gateway_key(&inputs.shared).and_then(|key| self.0.get(&key));
        record
            .map(|record| record.patches.clone())
            .unwrap_or_default()
    }

    /// Edits the rejections for a proxy, and returns whether they changed.
    pub(super) fn edit_rejections(
        &mut self,
        inputs: &GatewayInputs,
        edit: impl FnOnce(&mut Rejections),
    ) -> bool {
        let Some(gateway) = gateway_key(&inputs.shared) else {
            return false;
        };
        let mut record = self.0.get(&gateway).cloned().unwrap_or_default();
        edit(Arc::make_mut(
            record
                .rejections
                .entry(inputs.envoy_version.clone())
                .or_default(),
        ));
        self.replace(&gateway, record)
    }

    /// Records that an Envoy serves `accepted`, and keeps only the rejections that one of the gateway's
    /// connected `members` needs. Returns whether anything changed.
    pub(super) fn record_accepted<'a>(
        &mut self,
        gateway: &ResourceKey,
        accepted: &torii_ir::Gateway,
        members: impl Iterator<Item = &'a GatewayInputs>,
        view: &View,
    ) -> bool {
        let mut record = self.0.get(gateway).cloned().unwrap_or_default();
        record
            .patches
            .update(accepted, |key| view.get(key).is_some());
        if !record.rejections.is_empty() {
            let mut used = BTreeMap::<_, BTreeSet<_>>::new();
            for member in members {
                used.entry(&member.envoy_version)
                    .or_default()
                    .extend(member.shared.withheld().keys());
            }
            for (version, rejections) in &mut record.rejections {
                Arc::make_mut(rejections).retain(&used.remove(version).unwrap_or_default());
            }
        }
        self.replace(gateway, record)
    }

    /// Forgets a deleted gateway, and returns whether it had a record.
    pub(in crate::engine) fn remove(&mut self, gateway: &ResourceKey) -> bool {
        self.replace(gateway, Record::default())
    }

    fn replace(&mut self, gateway: &ResourceKey, mut record: Record) -> bool {
        record
            .rejections
            .retain(|_, rejections| !rejections.is_empty());
        let empty = Record::default();
        if *self.0.get(gateway).unwrap_or(&empty) == record {
            return false;
        }
        let records = Arc::make_mut(&mut self.0);
        if record == empty {
            records.remove(gateway);
        } else {
            records.insert(gateway.clone(), record);
        }
        true
    }

    /// Returns the metadata that differs from the stored one. `None` deletes a key.
    fn updates(&self, view: &View) -> BTreeMap<String, Option<Bytes>> {
        let mut updates = BTreeMap::new();
        for (name, _) in view
            .metadata_from(PREFIX)
            .take_while(|(name, _)| name.starts_with(PREFIX))
        {
            updates.insert(name.to_owned(), None);
        }
        for (gateway, record) in self.0.iter() {
            let encode = |record: &Record| serde_json::to_vec(&(gateway, record)).ok();
            let mut value = encode(record);
            if value
                .as_ref()
                .is_some_and(|value| value.len() > MAX_RECORD_BYTES)
            {
                value = encode(&Record {
                    rejections: BTreeMap::new(),
                    patches: record.patches.clone(),
                });
            }
            let name = format!(
                "{PREFIX}{}/{}/{}",
                gateway.kind.as_str(),
                gateway.mesh,
                gateway.name
            );
            updates.insert(name, value.map(Bytes::from));
        }
        updates.retain(|name, value| view.metadata_value(name) != value.as_ref());
        updates
    }
}

/// Stores each new version of the records, until the engine stops. Serving does not wait for it.
pub(crate) async fn save(store: Store, mut records: watch::Receiver<GatewayRecords>) {
    while records.changed().await.is_ok() {
        let newest = records.borrow_and_update().clone();
        let written = store.update("containment", |view| {
            let mut proposals = Vec::new();
            for update in newest.updates(view) {
                proposals.extend(system_change::split_into_proposals(
                    Vec::new(),
                    [update].into(),
                ));
            }
            (proposals, ())
        });
        if let Err(error) = written.await {
            tracing::warn!(%error, "cannot store what Envoy has rejected; retrying");
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
            records.mark_changed();
        }
    }
}
