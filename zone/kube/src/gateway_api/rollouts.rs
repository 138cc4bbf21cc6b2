//! Reads the state of an object's rollout from its status, adds it to a status, and reports its
//! changes as Events.

use k8s_openapi::api::core::v1::ObjectReference;
use serde_json::{Value, json};
use torii_resource::gateway_api::CONTROLLER;
use torii_resource::gateway_api::status::{ApiCondition, ApiConditionStatus};

use super::cache::ClusterCache;
use super::key::WatchedKey;
use super::references::items;
use super::status::entry_owner;
use super::status_patch::EntryOwner;
use crate::conditions::ConditionStatus;
use crate::events::EventRecorder;
use crate::rollout::{ROLLED_OUT, RolloutAnnotation, RolloutCondition, RolloutRequest};

/// Returns the request of an annotated object that is forwarded.
pub(super) fn request(key: &WatchedKey, cache: &ClusterCache) -> Option<RolloutRequest> {
    let object = cache.api_object(key)?;
    let annotation = object
        .rollout
        .as_deref()
        .filter(|_| cache.is_forwarded(key))?;
    let status = object.status();
    Some(RolloutRequest {
        annotation: annotation.clone(),
        uid: object.uid.clone(),
        generation: object.generation,
        recorded: RolloutCondition::recorded(
            own_conditions(key, &status, cache),
            object.generation,
        ),
    })
}

/// Returns the conditions of a status that are about this controller's control plane.
fn own_conditions<'a>(key: &WatchedKey, status: &'a Value, cache: &ClusterCache) -> Vec<&'a Value> {
    let lists = [("parents", "parentRef"), ("ancestors", "ancestorRef")];
    let entries = lists.into_iter().flat_map(|(list, field)| {
        items(&status[list]).filter(move |entry| {
            entry["controllerName"] == CONTROLLER
                && entry_owner(key, &entry[field], cache) == EntryOwner::This
        })
    });
    let owners = entries.chain([status]);
    owners
        .flat_map(|owner| items(&owner["conditions"]))
        .collect()
}

/// Puts a rollout's conditions first, where they replace others of their types and always have room.
pub(super) fn add_conditions(
    conditions: &mut Vec<ApiCondition>,
    rollout: Option<&RolloutCondition>,
    served: &[&'static str],
) {
    let added = rollout
        .into_iter()
        .flat_map(|rollout| rollout.conditions(served));
    let added = added.map(|own| ApiCondition {
        status: match own.status {
            ConditionStatus::True => ApiConditionStatus::True,
            ConditionStatus::False => ApiConditionStatus::False,
            ConditionStatus::Unknown => ApiConditionStatus::Unknown,
        },
        ..ApiCondition::new(own.type_, false, own.reason, own.message)
    });
    conditions.splice(..0, added);
}

/// The condition `torii.io/RolledOut` of an object before and after a status write.
pub(super) struct RolloutTransition {
    object: ObjectReference,
    before: Value,
    after: Value,
}

impl RolloutTransition {
    /// Returns `None` if the object is not annotated.
    pub(super) fn of(key: &WatchedKey, patch: &Value, cache: &ClusterCache) -> Option<Self> {
        let object = cache
            .api_object(key)
            .filter(|object| object.rollout.is_some())?;
        // Each parent has the same condition.
        let reduce = |status: &Value| {
            let mut conditions = own_conditions(key, status, cache).into_iter();
            let found = conditions.find(|condition| condition["type"] == ROLLED_OUT);
            json!({ "conditions": found.as_slice() })
        };
        Some(Self {
            object: reference(key, &object.uid),
            before: reduce(&object.status()),
            after: reduce(&patch["status"]),
        })
    }

    pub(super) fn record(&self, events: &EventRecorder) {
        events.record_transitions(&self.object, &self.before, &self.after);
    }
}

/// Records an Event if an object that has no status is annotated.
pub(super) fn warn_without_status(key: &WatchedKey, cache: &ClusterCache, events: &EventRecorder) {
    if !key.kind.has_status()
        && let Some(request) = request(key, cache)
        && let RolloutAnnotation::Unsupported(cause) = request.annotation
    {
        for own in RolloutCondition::unsupported(cause).conditions(&[]) {
            events.record(
                &reference(key, &request.uid),
                true,
                own.reason,
                &own.message,
            );
        }
    }
}

fn reference(key: &WatchedKey, uid: &str) -> ObjectReference {
    let resource = key.kind.api_resource(key.kind.version());
    ObjectReference {
        api_version: Some(resource.api_version),
        kind: Some(resource.kind),
        namespace: (!key.namespace.is_empty()).then(|| key.namespace.to_string()),
        name: Some(key.name.to_string()),
        uid: Some(uid.to_owned()),
        ..ObjectReference::default()
    }
}
