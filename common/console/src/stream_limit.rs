//! Limits the open event streams, so that one user cannot take all of them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Maximum number of streams per process.
const MAX_STREAMS: usize = 256;
/// Maximum number of streams per user. Only a visible tab has one.
const MAX_PER_USER: usize = 32;

/// The open streams of one process.
#[derive(Default)]
pub(crate) struct StreamLimit(Mutex<HashMap<String, Arc<()>>>);

impl StreamLimit {
    /// Counts a stream of `user` until the result is dropped. Returns `None` at either limit.
    pub(crate) fn acquire(&self, user: &str) -> Option<Arc<()>> {
        let open = |permits: &Arc<()>| Arc::strong_count(permits) - 1;
        let mut users = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        users.retain(|_, permits| open(permits) > 0);
        let total: usize = users.values().map(open).sum();
        let user_streams = users.entry(user.to_owned()).or_default();
        (total < MAX_STREAMS && open(user_streams) < MAX_PER_USER).then(|| Arc::clone(user_streams))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_at_limit_leaves_room_for_others_until_process_is_full() {
        let limit = StreamLimit::default();
        let exhaust = |user: &str| Vec::from_iter(std::iter::from_fn(|| limit.acquire(user)));
        let mut users: Vec<_> = (0..20).map(|user| exhaust(&user.to_string())).collect();
        assert_eq!([users[0].len(), users[1].len()], [MAX_PER_USER; 2]);
        assert_eq!(users.iter().map(Vec::len).sum::<usize>(), MAX_STREAMS);
        users[0].pop();
        assert!(limit.acquire("1").is_none());
        assert_eq!(exhaust("0").len(), 1);
    }
}
