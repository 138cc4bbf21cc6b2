//! Decides the status of each object, from the control plane's report and what only Kubernetes
//! knows.

use std::collections::BTreeMap;
use std::net::IpAddr;

use jiff::Timestamp;
use serde::Deserialize as _;
use serde_json::{Value, json};
use torii_api_types::gateway_api::StatusEvent;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus, RESOLVED_REFS, find,
};
use torii_resource::gateway_api::{GatewayAddress, ParentRef};

use super::cache::ClusterCache;
use super::features::SUPPORTED_FEATURES;
use super::forwarder::ObjectRejection;
use super::key::{WatchedKey, WatchedKind};
use super::object::{ApiObject, SyncTarget};
use super::references::{items, parent_key};
use super::status_patch::{EntryOwner, StatusPatch};
use super::{ClassVerdicts, GatewayInfrastructure, GatewayInfrastructures};
use crate::cluster::WatchScope;

/// A condition that a Gateway has only while it is false.
const DEPLOYED: &str = "torii.io/Deployed";

/// Statuses as JSON text, which is a fraction of their decoded size.
#[derive(Default)]
struct EncodedStatuses(BTreeMap<WatchedKey, Box<str>>);

impl EncodedStatuses {
    fn get(&self, key: &WatchedKey) -> Option<ObjectStatus> {
        serde_json::from_str(self.0.get(key)?).ok()
    }

    fn set(&mut self, key: &WatchedKey, status: Option<&ObjectStatus>) {
        match status.and_then(|status| serde_json::to_string(status).ok()) {
            Some(text) => self.0.insert(key.clone(), text.as_str().into()),
            None => self.0.remove(key),
        };
    }
}

/// What is known about statuses besides the objects themselves.
#[derive(Default)]
pub(super) struct StatusReports {
    /// The statuses of this cluster's objects.
    own: EncodedStatuses,
    /// In a zone, the statuses of the global Gateways, which their copies show.
    global: EncodedStatuses,
    infrastructures: GatewayInfrastructures,
    classes: ClassVerdicts,
    scope: WatchScope,
}

impl StatusReports {
    pub(super) fn new(scope: WatchScope) -> Self {
        Self {
            scope,
            ..Self::default()
        }
    }

    /// Applies an event of the control plane, and returns the objects that it affects.
    pub(super) fn on_event(&mut self, event: StatusEvent, target: SyncTarget) -> Vec<WatchedKey> {
        if event.full {
            self.own.0.clear();
            self.global.0.clear();
        }
        let changes = event.changes.into_iter().filter_map(|change| {
            let kind = WatchedKind::from_resource_type(&change.kind)?;
            let statuses = match (target, change.global) {
                (SyncTarget::Zone, false) | (SyncTarget::Global, true) => &mut self.own,
                (SyncTarget::Zone, true) if kind == WatchedKind::Gateway => &mut self.global,
                _ => return None,
            };
            let key = kind.key(&change.namespace, &change.name);
            statuses.set(&key, change.status.as_ref());
            Some(key)
        });
        changes.collect()
    }

    /// Replaces the state of the Gateways' workloads, and returns the Gateways that changed.
    pub(super) fn on_infrastructures(&mut self, new: GatewayInfrastructures) -> Vec<WatchedKey> {
        let old = std::mem::replace(&mut self.infrastructures, new);
        let changed = self
            .infrastructures
            .iter()
            .filter(|(id, new)| old.get(*id) != Some(new));
        changed
            .map(|((namespace, name), _)| WatchedKind::Gateway.key(namespace, name))
            .collect()
    }

    /// Replaces the verdicts on the parameters of classes, and returns those classes.
    pub(super) fn on_classes(&mut self, verdicts: ClassVerdicts) -> Vec<WatchedKey> {
        self.classes = verdicts;
        let names = self.classes.keys();
        names
            .map(|name| WatchedKind::GatewayClass.key("", name))
            .collect()
    }

