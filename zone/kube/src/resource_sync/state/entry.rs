//! An object of the cluster with its resource, and what its status says.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Descriptor, Kind as _, ResourceKey, Scope};

use super::Id;
use crate::conditions::{ConditionStatus, StatusCondition, settled};
use crate::control_plane::{ControlPlaneStatus, ErrorResponse};
use crate::events::InvolvedObject;
use crate::resource_sync::convert::ConvertedObject;
use crate::resource_sync::secret_type;
use crate::resource_sync::served_condition::{SERVED, problems, served, unserved};

/// The first pause after a refusal, which may be over soon (the mesh comes), and the longest.
const PAUSE: Duration = Duration::from_secs(1);
pub(super) const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Returns the pause before the next try after so many others.
pub(super) fn pause(others: u32) -> Duration {
    let doubled = 1_u32.checked_shl(others).unwrap_or(u32::MAX);
    PAUSE.saturating_mul(doubled).min(LONGEST_PAUSE)
}

/// An object and its resource.
pub(super) struct Entry {
    pub(super) kind: &'static Descriptor,
    pub(super) held: ConvertedObject,
    pub(super) key: Option<ResourceKey>,
    /// The revision at which the plane has it.
    pub(super) revision: Option<u64>,
    /// Whether the plane has had it from us at some time. Else a resource of its name is somebody else's, and stays.
    pub(super) taken: bool,
    /// Whether the last write has made it.
    pub(super) is_new: bool,
    /// Refusal by the door; `None`: it has taken the object, or was not asked yet.
    pub(super) refused: Option<ErrorResponse>,
    /// Time of the next write; `None`: the object is written, or never will be.
    pub(super) due: Option<Instant>,
    pub(super) failures: u32,
    /// Time at which the plane has taken it last.
    pub(super) written: Option<Instant>,
    /// Times that it was put back lately because somebody else had changed the resource, and the last of them.
    pub(super) put_back: Option<(u32, Instant)>,
}

impl Entry {
    pub(super) fn subject(&self, (kind, namespace, name): &Id) -> InvolvedObject {
        let subject = InvolvedObject::ours(kind, (namespace, name, &self.held.uid));
        if !self.is_secret() {
            return subject;
        }
        InvolvedObject {
            api_version: "v1".to_owned(),
            kind: Secret::DESCRIPTOR.name.to_owned(),
            ..subject
        }
    }

    /// Whether a change of these resources is a reason to write it again: somebody else has changed its own, or what it waits for may have come.
    pub(super) fn is_concerned(&self, changed: &BTreeSet<ResourceKey>) -> bool {
        let Some(key) = &self.key else { return false };
        let waits =
            || self.refused.is_some() && changed.contains(&ResourceKey::of::<Mesh>("", &key.mesh));
        changed.contains(key) || waits()
    }

    /// Has it written again soon. Whoever changes its resource time and again, such as another program that has another version of it, finds it put
    /// back after longer and longer pauses: else both would do nothing else.
    pub(super) fn put_back(&mut self, now: Instant) {
        let lately = self
            .put_back
            .filter(|(_, last)| now.duration_since(*last) < 2 * LONGEST_PAUSE);
        let times = lately.map_or(0, |(times, _)| times.saturating_add(1));
        self.put_back = Some((times, now));
        let due = match times {
            0 => now,
            _ => now + pause(times - 1),
        };
        self.due = Some(self.due.map_or(due, |known| known.min(due)));
    }

    /// Core Secrets have no place for it.
    pub(super) fn is_secret(&self) -> bool {
        [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&self.kind.name)
    }

    /// Whether proxies have something of it.
    fn is_served(&self) -> bool {
        self.kind.scope == Scope::Mesh && !self.kind.is_carried() && !self.is_secret()
    }

    /// Whether every proxy had it when that was said last.
    pub(super) fn was_served(&self) -> bool {
        let conditions = self.held.status["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        conditions.any(|one| one["type"] == SERVED && one["status"] == "True")
    }

    /// The Secret for want of which it is not served.
    pub(super) fn lacks_secret(&self, plane: &ControlPlaneStatus) -> Option<&str> {
        let spec = &self.held.document["spec"];
        problems(plane, self.key.as_ref()?)
            .find_map(|problem| secret_type::named(spec, &problem.field))
    }

    /// Builds the status of the object, with `advice` for what is not served; returns also whether it will be otherwise soon.
    pub(super) fn status(
        &self,
        plane: &ControlPlaneStatus,
        advice: &str,
        now: Timestamp,
    ) -> (Value, bool) {
        const ACCEPTED: &str = "Accepted";
        let (generation, status) = (self.held.generation, &self.held.status);
        if let Some(problem) = &self.refused {
            let reason = match problem.status {
                405 => "OwnedElsewhere",
                409 => "Conflict",
                404 => "NoMesh",
                _ => "Invalid",
            };
            let mut findings = vec![StatusCondition::new(
                ACCEPTED,
                ConditionStatus::False,
                reason,
                problem.to_string(),
            )];
            findings.extend(self.is_served().then(|| unserved(reason)));
            let conditions = settled(status, &findings, generation, now);
            return (json!({ "served": null, "conditions": conditions }), false);
        }
        let Some(revision) = self.revision else {
            return (json!({}), false);
        };
        let mut findings = vec![StatusCondition::new(
            ACCEPTED,
            ConditionStatus::True,
            ACCEPTED,
            "",
        )];
        let mut said = json!({ "revision": revision });
        let mut moving = false;
        if let Some(key) = self.key.as_ref().filter(|_| self.is_served()) {
            let (count, mut finding) = served(plane, key, revision);
            finding.message += advice;
            moving = finding.reason == "Pending";
            said["served"] = count.into();
            findings.push(finding);
        }
        said["conditions"] = settled(status, &findings, generation, now);
        (said, moving)
    }
}
