//! Detects a global node that has died without closing its connection (decision 035).
//!
//! A Torii node sends a heartbeat on the status stream every second. Any byte from the node counts
//! as a sign of life, because a heartbeat can wait behind a large response on a slow link. HTTP/2
//! pings cannot do this: their responses wait in the same way, and Kuma rejects frequent ones.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, Join, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, sleep};

/// Silence after which the zone leaves a node: four heartbeats.
const SILENCE_LIMIT: Duration = Duration::from_secs(4);
/// Limit for a node that keeps falling silent. HTTP/2 pings end a connection at about this time.
const MAX_SILENCE_LIMIT: Duration = Duration::from_secs(32);
/// How long the limit stays doubled for a node that the zone has left.
const DOUBLING_PERIOD: Duration = Duration::from_secs(300);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A socket whose reads are reported to a [`Liveness`].
pub(super) type ObservedSocket = Join<ObservedReader<OwnedReadHalf>, OwnedWriteHalf>;

/// What one connection has received. Clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Liveness {
    /// Whether bytes have arrived since the last check.
    received: Arc<AtomicBool>,
    expects_heartbeats: Arc<AtomicBool>,
}

impl Liveness {
    /// Wraps the socket of the connection.
    pub(super) fn observe(&self, socket: TcpStream) -> ObservedSocket {
        let (reader, writer) = socket.into_split();
        tokio::io::join(self.observe_reader(reader), writer)
    }

    fn observe_reader<R>(&self, reader: R) -> ObservedReader<R> {
        let received = Arc::clone(&self.received);
        ObservedReader { reader, received }
    }

    /// Sets whether a stream with heartbeats is open. Without one, silence means nothing.
    pub(super) fn expect_heartbeats(&self, expected: bool) {
        self.expects_heartbeats.store(expected, Ordering::Relaxed);
    }

    /// Waits until the node has been silent for `limit()`, and returns that duration.
    pub(super) async fn wait_for_silence(&self, limit: impl Fn() -> Duration) -> Duration {
        let mut silence = Duration::ZERO;
        while silence < limit() {
            // A check counts as one interval however late it runs, so that a zone that gets no CPU
            // time does not blame the node.
            sleep(CHECK_INTERVAL).await;
            let is_silent = !self.received.swap(false, Ordering::Relaxed);
            if is_silent && self.expects_heartbeats.load(Ordering::Relaxed) {
                silence += CHECK_INTERVAL;
            } else {
                silence = Duration::ZERO;
            }
        }
        silence
    }
}

/// A reader that records when bytes arrive.
#[derive(Debug)]
pub(super) struct ObservedReader<R> {
    reader: R,
    received: Arc<AtomicBool>,
}

impl<R: AsyncRead + Unpin> AsyncRead for ObservedReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.reader).poll_read(context, buffer);
        if result.is_ready() {
            self.received.store(true, Ordering::Relaxed);
        }
        result
    }
}

/// The silence that each node is allowed, by address. It doubles whenever the zone leaves a node,
/// so that an overloaded node is not also burdened with reconnects.
#[derive(Debug, Default)]
pub(super) struct SilenceLimits(BTreeMap<String, (Duration, Instant)>);

impl SilenceLimits {
    pub(super) fn get(&self, node: &str, now: Instant) -> Duration {
        let doubled = self.0.get(node).filter(|(_, until)| now < *until);
        doubled.map_or(SILENCE_LIMIT, |(limit, _)| *limit)
    }

    pub(super) fn record_silence(&mut self, node: &str, now: Instant) {
        let limit = (self.get(node, now) * 2).min(MAX_SILENCE_LIMIT);
        self.0
            .insert(node.to_owned(), (limit, now + DOUBLING_PERIOD));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;
    use tokio::io::AsyncReadExt as _;
    use tokio::time::{advance, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_silence_while_heartbeats_are_expected_ends_connection() {
        let liveness = Liveness::default();
        let mut link = liveness.observe_reader(tokio::io::repeat(0));
        let mut silent = pin!(liveness.wait_for_silence(|| SILENCE_LIMIT));
        let seconds = Duration::from_secs;
        assert!(timeout(seconds(60), &mut silent).await.is_err(), "Kuma");

        liveness.expect_heartbeats(true);
        for _ in 0..20 {
            link.read_u8().await.unwrap();
            assert!(timeout(seconds(3), &mut silent).await.is_err(), "slow link");
        }
        link.read_u8().await.unwrap();
        for _ in 0..3 {
            advance(seconds(60)).await;
            assert!((&mut silent).now_or_never().is_none(), "paused zone");
        }
        assert_eq!(timeout(seconds(5), silent).await, Ok(SILENCE_LIMIT));
    }

    #[test]
    fn limit_doubles_only_for_node_that_recently_fell_silent() {
        let mut limits = SilenceLimits::default();
        let now = Instant::now();
        let doubled = [(); 4].map(|()| {
            limits.record_silence("a", now);
            limits.get("a", now).as_secs()
        });
        assert_eq!(doubled, [8, 16, 32, 32]);
        assert_eq!(limits.get("b", now), SILENCE_LIMIT);
        assert_eq!(limits.get("a", now + DOUBLING_PERIOD), SILENCE_LIMIT);
    }
}
