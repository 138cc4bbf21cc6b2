//! Generates the ZoneRollout of one Torii zone: the running rollout, with the changes that KDS would send
//! the zone if they were stored (decision 049). Pure: no I/O, clock or randomness.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_api_types::rollout::RolloutStatus;
use torii_api_types::status::original_key;
use torii_kds::scope::{SyncOrigin, Variant};
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::admission::MAX_SPEC_BYTES;
use torii_resource::{Resource, ResourceKey, gateway_api};
use torii_rollout::{Content, Document, Record as _, Rollout, RunningRollout, Staging};
use torii_status_proto::status::v1::PlannedChange;
use torii_store::{Batch, View};

use super::encode::scope;
use super::preview::{ZonePreview, preview};

/// The ZoneRollout that a zone has, as of one revision.
#[derive(Debug)]
pub(super) struct ZoneRolloutView {
    zone: String,
    sent: Option<Arc<Resource>>,
    /// The resources that the rollout changes.
    staged: BTreeSet<ResourceKey>,
    /// Whether the candidate changes which stored resources the zone receives.
    changes_filters: bool,
}

impl ZoneRolloutView {
    pub(super) fn for_zone(zone: &str, view: &View) -> Self {
        let mut zone_rollout = Self {
            zone: zone.to_owned(),
            sent: None,
            staged: BTreeSet::new(),
            changes_filters: false,
        };
        if let Some(running) = RunningRollout::own(view) {
            let received = torii_rollout::preview(view, running.changes(view))
                .map(|(after, batch)| preview(zone, view, &after, &batch))
                .unwrap_or_default();
            zone_rollout.staged = running
                .documents
                .iter()
                .map(|document| document.key.clone())
                .collect();
            zone_rollout.changes_filters = received.changes_filters;
            zone_rollout.sent = Some(Arc::new(encode(running, received)));
        }
        zone_rollout
    }

    /// Returns whether a batch can change the ZoneRollout.
    pub(super) fn depends_on(&self, batch: &Batch, has_new_placement: bool) -> bool {
        if has_new_placement && self.sent.is_some() {
            return true;
        }
        batch.changes.iter().any(|change| {
            let key = &change.key;
            let kind = change.key.kind.as_str();
            let is_referenced = || match Staging::of(key) {
                Some(Staging::Secret) => true,
                Some(Staging::Staged) => {
                    self.changes_filters || gateway_api::SUPPORTING_KINDS.contains(&kind)
                }
                Some(Staging::Impossible) | None => false,
            };
            change
                .before
                .iter()
                .chain(&change.after)
                .any(|record| Rollout::is_running(record))
                || self.sent.is_some() && (self.staged.contains(key) || is_referenced())
        })
    }

    pub(super) fn adapt_snapshot(&self, snapshot: &mut FullSnapshot) {
        snapshot
            .types
            .extend(scope(Variant::Torii).snapshot(&self.sent));
    }

    /// Adds the change of the ZoneRollout to those of a batch. `view` must be the result of exactly that
    /// batch, or a canary could lose the candidate before the completion reaches it.
    pub(super) fn adapt_changes(&mut self, view: &View, changed: &mut PeerChanges) {
        let before = self.sent.take();
        *self = Self::for_zone(&self.zone, view);
        if before != self.sent {
            let change = (before.as_deref(), self.sent.as_ref());
            changed
                .types
                .extend(scope(Variant::Torii).changes([change]));
        }
    }
}

fn encode(running: RunningRollout, received: ZonePreview) -> Resource {
    let documents: Result<Vec<_>, _> = received.changes.into_iter().map(document).collect();
    let mut for_zone = RunningRollout {
        status: RolloutStatus {
            from_global: true,
            unverified: Vec::new(),
            mentions: Vec::new(),
            ..running.status
        },
        strategy: running.strategy,
        error: documents.as_ref().err().cloned(),
        documents: documents.unwrap_or_default(),
    };
    let keys: BTreeSet<_> = for_zone
        .documents
        .iter()
        .map(|document| original_key(&document.key))
        .collect();
    for_zone
        .status
        .resources
        .retain(|change| keys.contains(&change.resource));
    if for_zone.documents.is_empty() {
        for_zone.status.author.clear();
    }
    let resource = for_zone.to_resource(&for_zone.status.name);
    if resource.spec.len() <= MAX_SPEC_BYTES {
        return resource;
    }
    for_zone.documents.clear();
    for_zone.error = Some(
        "the candidate and the stored resources that it needs there are too large to send"
            .to_owned(),
    );
    for_zone.to_resource(&for_zone.status.name)
}

fn document(change: PlannedChange) -> Result<Document, String> {
    let (key, received) = SyncOrigin::Global.decode_planned(change)?;
    let imported = received
        .map(|resource| SyncOrigin::Global.import(resource))
        .transpose()
        .map_err(|error| error.to_string())?;
    Ok(Document {
        key,
        stable: None,
        candidate: imported.as_ref().map(Content::from),
        written: None,
        is_requested: false,
    })
}

#[cfg(test)]
mod tests {
    use torii_api_types::rollout::RolloutPhase;
    use torii_rollout::RolloutDocuments;

    use super::*;
    use crate::zones::preview::tests::resource;

    #[test]
    fn staged_secret_reaches_only_zones_that_may_have_it() {
        let secret = |data| {
            resource(&format!(
                "{{type: Secret, mesh: default, name: cert, data: {data}}}"
            ))
        };
        let gateway = "{type: MeshGateway, mesh: default, name: edge, \
            selectors: [{match: {kuma.io/service: edge, kuma.io/zone: east}}], conf: {listeners: \
            [{port: 443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: cert}]}}]}}";
        let mut stored = vec![
            resource("{type: Mesh, name: default}"),
            resource(gateway),
            secret("YQ=="),
        ];
        let renewed = secret("Yg==");
        let documents = vec![Document {
            candidate: Some(Content::from(&renewed)),
            key: renewed.key,
            stable: None,
            written: None,
            is_requested: true,
        }];
        let mut rollout = Rollout {
            has_started: true,
            status: RolloutStatus {
                name: "r".to_owned(),
                phase: RolloutPhase::Progressing,
                ..RolloutStatus::default()
            },
            ..Rollout::default()
        };
        rollout.set_documents(&stored.iter().cloned().collect::<View>(), &documents);
        stored.push(rollout.to_resource("r"));
        stored.push(RolloutDocuments(documents).to_resource("r"));
        let view: View = stored.into_iter().collect();
        for (zone, expected) in [("east", true), ("west", false)] {
            let sent = ZoneRolloutView::for_zone(zone, &view).sent.unwrap();
            let received = RunningRollout::decode(&sent).unwrap().documents;
            let has_value = received.iter().any(|document| document.candidate.is_some());
            assert_eq!(has_value, expected, "{zone}");
        }
    }
}
