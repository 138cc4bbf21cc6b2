//! Tracks which revision was sent to the proxy and which it has acknowledged.
//!
//! A revision is acknowledged once all of it was sent and Envoy has ACKed every response up to the
//! last one for that revision. A revision that changes nothing is acknowledged immediately.
//! The exception is the ACKs of clusters that a slow DNS lookup holds back, which would take a minute.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use torii_core::Revision;
use torii_render::slot::LOGIN_SECRET_PREFIX;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use crate::message::{ProxyEvent, ProxyProgress, Rejection, SessionAction};

use super::Session;

/// Records that `revision` was fully sent as of response `nonce`.
#[derive(Clone, Copy, Debug)]
struct SentRevision {
    revision: Revision,
    nonce: u64,
}

/// Sent and acknowledged revisions, and those in between.
#[derive(Debug, Default)]
pub(super) struct ProgressTracker {
    unacked: VecDeque<SentRevision>,
    sent: Revision,
    acknowledged: Revision,
}

impl ProgressTracker {
    fn on_sent(&mut self, revision: Revision, nonce: u64, no_rejections: bool) {
        self.sent = revision;
        if !no_rejections {
            return;
        }
        match self.unacked.back_mut() {
            Some(last) if last.nonce == nonce => last.revision = revision,
            _ => self.unacked.push_back(SentRevision { revision, nonce }),
        }
    }

    /// Handles a NACK. Revisions sent with or after that response cannot be acknowledged until they
    /// are resent.
    pub(super) fn on_rejected(&mut self, nonce: u64) {
        self.unacked.retain(|entry| entry.nonce < nonce);
    }

    /// Acknowledges the revisions that were fully sent before `oldest`, the oldest in-flight
    /// response.
    fn advance_acknowledged(&mut self, oldest: Option<u64>) {
        while let Some(entry) = self
            .unacked
            .front()
            .filter(|entry| oldest.is_none_or(|oldest| entry.nonce < oldest))
        {
            self.acknowledged = self.acknowledged.max(entry.revision);
            self.unacked.pop_front();
        }
    }
}

impl Session {
    /// Recomputes the proxy's progress and reports it if it changed.
    pub(super) fn report_progress(&mut self, out: &mut Vec<SessionAction>) {
        let rejections = self.rejections();
        let complete = self.unexamined.is_empty() && !self.has_trial() && self.is_fully_sent();
        if complete {
            self.changed_listeners.clear();
            self.changed_scopes.clear();
        }
        if complete && let Some(desired) = &self.desired {
            let no_rejections = self
                .types
                .iter()
                .all(|state| state.quarantine.is_empty() && state.retrying.is_empty());
            self.tracker.on_sent(
                desired.rendered_revisions().0,
                self.last_nonce,
                no_rejections,
            );
        }
        let oldest = self
            .types
            .iter()
            .filter_map(|state| state.in_flight.front())
            .map(|response| response.nonce)
            .min();
        let slow_dns_cluster = self.check_slow_dns();
        let awaited = if slow_dns_cluster.is_some() {
            self.oldest_unacked()
        } else {
            oldest
        };
        self.tracker.advance_acknowledged(awaited);
        self.is_answered = complete && awaited.is_none();
        let pending = !self.is_answered || self.is_interim();
        let stall_reason = self.check_stall(pending, oldest, out);
        let progress = ProxyProgress {
            sent: self.tracker.sent,
            acknowledged: self.tracker.acknowledged,
            pending,
            rejections,
            warming_cluster: self.warming.warming_cluster().map(|name| name.to_string()),
            unresponsive: self.timers.is_unresponsive(),
            stall_reason,
            slow_dns_cluster,
            feedback: self.feedback(),
        };
        if progress != self.progress {
            self.progress = progress.clone();
            out.push(SessionAction::Report(ProxyEvent::Progress(progress)));
        }
    }

    fn rejections(&self) -> Vec<Rejection> {
        let entries = TypeUrl::ALL.into_iter().flat_map(|type_url| {
            let state = &self.types[type_url as usize];
            let entries = state.quarantine.iter().chain(&state.retrying);
            // A client that waits for the change reports only the first rejection that it sees.
            let entries = entries.filter(move |(name, entry)| {
                !state.awaits_reason(name, entry) && !self.hides_rejection(type_url, name)
            });
            entries.map(move |(name, entry)| Rejection {
                type_url,
                resource: name.to_string(),
                message: if state.has_fallback(name) {
                    let message = entry.message.trim_end();
                    let effect = match type_url {
                        TypeUrl::Route => "its protected routes answer 500",
                        _ => "serving without access logs and traces",
                    };
                    format!("{message} ({effect} until this is fixed)")
                } else {
                    entry.message.clone()
                },
                revision: entry.revision,
                is_served_without_logs: state.has_fallback(name)
                    && entry
                        .fallback
                        .as_ref()
                        .is_some_and(|fallback| self.lacks_only_logs(type_url, fallback)),
            })
        });
        entries.collect()
    }

