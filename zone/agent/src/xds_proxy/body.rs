//! Request and response bodies of a proxied gRPC stream.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::attempt::AdsAttempt;
use super::log_grpc_error;
use super::saved_config::Observer;

/// Body of a stream to the zone.
///
/// It ends cleanly when the proxy shuts down or Envoy ends the stream cleanly. If Envoy crashes or
/// hangs, the stream is aborted, so that the zone reports the proxy as disconnected.
pub(super) struct RequestStream {
    body: Incoming,
    shutdown: Pin<Box<WaitForCancellationFutureOwned>>,
    observer: Option<Observer>,
}

impl RequestStream {
    pub(super) fn new(
        body: Incoming,
        shutdown: CancellationToken,
        observer: Option<Observer>,
    ) -> Self {
        Self {
            body,
            observer,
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
        match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => {
                if let (Some(observer), Some(data)) = (&mut self.observer, frame.data_ref()) {
                    observer.read_requests(data);
                }
                Poll::Ready(Some(Ok(frame)))
            }
            // hyper also reports a cancelled stream or a closed connection as the end of the body.
            None if self.body.is_end_stream() => Poll::Ready(None),
            None | Some(Err(_)) => Poll::Ready(Some(Err(StreamAborted))),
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
    observer: Option<Observer>,
    attempt: Option<Arc<AdsAttempt>>,
}

impl ResponseStream {
    pub(super) fn new(
        body: Incoming,
        last_error: Arc<Mutex<String>>,
        observer: Option<Observer>,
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
            observer,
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
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            if let Some(trailers) = frame.trailers_ref() {
                log_grpc_error(&self.last_error, trailers);
            } else if let (Some(observer), Some(data)) = (&mut self.observer, frame.data_ref()) {
                observer.read_responses(data);
            }
        }
        if let Some(attempt) = &self.attempt
            && let Poll::Ready(frame) = &polled
        {
            let is_data = matches!(frame, Some(Ok(frame)) if frame.is_data());
            if is_data {
                attempt.record_response();
            }
            if !is_data || self.body.is_end_stream() {
                attempt.fail();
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