    /// Returns the merge patch that updates an object's status, or `None` if the status is up to
    /// date, is not Torii's, or is not known yet for the object's generation.
    pub(super) fn patch(
        &self,
        key: &WatchedKey,
        cache: &ClusterCache,
        rejection: Option<&ObjectRejection>,
        now: Timestamp,
    ) -> Option<Value> {
        if !key.kind.has_status() {
            return None;
        }
        let object = cache.api_object(key)?;
        let mut patch = StatusPatch::new(object, now);
        let rejection = rejection.filter(|rejection| rejection.generation == object.generation);
        let status = match rejection {
            _ if !cache.selection().contains(key) => None,
            Some(rejection) => Some(self.rejected(key, object, cache, &rejection.message)),
            None if object.is_copy() => self.global.get(key),
            None => self
                .own
                .get(key)
                .filter(|status| status.observed_generation == object.generation),
        };
        let status = status.map(|status| self.explain_unwatched(status, object));
        match key.kind {
            WatchedKind::GatewayClass if cache.selection().contains(key) => {
                patch.set_conditions(&[self.class_condition(key, cache)?]);
                let features = SUPPORTED_FEATURES
                    .iter()
                    .map(|name| json!({ "name": name }));
                patch.set("supportedFeatures", features.collect());
            }
            WatchedKind::GatewayClass => {}
            WatchedKind::Gateway
                if !cache.selection().contains(key)
                    || cache
                        .selection()
                        .parents(key)
                        .iter()
                        .any(|class| cache.is_lost_class(class)) =>
            {
                patch.set_listeners(&without_class(key, object, cache)?);
            }
            WatchedKind::Gateway => {
                let mut status = status?;
                if cache.target == SyncTarget::Zone {
                    add_infrastructure(&mut status, self.infrastructure(key, object)?);
                }
                patch.set_listeners(&status);
                patch.set_addresses(&status.addresses);
                patch.set("attachedListenerSets", json!(status.attached_listener_sets));
            }
            WatchedKind::ListenerSet => {
                patch.set_listeners(&status.or_else(|| without_gateway(key, object, cache))?);
            }
            WatchedKind::Edge(_) => {
                let ancestors = status.as_ref().map(|status| &status.parents[..]);
                patch.set_parents(false, ancestors, |ancestor| {
                    cache.ancestor_owner(key, ancestor)
                });
                if let Some(mut status) = status
                    && cache.writes_conditions(key)
                {
                    if !status.parents.is_empty() {
                        status.conditions.clear();
                    }
                    patch.set_conditions(&status.conditions);
                }
            }
            _ => {
                let is_selected = cache.selection().contains(key);
                let owner = |reference: &Value| {
                    let parent = parent_key(reference, &key.namespace);
                    match parent.and_then(|parent| cache.target_of(&parent)) {
                        Some(target) if target != cache.target => EntryOwner::Other,
                        Some(_) if is_selected => EntryOwner::This,
                        _ => EntryOwner::Orphaned,
                    }
                };
                let parents = status.as_ref().map(|status| &status.parents[..]);
                patch.set_parents(key.kind.is_route(), parents, owner);
            }
        }
        patch.finish()
    }

    /// Adds the cause to the conditions about unresolved references, if the object refers to a
    /// namespace that is not watched. The control plane only knows that nothing is there.
    fn explain_unwatched(&self, mut status: ObjectStatus, object: &ApiObject) -> ObjectStatus {
        let of_listeners = status.listeners.iter_mut().map(|one| &mut one.conditions);
        let of_parents = status.parents.iter_mut().map(|one| &mut one.conditions);
        let all = of_listeners
            .chain(of_parents)
            .chain([&mut status.conditions]);
        for condition in all.flatten() {
            if condition.r#type == RESOLVED_REFS
                && !condition.holds()
                && let Some(refusal) = self.scope.refusal_in(&object.spec())
            {
                condition.message = format!("{refusal}. {}", condition.message);
            }
        }
        status
    }

    /// Returns `Accepted` of a class, or `None` if its parameters have not been checked yet.
    fn class_condition(&self, key: &WatchedKey, cache: &ClusterCache) -> Option<ApiCondition> {
        let problem = match cache.class_reference(&key.name) {
            None => None,
            Some(_) if cache.target == SyncTarget::Global => Some(
                "spec.parametersRef is not supported for global Gateways. Remove it, and set it on the class torii of each cluster",
            ),
            Some(reference) => {
                let verdict = self
                    .classes
                    .get(&*key.name)
                    .filter(|verdict| verdict.reference == reference)?;
                verdict.problem.as_deref()
            }
        };
        Some(match problem {
            None => ApiCondition::ok(ACCEPTED),
            Some(message) => ApiCondition::new(ACCEPTED, false, "InvalidParameters", message),
        })
    }

