//! Sync state and status of a single object.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::{Value, json};
use torii_api_types::status::{ResourceStatus, ServedState, has_status};
use torii_client::ProblemDetails;
use torii_resource::kinds::{GlobalSecret, Mesh, Secret};
use torii_resource::{Descriptor, Kind as _, Outcome, ResourceKey};

use crate::conditions::{ConditionStatus, StatusCondition, merge_conditions};
use crate::mesh_ca::ca_condition;
use crate::resource_sync::api_resource;
use crate::resource_sync::convert::ConvertedObject;
use crate::resource_sync::secret_type;
use crate::resource_sync::served_condition::{SERVED, served_condition, unserved_condition};
use crate::writer::WriteReceipt;

/// Kind, namespace and name of an object.
pub(crate) type ObjectId = (&'static str, String, String);

/// A Kubernetes object and the sync state of its resource.
pub(super) struct Entry {
    pub(super) kind: &'static Descriptor,
    pub(super) converted: ConvertedObject,
    /// `None` if no version of the object has had valid metadata.
    pub(super) key: Option<ResourceKey>,
    /// Control plane revision at which the object was stored.
    pub(super) revision: Option<u64>,
    /// Whether this controller has ever stored the resource. If not, a resource with the same name
    /// may have another owner, and is deleted only if it has this cluster's label.
    pub(super) stored: bool,
    /// Whether the last write created the resource.
    pub(super) is_new: bool,
    /// Error response to the last write. `None` if the write succeeded or has not been attempted.
    pub(super) rejection: Option<ProblemDetails>,
    /// The revision of the last write, or 0 if it changed nothing. An older status is outdated.
    pub(super) changed_at: u64,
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

    /// Returns the key under which the writer knows the object. An object with invalid metadata is
    /// written too, to learn why it is invalid, under a name that no resource can have.
    pub(super) fn writer_key(&self, (kind, namespace, name): &ObjectId) -> ResourceKey {
        let placeholder = || ResourceKey::new(kind, "", &format!("{namespace}/{name}"));
        self.key.clone().unwrap_or_else(placeholder)
    }

    /// Records a successful write.
    pub(super) fn on_written(&mut self, receipt: WriteReceipt) {
        // A revision newer than the control plane's came from another store, e.g. before a restore
        // or a reinstall.
        let previous = self
            .revision
            .or_else(|| self.converted.status["revision"].as_u64())
            .filter(|previous| {
                receipt.outcome == Outcome::Unchanged && *previous <= receipt.revision
            });
        self.revision = Some(previous.unwrap_or(receipt.revision));
        self.rejection = None;
        self.stored = true;
        self.changed_at = match receipt.outcome {
            Outcome::Unchanged => 0,
            _ => receipt.revision,
        };
        self.is_new = receipt.outcome == Outcome::Created;
    }

    /// Returns `true` for resources backed by a core Secret, which has no status subresource.
    pub(super) fn is_secret(&self) -> bool {
        [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&self.kind.name)
    }

    /// Returns `true` if resources of this kind affect proxy configuration.
    fn is_servable(&self) -> bool {
        has_status(self.kind.name) && self.kind.name != Mesh::DESCRIPTOR.name
    }

    /// Returns `true` if the object has a `Served` condition for its current generation and revision.
    fn has_current_condition(&self) -> bool {
        let ConvertedObject {
            status, generation, ..
        } = &self.converted;
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        status["revision"].as_u64() == self.revision
            && conditions.any(|condition| {
                condition["type"] == SERVED && condition["observedGeneration"] == *generation
            })
    }

    /// Returns the name of the missing Secret that prevents this resource from being served.
    pub(super) fn missing_secret(&self, state: &ResourceStatus) -> Option<&str> {
        let spec = &self.converted.document["spec"];
        state
            .problems
            .iter()
            .filter(|problem| problem.is_error() && problem.is_about(&state.resource))
            .find_map(|problem| secret_type::referenced_secret(spec, &problem.field))
    }

    /// Builds the object's status from the `state` of its resource, and appends `hint` to the
    /// `Served` message.
    pub(super) fn build_status(
        &self,
        state: Option<&ResourceStatus>,
        hint: &str,
        now: Timestamp,
    ) -> Value {
        const ACCEPTED: &str = "Accepted";
        let generation = self.converted.generation;
        let status = &self.converted.status;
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
            return json!({ "served": null, "conditions": conditions });
        }
        let Some(revision) = self.revision else {
            return json!({});
        };
        let mut updates = vec![StatusCondition::new(
            ACCEPTED,
            ConditionStatus::True,
            ACCEPTED,
            "",
        )];
        if let Some(state) = state
            && self.kind.name == Mesh::DESCRIPTOR.name
        {
            updates.extend(ca_condition(&state.problems, &state.resource.name, status));
        }
        let mut patch = json!({ "revision": revision });
        // A wait for acknowledgments, as after a restart of the zone, changes nothing yet.
        let is_pending = state.is_none_or(|state| state.state == ServedState::Pending);
        if self.is_servable() && !(is_pending && self.has_current_condition()) {
            let mut condition = served_condition(state);
            condition.message += hint;
            patch["served"] = state
                .map(|state| format!("{}/{}", state.acknowledged, state.expected))
                .into();
            updates.push(condition);
        }
        patch["conditions"] = merge_conditions(status, &updates, generation, now);
        patch
    }
}
