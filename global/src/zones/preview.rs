//! Computes what KDS would send a Torii zone for a change that is not stored. Pure: no I/O, clock or
//! randomness.

use std::collections::{BTreeMap, BTreeSet};

use torii_kds::scope::{Changes, Variant};
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::KindName;
use torii_status_proto::status::v1::{PlannedChange, ResourceName};
use torii_store::{Batch, View};

use super::encode::{checkpoint, encode_batch, scope};
use super::view_index::ViewIndex;
use super::zone_view::ZoneView;

/// What a zone would receive.
#[derive(Debug, Default)]
pub(crate) struct ZonePreview {
    pub(crate) changes: Vec<PlannedChange>,
    /// Whether it includes a resource that the batch does not write, such as the Secret that a new
    /// listener refers to.
    pub(crate) has_stored_resources: bool,
    /// Whether the batch changes which stored resources the zone receives.
    pub(crate) changes_filters: bool,
}

/// Passes `batch`, which leads from `before` to `after`, through the filters of a zone's stream.
pub(crate) fn preview(zone: &str, before: &View, after: &View, batch: &Batch) -> ZonePreview {
    let scope = scope(Variant::Torii);
    let mut zone_view = ZoneView::for_zone(zone, Variant::Torii, &ViewIndex::new(before.clone()));
    let needs_snapshot = zone_view.apply_batch(batch, after);
    let changes_filters = needs_snapshot || zone_view.has_new_placement();
    let types = if needs_snapshot {
        difference(snapshot(zone, before), snapshot(zone, after))
    } else {
        let mut changed = PeerChanges {
            checkpoint: checkpoint("", batch.epoch, batch.revision),
            types: encode_batch(&scope, batch),
            shared: BTreeMap::new(),
        };
        zone_view.adapt_changes(batch, &mut changed);
        changed.types
    };
    let written: BTreeSet<_> = batch
        .changes
        .iter()
        .filter_map(|change| {
            let key = scope.key(change.after.as_ref()?)?;
            Some((change.key.kind.clone(), key))
        })
        .collect();
    let mut preview = ZonePreview {
        changes_filters,
        ..ZonePreview::default()
    };
    for (kind, Changes { upserts, removals }) in types {
        let is_stored = |key| !written.contains(&(kind.clone(), key));
        preview.has_stored_resources |= upserts.iter().any(|entry| is_stored(entry.key.clone()));
        let upserts = upserts
            .iter()
            .map(|entry| (&entry.key, entry.body().into()));
        let changes = removals.iter().map(|key| (key, Vec::new())).chain(upserts);
        preview
            .changes
            .extend(changes.map(|(key, body)| PlannedChange {
                resource: Some(ResourceName {
                    kind: kind.to_string(),
                    mesh: key.mesh.to_string(),
                    name: key.name.to_string(),
                }),
                body,
            }));
    }
    preview
}

fn snapshot(zone: &str, view: &View) -> FullSnapshot {
    let mut snapshot = FullSnapshot {
        checkpoint: checkpoint("", view.epoch(), view.revision()),
        types: scope(Variant::Torii).snapshot(view.iter()),
        complete: None,
    };
    let index = ViewIndex::new(view.clone());
    ZoneView::for_zone(zone, Variant::Torii, &index).adapt_snapshot(&index, &mut snapshot);
    snapshot
}

fn difference(before: FullSnapshot, after: FullSnapshot) -> BTreeMap<KindName, Changes> {
    let mut types = BTreeMap::<_, Changes>::new();
    for (kind, entries) in &before.types {
        let remains = |key| after.types.get(kind).and_then(|set| set.get(key)).is_some();
        let removed = entries.iter().filter(|entry| !remains(&entry.key));
        let changes = types.entry(kind.clone()).or_default();
        changes.removals = removed.map(|entry| entry.key.clone()).collect();
    }
    for (kind, entries) in after.types {
        let old = before.types.get(&kind);
        let changed = entries
            .iter()
            .filter(|entry| old.and_then(|set| set.get(&entry.key)) != Some(*entry));
        types.entry(kind).or_default().upserts = changed.cloned().collect();
    }
    types
}

#[cfg(test)]
pub(super) mod tests {
    use torii_api::resources::system_change::create;
    use torii_resource::format::{ReadOptions, from_text};
    use torii_resource::{Resource, Stamp};
    use torii_store::Proposal;

    use super::*;

    pub(crate) fn resource(yaml: &str) -> Resource {
        let mut documents = from_text(yaml, "test", &ReadOptions::default()).unwrap();
        let parsed = documents.remove(0).resource;
        Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    #[test]
    fn zone_gets_only_what_its_filters_pass() {
        let stored = [
            "{type: Mesh, name: default}",
            "{type: Mesh, name: private, labels: {torii.io/zones: east}}",
            "{type: Secret, mesh: default, name: cert, data: YQ==}",
        ];
        let before = View::from_iter(stored.map(resource));
        let received = |zone, yaml| {
            let proposal = Proposal {
                changes: vec![create(resource(yaml))],
                ..Proposal::default()
            };
            let previewed = before.preview(proposal, jiff::Timestamp::UNIX_EPOCH);
            let (after, batch) = previewed.unwrap().unwrap();
            let preview = preview(zone, &before, &after, &batch);
            let keys = preview
                .changes
                .into_iter()
                .filter_map(|change| change.resource);
            let names = keys.map(|key| key.name).collect::<Vec<_>>().join(" ");
            (names, preview.has_stored_resources)
        };
        let route = "{type: MeshGatewayRoute, mesh: private, name: shop}";
        assert_eq!(received("east", route), ("shop".to_owned(), false));
        assert_eq!(received("west", route), (String::new(), false));
        let gateway = "{type: MeshGateway, mesh: default, name: edge, \
            selectors: [{match: {kuma.io/service: edge, kuma.io/zone: east}}], conf: {listeners: \
            [{port: 443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: cert}]}}]}}";
        assert_eq!(received("east", gateway), ("edge cert".to_owned(), true));
        assert_eq!(received("west", gateway), ("edge".to_owned(), false));
    }
}
