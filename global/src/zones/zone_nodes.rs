//! Remembers which zones have several nodes, so that one which has lost its data does not found a second
//! zone of the same name, and take over while the others elect a leader.

use serde::{Deserialize, Serialize};

use torii_api_types::status::ReportedNode;
use torii_kds::kuma::ZoneInstanceId;
use torii_resource::kinds::Zone;
use torii_resource::{CompactMap, ResourceKey};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

/// Kind of the records. It is not in the kind registry, so no API shows them.
const RECORD_KIND: &str = "ZoneNodes";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    /// What all nodes that have the zone's data send as [`ZoneInstanceId::data_dir_id`].
    data_dir_id: String,
    /// The revision that created the Zone. Deleting the Zone voids the record.
    zone_created: u64,
}

fn zone_created(view: &View, zone: &str) -> Option<u64> {
    let stored = view.get(&ResourceKey::of::<Zone>("", zone))?;
    Some(stored.created.revision.0)
}

fn load(view: &View, zone: &str) -> Option<Record> {
    let stored = view.get(&ResourceKey::new(RECORD_KIND, "", zone))?;
    serde_json::from_slice(&stored.spec).ok()
}

/// Returns the write that records the `nodes` (JSON) which `instance` reports, if one is needed.
pub(super) fn update(
    view: &View,
    zone: &str,
    instance: &ZoneInstanceId,
    nodes: &[u8],
) -> Option<Proposal> {
    let nodes: Vec<ReportedNode> = serde_json::from_slice(nodes).unwrap_or_default();
    let record = Record {
        data_dir_id: instance.data_dir_id.clone(),
        zone_created: zone_created(view, zone)?,
    };
    let stored = load(view, zone);
    let op = if nodes.len() < 2 {
        stored.map(|_| Op::Delete)?
    } else if stored.as_ref() == Some(&record) {
        return None;
    } else {
        Op::Put {
            labels: CompactMap::default(),
            spec: serde_json::to_vec(&record).ok()?.into(),
            created: None,
        }
    };
    Some(Proposal {
        changes: vec![Change {
            key: ResourceKey::new(RECORD_KIND, "", zone),
            expect: KeyPrecondition::Any,
            op,
        }],
        by: format!("zone {zone}"),
        ..Proposal::default()
    })
}

/// Checks that `instance` has the zone's data, if the zone has several nodes.
///
/// # Errors
/// Returns the message for the node's log.
pub(super) fn check(view: &View, zone: &str, instance: &ZoneInstanceId) -> Result<(), String> {
    let Some(record) = load(view, zone) else {
        return Ok(());
    };
    if record.data_dir_id == instance.data_dir_id
        || zone_created(view, zone) != Some(record.zone_created)
    {
        return Ok(());
    }
    Err(format!(
        "the node at {} lacks the data of zone {zone}, which has several nodes. Delete its data directory, and start it with --join and a token from `torii zone members add`. If no node has the data, run `torii delete zone {zone}`",
        instance.address,
    ))
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change;
    use torii_proto::kuma::system::v1alpha1 as system;
    use torii_resource::Resource;
    use torii_store::{Store, StoreConfig};

    use super::*;

    fn instance(data_dir_id: &str, host: u8) -> ZoneInstanceId {
        ZoneInstanceId {
            instance: "process".to_owned(),
            data_dir_id: data_dir_id.to_owned(),
            address: [10, 0, 0, host].into(),
        }
    }

    fn nodes(count: u8) -> Vec<u8> {
        serde_json::to_vec(&vec![ReportedNode::default(); count.into()]).unwrap()
    }

    #[tokio::test]
    async fn wiped_node_is_rejected_while_its_zone_has_other_nodes() {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", dir.path());
        let store = Store::open(config, None).await.unwrap();
        let commit = async |change| {
            let proposal = Proposal {
                changes: vec![change],
                ..Proposal::default()
            };
            store.propose(proposal).await.unwrap();
        };
        let zone = || Resource::new::<Zone>("", "east", &system::Zone::default());
        let report = |count| update(&store.view(), "east", &instance("old", 1), &nodes(count));
        let accepts = |instance| check(&store.view(), "east", &instance).is_ok();
        commit(system_change::create(zone())).await;
        assert!(report(1).is_none());
        store.propose(report(3).unwrap()).await.unwrap();
        assert!(report(3).is_none());
        assert!(accepts(instance("old", 2)));
        assert!(!accepts(instance("new", 1)) && !accepts(instance("new", 9)));

        store.propose(report(1).unwrap()).await.unwrap();
        assert!(accepts(instance("new", 1)));

        store.propose(report(3).unwrap()).await.unwrap();
        let stored = store.view().get(&zone().key).cloned().unwrap();
        commit(system_change::remove(&stored)).await;
        assert!(accepts(instance("new", 1)));
        commit(system_change::create(zone())).await;
        assert!(accepts(instance("new", 1)));
        store.shutdown().await;
    }
}
