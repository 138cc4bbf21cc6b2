//! Appends endpoint failures to Envoy's load reports as they are forwarded to the zone.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame};
use tokio::sync::Mutex;

use crate::EndpointFailures;

use super::body::{RequestStream, StreamAborted};
use super::messages::{MessageBuffer, PREFIX_LEN};

/// gRPC path of the load report stream.
pub(super) const PATH: &str = "/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats";

type FrameResult = Option<Result<Frame<Bytes>, StreamAborted>>;
/// Resolves to the next frame and the reader for the frames after it.
type NextFrame = Pin<Box<dyn Future<Output = (FrameResult, ReportReader)> + Send>>;

/// Body of the load report stream, with endpoint failures appended to each report.
pub(super) struct EnrichedLoadReports {
    /// `None` once the stream has ended.
    next: Option<NextFrame>,
}

impl EnrichedLoadReports {
    pub(super) fn new(body: RequestStream, failures: Arc<Mutex<EndpointFailures>>) -> Self {
        let reports = ReportReader {
            body,
            failures,
            buffer: MessageBuffer::default(),
            first_message_sent: false,
        };
        Self {
            next: Some(Box::pin(reports.next())),
        }
    }
}

impl Body for EnrichedLoadReports {
    type Data = Bytes;
    type Error = StreamAborted;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<FrameResult> {
        let Some(next) = &mut self.next else {
            return Poll::Ready(None);
        };
        let (frame, reports) = ready!(next.as_mut().poll(context));
        self.next = frame
            .is_some()
            .then(|| Box::pin(reports.next()) as NextFrame);
        Poll::Ready(frame)
    }
}

struct ReportReader {
    body: RequestStream,
    failures: Arc<Mutex<EndpointFailures>>,
    buffer: MessageBuffer,
    /// Whether the first message, which only identifies the node, has been forwarded.
    first_message_sent: bool,
}

impl ReportReader {
    async fn next(mut self) -> (FrameResult, Self) {
        (self.read_frame().await, self)
    }

    async fn read_frame(&mut self) -> FrameResult {
        loop {
            if let Some(mut message) = self.buffer.take() {
                if self.first_message_sent && message.first() == Some(&0) {
                    let report = &message[PREFIX_LEN..];
                    let supplement = self.failures.lock().await.supplement(report).await;
                    append(&mut message, &supplement);
                }
                self.first_message_sent = true;
                return Some(Ok(Frame::data(message.freeze())));
            }
            match self.body.frame().await? {
                Ok(frame) => match frame.into_data() {
                    Ok(data) => self.buffer.push(&data),
                    Err(trailers) => return Some(Ok(trailers)),
                },
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// Appends bytes to a message and updates its length prefix.
fn append(message: &mut BytesMut, extra: &[u8]) {
    let length = u32::try_from(message.len() - PREFIX_LEN + extra.len());
    if let Ok(length) = length {
        message[1..PREFIX_LEN].copy_from_slice(&length.to_be_bytes());
        message.extend_from_slice(extra);
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::message_length;
    use super::*;

    #[test]
    fn append_updates_length_prefix() {
        let mut message = BytesMut::from(&[0, 0, 0, 0, 2, 7, 8][..]);
        append(&mut message, &[9; 300]);
        assert_eq!(message[..PREFIX_LEN], [0, 0, 0, 1, 46]);
        assert_eq!(message_length(&message), Some(message.len()));
        assert_eq!(message_length(&message[..4]), None);
    }
}
