//! Tokens of pods' proxies: who needs one, who has one, and who got none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;
use tokio::time::Instant;
use torii_runtime::clock;

use super::cache::{Id, PodCache};
use super::controller::{AT_ONCE, PodContext, ROUND, subject};
use super::observed::SlimPod;
use super::token::{IssuedPodToken, LIFE};
use crate::api::Collection;
use crate::control_plane::ProxyKeys;

/// Pause before a token's Secret is written again, for which a pod waits; it doubles up to the longest: each try is a token, and the zone has a
/// record of each.
const SOON: Duration = Duration::from_secs(2);
const LATER: Duration = Duration::from_secs(120);

/// All of them.
#[derive(Default)]
pub(super) struct PodTokenIssuer {
    /// Pods that may need a token, and the last one that each has got.
    unproven: BTreeSet<Id>,
    proven: BTreeMap<Id, IssuedPodToken>,
    /// Pods that got none. They are looked at again after all others, who must not wait for them.
    denied: BTreeMap<Id, Denial>,
    keys: ProxyKeys,
}

/// Why a pod got no token, and the time of the next try.
#[derive(Debug)]
struct Denial {
    reason: String,
    tries: u32,
    again: Instant,
}

impl Denial {
    /// `before`: the pod's last one.
    fn new(reason: String, before: Option<&Self>, now: Instant) -> Self {
        let tries = before.map_or(0, |before| before.tries.saturating_add(1));
        let doubled = 1_u32.checked_shl(tries).unwrap_or(u32::MAX);
        Self {
            reason,
            tries,
            again: now + SOON.saturating_mul(doubled).min(LATER),
        }
    }
}

impl PodTokenIssuer {
    /// Notes pods that may need a token.
    pub(super) fn look_at(&mut self, pods: impl IntoIterator<Item = Id>) {
        self.unproven.extend(pods);
    }

    /// The zone signs with other keys than before: who has a token of an older one needs another.
    pub(super) fn take_keys(&mut self, keys: ProxyKeys, pods: impl IntoIterator<Item = Id>) {
        self.keys = keys;
        self.look_at(pods);
    }

    /// Something has come that pods may have waited for, such as their mesh.
    pub(super) fn look_again(&mut self) {
        self.unproven.extend(self.denied.keys().cloned());
    }

    /// Forgets a pod that is gone.
    pub(super) fn forget(&mut self, pod: &Id) {
        self.proven.remove(pod);
    }

    /// Returns the time at which somebody needs a token without any news; `None`: never.
    pub(super) fn next_try(&self) -> Option<Instant> {
        if self.unproven.is_empty() {
            self.denied.values().map(|denial| denial.again).min()
        } else {
            Some(Instant::now())
        }
    }

    /// Makes tokens for pods that need one.
    pub(super) async fn prove(&mut self, known: &PodCache, pods: &PodContext) {
        let now = Instant::now();
        if self.unproven.is_empty() {
            let due = self.denied.iter().filter(|(_, denial)| denial.again <= now);
            self.unproven.extend(due.map(|(id, _)| id.clone()));
        }
        let today = clock::now();
        let mut needy = Vec::new();
        while needy.len() < ROUND
            && let Some(id) = self.unproven.pop_first()
        {
            let given = self.proven.get(&id).copied();
            let pod = known.pod(&id).map(|pod| (pod, known.mesh(pod)));
            let needs =
                |(pod, mesh): &(&SlimPod, &str)| pod.needs_token(given, today, (&self.keys, mesh));
            match pod.filter(needs) {
                Some((pod, mesh)) => needy.push((id, pod, mesh, self.keys.newest(mesh))),
                None => {
                    self.denied.remove(&id);
                }
            }
        }
        let proven = needy.into_iter().map(|(id, pod, mesh, key)| async move {
            let made = prove(pods, pod, mesh).await;
            (id, key, made.map_err(|reason| (subject(pod), reason)))
        });
        let mut proven = futures::stream::iter(proven).buffer_unordered(AT_ONCE);
        while let Some((id, key, made)) = proven.next().await {
            let (about, reason) = match made {
                Ok(()) => {
                    self.denied.remove(&id);
                    let made = clock::now();
                    self.proven.insert(id, IssuedPodToken { made, key });
                    continue;
                }
                Err(denied) => denied,
            };
            let before = self.denied.get(&id);
            // Once: each event is an object of the cluster.
            if before.is_none_or(|before| before.reason != reason) {
                tracing::warn!(
                    pod = id.1,
                    reason,
                    "a pod's proxy gets no token: trying again"
                );
                (pods.events).tell(&about, true, "NoProxyToken", &reason);
            }
            let denial = Denial::new(reason, before, Instant::now());
            self.denied.insert(id, denial);
        }
    }
}

async fn prove(pods: &PodContext, pod: &SlimPod, mesh: &str) -> Result<(), String> {
    let meta = &pod.metadata;
    let name = format!("{}.{}", meta.name, meta.namespace);
    let token = pods.zone.proxy_token(mesh, &name, LIFE).await;
    let secret = pod.identity(&token.map_err(|error| error.to_string())?, &pods.ca);
    let collection = Collection::of::<Secret>(Some(&meta.namespace));
    let name = pod.secret().unwrap_or_default();
    let written = pods.api.apply::<Value>(&collection, name, &secret).await;
    match written {
        // Its namespace goes, and the pod with it.
        Err(error) if error.is_absent() => Ok(()),
        written => written.map(drop).map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_is_denied_a_token_asks_less_and_less_often() {
        let now = Instant::now();
        let mut denial: Option<Denial> = None;
        let pauses = [(); 9].map(|()| {
            let next = Denial::new("no Secret more".to_owned(), denial.as_ref(), now);
            (denial.insert(next).again - now).as_secs()
        });
        assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 120, 120, 120]);
    }
}
