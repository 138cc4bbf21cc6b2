//! ACK timeouts, and retries of rejected resources.
//!
//! Envoy does not report when the cause of a NACK goes away, for example when a port becomes free
//! or a file appears. Rejected resources are therefore retried with exponential backoff. A change
//! to the proxy's configuration also triggers an immediate retry, at most once until the next retry
//! timer fires.

use torii_render::TypeUrl;

use crate::message::{SessionAction, Timer};

use super::Session;

/// Timer state of a session, except for the timers of [`super::warming`].
#[derive(Debug, Default)]
pub(super) struct SessionTimers {
    /// Whether an ACK timer is running.
    ack_timer_running: bool,
    unresponsive: bool,
    /// ID of the running retry timer, if any.
    retry_timer: Option<u64>,
    last_timer_id: u64,
    /// Number of consecutive failed retries.
    attempts: u32,
    /// Whether a configuration change has triggered a retry since the last retry timer fired.
    retried_on_change: bool,
}

impl SessionTimers {
    /// Records that Envoy sent an ACK or NACK.
    pub(super) fn on_response(&mut self) {
        self.unresponsive = false;
    }

    /// Returns whether an ACK timed out and Envoy has not responded since.
    pub(super) fn is_unresponsive(&self) -> bool {
        self.unresponsive
    }
}

impl Session {
    /// Handles the ACK deadline for the responses up to `nonce`.
    pub(super) fn on_ack_timeout(&mut self, nonce: u64) {
        self.timers.ack_timer_running = false;
        self.timers.unresponsive = self.oldest_unacked().is_some_and(|oldest| oldest <= nonce);
    }

    /// Handles the expiry of a retry timer.
    pub(super) fn on_retry(&mut self, number: u64) {
        if self.timers.retry_timer != Some(number) {
            return;
        }
        self.timers.retry_timer = None;
        self.timers.retried_on_change = false;
        self.timers.attempts = self.timers.attempts.saturating_add(1);
        self.retry_rejected();
    }

    /// Handles a change to the proxy's configuration.
    pub(super) fn on_config_change(&mut self) {
        if self.timers.retried_on_change || !self.has_rejected() {
            return;
        }
        self.retry_rejected();
        // Reset the backoff and invalidate the running timer.
        self.timers.retried_on_change = true;
        self.timers.retry_timer = None;
        self.timers.attempts = 0;
    }

    /// Starts the timers that are needed and not already running.
    pub(super) fn set_timers(&mut self, out: &mut Vec<SessionAction>) {
        let awaiting_ack = self.oldest_unacked().is_some();
        self.timers.unresponsive &= awaiting_ack;
        if awaiting_ack && !self.timers.ack_timer_running && !self.timers.unresponsive {
            self.timers.ack_timer_running = true;
            out.push(SessionAction::SetTimer(Timer::Ack(self.last_nonce)));
        }
        if !self.has_rejected() && self.types.iter().all(|state| state.retrying.is_empty()) {
            self.timers.retry_timer = None;
            self.timers.attempts = 0;
            self.timers.retried_on_change = false;
        } else if self.timers.retry_timer.is_none() {
            self.timers.last_timer_id += 1;
            let number = self.timers.last_timer_id;
            let attempts = self.timers.attempts;
            self.timers.retry_timer = Some(number);
            out.push(SessionAction::SetTimer(Timer::Retry { number, attempts }));
        }
    }

    fn retry_rejected(&mut self) {
        for state in &mut self.types {
            state.retry_rejected();
        }
    }

    fn has_rejected(&self) -> bool {
        self.types.iter().any(|state| !state.quarantine.is_empty())
    }

    /// Returns the nonce of the oldest response that Envoy should ACK promptly. Excludes CDS, whose
    /// ACKs wait for warming.
    pub(super) fn oldest_unacked(&self) -> Option<u64> {
        let prompt = TypeUrl::ALL
            .into_iter()
            .filter(|type_url| *type_url != TypeUrl::Cluster);
        let responses =
            prompt.filter_map(|type_url| self.types[type_url as usize].in_flight.front());
        responses.map(|response| response.nonce).min()
    }
}
