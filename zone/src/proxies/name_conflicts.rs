//! Tracks proxies that were rejected because another proxy has the same name. Status shows the
//! conflict until the rejected proxy stops retrying.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_status_proto::status::v1::{Problem, Severity};

use crate::problem::problem;

/// How long a conflict is kept after the last attempt. Longer than Envoy's reconnect backoff.
const CONFLICT_TTL: Duration = Duration::from_secs(60);

/// The attempt number and reason of each proxy's latest rejection.
type Rejections = BTreeMap<ProxyId, (u64, String)>;

/// Current name conflicts. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameConflicts(Arc<watch::Sender<Rejections>>);

impl NameConflicts {
    /// Records a rejection. `reason` should identify both proxies.
    pub(crate) fn record(&self, id: &ProxyId, reason: &str) {
        let mut attempt = 0;
        self.0.send_if_modified(|rejections| {
            let previous = rejections.remove(id);
            attempt = previous.as_ref().map_or(0, |(attempt, _)| attempt + 1);
            let changed = previous.is_none_or(|(_, previous)| previous != reason);
            rejections.insert(id.clone(), (attempt, reason.to_owned()));
            changed
        });
        let (conflicts, id) = (self.clone(), id.clone());
        tokio::spawn(async move {
            tokio::time::sleep(CONFLICT_TTL).await;
            conflicts.expire(&id, attempt);
        });
    }

    fn expire(&self, id: &ProxyId, attempt: u64) {
        self.0.send_if_modified(|rejections| {
            let is_last = rejections.get(id).is_some_and(|(last, _)| *last == attempt);
            is_last && rejections.remove(id).is_some()
        });
    }

    /// Returns a receiver that is notified when a conflict is added, changes or expires.
    pub(crate) fn changes(&self) -> watch::Receiver<Rejections> {
        self.0.subscribe()
    }

    /// Returns one problem per conflicting name.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let rejections = self.0.borrow();
        // Degraded, because nothing serves requests at the rejected proxy's address.
        let problems = rejections.iter().map(|(id, (_, reason))| {
            problem(
                ProblemCode::DuplicateProxyName,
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
        let conflicts = NameConflicts::default();
        let id = ProxyId {
            mesh: "m".to_owned(),
            name: "a".to_owned(),
        };
        let mut changes = conflicts.changes();
        conflicts.record(&id, "name conflict");
        assert!(changes.has_changed().unwrap());
        changes.mark_unchanged();
        tokio::time::sleep(CONFLICT_TTL / 2).await;
        conflicts.record(&id, "name conflict");
        assert!(!changes.has_changed().unwrap(), "the reason is unchanged");
        tokio::time::sleep(CONFLICT_TTL * 3 / 4).await;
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
