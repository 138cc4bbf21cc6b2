//! Builds the merge patch of a status, in the form in which the API server returns it, so that an
//! unchanged status is recognized and not written.

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use torii_resource::gateway_api::status::{
    ApiCondition, ApiConditionStatus, ObjectStatus, PROGRAMMED, ParentStatus, SERVED,
};
use torii_resource::gateway_api::{CONTROLLER, GROUP, GatewayAddress};

use super::object::ApiObject;
use super::references::items;

/// Limits of the CRDs. One item too many would fail the whole write.
const MAX_CONDITIONS: usize = 8;
const MAX_PARENTS: usize = 32;
const MAX_ANCESTORS: usize = 16;
const MAX_ADDRESSES: usize = 16;
/// Far below the CRDs' limit, so that 64 listeners with 8 conditions each still fit into etcd.
const MAX_MESSAGE_BYTES: usize = 2048;

/// Who maintains a status entry that has Torii's controller name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryOwner {
    /// This controller.
    This,
    /// The controller for the other control plane.
    Other,
    /// The entry is left over, because Torii does not serve the object for that parent.
    Orphaned,
}

/// The fields of an object's status that must change.
pub(super) struct StatusPatch<'a> {
    object: &'a ApiObject,
    before: Value,
    changed: Map<String, Value>,
    now: Timestamp,
}

impl<'a> StatusPatch<'a> {
    pub(super) fn new(object: &'a ApiObject, now: Timestamp) -> Self {
        Self {
            object,
            before: object.status(),
            changed: Map::new(),
            now,
        }
    }

    /// Returns the patch, or `None` if nothing changes. It applies only to the version of the object
    /// that it was made from, because it replaces lists that other controllers also write.
    pub(super) fn finish(self) -> Option<Value> {
        let metadata = json!({ "resourceVersion": self.object.resource_version });
        (!self.changed.is_empty()).then(|| json!({ "metadata": metadata, "status": self.changed }))
    }

    pub(super) fn set(&mut self, field: &str, value: Value) {
        let before = &self.before[field];
        let stays_empty = before.is_null() && value.as_array().is_some_and(Vec::is_empty);
        if *before != value && !stays_empty {
            self.changed.insert(field.to_owned(), value);
        }
    }

    pub(super) fn set_conditions(&mut self, conditions: &[ApiCondition]) {
        self.set("conditions", self.conditions(&self.before, conditions));
    }

    /// Sets the conditions and the listeners of a Gateway or ListenerSet.
    pub(super) fn set_listeners(&mut self, status: &ObjectStatus) {
        self.set_conditions(&status.conditions);
        let listeners = status.listeners.iter().map(|listener| {
            let before =
                items(&self.before["listeners"]).find(|entry| entry["name"] == listener.name);
            let kinds = listener
                .supported_kinds
                .iter()
                .map(|kind| json!({ "group": GROUP, "kind": kind }));
            json!({
                "name": listener.name,
                "supportedKinds": kinds.collect::<Value>(),
                "attachedRoutes": listener.attached_routes,
                "conditions": self.conditions(before.unwrap_or(&Value::Null), &listener.conditions),
            })
        });
        self.set("listeners", listeners.collect());
    }

    pub(super) fn set_addresses(&mut self, addresses: &[GatewayAddress]) {
        let addresses = addresses.iter().take(MAX_ADDRESSES).map(|address| {
            let r#type = address.r#type.as_deref().unwrap_or("IPAddress");
            json!({ "type": r#type, "value": address.value })
        });
        self.set("addresses", addresses.collect());
    }

    /// Replaces this controller's entries in the `parents` of a route or the `ancestors` of a
    /// policy, and keeps all others in their places. Without `parents`, it only removes leftovers.
    pub(super) fn set_parents(
        &mut self,
        is_route: bool,
        parents: Option<&[ParentStatus]>,
        owner: impl Fn(&Value) -> EntryOwner,
    ) {
        let (list, field, limit) = if is_route {
            ("parents", "parentRef", MAX_PARENTS)
        } else {
            ("ancestors", "ancestorRef", MAX_ANCESTORS)
        };
        let mut wanted: Vec<(Value, &[ApiCondition])> = Vec::new();
        for parent in parents.into_iter().flatten() {
            let mut reference = parent.parent_ref.clone();
            reference.group.get_or_insert_with(|| GROUP.to_owned());
            reference.kind.get_or_insert_with(|| "Gateway".to_owned());
            let reference = json!(reference);
            let is_new = wanted.iter().all(|(other, _)| *other != reference);
            if is_new && owner(&reference) == EntryOwner::This && !parent.conditions.is_empty() {
                wanted.push((reference, &parent.conditions));
            }
        }
        let entry = |(reference, conditions): (Value, &[ApiCondition]), before: &Value| {
            let conditions = self.conditions(before, conditions);
            json!({ field: reference, "controllerName": CONTROLLER, "conditions": conditions })
        };
        let mut entries = Vec::new();
        for before in items(&self.before[list]) {
            let is_torii = before["controllerName"] == CONTROLLER;
            match is_torii.then(|| owner(&before[field])) {
                Some(EntryOwner::Orphaned) => {}
                Some(EntryOwner::This) if parents.is_some() => {
                    let index = wanted.iter().position(|(name, _)| *name == before[field]);
                    entries.extend(index.map(|index| entry(wanted.remove(index), before)));
                }
                _ => entries.push(before.clone()),
            }
        }
        entries.extend(wanted.into_iter().map(|new| entry(new, &Value::Null)));
        entries.truncate(limit);
        self.set(list, entries.into());
    }

    /// Returns the conditions that replace those of `before`. Conditions whose type has another
    /// project's domain are kept.
    fn conditions(&self, before: &Value, conditions: &[ApiCondition]) -> Value {
        let generation = self.object.generation;
        let updated = conditions.iter().map(|condition| {
            let old = items(&before["conditions"])
                .find(|old| old["type"] == condition.r#type)
                .unwrap_or(&Value::Null);
            let status = json!(condition.status);
            // The zone waits for acknowledgments, as after its restart. That changes nothing yet.
            let is_pending = [PROGRAMMED, SERVED].contains(&&*condition.r#type)
                && condition.status == ApiConditionStatus::Unknown
                && condition.reason == "Pending";
            if is_pending && old["observedGeneration"] == generation {
                return old.clone();
            }
            let transition_time = if old["status"] == status {
                old["lastTransitionTime"].clone()
            } else {
                self.now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into()
            };
            let message = &condition.message;
            json!({
                "type": condition.r#type,
                "status": status,
                "reason": condition.reason,
                "message": message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)],
                "lastTransitionTime": transition_time,
                "observedGeneration": generation,
            })
        });
        let foreign = items(&before["conditions"]).filter(|old| {
            let domain = old["type"].as_str().and_then(|text| text.split_once('/'));
            domain.is_some_and(|(domain, _)| domain != "torii.io")
        });
        let mut all: Vec<Value> = Vec::new();
        for condition in updated.chain(foreign.cloned()) {
            // The type is the key of the list.
            if all.iter().all(|other| other["type"] != condition["type"]) {
                all.push(condition);
            }
        }
        // The notes about policies take only the room that is left.
        all.sort_by_key(|condition| condition["reason"] == "Affected");
        all.truncate(MAX_CONDITIONS);
        all.into()
    }
}