    fn infrastructure(
        &self,
        key: &WatchedKey,
        gateway: &ApiObject,
    ) -> Option<&GatewayInfrastructure> {
        let id = (key.namespace.to_string(), key.name.to_string());
        let found = self.infrastructures.get(&id);
        found.filter(|found| found.uid == gateway.uid && found.generation == gateway.generation)
    }

    /// Returns the status of an object whose current generation the control plane did not store.
    fn rejected(
        &self,
        key: &WatchedKey,
        object: &ApiObject,
        cache: &ClusterCache,
        cause: &str,
    ) -> ObjectStatus {
        let message = format!(
            "The control plane rejected this generation, and keeps serving the previous one if there is one: {cause}"
        );
        let refusal = |r#type, reason| ApiCondition::new(r#type, false, reason, &*message);
        let mut status = self.own.get(key).unwrap_or_default();
        status.listeners.clear();
        status.conditions = vec![refusal(ACCEPTED, "Invalid"), refusal(PROGRAMMED, "Invalid")];
        if key.kind.is_route() {
            let spec: Value = object.spec();
            let parents = items(&spec["parentRefs"]).filter_map(|reference| {
                let parent = parent_key(reference, &key.namespace)?;
                cache.selection().contains(&parent).then_some(ParentStatus {
                    parent_ref: ParentRef::deserialize(reference).ok()?,
                    gateway: String::new(),
                    conditions: vec![refusal(ACCEPTED, "UnsupportedValue")],
                })
            });
            status.parents = parents.collect();
        } else {
            for ancestor in &mut status.parents {
                ancestor.conditions = vec![refusal(ACCEPTED, "Invalid")];
            }
        }
        status
    }
}

/// Returns the status of a ListenerSet that claims to be accepted although its Gateway is gone. The
/// status does not name its controller, but the claim is wrong in any case.
fn without_gateway(
    key: &WatchedKey,
    set: &ApiObject,
    cache: &ClusterCache,
) -> Option<ObjectStatus> {
    let gateway = cache.selection().parents(key).first()?;
    let is_accepted = items(&set.status()["conditions"])
        .any(|condition| condition["type"] == ACCEPTED && condition["status"] == "True");
    let message = format!("{gateway} does not exist. Create it, or change spec.parentRef");
    let refusal = |r#type| ApiCondition::new(r#type, false, "ParentNotAccepted", &*message);
    (is_accepted && cache.api_object(gateway).is_none()).then(|| ObjectStatus {
        conditions: vec![refusal(ACCEPTED), refusal(PROGRAMMED)],
        ..ObjectStatus::default()
    })
}

/// Returns the status of a Gateway whose GatewayClass was deleted. Its
/// addresses stay, because its Service does.
fn without_class(
    key: &WatchedKey,
    gateway: &ApiObject,
    cache: &ClusterCache,
) -> Option<ObjectStatus> {
    let class = cache.selection().parents(key).first()?;
    let message = format!("{class} does not exist. Create it, or change spec.gatewayClassName");
    let refusal = |r#type| ApiCondition::new(r#type, false, "Invalid", &*message);
    (gateway.has_own_status && cache.api_object(class).is_none()).then(|| ObjectStatus {
        conditions: vec![refusal(ACCEPTED), refusal(PROGRAMMED)],
        ..ObjectStatus::default()
    })
}

/// Adds a Gateway's addresses, and the reason why its pods cannot serve.
fn add_infrastructure(status: &mut ObjectStatus, infrastructure: &GatewayInfrastructure) {
    let addresses = infrastructure.addresses.iter().map(|value| GatewayAddress {
        r#type: value
            .parse::<IpAddr>()
            .is_err()
            .then(|| "Hostname".to_owned()),
        value: value.clone(),
    });
    status.addresses = addresses.collect();
    if let Some(message) = &infrastructure.stuck_rollout {
        let condition = ApiCondition::new(DEPLOYED, false, "RolloutStuck", &**message);
        status.conditions.push(condition);
    }
    let Some(problem) = &infrastructure.problem else {
        return;
    };
    let is_accepted = find(&status.conditions, ACCEPTED).is_none_or(ApiCondition::holds);
    let mut refuse = |r#type: &str, reason: &str| {
        status.conditions.retain(|other| other.r#type != r#type);
        let condition = ApiCondition::new(r#type, false, reason, &*problem.message);
        status.conditions.push(condition);
    };
    if problem.is_rejection {
        refuse(ACCEPTED, problem.reason);
        refuse(PROGRAMMED, "Invalid");
    } else if is_accepted {
        refuse(PROGRAMMED, problem.reason);
    }
}
