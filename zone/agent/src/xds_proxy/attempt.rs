//! Decides what follows an ADS stream that the zone refuses, ends or leaves unanswered.
//!
//! Response headers prove nothing, because a zone sends them before it admits the proxy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::{StreamForwarder, log_error};

/// How long an Envoy that could serve the saved configuration waits for the first response. A zone
/// whose writes hang takes up to 3 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long it waits for the listeners of a zone that has responded.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long any Envoy waits for the first response, if the zone has another address. A zone waits 25 s
/// for an earlier process to release the proxy's name.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(30);

/// One ADS stream to the zone. Dropping it has no effect, since Envoy or the agent then ended the stream.
pub(super) struct AdsAttempt {
    forwarder: Arc<StreamForwarder>,
    has_response: AtomicBool,
    has_failed: AtomicBool,
}

impl AdsAttempt {
    /// Starts the time limits of a stream.
    pub(super) fn start(forwarder: &Arc<StreamForwarder>) -> Arc<Self> {
        let attempt = Arc::new(Self {
            forwarder: Arc::clone(forwarder),
            has_response: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
        });
        let started = Instant::now();
        let weak = Arc::downgrade(&attempt);
        tokio::spawn(async move {
            for waited in [RESPONSE_TIMEOUT, LISTENER_TIMEOUT, ADDRESS_TIMEOUT] {
                sleep_until(started + waited).await;
                let Some(attempt) = weak.upgrade() else {
                    return;
                };
                if attempt.is_late(waited) {
                    let reason = format!("the zone sent no configuration within {waited:?}");
                    log_error(&attempt.forwarder.last_error, &reason);
                    attempt.fail();
                    attempt.forwarder.reconnect();
                    return;
                }
            }
        });
        attempt
    }

    fn is_late(&self, waited: Duration) -> bool {
        let is_silent = !self.has_response.load(Ordering::Relaxed);
        if self.forwarder.cache.can_serve() {
            is_silent || waited >= LISTENER_TIMEOUT
        } else {
            is_silent && waited >= ADDRESS_TIMEOUT && self.forwarder.zone.all().count() > 1
        }
    }

    /// Records that the zone has sent data.
    pub(super) fn record_response(&self) {
        self.has_response.store(true, Ordering::Relaxed);
    }

    /// Selects where Envoy's next stream goes. Only the first call has an effect.
    pub(super) fn fail(&self) {
        if self.has_failed.swap(true, Ordering::Relaxed) {
            return;
        }
        let cache = &self.forwarder.cache;
        // A control plane that has served the stream may only want the proxy to register again.
        if !(self.has_response.load(Ordering::Relaxed) && cache.has_listeners_of_zone()) {
            self.forwarder.zone.advance();
        }
        cache.record_disconnect();
        if cache.can_serve() {
            self.forwarder.use_saved.store(true, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
