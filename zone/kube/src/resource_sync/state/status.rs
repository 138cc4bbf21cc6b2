//! Writes the `Accepted` and `Served` conditions to object statuses.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use kube::api::Patch;
use kube::core::DynamicObject;
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_api_types::status::Status;

use super::SyncState;
use super::entry::ObjectId;
use crate::cluster::{ApiError, MAX_CONCURRENT_WRITES, patch_params};
use crate::events::EventRecorder;
use crate::resource_sync::{api_resource, secret_type};

/// Delay before refreshing the status of served objects after a proxy change. It avoids updating
/// thousands of objects twice while a proxy connects or disconnects.
pub(super) const REFRESH_ALL_DELAY: Duration = Duration::from_secs(10);
/// For this long after a write, an object's status is refreshed without delay because a user is
/// probably watching it.
const RECENT_WRITE_WINDOW: Duration = Duration::from_secs(30);

impl SyncState {
    /// Schedules status updates after the control plane's proxy status changed. Objects that are
    /// unserved or recently written are queued now, and all others after `REFRESH_ALL_DELAY`.
    pub(crate) fn on_status_change(&mut self) {
        let now = Instant::now();
        let urgent = self.objects.entries.iter().filter(|(_, entry)| {
            let is_recent = |written: Instant| now.duration_since(written) < RECENT_WRITE_WINDOW;
            !entry.was_served() || entry.written_at.is_some_and(is_recent)
        });
        self.stale_statuses.extend(urgent.map(|(id, _)| id.clone()));
        self.refresh_all_at.get_or_insert(now + REFRESH_ALL_DELAY);
    }

    /// Marks the statuses of objects with new write results as stale. Call this just before polling
    /// the control plane's status.
    pub(crate) fn queue_new_results(&mut self) {
        self.stale_statuses.append(&mut self.new_results);
    }

    /// Returns the objects whose status may have become stale since the last call.
    pub(crate) fn take_stale_statuses(&mut self, now: Instant) -> BTreeSet<ObjectId> {
        if self.refresh_all_at.take_if(|from| *from <= now).is_some() {
            self.stale_statuses
                .extend(self.objects.entries.keys().cloned());
        }
        std::mem::take(&mut self.stale_statuses)
    }

    /// Writes the statuses of `objects` where they differ. Returns whether any change is still
    /// propagating, and the writes that failed.
    pub(crate) async fn update_statuses(
        &mut self,
        objects: Vec<ObjectId>,
        client: &Client,
        events: &EventRecorder,
        cp_status: &Status,
        now: Timestamp,
    ) -> (bool, Vec<(ObjectId, ApiError)>) {
        let (mut updates, mut pending, mut failed) = (Vec::new(), false, Vec::new());
        for id in objects {
            let Some(entry) = self.objects.entries.get_mut(&id) else {
                continue;
            };
            let hint = match entry.missing_secret(cp_status) {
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
            let (status, is_pending) = entry.build_status(cp_status, &hint, now);
            pending |= is_pending;
            if entry.is_secret() {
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
                let (client, resource) = (client.clone(), api_resource(entry.kind));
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
        (pending, failed)
    }
}
