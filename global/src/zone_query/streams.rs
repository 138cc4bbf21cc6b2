//! Query streams of the zones connected to this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};

use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{AdminPage, AdminRequest, Query, QueryResult};

/// Maximum number of queued queries per zone. Further queries are rejected.
const MAX_QUEUED_QUERIES: usize = 16;

/// A query and its reply channel. A caller that stops waiting drops the receiver.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    pub(crate) query: Query,
    pub(crate) reply: oneshot::Sender<QueryResult>,
}

/// A zone, and the Envoy admin page if the zone has a separate stream for it.
type StreamKey = (String, Option<AdminPage>);

type Queues = BTreeMap<StreamKey, (u64, mpsc::Sender<PendingQuery>)>;

/// The query queue of each connected zone. Clones share the same queues.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneQueryStreams(Arc<Mutex<Queues>>);

/// Receives the queries for one zone stream. Dropping it unregisters the queue.
#[derive(Debug)]
pub(crate) struct ZoneQueryStream {
    streams: ZoneQueryStreams,
    key: StreamKey,
    number: u64,
    receiver: mpsc::Receiver<PendingQuery>,
}

impl ZoneQueryStreams {
    /// Registers the query queue for the zone's stream `number`, unless a newer stream is
    /// registered.
    pub(crate) fn open(&self, zone: &str, page: Option<AdminPage>, number: u64) -> ZoneQueryStream {
        let key = (zone.to_owned(), page);
        let (queue, receiver) = mpsc::channel(MAX_QUEUED_QUERIES);
        let mut queues = self.lock();
        // An older stream may register after a newer one.
        if queues
            .get(&key)
            .is_none_or(|(current, _)| *current < number)
        {
            queues.insert(key.clone(), (number, queue));
        }
        drop(queues);
        ZoneQueryStream {
            streams: self.clone(),
            key,
            number,
            receiver,
        }
    }

    /// Sends a query to a zone connected to this node and waits for the result.
    ///
    /// # Errors
    /// Fails if the zone has no query stream, its queue is full, or it disconnects before
    /// responding.
    pub(crate) async fn query_zone(&self, zone: &str, query: Query) -> Result<QueryResult, String> {
        let page = match &query.subject {
            Some(Subject::Admin(admin)) => admin.request.as_ref().map(AdminRequest::page),
            _ => None,
        };
        let queue = [page, None].into_iter().find_map(|page| {
            let queues = self.lock();
            let (_, queue) = queues.get(&(zone.to_owned(), page))?;
            Some(queue.clone())
        });
        let queue = queue.ok_or("no query stream is open; the zone is still connecting")?;
        let (reply, result) = oneshot::channel();
        let pending = PendingQuery { query, reply };
        queue.try_send(pending).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => "too many pending queries",
            mpsc::error::TrySendError::Closed(_) => DISCONNECTED,
        })?;
        result.await.map_err(|_| DISCONNECTED.to_owned())
    }

    fn lock(&self) -> MutexGuard<'_, Queues> {
        // The map is consistent after every statement, so lock poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const DISCONNECTED: &str = "connection closed before the zone responded";

impl ZoneQueryStream {
    /// Returns the next query. Returns `None` only after a newer stream has replaced this one.
    pub(crate) async fn next(&mut self) -> Option<PendingQuery> {
        self.receiver.recv().await
    }
}

impl Drop for ZoneQueryStream {
    fn drop(&mut self) {
        let mut queues = self.streams.lock();
        let current = queues.get(&self.key).map(|(number, _)| *number);
        if current == Some(self.number) {
            queues.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn newest_stream_receives_queries_after_older_stream_closes() {
        let streams = ZoneQueryStreams::default();
        let unregistered = streams.query_zone("east", Query::default()).await;
        assert!(unregistered.unwrap_err().contains("no query stream"));

        let older = streams.open("east", None, 1);
        let mut newer = streams.open("east", None, 2);
        drop(older);
        let respond = async {
            let pending = newer.next().await.unwrap();
            let result = QueryResult {
                status: 200,
                ..QueryResult::default()
            };
            pending.reply.send(result).unwrap();
            newer
        };
        let (result, newer) = tokio::join!(streams.query_zone("east", Query::default()), respond);
        assert_eq!(result.unwrap().status, 200);

        let disconnect = async {
            tokio::task::yield_now().await;
            drop(newer);
        };
        let (result, ()) = tokio::join!(streams.query_zone("east", Query::default()), disconnect);
        assert_eq!(result.unwrap_err(), DISCONNECTED);
        assert!(streams.lock().is_empty());
    }

    #[tokio::test]
    async fn late_older_stream_does_not_replace_newer_stream() {
        let streams = ZoneQueryStreams::default();
        let _newer = streams.open("east", None, 2);
        drop(streams.open("east", None, 1));
        assert_eq!(
            streams
                .lock()
                .get(&("east".to_owned(), None))
                .map(|(number, _)| *number),
            Some(2)
        );
    }
}
