//! Status of objects: what the door has said, and who serves them.

use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::Instant;

use super::SyncState;
use crate::api::{ClusterApi, Collection};
use crate::control_plane::ControlPlaneStatus;
use crate::crds::plural;
use crate::events::EventRecorder;
use crate::resource_sync::secret_type;

/// Statuses that are written at a time, and in a round: what is written meanwhile does not wait for all.
const AT_ONCE: usize = 8;
const ROUND: usize = 64;
/// Time for proxies to come or go before that is said on objects that are served: two words on each of thousands would be one too many.
pub(super) const SETTLED: Duration = Duration::from_secs(10);
/// For so long after a write somebody looks at an object.
const NEW: Duration = Duration::from_secs(30);

impl SyncState {
    /// The plane tells otherwise of its proxies: something may have to be said on every object, and first on those that are not served yet, or
    /// were written just now: somebody looks at them.
    pub(crate) fn look_again(&mut self) {
        let now = Instant::now();
        let waiting = self.entries.iter().filter(|(_, entry)| {
            let is_new = |written: Instant| now.duration_since(written) < NEW;
            !entry.was_served() || entry.written.is_some_and(is_new)
        });
        self.unsaid.extend(waiting.map(|(id, _)| id.clone()));
        self.all_unsaid.get_or_insert(now + SETTLED);
    }

    pub(super) fn look_at_others(&mut self, now: Instant) {
        if self.all_unsaid.take_if(|from| *from <= now).is_some() {
            self.unsaid.extend(self.entries.keys().cloned());
        }
    }

    /// The plane is asked who serves: what the door has said until now can be said on the objects then.
    pub(crate) fn settle(&mut self) {
        for id in std::mem::take(&mut self.news) {
            self.unsaid.insert(id);
        }
    }

    /// Says on objects what has become of them. Returns whether there will be more to say soon.
    pub(crate) async fn say(
        &mut self,
        (api, events): (&ClusterApi, &EventRecorder),
        plane: &ControlPlaneStatus,
        now: Timestamp,
    ) -> bool {
        self.look_at_others(Instant::now());
        let (mut reports, mut moving) = (Vec::new(), false);
        while reports.len() < ROUND
            && let Some(id) = self.unsaid.next(Instant::now())
        {
            let Some(entry) = self.entries.get_mut(&id) else {
                continue;
            };
            let advice = match entry.lacks_secret(plane) {
                Some(name) => secret_type::advice(api, &self.home.namespace, name).await,
                None => String::new(),
            };
            let (status, more) = entry.status(plane, &advice, now);
            moving |= more;
            if entry.is_secret() {
                // Those of the cluster's own kind have no place for it: why one is refused is told by an event.
                if entry.refused.is_some() {
                    events.tell_turns(&entry.subject(&id), &entry.held.status, &status);
                }
                entry.held.say(status);
                continue;
            }
            let differs = |(field, value): (&String, &Value)| entry.held.status[field] != *value;
            if status.as_object().into_iter().flatten().any(differs) {
                reports.push((id, plural(entry.kind), status));
            }
        }
        let reports: Vec<_> = reports
            .into_iter()
            .map(|(id, plural, status)| {
                let api = api.clone();
                async move {
                    let namespace = Some(id.1.as_str()).filter(|namespace| !namespace.is_empty());
                    let reported = api
                        .report(&Collection::ours(&plural, namespace), &id.2, &status)
                        .await;
                    (id, status, reported)
                }
            })
            .collect();
        let mut reports = futures::stream::iter(reports).buffer_unordered(AT_ONCE);
        while let Some((id, status, reported)) = reports.next().await {
            match reported {
                Ok(()) => {
                    if let Some(entry) = self.entries.get_mut(&id) {
                        // Now, and once: each is an object of the cluster.
                        events.tell_turns(&entry.subject(&id), &entry.held.status, &status);
                        entry.held.say(status);
                    }
                }
                Err(error) if error.is_absent() => {}
                Err(error) => {
                    tracing::debug!(%error, object = id.2, "a status is not written: trying again");
                    self.unsaid.fail(id, &error, Instant::now());
                }
            }
        }
        moving
    }
}