    /// Returns false for the other fallbacks: a closed route table, and the unscoped form of a listener.
    fn lacks_only_logs(&self, type_url: TypeUrl, fallback: &XdsResource) -> bool {
        let Some(desired) = &self.desired else {
            return false;
        };
        let original = desired.snapshot.get(type_url, &fallback.name);
        type_url != TypeUrl::Route
            && original.is_some_and(|original| original.scoped == fallback.scoped)
    }

    /// Returns whether every resource that can be sent has been sent, apart from rejected ones.
    fn is_fully_sent(&self) -> bool {
        let Some(desired) = &self.desired else {
            return false;
        };
        let snapshot = &desired.snapshot;
        let in_flight = self.types.iter().any(|state| !state.in_flight.is_empty());
        let rejected = self.types.iter().any(|state| !state.quarantine.is_empty());
        // Dependencies of a rejected resource's last known good version cannot be removed, so do
        // not wait for them.
        let stuck = rejected && !in_flight;
        let idle = TypeUrl::ALL.into_iter().all(|type_url| {
            let pending = self.types[type_url as usize].pending.as_ref();
            pending.is_some_and(|pending| stuck || pending.removals.is_empty())
                && self.are_upserts_sent(type_url)
        });
        let subscribed = [TypeUrl::Cluster, TypeUrl::Listener, TypeUrl::Certificate]
            .into_iter()
            .all(|type_url| {
                self.types[type_url as usize].subscription.has_requested()
                    || snapshot.of_type(type_url).len() == 0
            });
        // Envoy acknowledges the table of a login first, and serves the previous one until it has
        // requested and received the login's secrets.
        let unrequested = &self.types[TypeUrl::Secret as usize].unsubscribed;
        let first_login = unrequested
            .range::<str, _>((Bound::Included(LOGIN_SECRET_PREFIX), Bound::Unbounded))
            .next();
        let lacks_secret =
            !rejected && first_login.is_some_and(|name| name.starts_with(LOGIN_SECRET_PREFIX));
        if !idle || !subscribed || lacks_secret {
            return false;
        }
        self.listener_dependencies_sent(snapshot)
    }

    /// Returns whether all dependencies of the listeners were sent. Envoy requests them only after
    /// accepting a listener, and serves the previous listener until they arrive.
    pub(super) fn listener_dependencies_sent(&self, snapshot: &XdsSnapshot) -> bool {
        let dependencies = [TypeUrl::Route, TypeUrl::ExtensionConfig, TypeUrl::Secret];
        let is_all_sent = |type_url| self.types[type_url as usize].is_all_sent();
        if (!self.may_have_scopes || is_all_sent(TypeUrl::ScopedRoute))
            && dependencies.into_iter().all(is_all_sent)
        {
            return true;
        }
        let state = &self.types[TypeUrl::Listener as usize];
        let mut scoped = false;
        // A missing dependency almost always belongs to a changed listener, so check those first.
        let direct_sent = self
            .changed_listeners
            .iter()
            .filter_map(|name| snapshot.get(TypeUrl::Listener, name))
            .chain(snapshot.of_type(TypeUrl::Listener))
            .filter(|listener| !state.is_quarantined(&listener.name, Some(listener)))
            .inspect(|listener| scoped |= listener.scoped)
            .all(|listener| {
                self.were_sent(TypeUrl::Route, &listener.routes, snapshot)
                    && self.were_sent(TypeUrl::ExtensionConfig, &listener.extensions, snapshot)
                    && self.were_sent(TypeUrl::Secret, &listener.secrets, snapshot)
            });
        let mut scopes = self
            .changed_scopes
            .iter()
            .filter_map(|name| snapshot.get(TypeUrl::ScopedRoute, name))
            .chain(snapshot.of_type(TypeUrl::ScopedRoute));
        direct_sent
            && (!scoped
                || is_all_sent(TypeUrl::ScopedRoute) && is_all_sent(TypeUrl::Route)
                || scopes.all(|scope| {
                    self.was_sent(TypeUrl::ScopedRoute, scope)
                        && self.were_sent(TypeUrl::Route, &scope.routes, snapshot)
                }))
    }

    /// Returns whether the newest version of each resource was sent or rejected. Ignores names that
    /// do not exist.
    fn were_sent(&self, type_url: TypeUrl, names: &[Arc<str>], snapshot: &XdsSnapshot) -> bool {
        self.types[type_url as usize].check_unsent(names, |name| {
            snapshot
                .get(type_url, name)
                .is_none_or(|resource| self.was_sent(type_url, resource))
        })
    }

    fn was_sent(&self, type_url: TypeUrl, resource: &Arc<XdsResource>) -> bool {
        let state = &self.types[type_url as usize];
        let version = state.subscription.version(&resource.name);
        version.is_some_and(|version| version.as_ref() == resource.version.as_str())
            || state.is_quarantined(&resource.name, Some(resource))
            || self.is_held(type_url, &resource.name)
    }
}
