//! Timeouts and retries: only time can tell that Envoy does not answer, and that what it rejected may have become good.
//!
//! A port that was taken is free again, a file is there: Envoy does not say so. What it rejected is offered again with
//! growing pauses, and at once when anything of the proxy's configuration changes, though not with every one of many
//! changes: once until the next pause is over.

use torii_render::TypeUrl;

use crate::message::{SessionAction, Timer};

use super::Session;

/// The timers of a session, apart from those of [`super::gate`].
#[derive(Debug, Default)]
pub(super) struct SessionTimers {
    /// Whether a timer for answers runs.
    expects: bool,
    silent: bool,
    /// The timer for the next offer, if one runs.
    retry: Option<u64>,
    timers: u64,
    /// Offers in vain, one after the other.
    tries: u32,
    /// Whether a change has led to an offer since the last pause ended.
    offered: bool,
}

impl SessionTimers {
    /// Envoy has answered something.
    pub(super) fn heard(&mut self) {
        self.silent = false;
    }

    /// Whether Envoy has not answered in time, and not since.
    pub(super) fn is_silent(&self) -> bool {
        self.silent
    }
}

impl Session {
    /// The time for answers up to this nonce is over.
    pub(super) fn on_answer_due(&mut self, nonce: u64) {
        self.wake.expects = false;
        self.wake.silent = self.unanswered().is_some_and(|oldest| oldest <= nonce);
    }

    /// A pause is over.
    pub(super) fn on_retry(&mut self, number: u64) {
        if self.wake.retry != Some(number) {
            return;
        }
        self.wake.retry = None;
        self.wake.offered = false;
        self.wake.tries = self.wake.tries.saturating_add(1);
        self.offer_again();
    }

    /// Something of the proxy's configuration is other than before.
    pub(super) fn on_change(&mut self) {
        if self.wake.offered || !self.has_rejected() {
            return;
        }
        self.offer_again();
        // The pauses begin anew, and the timer that runs means nothing any more.
        self.wake.offered = true;
        self.wake.retry = None;
        self.wake.tries = 0;
    }

    /// Sets the timers that are needed and do not run.
    pub(super) fn set_timers(&mut self, out: &mut Vec<SessionAction>) {
        let expects = self.unanswered().is_some();
        self.wake.silent &= expects;
        if expects && !self.wake.expects && !self.wake.silent {
            self.wake.expects = true;
            out.push(SessionAction::SetTimer(Timer::Answer(self.nonce)));
        }
        if !self.has_rejected() && self.books.iter().all(|book| book.again.is_empty()) {
            self.wake.retry = None;
            self.wake.tries = 0;
            self.wake.offered = false;
        } else if self.wake.retry.is_none() {
            self.wake.timers += 1;
            let (number, tries) = (self.wake.timers, self.wake.tries);
            self.wake.retry = Some(number);
            out.push(SessionAction::SetTimer(Timer::Retry { number, tries }));
        }
    }

    fn offer_again(&mut self) {
        for book in &mut self.books {
            book.offer_again();
        }
    }

    fn has_rejected(&self) -> bool {
        self.books.iter().any(|book| !book.quarantine.is_empty())
    }

    /// Nonce of the oldest response that Envoy should have answered at once. Answers about clusters may take as long as
    /// those need to get warm.
    fn unanswered(&self) -> Option<u64> {
        let prompt = TypeUrl::ALL
            .into_iter()
            .filter(|of| *of != TypeUrl::Cluster);
        let flights = prompt.filter_map(|of| self.books[of as usize].flights.front());
        flights.map(|flight| flight.nonce).min()
    }
}
