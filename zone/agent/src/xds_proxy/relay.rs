//! Relays the messages of a delta ADS stream between Envoy and the zone, and records them in the cache.
//!
//! The agent subscribes to the on-demand certificates on the same stream, so that the zone orders and
//! tracks them like all other resources. Envoy sees none of those messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::TypeUrl;

use super::StreamForwarder;
use super::messages::{MessageBuffer, decode, encode};

/// Number of the agent's ACKs that may wait for a zone that does not read them.
const MAX_QUEUED_ACKS: usize = 4_096;

/// Returns the two directions of a new stream.
pub(super) fn open(forwarder: &Arc<StreamForwarder>) -> (RequestRelay, ResponseRelay) {
    let (sender, receiver) = mpsc::channel(MAX_QUEUED_ACKS);
    let requests = RequestRelay {
        forwarder: Arc::clone(forwarder),
        messages: MessageBuffer::default(),
        acks: receiver,
        is_subscribed: false,
    };
    let responses = ResponseRelay {
        forwarder: Arc::clone(forwarder),
        messages: MessageBuffer::default(),
        acks: sender,
        held: Vec::new(),
        release: None,
    };
    (requests, responses)
}

/// The direction from Envoy to the zone.
pub(super) struct RequestRelay {
    forwarder: Arc<StreamForwarder>,
    messages: MessageBuffer,
    acks: mpsc::Receiver<Bytes>,
    is_subscribed: bool,
}

impl RequestRelay {
    /// Takes data from Envoy, and returns the complete messages for the zone.
    pub(super) fn relay(&mut self, data: &[u8]) -> Bytes {
        let cache = &self.forwarder.cache;
        let mut output = BytesMut::new();
        self.messages.push(data);
        while let Some(message) = self.messages.take() {
            let request = decode::<DeltaDiscoveryRequest>(&message);
            output.unsplit(message);
            let Some(request) = request else {
                continue;
            };
            if cache.record_request(&request) {
                tracing::warn!(
                    "Envoy rejected a listener; falling back to its last accepted version"
                );
                self.forwarder.use_saved.store(true, Ordering::Relaxed);
                self.forwarder.reconnect();
            }
            // Only a gateway has a runtime layer. It marks a candidate, so it must precede the certificates.
            if !self.is_subscribed && request.type_url == TypeUrl::Runtime.as_str() {
                self.is_subscribed = true;
                let subscription = cache.certificates().subscription();
                cache.record_request(&subscription);
                output.extend_from_slice(&encode(&subscription));
            }
        }
        output.freeze()
    }

    /// Polls for an ACK of the agent. It can be sent between any two results of [`Self::relay`].
    pub(super) fn poll_ack(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.acks.poll_recv(context)
    }
}

/// The direction from the zone to Envoy.
pub(super) struct ResponseRelay {
    forwarder: Arc<StreamForwarder>,
    messages: MessageBuffer,
    acks: mpsc::Sender<Bytes>,
    /// The listeners that are left to a [new Envoy](super::replacement).
    held: Vec<DeltaDiscoveryResponse>,
    /// Ends when this Envoy must get them after all.
    release: Option<BoxFuture<'static, ()>>,
}

impl ResponseRelay {
    /// Takes data from the zone, and returns the complete messages for Envoy.
    pub(super) fn relay(&mut self, data: &[u8]) -> Bytes {
        let cache = Arc::clone(&self.forwarder.cache);
        let mut output = BytesMut::new();
        self.messages.push(data);
        while let Some(message) = self.messages.take() {
            if let Some(mut response) = decode::<DeltaDiscoveryResponse>(&message) {
                if response.type_url == TypeUrl::Listener.as_str() {
                    if cache.changes_only_settings(&response) {
                        self.hold(response);
                        continue;
                    }
                    // Any other change may restrict, and must not wait.
                    output.extend_from_slice(&self.take_held());
                }
                cache.record_response(&response);
                if let Some(ack) = cache.certificates().apply(&response) {
                    cache.record_request(&ack);
                    if let Err(TrySendError::Full(_)) = self.acks.try_send(encode(&ack)) {
                        self.forwarder.reconnect();
                    }
                    continue;
                }
                if cache.use_resolver(&mut response) {
                    output.extend_from_slice(&encode(&response));
                    continue;
                }
            }
            output.unsplit(message);
        }
        output.freeze()
    }

    fn hold(&mut self, response: DeltaDiscoveryResponse) {
        self.held.push(response);
        if self.release.is_none() {
            let forwarder = Arc::clone(&self.forwarder);
            self.release = Some(Box::pin(
                async move { forwarder.replacement.attempt().await },
            ));
        }
    }

    fn take_held(&mut self) -> Bytes {
        self.release = None;
        let mut output = BytesMut::new();
        for response in self.held.drain(..) {
            self.forwarder.cache.record_response(&response);
            output.extend_from_slice(&encode(&response));
        }
        output.freeze()
    }

    /// Polls for responses that were held. They can be sent between any two results of [`Self::relay`].
    pub(super) fn poll_held(&mut self, context: &mut Context<'_>) -> Poll<Bytes> {
        match &mut self.release {
            Some(release) => {
                ready!(release.as_mut().poll(context));
                Poll::Ready(self.take_held())
            }
            None => Poll::Pending,
        }
    }
}
