//! Tracks the rejected proxies that have no row of their own in status: those with the name of another, and
//! those without a Dataplane. Status shows each until it stops retrying.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_status_proto::status::v1::{Problem, Severity};

use crate::problem::problem;

/// How long a rejection is kept after the last attempt. Longer than Envoy's reconnect backoff.
const TTL: Duration = Duration::from_secs(60);
/// A token without a name lets its holder make up names.
const MAX_REJECTIONS: usize = 1_000;

/// The attempt number, code and reason of each proxy's latest rejection.
type Rejections = BTreeMap<ProxyId, (u64, ProblemCode, String)>;

/// Current rejections. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct RejectedProxies(Arc<watch::Sender<Rejections>>);

impl RejectedProxies {
    /// Records a rejection.
    pub(crate) fn record(&self, id: &ProxyId, code: ProblemCode, reason: &str) {
        if self.0.borrow().len() >= MAX_REJECTIONS && !self.0.borrow().contains_key(id) {
            return;
        }
        let mut attempt = 0;
        self.0.send_if_modified(|rejections| {
            let previous = rejections.remove(id);
            attempt = previous.as_ref().map_or(0, |(attempt, ..)| attempt + 1);
            let changed = previous.is_none_or(|(.., previous)| previous != reason);
            rejections.insert(id.clone(), (attempt, code, reason.to_owned()));
            changed
        });
        let rejections = self.clone();
        let id = id.clone();
        tokio::spawn(async move {
            tokio::time::sleep(TTL).await;
            rejections.expire(&id, attempt);
        });
    }

    /// Forgets the rejection of a proxy that is now admitted. That says nothing about another with its name.
    pub(crate) fn record_admission(&self, id: &ProxyId) {
        self.0.send_if_modified(|rejections| {
            let is_own = matches!(rejections.get(id), Some((_, ProblemCode::ProxyRejected, _)));
            is_own && rejections.remove(id).is_some()
        });
    }

    fn expire(&self, id: &ProxyId, attempt: u64) {
        self.0.send_if_modified(|rejections| {
            let is_last = rejections
                .get(id)
                .is_some_and(|(last, ..)| *last == attempt);
            is_last && rejections.remove(id).is_some()
        });
    }

    /// Returns a receiver that is notified when a rejection is added, changes or expires.
    pub(crate) fn changes(&self) -> watch::Receiver<Rejections> {
        self.0.subscribe()
    }

    /// Returns one problem per name.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let rejections = self.0.borrow();
        let problems = rejections.iter().map(|(id, (_, code, reason))| {
            problem(
                code.clone(),
                &id.key(),
                Severity::Error,
                "",
                reason.as_str(),
            )
        });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn conflict_is_reported_until_retries_stop() {
        let conflicts = RejectedProxies::default();
        let id = ProxyId {
            mesh: "m".to_owned(),
            name: "a".to_owned(),
        };
        let mut changes = conflicts.changes();
        conflicts.record(&id, ProblemCode::DuplicateProxyName, "name conflict");
        assert!(changes.has_changed().unwrap());
        changes.mark_unchanged();
        tokio::time::sleep(TTL / 2).await;
        conflicts.record(&id, ProblemCode::DuplicateProxyName, "name conflict");
        assert!(!changes.has_changed().unwrap(), "the reason is unchanged");
        tokio::time::sleep(TTL * 3 / 4).await;
        let problem = &conflicts.problems()[0];
        assert_eq!(problem.reason, "name conflict");
        assert_eq!(
            problem.severity(),
            Severity::Error,
            "`status --check` fails"
        );
        changes.changed().await.unwrap();
        assert!(conflicts.problems().is_empty());
    }
}
