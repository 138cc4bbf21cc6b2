//! The two directions of a stream on its way through this process.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::note_refusal;
use crate::dns_table::DnsTableHint;

/// Body of a stream to the zone. Ends in good order when the proxy leaves, or Envoy itself has ended the stream so; when it is gone or
/// hangs, the zone is told that the stream has broken, and misses the proxy.
pub(super) struct RequestStream {
    body: Incoming,
    left: Pin<Box<WaitForCancellationFutureOwned>>,
    news: Arc<DnsTableHint>,
}

impl RequestStream {
    pub(super) fn new(body: Incoming, leaving: CancellationToken, news: Arc<DnsTableHint>) -> Self {
        Self {
            body,
            left: Box::pin(leaving.cancelled_owned()),
            news,
        }
    }
}

impl Body for RequestStream {
    type Data = Bytes;
    type Error = StreamAborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StreamAborted>>> {
        if self.left.as_mut().poll(context).is_ready() {
            return Poll::Ready(None);
        }
        match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => {
                self.news
                    .envoy_said(frame.data_ref().map_or(&[], |data| data));
                Poll::Ready(Some(Ok(frame)))
            }
            // hyper takes a cancelled stream, and a connection that is closed, for an end as well.
            None if self.body.is_end_stream() => Poll::Ready(None),
            None | Some(Err(_)) => Poll::Ready(Some(Err(StreamAborted))),
        }
    }
}

/// Envoy has not ended the stream, and says no more. Has no source: the stream to the zone is reset as broken, not as cancelled.
#[derive(Debug, thiserror::Error)]
#[error("Envoy is gone, or does not answer")]
pub(super) struct StreamAborted;

/// Body of a stream to Envoy. The zone's last words are noted.
pub(super) struct ResponseStream {
    body: Incoming,
    told: Arc<Mutex<String>>,
    news: Arc<DnsTableHint>,
}

impl ResponseStream {
    pub(super) fn new(body: Incoming, told: Arc<Mutex<String>>, news: Arc<DnsTableHint>) -> Self {
        Self { body, told, news }
    }
}

impl Body for ResponseStream {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            match frame.trailers_ref() {
                Some(trailers) => {
                    note_refusal(&self.told, trailers);
                }
                None => self
                    .news
                    .zone_said(frame.data_ref().map_or(&[], |data| data)),
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
