//! Finds the hosts whose routes must be compared again after a change.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdSet;

use super::HostKey;

/// Says that a host sends a backend paths that start with some segments.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Delivery {
    pub(super) backend: Arc<str>,
    /// The [key](crate::edge::path_index::key) of the paths.
    pub(super) start: Arc<str>,
    pub(super) host: HostKey,
}

/// Deliveries, sorted so that those of overlapping paths are found without reading the others.
#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries(OrdSet<Delivery>);

impl Deliveries {
    /// Replaces some deliveries.
    pub(super) fn update(&mut self, before: &BTreeSet<Delivery>, after: &BTreeSet<Delivery>) {
        for delivery in before.difference(after) {
            self.0.remove(delivery);
        }
        self.0.extend(after.difference(before).cloned());
    }

    /// Returns the deliveries to `backend` whose paths can overlap those that begin with one of `starts`.
    pub(super) fn near(&self, backend: &Arc<str>, starts: &BTreeSet<Arc<str>>) -> Vec<&Delivery> {
        let from = |start: &str| {
            let first = Delivery {
                backend: backend.clone(),
                start: start.into(),
                host: HostKey::default(),
            };
            let later = self.0.range(first..);
            later.take_while(|other| other.backend == *backend)
        };
        let mut found = Vec::new();
        let mut above = BTreeSet::new();
        let mut last: Option<&str> = None;
        for start in starts {
            // The order puts the starts that begin with another right after it.
            if last.is_some_and(|last| start.starts_with(last)) {
                continue;
            }
            last = Some(start);
            found.extend(from(start).take_while(|other| other.start.starts_with(&**start)));
            let shorter = start.rmatch_indices('/').skip(1);
            above.extend(shorter.map(|(slash, _)| &start[..=slash]));
        }
        for start in above {
            found.extend(from(start).take_while(|other| *other.start == *start));
        }
        found
    }
}
