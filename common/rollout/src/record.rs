//! What the store holds of a rollout, as JSON.
//!
//! Only `ZoneRollout` is a registered kind, because KDS carries it. The others are therefore never
//! synced, listed, pruned or undone.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use torii_api_types::rollout::{RolloutPhase, RolloutResource, RolloutStatus, RolloutZoneStatus};
use torii_resource::edge::Confirmations;
use torii_resource::kinds::{RolloutStrategy, ZoneRollout};
use torii_resource::labels::Labels;
use torii_resource::{JsonKind as _, Resource, ResourceKey, Stamp};
use torii_store::{Change, KeyPrecondition, Op, View};

use crate::document::{Content, Document, candidate_changes};

/// Labels that spare most readers the decoding of a rollout.
const RUNNING_LABEL: &str = "running";
const FINISHED_LABEL: &str = "finished";
/// Maximum time between planning a completion and proposing it.
const MAX_COMMIT_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// Returns whether a kind is that of a [`Record`].
pub fn is_record_kind(kind: &str) -> bool {
    let kinds = [
        Rollout::KIND,
        RolloutDocuments::KIND,
        LastAdmission::KIND,
        RunningRollout::KIND,
        ZoneVerdict::KIND,
        ZoneCanaries::KIND,
    ];
    kinds.contains(&kind)
}

/// A value that is stored under the name of its rollout, except for [`LastAdmission`] and [`ZoneCanaries`].
pub trait Record: Serialize + DeserializeOwned {
    /// The kind in its key.
    const KIND: &'static str;

    /// Returns the labels to store it with.
    fn labels(&self) -> Labels {
        [].into()
    }

    /// Returns its key.
    fn key(name: &str) -> ResourceKey {
        ResourceKey::new(Self::KIND, "", name)
    }

    /// Decodes a stored record. Returns `None` for one that only a later version can read.
    fn decode(stored: &Resource) -> Option<Self> {
        serde_json::from_slice(&stored.spec).ok()
    }

    /// Reads the record of a rollout.
    fn get(view: &View, name: &str) -> Option<Self> {
        Self::decode(view.get(&Self::key(name))?)
    }

    /// Reads the records of all rollouts.
    fn list(view: &View) -> impl Iterator<Item = Self> {
        view.list(Self::KIND)
            .filter_map(|record| Self::decode(record))
    }

    /// Encodes the record.
    fn to_resource(&self, name: &str) -> Resource {
        Resource {
            key: Self::key(name),
            labels: self.labels(),
            // No record has a map whose keys are not strings.
            spec: serde_json::to_vec(self).unwrap_or_default().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    /// Returns the change that stores the record, unless it is written after `view`.
    fn put(&self, view: &View, name: &str) -> Change {
        let resource = self.to_resource(name);
        let stored = view
            .get(&resource.key)
            .map(|record| record.modified.revision);
        Change {
            key: resource.key,
            expect: stored.map_or(KeyPrecondition::Absent, KeyPrecondition::Modified),
            op: Op::Put {
                labels: resource.labels,
                spec: resource.spec,
                created: None,
            },
        }
    }
}

/// The state of a rollout, on the control plane that will store its change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Rollout {
    /// What clients see. It has `zones` only once it is finished, so counts do not enter the log.
    pub status: RolloutStatus,
    /// The strategy as it was at the start or the last retry, less the bake time of earlier turns.
    pub strategy: RolloutStrategy,
    /// The rest of the request of `status.author`.
    pub author: Author,
    /// For each of `status.resources`.
    pub digests: Vec<ResourceDigests>,
    /// The store's epoch when the attempt began.
    pub epoch: u64,
    /// When the stage began. Until a retry starts, this is the last stage of the earlier attempt.
    pub stage_since: Timestamp,
    /// When the phase began.
    pub phase_since: Timestamp,
    /// The length of the earlier pauses in this stage.
    pub paused_seconds: u64,
    /// Whether an operator has paused it.
    pub is_held: bool,
    /// Whether it has left the queue.
    pub has_started: bool,
    /// Whether an operator wants it to leave the queue or its stage.
    pub is_promoted: bool,
    /// The zones without whose report it was promoted. Only a stage that includes one waits for it again.
    pub skipped_zones: BTreeSet<String>,
}

/// What completion needs to repeat the request that started a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Author {
    /// The groups of the user.
    pub groups: Vec<String>,
    /// The ID by which the user's token is revoked.
    pub token_id: String,
    /// The parameter `owner`.
    pub owner: Option<String>,
    /// The parameter `takeOver`.
    pub take_over: bool,
    /// The header `Torii-Confirm`.
    pub confirmations: Confirmations,
}

