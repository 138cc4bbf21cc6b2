//! Schedules and sends the controller's status writes.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::Patch;
use kube::core::DynamicObject;
use kube::{Api, Client};
use serde_json::Value;
use torii_runtime::clock;

use super::Controller;
use crate::cluster::{ApiError, MAX_CONCURRENT_WRITES, MAX_WRITES_PER_ROUND, patch_params};
use crate::gateway_api::key::{WatchedKey, WatchedKind};
use crate::gateway_api::references::items;

/// Time for which the changes to a status are collected. A route is usually accepted and served
/// within it, which then takes one write.
const STATUS_DELAY: Duration = Duration::from_millis(50);
/// The same for a Gateway or ListenerSet whose generation has a status, because every new route
/// changes its `attachedRoutes`.
const LISTENER_STATUS_DELAY: Duration = Duration::from_millis(400);

impl Controller {
    pub(super) fn schedule_statuses(&self, keys: impl IntoIterator<Item = WatchedKey>) {
        for key in keys {
            let has_listeners = matches!(key.kind, WatchedKind::Gateway | WatchedKind::ListenerSet);
            let is_observed = has_listeners
                && self.cache.api_object(&key).is_some_and(|object| {
                    items(&object.status()["conditions"])
                        .any(|condition| condition["observedGeneration"] == object.generation)
                });
            let delay = if is_observed {
                LISTENER_STATUS_DELAY
            } else {
                STATUS_DELAY
            };
            self.queue.schedule(key, delay);
        }
    }

    pub(super) fn start_status_writes(&mut self) {
        for _ in 0..MAX_WRITES_PER_ROUND {
            let has_capacity = self.status_writes.len() < MAX_CONCURRENT_WRITES;
            let Some(key) = has_capacity
                .then(|| self.due_statuses.pop_first())
                .flatten()
            else {
                return;
            };
            let rejection = self.rejections.get(&key);
            if let Some(patch) = self
                .reports
                .patch(&key, &self.cache, rejection, clock::now())
            {
                let client = self.context.client.clone();
                let events = self.context.events.clone();
                let restriction = if key.kind.is_restriction() {
                    self.cache.api_object(&key)
                } else {
                    None
                };
                let transition = restriction.map(|object| {
                    (
                        reference(&key, &object.uid),
                        refusals(&object.status()),
                        refusals(&patch["status"]),
                    )
                });
                self.status_writes.spawn(async move {
                    let result = write_status(client, &key, patch).await;
                    if let (Ok(()), Some((object, before, after)), Some(events)) =
                        (&result, transition, events)
                    {
                        for (reason, message) in after.difference(&before) {
                            events.record(&object, true, reason, message);
                        }
                    }
                    (key, result)
                });
            }
        }
    }

    pub(super) fn on_status_written(&self, key: WatchedKey, result: Result<(), ApiError>) {
        match result {
            // After a conflict, the watch delivers the newer version, which is checked again.
            Err(error) if !error.is_conflict() && !error.is_not_found() => {
                tracing::warn!(object = %key, %error, "failed to write status; retrying");
                self.queue.retry_write(key, &error);
            }
            _ => {}
        }
    }
}

async fn write_status(client: Client, key: &WatchedKey, patch: Value) -> Result<(), ApiError> {
    let resource = key.kind.api_resource(key.kind.version());
    let api: Api<DynamicObject> = match &*key.namespace {
        "" => Api::all_with(client, &resource),
        namespace => Api::namespaced_with(client, namespace, &resource),
    };
    api.patch_status(&key.name, &patch_params(), &Patch::Merge(patch))
        .await?;
    Ok(())
}

/// Returns the reason and the message of each `Accepted=False` in the status of a policy.
fn refusals(status: &Value) -> BTreeSet<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let conditions = items(&status["ancestors"]).flat_map(|entry| items(&entry["conditions"]));
    let refused =
        conditions.filter(|entry| entry["type"] == "Accepted" && entry["status"] == "False");
    refused
        .map(|entry| (text(&entry["reason"]), text(&entry["message"])))
        .collect()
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
