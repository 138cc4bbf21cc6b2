//! The queue of the controllers that write to the control plane in batches. `kube`'s `Controller`
//! reconciles one object at a time, which would cost one commit per object.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, Stream, StreamExt as _};
use kube::runtime::scheduler::{ScheduleRequest, scheduler};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{ApiError, Leadership};
use crate::telemetry::{self, QueueTicket};

/// Maximum number of concurrent Kubernetes writes, and of writes per round. The round limit keeps
/// them from delaying writes to the control plane.
pub(crate) const MAX_CONCURRENT_WRITES: usize = 8;
pub(crate) const MAX_WRITES_PER_ROUND: usize = 64;
/// Maximum number of waiting events. Their sources pause when it is reached.
const MAX_EVENTS: usize = 1024;
/// Delays before retrying a write after a transient error, and after the API server rejected it.
const TRANSIENT_RETRY_DELAY: Duration = Duration::from_secs(1);
const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Whether a controller may write in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It may.
    Leader,
    /// It may again. Another replica may have done the work that has accumulated.
    ResumedLeader,
    /// The Lease is lost, so it only updates its caches.
    Standby,
}

/// The work for one round of a controller.
pub(crate) struct WorkBatch<E, K> {
    /// All events since the last round, in order.
    pub(crate) events: Vec<E>,
    /// Objects that are due for a Kubernetes write.
    pub(crate) writes: Vec<K>,
    pub(crate) role: Role,
}

/// Collects events of type `E` while the controller is busy, and schedules Kubernetes writes to
/// objects identified by `K`. Dropping it stops its sources.
pub(crate) struct BatchQueue<E, K> {
    controller: &'static str,
    leadership: Leadership,
    /// Whether the Lease has been lost since the last round that could write.
    is_paused: bool,
    sources: JoinSet<()>,
    event_tx: mpsc::Sender<(E, QueueTicket)>,
    event_rx: mpsc::Receiver<(E, QueueTicket)>,
    /// Emptied in every round by the scheduler, which keeps one request per object.
    write_tx: UnboundedSender<ScheduleRequest<K>>,
    due_writes: BoxStream<'static, Vec<K>>,
    tickets: HashMap<K, QueueTicket>,
}

impl<E: Send + 'static, K: Clone + Eq + Hash + Send + 'static> BatchQueue<E, K> {
    /// Creates a queue whose metrics are labeled with `controller`.
    pub(crate) fn new(controller: &'static str, leadership: Leadership) -> Self {
        let (event_tx, event_rx) = mpsc::channel(MAX_EVENTS);
        let (write_tx, write_rx) = unbounded();
        Self {
            controller,
            leadership,
            is_paused: false,
            sources: JoinSet::new(),
            event_tx,
            event_rx,
            write_tx,
            due_writes: scheduler(write_rx)
                .ready_chunks(MAX_WRITES_PER_ROUND)
                .boxed(),
            tickets: HashMap::new(),
        }
    }