/// Identifies the change to one resource. A version that does not exist has no digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceDigests {
    stable: Option<String>,
    written: Option<String>,
}

impl ResourceDigests {
    fn new(view: &View, document: &Document) -> Self {
        Self {
            stable: stored_digest(view, &document.key),
            written: document.written.as_ref().map(Content::digest),
        }
    }
}

fn stored_digest(view: &View, key: &ResourceKey) -> Option<String> {
    view.get(key)
        .map(|resource| Content::from(&**resource).digest())
}

impl Record for Rollout {
    const KIND: &'static str = "Rollout";

    fn labels(&self) -> Labels {
        let RolloutStatus { phase, author, .. } = &self.status;
        Labels::from_iter(if phase.is_finished() {
            Some((FINISHED_LABEL, format!("{phase} {author}")))
        } else {
            self.has_started.then(|| (RUNNING_LABEL, "true".to_owned()))
        })
    }
}

impl Rollout {
    /// Decodes a stored [`Rollout`] or [`RunningRollout`] for clients.
    pub fn from_record(record: &Resource) -> Option<Self> {
        let mut rollout = Self::decode(record)?;
        let Stamp { revision, time } = record.modified;
        if rollout.status.from_global {
            (rollout.has_started, rollout.stage_since) = (true, time);
        }
        // Completion is the last write of the record, until a restore or a failover copies it.
        if rollout.status.phase == RolloutPhase::Completed
            && time.duration_since(rollout.phase_since) < MAX_COMMIT_DELAY
        {
            rollout.status.revision = Some(revision);
        }
        Some(rollout)
    }

    /// Returns `None` unless a stored rollout is finished. Otherwise returns a value that it shares with those
    /// of the same phase and author.
    pub fn finished_group(record: &Resource) -> Option<&str> {
        record.label(FINISHED_LABEL)
    }

    /// Returns whether a resource is a rollout that has left the queue and is not finished.
    pub fn is_running(record: &Resource) -> bool {
        record.key.kind.as_str() == Self::KIND && record.label(RUNNING_LABEL).is_some()
    }

    /// Reads the rollouts that are not finished.
    pub fn unfinished(view: &View) -> impl Iterator<Item = Self> {
        let all = view.list(Self::KIND);
        all.filter(|record| Self::finished_group(record).is_none())
            .filter_map(|record| Self::decode(record))
    }

    /// Returns the change that stores the rollout, unless it is written after `view`.
    pub fn to_change(&self, view: &View) -> Change {
        self.put(view, &self.status.name)
    }

    /// Records that the rollout changes `view` by these documents.
    pub fn set_documents(&mut self, view: &View, documents: &[Document]) {
        let resources = documents.iter().map(|document| RolloutResource {
            resource: document.key.clone(),
            outcome: document.outcome(),
        });
        self.status.resources = resources.collect();
        self.digests = documents
            .iter()
            .map(|document| ResourceDigests::new(view, document))
            .collect::<Vec<_>>();
        self.epoch = view.epoch();
    }

    /// Returns whether both rollouts are from one user.
    pub fn has_same_source(&self, other: &Self) -> bool {
        self.status.author == other.status.author
    }

    /// Returns the keys of the resources that it changes.
    pub fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.status.resources.iter().map(|change| &change.resource)
    }

    /// Returns whether it makes the same change that `document` makes to `view`.
    pub fn has_change(&self, view: &View, document: &Document) -> bool {
        let mut all = self.keys().zip(&self.digests);
        all.any(|(key, digests)| {
            *key == document.key && *digests == ResourceDigests::new(view, document)
        })
    }

    /// Returns its resources whose stable version `view` no longer has.
    pub fn overwritten(&self, view: &View) -> Vec<ResourceKey> {
        self.keys()
            .zip(&self.digests)
            .filter(|(key, digests)| digests.stable != stored_digest(view, key))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Finishes the rollout if the state on which it was admitted is gone. Returns whether it did.
    pub fn finish_if_obsolete(&mut self, view: &View, now: Timestamp) -> bool {
        if self.epoch != view.epoch() {
            // It may have been rolled back after the backup was taken.
            let message = "the store was restored from a backup";
            self.roll_back(RolloutPhase::Aborted, message, now);
        } else if let Some(key) = self.overwritten(view).into_iter().next() {
            self.supersede(&key, now);
        }
        self.status.phase.is_finished()
    }
}

