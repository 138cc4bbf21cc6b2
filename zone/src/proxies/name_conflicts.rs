//! Proxies that are refused because another one has their name: status names both, until they have not tried for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::{Problem, Severity};

use crate::engine::problems::problem;

/// Longer than the pauses between an Envoy's attempts.
const KEPT: Duration = Duration::from_secs(60);

/// Why each was refused last, with the number of that attempt.
type RefusedRivals = BTreeMap<ProxyId, (u64, String)>;

/// The rivals of connected proxies. Cheap to clone: all clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameConflicts(Arc<watch::Sender<RefusedRivals>>);

impl NameConflicts {
    /// Notes that a proxy is refused, for a reason that names both places.
    pub(crate) fn note(&self, id: &ProxyId, reason: &str) {
        let mut number = 0;
        self.0.send_if_modified(|refused| {
            let known = refused.remove(id);
            number = known.as_ref().map_or(0, |(number, _)| number + 1);
            let is_news = known.is_none_or(|(_, known)| known != reason);
            refused.insert(id.clone(), (number, reason.to_owned()));
            is_news
        });
        let (rivals, id) = (self.clone(), id.clone());
        tokio::spawn(async move {
            tokio::time::sleep(KEPT).await;
            rivals.forget(&id, number);
        });
    }

    fn forget(&self, id: &ProxyId, attempt: u64) {
        self.0.send_if_modified(|refused| {
            let is_last = refused.get(id).is_some_and(|(last, _)| *last == attempt);
            is_last && refused.remove(id).is_some()
        });
    }

    /// Tells when there is another one, or one has given up.
    pub(crate) fn changes(&self) -> watch::Receiver<RefusedRivals> {
        self.0.subscribe()
    }

    /// Problems that an operator should know of: one for each name that a proxy is refused.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let refused = self.0.borrow();
        // Whoever asks at the place of the second one finds nobody.
        let problems = refused
            .iter()
            .map(|(id, (_, reason))| problem(&id.key(), Severity::Degraded, "", reason.as_str()));
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_rival_is_named_until_it_gives_up() {
        let rivals = NameConflicts::default();
        let id = ProxyId {
            mesh: "m".to_owned(),
            name: "a".to_owned(),
        };
        let mut changes = rivals.changes();
        rivals.note(&id, "here and there");
        assert!(changes.has_changed().unwrap());
        changes.mark_unchanged();
        tokio::time::sleep(KEPT / 2).await;
        rivals.note(&id, "here and there");
        assert!(!changes.has_changed().unwrap(), "it says the same");
        tokio::time::sleep(KEPT * 3 / 4).await;
        let told = &rivals.problems()[0];
        assert_eq!(told.reason, "here and there");
        assert_eq!(
            told.severity(),
            Severity::Degraded,
            "`status --check` fails"
        );
        changes.changed().await.unwrap();
        assert!(rivals.problems().is_empty());
    }
}
