//! Issues and renews the dataplane tokens of pods, and retries failures.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use kube::api::Patch;
use kube::{Api, Client, Resource as _, ResourceExt as _};
use serde_json::json;
use tokio::time::Instant;
use torii_runtime::clock;

use super::cache::PodCache;
use super::context::{CONTROLLER, PodContext};
use super::observed::SlimPod;
use super::token::{IssuedPodToken, TOKEN_TTL};
use crate::cluster::{
    self, ApiError, MAX_CONCURRENT_WRITES, MAX_WRITES_PER_ROUND, NamespacedName, patch_params,
};
use crate::control_plane::ProxyKeys;
use crate::injection::TOKEN_GATE;
use crate::telemetry;

/// Initial and maximum backoff for writing a pod's token Secret. Every attempt issues a token that
/// the zone records, so retries slow down even though the pod is waiting.
const INITIAL_BACKOFF: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_secs(120);

/// Token state of all pods.
#[derive(Default)]
pub(super) struct PodTokenIssuer {
    /// Pods that may need a token.
    pending: BTreeSet<NamespacedName>,
    /// Last token issued to each pod.
    issued: BTreeMap<NamespacedName, IssuedPodToken>,
    /// Pods whose last attempt failed. They are retried only when no other pod is pending, so that
    /// they do not delay the others.
    failed: BTreeMap<NamespacedName, IssueFailure>,
    keys: ProxyKeys,
}

/// Why a pod did not get a token, and when to retry.
#[derive(Debug)]
struct IssueFailure {
    reason: String,
    attempts: u32,
    retry_at: Instant,
}

impl IssueFailure {
    /// Records a failure. `previous` is the pod's last failure, if any.
    fn new(reason: String, previous: Option<&Self>, now: Instant) -> Self {
        let attempts = previous.map_or(0, |previous| previous.attempts.saturating_add(1));
        let doubled = 1_u32.checked_shl(attempts).unwrap_or(u32::MAX);
        Self {
            reason,
            attempts,
            retry_at: now + INITIAL_BACKOFF.saturating_mul(doubled).min(MAX_BACKOFF),
        }
    }
}

impl PodTokenIssuer {
    /// Queues pods that may need a token.
    pub(super) fn enqueue(&mut self, pods: impl IntoIterator<Item = NamespacedName>) {
        self.pending.extend(pods);
    }

    /// Records new signing keys and queues `pods`, because tokens signed with an older key must be
    /// replaced.
    pub(super) fn update_keys(
        &mut self,
        keys: ProxyKeys,
        pods: impl IntoIterator<Item = NamespacedName>,
    ) {
        self.keys = keys;
        self.enqueue(pods);
    }

    /// Queues all failed pods again. Call this when something that they may be waiting for, such as
    /// their mesh, has changed.
    pub(super) fn retry_failed(&mut self) {
        self.pending.extend(self.failed.keys().cloned());
    }

    /// Forgets the token of a deleted pod.
    pub(super) fn forget(&mut self, pod: &NamespacedName) {
        self.issued.remove(pod);
    }

    /// Returns the time of the next scheduled work, or `None` if there is none until the next
    /// event.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.pending.is_empty() {
            self.failed.values().map(|failure| failure.retry_at).min()
        } else {
            Some(Instant::now())
        }
    }

    /// Issues tokens for one round of queued pods. Returns `false` if any failed.
    pub(super) async fn issue_pending(&mut self, cache: &PodCache, context: &PodContext) -> bool {
        let now = Instant::now();
        if self.pending.is_empty() {
            let due = self
                .failed
                .iter()
                .filter(|(_, failure)| failure.retry_at <= now);
            self.pending.extend(due.map(|(id, _)| id.clone()));
        }
        let wall_time = clock::now();
        let mut batch = Vec::new();
        while batch.len() < MAX_WRITES_PER_ROUND
            && let Some(id) = self.pending.pop_first()
        {
            let issued = self.issued.get(&id).copied();
            let pod = cache.pod(&id).map(|pod| (cache.mesh(&pod), pod));
            let pod =
                pod.filter(|(mesh, pod)| pod.needs_token(issued, wall_time, &self.keys, mesh));
            let Some((mesh, pod)) = pod else {
                self.failed.remove(&id);
                continue;
            };
            let key = self.keys.newest(&mesh);
            batch.push(async move {
                let result = issue_token(context, &pod, &mesh).await;
                (
                    id,
                    key,
                    result.map_err(|reason| (pod.object_ref(&()), reason)),
                )
            });
        }
        let mut succeeded = true;
        let mut results = futures::stream::iter(batch).buffer_unordered(MAX_CONCURRENT_WRITES);
        while let Some((id, key, result)) = results.next().await {
            let (object, reason) = match result {
                Ok(()) => {
                    self.failed.remove(&id);
                    let issued_at = clock::now();
                    self.issued.insert(id, IssuedPodToken { issued_at, key });
                    continue;
                }
                Err(failed) => failed,
            };
            let previous = self.failed.get(&id);
            // Report each distinct reason once, so that retries do not each create an Event.
            if previous.is_none_or(|previous| previous.reason != reason) {
                tracing::warn!(
                    pod = id.1,
                    reason,
                    "failed to issue dataplane token for pod; retrying"
                );
                context
                    .events
                    .record(&object, true, "FailedToIssueToken", &reason);
            }
            let failure = IssueFailure::new(reason, previous, Instant::now());
            self.failed.insert(id, failure);
            telemetry::record_retry(CONTROLLER);
            succeeded = false;
        }
        succeeded
    }
}

async fn issue_token(context: &PodContext, pod: &SlimPod, mesh: &str) -> Result<(), String> {
    let name = format!("{}.{}", pod.name_any(), pod.namespace_name());
    let role = pod.token_role();
    let token = context
        .zone
        .proxy_token(mesh, &name, pod.namespace_name(), role, TOKEN_TTL)
        .await;
    let secret = pod.token_secret(&token.map_err(|error| error.to_string())?, &context.ca);
    match cluster::apply(&context.client, &secret).await {
        // The namespace is being deleted, and the pod with it.
        Err(error) if error.is_not_found() => return Ok(()),
        Err(error) => return Err(error.to_string()),
        Ok(_) => {}
    }
    match remove_gate(&context.client, pod).await {
        Err(error) if !error.is_not_found() => Err(format!(
            "failed to remove the scheduling gate {TOKEN_GATE}: {error}"
        )),
        _ => Ok(()),
    }
}

/// Lets the scheduler place a pod whose Secret exists.
async fn remove_gate(client: &Client, pod: &SlimPod) -> Result<(), ApiError> {
    if pod.is_gated() {
        // With the UID, the patch fails on a newer pod with the same name.
        let patch = Patch::Strategic(json!({
            "metadata": { "uid": pod.metadata.uid },
            "spec": { "schedulingGates": [{ "name": TOKEN_GATE, "$patch": "delete" }] },
        }));
        let pods = Api::<SlimPod>::namespaced(client.clone(), pod.namespace_name());
        pods.patch(&pod.name_any(), &patch_params(), &patch).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_retries_back_off_exponentially() {
        let now = Instant::now();
        let mut failure: Option<IssueFailure> = None;
        let delays = [(); 9].map(|()| {
            let next = IssueFailure::new("Secret quota exceeded".to_owned(), failure.as_ref(), now);
            (failure.insert(next).retry_at - now).as_secs()
        });
        assert_eq!(delays, [2, 4, 8, 16, 32, 64, 120, 120, 120]);
    }
}
