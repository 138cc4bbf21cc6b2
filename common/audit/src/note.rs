//! Adds details to the audit event of the current request.
//!
//! The notes are local to the task that serves the request, so no function needs an argument for
//! them. Outside of a request, and in a task that a request has spawned, they have no effect.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_auth::TokenError;
use torii_resource::Outcome;
use torii_resource::ResourceKey;

use crate::event::{AuditedResource, Caller, EventKind};

tokio::task_local! {
    static NOTES: SharedNotes;
}

/// What is known about a request so far.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    pub(crate) kind: Option<EventKind>,
    pub(crate) caller: Caller,
    pub(crate) reason: String,
    pub(crate) zone: Option<String>,
    pub(crate) issued_token_id: Option<String>,
    pub(crate) changes: Vec<AuditedResource>,
    pub(crate) secrets: BTreeSet<ResourceKey>,
    /// Whether a request that this one made in process was recorded as rejected.
    pub(crate) is_rejection_recorded: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SharedNotes(Arc<Mutex<Notes>>);

impl SharedNotes {
    /// Runs `future`, and collects what it notes.
    pub(crate) fn collect<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        NOTES.scope(self.clone(), future)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Notes> {
        // The notes are consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Calls `update` with the notes of the current request, if there is one.
pub(crate) fn with<T>(update: impl FnOnce(&mut Notes) -> T) -> Option<T> {
    NOTES.try_with(|notes| update(&mut notes.lock())).ok()
}

/// Has the request recorded as an event of this kind. The last call wins, but a response with
/// status 401 or 403 is always recorded as a rejection.
pub fn kind(kind: EventKind) {
    with(|notes| notes.kind = Some(kind));
}

/// Notes who sent the request: a `&Principal`, or an `&Identity` if the caller has no token yet.
pub fn caller(caller: impl Into<Caller>) {
    with(|notes| notes.caller = caller.into());
}

/// Notes the ID of a token that has expired or was revoked. The ID of any other rejected token is
/// only the client's claim, because its signature was not verified.
pub fn rejected_token(token: Option<&str>, error: &TokenError) {
    if matches!(
        error,
        TokenError::Expired { .. } | TokenError::Revoked { .. }
    ) {
        with(|notes| notes.caller.token_id = token.and_then(torii_auth::token::id));
    }
}

/// Notes the ID of a verified token whose owner is not known yet, as for a proxy.
pub fn verified_token(token: &str) {
    with(|notes| notes.caller.token_id = torii_auth::token::id(token));
}

/// Notes why the request fails. The text must not contain a secret. The last call wins.
pub fn reason(reason: &str) {
    with(|notes| reason.clone_into(&mut notes.reason));
}

/// Notes that the request is forwarded to a zone.
pub fn zone(zone: &str) {
    with(|notes| notes.zone = Some(zone.to_owned()));
}

/// Notes that the response contains this token. Only its ID is kept. For a login, call
/// [`kind`] afterward.
pub fn issued_token(token: &str) {
    with(|notes| {
        notes.kind = Some(EventKind::TokenIssued);
        notes.issued_token_id = torii_auth::token::id(token);
    });
}

/// Notes a committed change.
pub fn change(key: &ResourceKey, outcome: Outcome) {
    if outcome != Outcome::Unchanged {
        with(|notes| notes.changes.push(AuditedResource::new(key, Some(outcome))));
    }
}

/// Notes that the response contains the secret data of a resource. Returns `false` outside of a
/// request. The read then gets no event, so the data must be withheld.
#[must_use]
pub fn secret(key: &ResourceKey) -> bool {
    with(|notes| notes.secrets.insert(key.clone())).is_some()
}

/// Returns whether the response, or the next part of a stream, contains secret data. It must not be
/// cached for other clients then, because their reads would get no event.
pub fn has_secrets() -> bool {
    with(|notes| !notes.secrets.is_empty()).unwrap_or_default()
}
