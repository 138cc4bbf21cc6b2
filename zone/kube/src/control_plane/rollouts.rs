//! Follows the global control plane's rollouts in a zone, whose candidates can use objects of its cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use torii_api_types::rollout::{RolloutList, RolloutStatus};
use torii_client::ClientError;

use super::ControlPlaneClient;
use super::gateway_status::Retry;

/// Time for which a zone's candidates from the global outlast their rollout. Another watch delivers
/// the resources that completion stores, and their Services must not be deleted in between.
const GLOBAL_RETENTION: Duration = Duration::from_secs(60);

/// The documents of the unfinished rollouts, each reduced to a `T`.
pub(crate) type Candidates<T> = Vec<T>;

/// The candidates of one attempt of a rollout.
struct Attempt<T> {
    candidates: Candidates<T>,
    /// Set once the attempt has ended.
    expires_at: Option<Instant>,
}

impl ControlPlaneClient {
    /// Passes all candidates to `sink`, at once and whenever a rollout changes. Never returns.
    pub(crate) async fn watch_candidates<T: Clone + Send + Sync>(
        self,
        reduce: impl Fn(&Value) -> T + Send + Sync,
        mut sink: impl FnMut(Candidates<T>) -> BoxFuture<'static, bool> + Send,
    ) {
        let mut retry = Retry::new();
        let mut attempts = BTreeMap::new();
        loop {
            let (sender, lists) = watch::channel(None);
            let receive = self.rest.watch_rollouts(|mut list: RolloutList| {
                // These figures change every second.
                list.items
                    .iter_mut()
                    .for_each(|rollout| rollout.zones.clear());
                sender.send_if_modified(|last| last.replace(list) != *last);
                std::future::ready(true)
            });
            let deliver = self.deliver_candidates(lists, &mut attempts, &reduce, &mut sink);
            let watch = async {
                tokio::select! {
                    result = receive => result,
                    result = deliver => result,
                }
            };
            retry.after(Box::pin(watch)).await;
        }
    }

    async fn deliver_candidates<T: Clone + Send + Sync>(
        &self,
        mut lists: watch::Receiver<Option<RolloutList>>,
        attempts: &mut BTreeMap<(String, u32), Attempt<T>>,
        reduce: &(impl Fn(&Value) -> T + Sync),
        sink: &mut (impl FnMut(Candidates<T>) -> BoxFuture<'static, bool> + Send),
    ) -> Result<(), ClientError> {
        // The sender outlives this future.
        let _ = lists.changed().await;
        loop {
            let list = lists.borrow_and_update().clone();
            let now = Instant::now();
            for attempt in attempts.values_mut() {
                attempt.expires_at.get_or_insert(now + GLOBAL_RETENTION);
            }
            for rollout in list.unwrap_or_default().items {
                if rollout.phase.is_finished() || !rollout.from_global {
                    continue;
                }
                let id = (rollout.name.clone(), rollout.attempt);
                if let Some(attempt) = attempts.get_mut(&id) {
                    attempt.expires_at = None;
                } else if let Some(attempt) = self.read_attempt(&rollout, reduce).await? {
                    attempts.insert(id, attempt);
                }
            }
            attempts.retain(|_, attempt| attempt.expires_at.is_none_or(|at| at > now));
            let all = attempts
                .values()
                .flat_map(|attempt| &attempt.candidates)
                .cloned()
                .collect();
            sink(all).await;
            let expiry = attempts
                .values()
                .filter_map(|attempt| attempt.expires_at)
                .min();
            match expiry {
                Some(at) => drop(timeout_at(at, lists.changed()).await),
                None => drop(lists.changed().await),
            }
        }
    }

    /// Returns `None` if the rollout no longer exists.
    async fn read_attempt<T>(
        &self,
        rollout: &RolloutStatus,
        reduce: &(impl Fn(&Value) -> T + Sync),
    ) -> Result<Option<Attempt<T>>, ClientError> {
        let changes = match self.rest.rollout_changes(&rollout.name).await {
            Err(error) if error.status() == Some(404) => return Ok(None),
            changes => changes?,
        };
        let documents = changes
            .outcomes
            .iter()
            .filter_map(|change| change.after.as_ref());
        Ok(Some(Attempt {
            candidates: documents.map(reduce).collect(),
            expires_at: None,
        }))
    }
}
