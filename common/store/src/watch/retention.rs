//! How long revisions are retained, and how an earlier revision is rebuilt from them.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use torii_core::{KindName, Resource, Revision};

use super::Batch;
use crate::state::{State, View};

/// Limits on retained batches. Batches are evicted as soon as any limit is exceeded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetentionLimits {
    /// Maximum number of batches. At least 1.
    pub(crate) max_batches: usize,
    /// Approximate maximum size of the resources, in bytes.
    pub(crate) max_bytes: usize,
    /// Maximum time between the oldest and the newest batch, by the proposers' clocks.
    pub(crate) max_age: Option<Duration>,
    /// Selects the kinds whose changes are kept in the user history.
    pub(crate) is_user_kind: fn(&KindName) -> bool,
    /// Names the share of the user history that the changes of a resource use.
    pub(crate) history_share: fn(&Resource) -> String,
}

/// Returns whether `batch` is older than `age` at time `now`.
pub(super) fn is_expired(batch: &Batch, now: Timestamp, age: Option<Duration>) -> bool {
    age.is_some_and(|age| {
        let age = SignedDuration::try_from(age).unwrap_or(SignedDuration::MAX);
        now.duration_since(batch.time) > age
    })
}

/// Returns the resources of `view` as of `revision`, by undoing `batches`, which must be ordered
/// newest first.
pub(super) fn undo<'a>(
    view: &View,
    revision: Revision,
    batches: impl Iterator<Item = &'a Arc<Batch>>,
) -> View {
    let mut state = State {
        revision,
        epoch: view.epoch(),
        resources: view.state().resources.clone(),
        ..State::default()
    };
    for batch in batches {
        state.epoch = batch.epoch;
        for change in batch.changes.iter().rev() {
            match &change.before {
                Some(before) => drop(state.resources.put(Arc::clone(before))),
                None => state.resources.remove(&change.key),
            }
        }
    }
    View::new(state)
}
