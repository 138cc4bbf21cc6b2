//! Sync state and status of a single object.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_api_types::status::Status;
use torii_client::ProblemDetails;
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Descriptor, Kind as _, KindEntry, ResourceKey, Scope, registry};

use super::ObjectId;
use crate::conditions::{ConditionStatus, StatusCondition, merge_conditions};
use crate::mesh_ca::ca_condition;
use crate::resource_sync::api_resource;
use crate::resource_sync::convert::ConvertedObject;
use crate::resource_sync::secret_type;
use crate::resource_sync::served_condition::{
    SERVED, blocking_problems, served_status, unserved_condition,
};

/// Initial and maximum backoff after a rejection. The initial backoff is short because the cause,
/// such as a missing mesh, is often temporary.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
pub(super) const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Returns the backoff delay after `attempts` earlier attempts.
pub(super) fn backoff_delay(attempts: u32) -> Duration {
    let doubled = 1_u32.checked_shl(attempts).unwrap_or(u32::MAX);
    INITIAL_BACKOFF.saturating_mul(doubled).min(MAX_BACKOFF)
}

/// A Kubernetes object and the sync state of its resource.
pub(super) struct Entry {
    pub(super) kind: &'static Descriptor,
    pub(super) converted: ConvertedObject,
    pub(super) key: Option<ResourceKey>,
    /// Control plane revision at which the object was stored.
    pub(super) revision: Option<u64>,
    /// Whether this controller has ever stored the resource. If not, a resource with the same name
    /// has another owner and must not be deleted.
    pub(super) stored: bool,
    /// Whether the last write created the resource.
    pub(super) is_new: bool,
    /// Error response to the last write. `None` if the write succeeded or has not been attempted.
    pub(super) rejection: Option<ProblemDetails>,
    /// Time of the next write. `None` if no write is scheduled.
    pub(super) next_write_at: Option<Instant>,
    pub(super) failures: u32,
    /// Time of the last successful write.
    pub(super) written_at: Option<Instant>,
    /// Number of recent reverts of other writers' changes, and the time of the last one.
    pub(super) reverts: Option<(u32, Instant)>,
}

impl Entry {
    pub(super) fn involved_object(&self, (_, namespace, name): &ObjectId) -> ObjectReference {
        let resource = api_resource(self.kind);
        ObjectReference {
            api_version: Some(resource.api_version),
            kind: Some(resource.kind),
            namespace: Some(namespace.clone()).filter(|namespace| !namespace.is_empty()),
            name: Some(name.clone()),
            uid: Some(self.converted.uid.clone()),
            ..ObjectReference::default()
        }
    }

    /// Returns `true` if `changed` requires a rewrite: it contains this resource, or the mesh that
    /// a rejected object may be waiting for.
    pub(super) fn is_affected_by(&self, changed: &BTreeSet<ResourceKey>) -> bool {
        let Some(key) = &self.key else { return false };
        let mesh_changed = || {
            self.rejection.is_some() && changed.contains(&ResourceKey::of::<Mesh>("", &key.mesh))
        };
        changed.contains(key) || mesh_changed()
    }

    /// Schedules a rewrite to revert another writer's change. Repeated reverts back off
    /// exponentially, so that two controllers with different desired states do not overwrite each
    /// other in a tight loop.
    pub(super) fn schedule_revert(&mut self, now: Instant) {
        let recent = self
            .reverts
            .filter(|(_, last)| now.duration_since(*last) < 2 * MAX_BACKOFF);
        let times = recent.map_or(0, |(times, _)| times.saturating_add(1));
        self.reverts = Some((times, now));
        let due = match times {
            0 => now,
            _ => now + backoff_delay(times - 1),
        };
        self.next_write_at = Some(
            self.next_write_at
                .map_or(due, |scheduled| scheduled.min(due)),
        );
    }

    /// Returns `true` for resources backed by a core Secret, which has no status subresource.
    pub(super) fn is_secret(&self) -> bool {
        [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&self.kind.name)
    }

    /// Returns `true` if resources of this kind affect proxy configuration.
    fn is_servable(&self) -> bool {
        registry::by_name(self.kind.name).is_some_and(KindEntry::is_target_ref_policy)
            || self.kind.scope == Scope::Mesh && !self.kind.is_json() && !self.is_secret()
    }

    /// Returns `true` if the last reported `Served` condition was true.
    pub(super) fn was_served(&self) -> bool {
        let conditions = self.converted.status["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        conditions.any(|condition| condition["type"] == SERVED && condition["status"] == "True")
    }

    /// Returns the name of the missing Secret that prevents this resource from being served.
    pub(super) fn missing_secret(&self, cp_status: &Status) -> Option<&str> {
        let spec = &self.converted.document["spec"];
        blocking_problems(cp_status, self.key.as_ref()?)
            .find_map(|problem| secret_type::referenced_secret(spec, &problem.field))
    }

    /// Builds the object's status, appending `hint` to the `Served` message. Also returns whether
    /// propagation is still pending.
    pub(super) fn build_status(
        &self,
        cp_status: &Status,
        hint: &str,
        now: Timestamp,
    ) -> (Value, bool) {
        const ACCEPTED: &str = "Accepted";
        let (generation, status) = (self.converted.generation, &self.converted.status);
        if let Some(problem) = &self.rejection {
            let reason = match problem.status {
                405 => "ReadOnly",
                409 => "Conflict",
                404 => "MeshNotFound",
                _ => "Invalid",
            };
            let mut updates = vec![StatusCondition::new(
                ACCEPTED,
                ConditionStatus::False,
                reason,
                problem.summary(),
            )];
            updates.extend(self.is_servable().then(|| unserved_condition(reason)));
            let conditions = merge_conditions(status, &updates, generation, now);
            return (json!({ "served": null, "conditions": conditions }), false);
        }
        let Some(revision) = self.revision else {
            return (json!({}), false);
        };
        let mut updates = vec![StatusCondition::new(
            ACCEPTED,
            ConditionStatus::True,
            ACCEPTED,
            "",
        )];
        if let Some(key) = &self.key
            && self.kind.name == Mesh::DESCRIPTOR.name
        {
            updates.extend(ca_condition(cp_status, &key.name, status));
        }
        let mut patch = json!({ "revision": revision });
        let mut pending = false;
        if let Some(scope) = self.is_servable().then(|| self.converted.scope()).flatten() {
            let (count, mut condition) = served_status(cp_status, &scope, revision);
            condition.message += hint;
            pending = condition.reason == "Pending";
            patch["served"] = count.into();
            updates.push(condition);
        }
        patch["conditions"] = merge_conditions(status, &updates, generation, now);
        (patch, pending)
    }
}