    /// Returns a callback that queues its argument as an event. It yields `false` once the queue is
    /// gone.
    pub(crate) fn sink<T>(
        &self,
        to_event: fn(T) -> E,
    ) -> impl FnMut(T) -> BoxFuture<'static, bool> + Send + use<T, E, K> {
        let tx = self.event_tx.clone();
        let controller = self.controller;
        move |item| {
            let tx = tx.clone();
            let event = (to_event(item), QueueTicket::new(controller));
            async move { tx.send(event).await.is_ok() }.boxed()
        }
    }

    /// Runs a task that passes events to a [`sink`](Self::sink) and never returns.
    pub(crate) fn spawn(&mut self, source: impl Future<Output = ()> + Send + 'static) {
        self.sources.spawn(source);
    }

    /// Queues the events of a stream that never ends.
    pub(crate) fn add_stream(&mut self, events: impl Stream<Item = E> + Send + 'static) {
        let sink = self.sink(std::convert::identity);
        self.spawn(events.all(sink).map(drop));
    }

    /// Schedules a write behind those that are already due.
    pub(crate) fn schedule_write(&mut self, object: K) {
        let ticket = self.tickets.entry(object.clone());
        ticket.or_insert_with(|| QueueTicket::new(self.controller));
        self.schedule(object, Duration::ZERO);
    }

    /// Schedules a failed write again.
    pub(crate) fn retry_write(&self, object: K, error: &ApiError) {
        telemetry::record_retry(self.controller);
        if error.is_permanent() {
            self.schedule(object, REJECTED_RETRY_DELAY);
        } else {
            self.schedule(object, TRANSIENT_RETRY_DELAY);
        }
    }

    /// Schedules a write after `delay`, unless one of the same object is due sooner.
    pub(crate) fn schedule(&self, message: K, delay: Duration) {
        let run_at = Instant::now() + delay;
        // Cannot fail, because `self` holds the receiver.
        let _ = self
            .write_tx
            .unbounded_send(ScheduleRequest { message, run_at });
    }

    /// Waits for an event, a due write or `deadline`. Returns `None` if a source has exited, which
    /// only happens because of a bug.
    ///
    /// Without the Lease, it waits for an event or the Lease, and keeps the due writes.
    pub(crate) async fn next(&mut self, deadline: Option<Instant>) -> Option<WorkBatch<E, K>> {
        let mut events = Vec::new();
        let mut writes = None;
        let is_leader = self.leadership.is_held();
        self.is_paused |= !is_leader;
        tokio::select! {
            biased;
            Some(_) = self.sources.join_next() => return None,
            () = self.leadership.acquired(), if self.is_paused => {}
            due = self.due_writes.next(), if is_leader => writes = due,
            event = self.event_rx.recv() => events.extend(event),
            () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if is_leader && deadline.is_some() => {}
        }
        let was_paused = std::mem::replace(&mut self.is_paused, !self.leadership.is_held());
        let role = if self.is_paused {
            // The Lease was lost during the wait.
            for object in writes.take().into_iter().flatten() {
                self.schedule(object, Duration::ZERO);
            }
            Role::Standby
        } else if was_paused {
            Role::ResumedLeader
        } else {
            Role::Leader
        };
        events.extend(std::iter::from_fn(|| self.event_rx.try_recv().ok()).take(MAX_EVENTS));
        let writes = writes.unwrap_or_default();
        for object in &writes {
            self.tickets.remove(object);
        }
        let events = events.into_iter().map(|(event, _)| event).collect();
        Some(WorkBatch {
            events,
            writes,
            role,
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use kube::core::Status;

    use super::*;

    fn status_error(code: u16) -> ApiError {
        kube::Error::Api(Status::failure("no", "").with_code(code).boxed()).into()
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_events_form_one_batch_and_an_ended_source_is_noticed() {
        let mut queue = BatchQueue::<u32, ()>::new("test", Leadership::permanent());
        queue.add_stream(stream::iter(0..3).chain(stream::pending()));
        assert_eq!(queue.next(None).await.unwrap().events, [0, 1, 2]);
        queue.add_stream(stream::empty());
        assert!(queue.next(None).await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn standby_gets_events_and_keeps_writes_until_it_leads() {
        let (is_leader, leadership) = Leadership::new();
        let mut queue = BatchQueue::new("test", leadership);
        queue.add_stream(stream::iter([1]).chain(stream::pending()));
        queue.schedule_write("due");
        let due = Some(Instant::now());
        let batch = queue.next(due).await.unwrap();
        assert_eq!((batch.events, batch.role), (vec![1], Role::Standby));
        let idle = tokio::time::timeout(Duration::from_secs(60), queue.next(due));
        assert!(idle.await.is_err());
        is_leader.send_replace(true);
        assert_eq!(queue.next(None).await.unwrap().role, Role::ResumedLeader);
        let batch = queue.next(None).await.unwrap();
        assert_eq!((batch.writes, batch.role), (vec!["due"], Role::Leader));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_writes_wait_unless_their_object_changes() {
        let mut queue = BatchQueue::<(), _>::new("test", Leadership::permanent());
        let started = Instant::now();
        queue.retry_write("rejected", &status_error(403));
        queue.retry_write("transient", &status_error(503));
        queue.retry_write("changed", &status_error(403));
        queue.schedule_write("changed");
        queue.schedule_write("changed");
        for expected in [("changed", 0), ("transient", 1), ("rejected", 60)] {
            let writes = queue.next(None).await.unwrap().writes;
            assert_eq!(writes, [expected.0]);
            assert_eq!(started.elapsed().as_secs(), expected.1);
        }
    }
}