/// The documents of a [`Rollout`]. They are stored apart, because they are large and rarely change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutDocuments(pub Vec<Document>);

impl Record for RolloutDocuments {
    const KIND: &'static str = "RolloutDocuments";
}

/// The name and the attempt of the rollout that was admitted last.
///
/// An admission depends on the other rollouts, but cannot have a precondition for one that is created
/// concurrently. Every admission therefore writes this record, so that only one of them commits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastAdmission(String, u32);

impl Record for LastAdmission {
    const KIND: &'static str = "RolloutAdmission";
}

impl LastAdmission {
    /// Returns the change that records the admission of `rollout`, unless another is recorded after `view`.
    pub fn change(view: &View, rollout: &Rollout) -> Change {
        Self(rollout.status.name.clone(), rollout.status.attempt).put(view, "last")
    }
}

/// What a zone needs to serve a candidate. It is the spec of a [`ZoneRollout`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunningRollout {
    /// The name, the attempt, the stage and the expected signals.
    pub status: RolloutStatus,
    /// The stages.
    pub strategy: RolloutStrategy,
    /// The changes, under their keys in the zone.
    pub documents: Vec<Document>,
    /// Why the zone has not received the documents.
    pub error: Option<String>,
}

impl Record for RunningRollout {
    const KIND: &'static str = ZoneRollout::DESCRIPTOR.name;
}

impl RunningRollout {
    /// Returns the control plane's own rollout that has left the queue and may still complete.
    pub fn own(view: &View) -> Option<Self> {
        let mut rollout = Rollout::decode(
            view.list(Rollout::KIND)
                .find(|record| Rollout::is_running(record))?,
        )?;
        if rollout.finish_if_obsolete(view, rollout.phase_since) {
            return None;
        }
        Some(Self {
            documents: RolloutDocuments::get(view, &rollout.status.name)?.0,
            status: rollout.status,
            strategy: rollout.strategy,
            error: None,
        })
    }

    /// Returns the running rollouts of the global control plane and of the zone itself.
    pub fn in_zone(view: &View) -> impl Iterator<Item = Self> {
        Self::list(view).chain(Self::own(view))
    }

    /// Returns the writes that would turn `view` into the candidate.
    pub fn changes(&self, view: &View) -> Vec<Change> {
        candidate_changes(view, &self.documents, self.status.from_global)
    }
}

/// A result that a zone must still know after a restart or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneVerdict(pub RolloutZoneStatus);

impl Record for ZoneVerdict {
    const KIND: &'static str = "RolloutVerdict";
}

impl ZoneVerdict {
    /// Returns the zone's verdict on the current stage of a rollout.
    pub fn current(view: &View, status: &RolloutStatus) -> Option<RolloutZoneStatus> {
        let Self(verdict) = Self::get(view, &status.name)?;
        verdict.is_about(status).then_some(verdict)
    }
}

/// The replicas that a zone has chosen, so that it exposes no others after a restart or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneCanaries {
    /// The name of the rollout.
    pub rollout: String,
    /// Its attempt.
    pub attempt: u32,
    /// The index of the stage.
    pub stage: usize,
    /// The Dataplane and the gateway of each canary.
    pub proxies: Vec<(ResourceKey, ResourceKey)>,
}

impl Record for ZoneCanaries {
    const KIND: &'static str = "RolloutCanaries";
}

impl ZoneCanaries {
    /// Returns the name of the record. Each control plane runs one rollout at a time, so two records suffice.
    pub const fn name(status: &RolloutStatus) -> &'static str {
        if status.from_global { "global" } else { "zone" }
    }

    /// Returns the choice for the current attempt of a rollout.
    pub fn current(view: &View, status: &RolloutStatus) -> Option<Self> {
        Self::get(view, Self::name(status))
            .filter(|stored| stored.rollout == status.name && stored.attempt == status.attempt)
    }
}
