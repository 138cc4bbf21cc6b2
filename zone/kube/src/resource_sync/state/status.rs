//! Writes the `Accepted` and `Served` conditions to object statuses.

use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use kube::api::Patch;
use kube::core::DynamicObject;
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_api_types::status::{ResourceStatus, ResourceStatusEvent, ServedState};

use super::SyncState;
use super::entry::ObjectId;
use crate::cluster::{ApiError, MAX_CONCURRENT_WRITES, patch_params};
use crate::events::EventRecorder;
use crate::resource_sync::{api_resource, secret_type};

/// Delay before writing a status in which only counts or messages changed. It avoids updating
/// thousands of objects twice while a proxy is replaced.
pub(super) const DETAILS_DELAY: Duration = Duration::from_secs(10);
/// Delay between a write and the update of its status. Proxies usually ACK within it, so one update
/// is enough.
const WRITE_DELAY: Duration = Duration::from_millis(200);

impl SyncState {
    /// Takes the states that the control plane has sent, and schedules the updates of their objects.
    pub(crate) fn on_states(&mut self, event: ResourceStatusEvent, now: Instant) {
        if event.full {
            self.states.clear();
        }
        for key in &event.removed {
            self.states.remove(key);
        }
        for new in event.changed {
            let summary = |status: &ResourceStatus| (status.revision, status.state, status.reason);
            let delay = match self.states.get(&new.resource) {
                Some(old) if summary(old) == summary(&new) => DETAILS_DELAY,
                _ if new.state == ServedState::Pending => WRITE_DELAY,
                _ => Duration::ZERO,
            };
            for id in self.objects.objects_of(&new.resource) {
                self.schedule_status(id, now + delay);
            }
            self.states.insert(new.resource.clone(), new);
        }
    }

    fn schedule_status(&mut self, id: ObjectId, at: Instant) {
        let due = self.stale_statuses.entry(id).or_insert(at);
        *due = at.min(*due);
    }

    /// Returns the objects whose status is due for an update.
    pub(crate) fn take_stale_statuses(&mut self, now: Instant) -> Vec<ObjectId> {
        for id in std::mem::take(&mut self.new_results) {
            self.schedule_status(id, now + WRITE_DELAY);
        }
        let due = self.stale_statuses.extract_if(.., |_, due| *due <= now);
        due.map(|(id, _)| id).collect()
    }

    /// Writes the statuses of `objects` where they differ. Returns the writes that failed.
    pub(crate) async fn update_statuses(
        &mut self,
        objects: Vec<ObjectId>,
        client: &Client,
        events: &EventRecorder,
        now: Timestamp,
    ) -> Vec<(ObjectId, ApiError)> {
        let mut updates = Vec::new();
        let mut failed = Vec::new();
        for id in objects {
            let Some(entry) = self.objects.entries.get_mut(&id) else {
                continue;
            };
            let state = entry
                .key
                .as_ref()
                .and_then(|key| self.states.get(key))
                .filter(|state| state.revision >= entry.changed_at);
            let hint = match state.and_then(|state| entry.missing_secret(state)) {
                Some(name) => {
                    let mesh = entry.key.as_ref().map_or("", |key| &key.mesh);
                    secret_type::missing_secret_hint(
                        client,
                        &self.objects.origin.namespace,
                        mesh,
                        name,
                    )
                    .await
                }
                None => String::new(),
            };
            let status = entry.build_status(state, &hint, now);
            if entry.is_secret() || !self.writes_status {
                // Core Secrets have no status subresource, so a rejection is reported as an Event.
                if entry.rejection.is_some() {
                    events.record_transitions(
                        &entry.involved_object(&id),
                        &entry.converted.status,
                        &status,
                    );
                }
                entry.converted.merge_status(status);
                continue;
            }
            let differs =
                |(field, value): (&String, &Value)| entry.converted.status[field] != *value;
            if status.as_object().into_iter().flatten().any(differs) {
                let client = client.clone();
                let resource = api_resource(entry.kind);
                let api: Api<DynamicObject> = match id.1.as_str() {
                    "" => Api::all_with(client, &resource),
                    namespace => Api::namespaced_with(client, namespace, &resource),
                };
                updates.push(async move {
                    let patch = Patch::Merge(json!({ "status": status }));
                    let result = api.patch_status(&id.2, &patch_params(), &patch).await;
                    (id, status, result.map(drop).map_err(ApiError::from))
                });
            }
        }
        let mut updates = futures::stream::iter(updates).buffer_unordered(MAX_CONCURRENT_WRITES);
        while let Some((id, status, result)) = updates.next().await {
            match result {
                Ok(()) => {
                    if let Some(entry) = self.objects.entries.get_mut(&id) {
                        // Emit Events only after the status is written, so that retries do not
                        // create duplicates.
                        events.record_transitions(
                            &entry.involved_object(&id),
                            &entry.converted.status,
                            &status,
                        );
                        entry.converted.merge_status(status);
                    }
                }
                Err(error) if error.is_not_found() => {}
                Err(error) => {
                    tracing::warn!(%error, object = id.2, "failed to update object status; retrying");
                    failed.push((id, error));
                }
            }
        }
        failed
    }
}
