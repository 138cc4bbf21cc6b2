//! Verdict of an answer of Envoy: accepted, or rejected, and then whose fault it is.
//!
//! A rejected response with one resource puts that version into quarantine. One with several does not say which of them
//! Envoy took: it takes all but the named ones of a CDS or LDS response, and none when one of them does not even parse.
//! So each is sent again alone; the innocent are accepted, also if Envoy had them already. What is rejected as it is may do without
//! its logs: a file that cannot be opened is no reason to serve nobody.

use std::sync::Arc;

use torii_render::{TypeUrl, without_logs};

use crate::message::{Acknowledgement, ProxyEvent, SessionAction};

use super::type_state::{InFlightResponse, Quarantined};
use super::{Session, XdsVariant, is_whole, warming};

impl Session {
    /// Takes an ACK or NACK in. One with a nonce that is not under way is stale and means nothing.
    pub(super) fn on_answer(
        &mut self,
        of: TypeUrl,
        answer: &Acknowledgement,
        out: &mut Vec<SessionAction>,
    ) {
        let Some(flight) = self.books[of as usize].take(answer.nonce) else {
            return;
        };
        self.wake.heard();
        let error = answer
            .error
            .as_ref()
            .map(|message| envoys_words(of, message));
        out.push(SessionAction::Report(ProxyEvent::Answered {
            of,
            nonce: answer.nonce,
            error: error.clone(),
        }));
        match &error {
            None => {
                self.land_older(of, answer.nonce);
                self.on_accepted(of, &flight);
            }
            Some(message) => self.on_rejected(of, flight, message),
        }
    }

    /// State of the world: an answer speaks for everything of the type before it (Envoy folds its answers while CDS is paused).
    fn land_older(&mut self, of: TypeUrl, nonce: u64) {
        if self.dialect == XdsVariant::Delta {
            return;
        }
        while self.books[of as usize]
            .flights
            .front()
            .is_some_and(|flight| flight.nonce < nonce)
        {
            if let Some(flight) = self.books[of as usize].flights.pop_front() {
                self.on_accepted(of, &flight);
            }
        }
    }

    fn on_accepted(&mut self, of: TypeUrl, flight: &InFlightResponse) {
        let had_scopes = self.has_scopes();
        self.books[of as usize].land(of, flight);
        match of {
            TypeUrl::Cluster => {
                for part in &flight.upserts {
                    // When it is to be removed and added again meanwhile, this one's warmth means nothing.
                    if !self.books[of as usize].is_leaving(&part.name) {
                        let version = part.version.shared();
                        self.warmth.set(part.shared_name(), version);
                    }
                }
            }
            TypeUrl::Endpoint => self.warm_by_endpoints(flight),
            TypeUrl::Listener => {
                let scopes = &mut self.books[TypeUrl::ScopedRoute as usize];
                let comes_first = !had_scopes && flight.upserts.iter().any(|part| part.scoped);
                // Envoy asks for scopes only once. It drops them with the last listener that uses them, and the next one
                // waits for them in silence (seen with 1.40, delta).
                if comes_first && scopes.asked_after < flight.nonce {
                    scopes.send_again();
                }
            }
            TypeUrl::Route
            | TypeUrl::Secret
            | TypeUrl::Runtime
            | TypeUrl::ScopedRoute
            | TypeUrl::ExtensionConfig => {}
        }
    }

    /// Envoy has endpoints that were sent after their cluster: a plain EDS cluster is warm, whatever else of its batch is not.
    fn warm_by_endpoints(&mut self, flight: &InFlightResponse) {
        let names = flight
            .upserts
            .iter()
            .map(|part| part.name.as_str())
            .chain(flight.removals.iter().map(AsRef::as_ref));
        for name in names {
            let clusters = &self.books[TypeUrl::Cluster as usize];
            let Some((nonce, part)) = clusters.arriving(name, warming::warm_with_endpoints) else {
                continue;
            };
            if nonce < flight.nonce {
                let (name, version) = (part.shared_name(), part.version.shared());
                self.warmth.set(name, version);
            }
        }
    }

    fn on_rejected(&mut self, of: TypeUrl, flight: InFlightResponse, message: &str) {
        self.progress.on_rejected(flight.nonce);
        let mut suspects = vec![flight];
        if self.dialect == XdsVariant::Sotw && is_whole(of) {
            // Every later set has the same resource in it, and every earlier one may have: they are all in doubt.
            suspects.extend(std::mem::take(&mut self.books[of as usize].flights));
        }
        let book = &mut self.books[of as usize];
        let count: usize = suspects.iter().map(|flight| flight.size).sum();
        for flight in &suspects {
            if count == 0 {
                // Nothing in it that Envoy could dislike: sending it again would go on for ever.
                book.land(of, flight);
                continue;
            }
            for part in &flight.upserts {
                let name = part.shared_name();
                let version = part.version.shared();
                if count > 1 {
                    book.alone.insert(name, version);
                    continue;
                }
                book.alone.remove(&name);
                book.again.remove(&name);
                self.warmth.give_up(&name, &version);
                let rejected = Quarantined {
                    version,
                    message: message.to_owned(),
                    revision: flight.revision,
                    instead: without_logs(of, part).map(Arc::new),
                };
                book.reject(name, rejected);
            }
        }
        for flight in &suspects {
            book.roll_back(flight, count > 1);
        }
        if let Some(desired) = &self.desired {
            book.forget_verdicts(of, &desired.parts);
        }
        if of == TypeUrl::Cluster {
            // The version before stays, and is as warm as it was.
            for part in suspects.iter().flat_map(|flight| &flight.upserts) {
                match book.landed.get(part.name.as_str()) {
                    Some(copy) if !book.is_leaving(&part.name) => {
                        let version = copy.version.clone();
                        self.warmth.set(part.shared_name(), version);
                    }
                    _ => self.warmth.unset(&part.name),
                }
            }
        }
    }
}

/// Most bytes of a message that are kept.
const MAX_WORDS: usize = 2_048;

/// Returns what Envoy says, fit to be shown: without the resources that it prints, which may have keys in them, and never what it says
/// about a secret, which may be the secret.
fn envoys_words(of: TypeUrl, message: &str) -> String {
    if of == TypeUrl::Secret {
        return "Envoy does not take this secret (what it says is left out: it may show the key)"
            .to_owned();
    }
    let mut reason = without_resources(message);
    reason.truncate(reason.floor_char_boundary(MAX_WORDS));
    reason
}

/// The message without what Envoy prints of resources: in front of a reason or at the end, where there is none, or it was too long.
fn without_resources(message: &str) -> String {
    let mut words = String::new();
    let mut rest = message;
    while let Some((before, printed)) = rest.split_once("goo.gle/debug") {
        words += before;
        rest = match printed.split_once("\n: ") {
            Some((_, reason)) => reason,
            None => "(what Envoy prints here is left out: it may show a key)",
        };
    }
    words + rest
}
