//! Envoy's load reports on their way to the zone, with what Envoy leaves out of them.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame};
use tokio::sync::Mutex;

use crate::EndpointFailures;

use super::body::{RequestStream, StreamAborted};

/// Path of the stream that has them.
pub(super) const PATH: &str = "/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats";
/// Of a message of gRPC: whether it is compressed, and its length.
const HEAD: usize = 5;

type Sent = Option<Result<Frame<Bytes>, StreamAborted>>;
/// The next message, and whatever comes after it.
type Next = Pin<Box<dyn Future<Output = (Sent, Reports)> + Send>>;

/// Body of the stream of load reports, with what Envoy leaves out of them.
pub(super) struct EnrichedLoadReports {
    /// None when everything is said.
    next: Option<Next>,
}

impl EnrichedLoadReports {
    pub(super) fn new(body: RequestStream, failures: Arc<Mutex<EndpointFailures>>) -> Self {
        let reports = Reports {
            body,
            failures,
            read: BytesMut::new(),
            begun: false,
        };
        Self {
            next: Some(Box::pin(reports.next())),
        }
    }
}

impl Body for EnrichedLoadReports {
    type Data = Bytes;
    type Error = StreamAborted;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Sent> {
        let Some(next) = &mut self.next else {
            return Poll::Ready(None);
        };
        let (sent, reports) = ready!(next.as_mut().poll(context));
        self.next = sent.is_some().then(|| Box::pin(reports.next()) as Next);
        Poll::Ready(sent)
    }
}

struct Reports {
    body: RequestStream,
    failures: Arc<Mutex<EndpointFailures>>,
    /// Bytes of the next message that have come already.
    read: BytesMut,
    /// Whether the first message has passed: it only says who reports.
    begun: bool,
}

impl Reports {
    async fn next(mut self) -> (Sent, Self) {
        (self.frame().await, self)
    }

    async fn frame(&mut self) -> Sent {
        loop {
            if let Some(mut message) = self.message() {
                if self.begun && message.first() == Some(&0) {
                    let report = &message[HEAD..];
                    let supplement = self.failures.lock().await.supplement(report).await;
                    append(&mut message, &supplement);
                }
                self.begun = true;
                return Some(Ok(Frame::data(message.freeze())));
            }
            match self.body.frame().await? {
                Ok(frame) => match frame.into_data() {
                    Ok(data) => self.read.extend_from_slice(&data),
                    Err(trailers) => return Some(Ok(trailers)),
                },
                Err(broken) => return Some(Err(broken)),
            }
        }
    }

    /// The next message with its head, once it is there.
    fn message(&mut self) -> Option<BytesMut> {
        let length = length(&self.read)?;
        (self.read.len() >= length).then(|| self.read.split_to(length))
    }
}

/// Length of the message that begins here, with its head.
fn length(read: &[u8]) -> Option<usize> {
    let length = read.get(1..HEAD)?.try_into().ok()?;
    usize::try_from(u32::from_be_bytes(length))
        .ok()
        .map(|length| HEAD + length)
}

/// Makes a message longer.
fn append(message: &mut BytesMut, more: &[u8]) {
    let length = u32::try_from(message.len() - HEAD + more.len());
    if let Ok(length) = length {
        message[1..HEAD].copy_from_slice(&length.to_be_bytes());
        message.extend_from_slice(more);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_gets_longer_says_so() {
        let mut message = BytesMut::from(&[0, 0, 0, 0, 2, 7, 8][..]);
        append(&mut message, &[9; 300]);
        assert_eq!(message[..HEAD], [0, 0, 0, 1, 46]);
        assert_eq!(length(&message), Some(message.len()));
        assert_eq!(length(&message[..4]), None);
    }
}
