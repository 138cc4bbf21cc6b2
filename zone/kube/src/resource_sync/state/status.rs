//! Writes the `Accepted` and `Served` conditions to object statuses.

use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::Instant;
use torii_api_types::status::Status;

use super::SyncState;
use crate::api::{ClusterApi, Collection};
use crate::crds::plural;
use crate::events::EventRecorder;
use crate::resource_sync::secret_type;

/// Maximum number of concurrent status updates, and of updates per round. The round limit keeps
/// status updates from delaying new writes.
const MAX_CONCURRENT_UPDATES: usize = 8;
const MAX_UPDATES_PER_ROUND: usize = 64;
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
        let urgent = self.entries.iter().filter(|(_, entry)| {
            let is_recent = |written: Instant| now.duration_since(written) < RECENT_WRITE_WINDOW;
            !entry.was_served() || entry.written_at.is_some_and(is_recent)
        });
        self.status_queue.extend(urgent.map(|(id, _)| id.clone()));
        self.refresh_all_at.get_or_insert(now + REFRESH_ALL_DELAY);
    }

    pub(super) fn queue_all_if_due(&mut self, now: Instant) {
        if self.refresh_all_at.take_if(|from| *from <= now).is_some() {
            self.status_queue.extend(self.entries.keys().cloned());
        }
    }

    /// Queues status updates for objects with new write results. Call this just before polling the
    /// control plane's status.
    pub(crate) fn queue_new_results(&mut self) {
        for id in std::mem::take(&mut self.new_results) {
            self.status_queue.insert(id);
        }
    }

    /// Writes one round of queued status updates. Returns `true` if any change is still
    /// propagating.
    pub(crate) async fn update_statuses(
        &mut self,
        (api, events): (&ClusterApi, &EventRecorder),
        cp_status: &Status,
        now: Timestamp,
    ) -> bool {
        self.queue_all_if_due(Instant::now());
        let (mut updates, mut pending) = (Vec::new(), false);
        while updates.len() < MAX_UPDATES_PER_ROUND
            && let Some(id) = self.status_queue.pop(Instant::now())
        {
            let Some(entry) = self.entries.get_mut(&id) else {
                continue;
            };
            let hint = match entry.missing_secret(cp_status) {
                Some(name) => secret_type::wrong_type_hint(api, &self.origin.namespace, name).await,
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
                updates.push((id, plural(entry.kind), status));
            }
        }
        let updates: Vec<_> = updates
            .into_iter()
            .map(|(id, plural, status)| {
                let api = api.clone();
                async move {
                    let namespace = Some(id.1.as_str()).filter(|namespace| !namespace.is_empty());
                    let result = api
                        .patch_status(&Collection::custom(&plural, namespace), &id.2, &status)
                        .await;
                    (id, status, result)
                }
            })
            .collect();
        let mut updates = futures::stream::iter(updates).buffer_unordered(MAX_CONCURRENT_UPDATES);
        while let Some((id, status, result)) = updates.next().await {
            match result {
                Ok(()) => {
                    if let Some(entry) = self.entries.get_mut(&id) {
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
                    tracing::debug!(%error, object = id.2, "failed to update object status; retrying");
                    self.status_queue.requeue(id, &error, Instant::now());
                }
            }
        }
        pending
    }
}
