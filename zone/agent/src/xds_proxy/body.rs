//! Request and response bodies of a proxied gRPC stream.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::attempt::AdsAttempt;
use super::log_grpc_error;
use super::relay::{RequestRelay, ResponseRelay};

/// Body of a stream to the zone.
///
/// It ends cleanly when the proxy shuts down or Envoy ends the stream cleanly. If Envoy crashes or
/// hangs, the stream is aborted, so that the zone reports the proxy as disconnected.
pub(super) struct RequestStream {
    body: Incoming,
    shutdown: Pin<Box<WaitForCancellationFutureOwned>>,
    relay: Option<RequestRelay>,
}

impl RequestStream {
    pub(super) fn new(
        body: Incoming,
        shutdown: CancellationToken,
        relay: Option<RequestRelay>,
    ) -> Self {
        Self {
            body,
            relay,
            shutdown: Box::pin(shutdown.cancelled_owned()),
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
        if self.shutdown.as_mut().poll(context).is_ready() {
            return Poll::Ready(None);
        }
        if let Some(relay) = &mut self.relay
            && let Poll::Ready(Some(ack)) = relay.poll_ack(context)
        {
            return Poll::Ready(Some(Ok(Frame::data(ack))));
        }
        loop {
            let mut frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => frame,
                // hyper also reports a cancelled stream or a closed connection as the end of the body.
                None if self.body.is_end_stream() => return Poll::Ready(None),
                None | Some(Err(_)) => return Poll::Ready(Some(Err(StreamAborted))),
            };
            if let Some(relay) = &mut self.relay
                && let Some(data) = frame.data_mut()
            {
                *data = relay.relay(data);
                if data.is_empty() {
                    continue;
                }
            }
            return Poll::Ready(Some(Ok(frame)));
        }
    }
}

/// Envoy stopped without ending the stream. This error has no source, so the stream to the zone is
/// reset as failed rather than cancelled.
#[derive(Debug, thiserror::Error)]
#[error("Envoy exited or is unresponsive")]
pub(super) struct StreamAborted;

/// Body of a stream to Envoy. Logs errors in the zone's trailers, and reports the end of an ADS stream.
pub(super) struct ResponseStream {
    body: Incoming,
    last_error: Arc<Mutex<String>>,
    relay: Option<ResponseRelay>,
    attempt: Option<Arc<AdsAttempt>>,
}

impl ResponseStream {
    pub(super) fn new(
        body: Incoming,
        last_error: Arc<Mutex<String>>,
        relay: Option<ResponseRelay>,
        attempt: Option<Arc<AdsAttempt>>,
    ) -> Self {
        // hyper does not poll a body that has ended.
        if let Some(attempt) = &attempt
            && body.is_end_stream()
        {
            attempt.fail();
        }
        Self {
            body,
            last_error,
            relay,
            attempt,
        }
    }
}

impl Body for ResponseStream {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        loop {
            if let Some(relay) = &mut self.relay
                && let Poll::Ready(held) = relay.poll_held(context)
            {
                return Poll::Ready(Some(Ok(Frame::data(held))));
            }
            let mut polled = ready!(Pin::new(&mut self.body).poll_frame(context));
            let mut is_empty = false;
            if let Some(Ok(frame)) = &mut polled {
                if let Some(trailers) = frame.trailers_ref() {
                    log_grpc_error(&self.last_error, trailers);
                } else if let Some(relay) = &mut self.relay
                    && let Some(data) = frame.data_mut()
                {
                    *data = relay.relay(data);
                    is_empty = data.is_empty();
                }
            }
            if let Some(attempt) = &self.attempt {
                let is_data = matches!(&polled, Some(Ok(frame)) if frame.is_data());
                if is_data {
                    attempt.record_response();
                }
                if !is_data || self.body.is_end_stream() {
                    attempt.fail();
                }
            }
            // Envoy takes consecutive empty frames for a flood.
            if !is_empty {
                return Poll::Ready(polled);
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
