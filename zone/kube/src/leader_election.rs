//! Leader election with a Kubernetes Lease. The holder stops its work before another replica can
//! acquire the Lease.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::{Api, Client};
use tokio::time::Instant;
use torii_runtime::clock;

use crate::cluster::{ApiError, RECOVERY_TIME, post_params};

/// Time without a renewal after which other replicas may acquire the Lease.
const LEASE_DURATION_SECS: i32 = 15;
/// Time without a successful renewal after which the holder stops its work.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// Interval for renewing and for polling the Lease.
const RETRY_PERIOD: Duration = Duration::from_secs(4);
/// Time for which a holder that cannot lead yet keeps the other replicas from trying.
const MAX_START_TIME: Duration = Duration::from_secs(30);

/// One replica's view of a Lease.
#[derive(Clone, Debug)]
pub(crate) struct LeaderElector {
    leases: Api<Lease>,
    /// Name of the Lease.
    name: &'static str,
    /// Unique identity of this replica.
    identity: String,
    /// Last observed spec and the local time at which it was first seen. Expiry does not rely on
    /// other replicas' clocks.
    observed: Option<(LeaseSpec, Instant)>,
    /// The `acquireTime` that this replica last wrote. It remains in the Lease after a release.
    last_acquire_time: Option<MicroTime>,
    /// The Lease as last written. A renewal skips the read, and fails with a conflict if another
    /// replica has taken over.
    last_written: Option<Lease>,
    /// Time at which the last successful write was sent. Other replicas can see the write long
    /// before its response arrives.
    last_renewed_at: Option<Instant>,
    /// Time of the last successful read or write.
    last_contact: Option<Instant>,
    /// Time at which the API server last responded after [`RENEW_DEADLINE`] or longer.
    reconnected_at: Option<Instant>,
}

/// Identifies a period in which this replica is the holder. A late renewal does not end it, but
/// another holder does.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Term(Option<MicroTime>);

/// What to do with an observed Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseAction {
    /// The Lease is free, expired or already held by this replica.
    Write,
    /// Another replica holds the Lease.
    Wait,
}

/// Decides whether to write a Lease whose spec has not changed for the given duration.
fn decide(spec: &LeaseSpec, identity: &str, unchanged_for: Duration) -> LeaseAction {
    let holder = holder(spec);
    let seconds = spec.lease_duration_seconds.unwrap_or(LEASE_DURATION_SECS);
    let lease_duration = Duration::from_secs(seconds.unsigned_abs().into());
    if holder.is_empty() || holder == identity || unchanged_for > lease_duration {
        LeaseAction::Write
    } else {
        LeaseAction::Wait
    }
}

/// Returns the identity of the holder, which is empty if the Lease is free.
fn holder(spec: &LeaseSpec) -> &str {
    spec.holder_identity.as_deref().unwrap_or_default()
}

/// Truncates `time` as the API server does, so that this replica recognizes it later.
fn micro_time(time: Timestamp) -> MicroTime {
    // k8s-openapi uses an older version of jiff.
    let truncated = k8s_openapi::jiff::Timestamp::from_microsecond(time.as_microsecond());
    MicroTime(truncated.unwrap_or_default())
}

/// Builds the Lease spec with `identity` as the holder.
fn holder_spec(before: LeaseSpec, identity: &str, now: Timestamp) -> LeaseSpec {
    let now = micro_time(now);
    let is_holder = holder(&before) == identity;
    let transitions = before.lease_transitions.unwrap_or_default();
    LeaseSpec {
        holder_identity: Some(identity.to_owned()),
        lease_duration_seconds: Some(LEASE_DURATION_SECS),
        acquire_time: match before.acquire_time {
            Some(time) if is_holder => Some(time),
            _ => Some(now.clone()),
        },
        renew_time: Some(now),
        lease_transitions: Some(transitions.saturating_add(i32::from(!is_holder))),
        ..LeaseSpec::default()
    }
}

impl LeaderElector {
    /// Creates an elector. `client` must not retry requests, or a change of holder is noticed late.
    pub(crate) fn new(client: Client, name: &'static str, namespace: &str, identity: &str) -> Self {
        Self {
            leases: Api::namespaced(client, namespace),
            name,
            identity: identity.to_owned(),
            observed: None,
            last_acquire_time: None,
            last_written: None,
            last_renewed_at: None,
            last_contact: None,
            reconnected_at: None,
        }
    }

    /// Waits until this replica holds the Lease. Calls `on_wait` after each failed attempt, with
    /// the error, or with `None` if another replica is the holder.
    pub(crate) async fn acquire(&mut self, mut on_wait: impl FnMut(Option<&str>)) -> Term {
        let mut last_logged = None;
        loop {
            let error = match self.try_acquire_or_renew().await {
                Ok(true) if self.renew_deadline().is_some() => {
                    return Term(self.last_acquire_time.clone());
                }
                Ok(true) => Some("the response came after the renew deadline".to_owned()),
                Ok(false) => None,
                Err(error) => Some(error.to_string()),
            };
            on_wait(error.as_deref());
            // Log only changes, because an API server outage can be long.
            if last_logged.as_ref() != Some(&error) {
                match &error {
                    None => tracing::info!("another replica is the leader; waiting for the Lease"),
                    Some(error) => tracing::warn!(error, "failed to acquire Lease; retrying"),
                }
                last_logged = Some(error);
            }
            tokio::time::sleep(RETRY_PERIOD).await;
        }
    }

    /// Renews the Lease until it is lost or the renew deadline passes. The caller must then stop
    /// the work that the Lease protects.
    pub(crate) async fn hold(&mut self) {
        let mut next = self.last_renewed_at.unwrap_or_else(Instant::now) + RETRY_PERIOD;
        while let Some(deadline) = self.renew_deadline() {
            let renew = async {
                tokio::time::sleep_until(next).await;
                next = Instant::now() + RETRY_PERIOD;
                self.try_acquire_or_renew().await
            };
            match tokio::time::timeout_at(deadline, renew).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) | Err(_) => return,
                Ok(Err(error)) => tracing::warn!(%error, "failed to renew Lease; retrying"),
            }
        }
    }

    /// Returns the time at which this replica must stop its work, or `None` if that has passed.
    fn renew_deadline(&self) -> Option<Instant> {
        let deadline = self.last_renewed_at? + RENEW_DEADLINE;
        (Instant::now() < deadline).then_some(deadline)
    }

    /// Returns whether this replica lost contact with the API server so recently that its watches
    /// may not have recovered.
    pub(crate) fn was_recently_disconnected(&self) -> bool {
        self.reconnected_at
            .is_some_and(|at| at.elapsed() < RECOVERY_TIME)
    }

    fn record_contact(&mut self) {
        let now = Instant::now();
        let previous = self.last_contact.replace(now);
        if previous.is_some_and(|previous| now - previous >= RENEW_DEADLINE) {
            self.reconnected_at = Some(now);
        }
    }

    /// Tries once to acquire or renew the Lease, and returns whether this replica holds it. The Lease expires only
    /// while the API server responds, so that the end of an outage causes no takeover.
    pub(crate) async fn poll(&mut self) -> bool {
        let result = tokio::time::timeout(RETRY_PERIOD, self.try_acquire_or_renew()).await;
        if let Ok(Ok(is_holder)) = result {
            return is_holder;
        }
        self.observed = None;
        false
    }

    /// Returns the holder as it was last read, or an empty string.
    pub(crate) fn holder(&self) -> &str {
        self.observed.as_ref().map_or("", |(spec, _)| holder(spec))
    }

    /// Keeps the Lease for a while if this replica holds it, and then polls it to track how long it has been
    /// unchanged. Never returns.
    pub(crate) async fn watch(&mut self) -> ! {
        let _ = tokio::time::timeout(MAX_START_TIME, self.hold()).await;
        loop {
            // Errors are logged when this replica tries to acquire the Lease.
            let _ = self.observe().await;
            tokio::time::sleep(RETRY_PERIOD).await;
        }
    }

    /// Releases the Lease so that another replica can acquire it immediately.
    pub(crate) async fn release(&mut self) {
        self.last_written = None;
        self.last_renewed_at = None;
        if let Ok(mut lease) = self.leases.get(self.name).await
            && let Some(spec) = lease
                .spec
                .as_mut()
                .filter(|spec| holder(spec) == self.identity)
        {
            spec.holder_identity = Some(String::new());
            let released = self.leases.replace(self.name, &post_params(), &lease).await;
            if let Err(error) = released.map_err(ApiError::from) {
                tracing::debug!(%error, "failed to release Lease; it will expire");
            }
        }
    }

    /// Gets the Lease, or an empty one if it does not exist, and the local time since which it has
    /// been unchanged.
    async fn observe(&mut self) -> Result<(Lease, Instant), ApiError> {
        let mut current = self.leases.get_opt(self.name).await?.unwrap_or_default();
        self.record_contact();
        current.metadata.name = Some(self.name.to_owned());
        let spec = &*current.spec.get_or_insert_default();
        let since = match &self.observed {
            Some((observed, since)) if observed == spec => *since,
            _ => {
                let since = Instant::now();
                self.observed = Some((spec.clone(), since));
                since
            }
        };
        Ok((current, since))
    }

    /// Tries to acquire or renew the Lease. Returns `true` if this replica holds it.
    async fn try_acquire_or_renew(&mut self) -> Result<bool, ApiError> {
        if let Some(lease) = self.last_written.take()
            && self.write(lease).await?
        {
            return Ok(true);
        }
        let (lease, since) = self.observe().await?;
        let action = |spec| decide(spec, &self.identity, since.elapsed());
        if lease.spec.as_ref().map(action) == Some(LeaseAction::Wait) {
            return Ok(false);
        }
        self.write(lease).await
    }

    /// Writes the Lease with this replica as the holder. Returns `false` if the Lease has changed
    /// since it was read.
    async fn write(&mut self, mut lease: Lease) -> Result<bool, ApiError> {
        let spec = holder_spec(lease.spec.unwrap_or_default(), &self.identity, clock::now());
        self.last_acquire_time.clone_from(&spec.acquire_time);
        lease.spec = Some(spec);
        let sent_at = Instant::now();
        let written = match lease.metadata.resource_version {
            Some(_) => self.leases.replace(self.name, &post_params(), &lease).await,
            None => self.leases.create(&post_params(), &lease).await,
        };
        match written.map_err(ApiError::from) {
            Ok(written) => {
                self.record_contact();
                self.last_written = Some(written);
                self.last_renewed_at = Some(sent_at);
                Ok(true)
            }
            // Another replica updated the Lease first, or it was deleted.
            Err(error) if error.is_conflict() || error.is_not_found() => Ok(false),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use axum::{Json, Router};
    use futures::FutureExt as _;

    use super::*;
    use crate::cluster::stub_client;

    fn elector(router: Router) -> LeaderElector {
        LeaderElector::new(stub_client(router), "lease", "system", "a")
    }

    fn held_by(identity: &str) -> LeaseSpec {
        holder_spec(LeaseSpec::default(), identity, clock::now())
    }

    #[tokio::test]
    async fn renew_deadline_starts_when_request_is_sent() {
        let received_at = Arc::new(Mutex::new(None));
        let recorder = Arc::clone(&received_at);
        let handler = move |Json(lease): Json<Lease>| {
            recorder.lock().unwrap().get_or_insert_with(Instant::now);
            async { Json(lease) }
        };
        let mut pod = elector(Router::new().fallback(handler));
        pod.last_written = Some(Lease::default());
        assert!(pod.try_acquire_or_renew().await.unwrap());
        assert!(pod.last_renewed_at < *received_at.lock().unwrap());

        // The response took so long that the Lease is about to expire.
        pod.last_renewed_at = Instant::now().checked_sub(RENEW_DEADLINE);
        assert!(pod.hold().now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn holder_stops_at_renew_deadline_when_api_server_hangs() {
        let mut pod = elector(Router::new().fallback(std::future::pending::<()>));
        let renewed = Instant::now();
        pod.last_renewed_at = Some(renewed);
        pod.hold().await;
        assert_eq!(renewed.elapsed(), RENEW_DEADLINE);
    }

    #[tokio::test(start_paused = true)]
    async fn holder_stops_at_renew_deadline_when_api_server_fails() {
        let fail = async || http::StatusCode::SERVICE_UNAVAILABLE;
        let mut pod = elector(Router::new().fallback(fail));
        let renewed = Instant::now();
        pod.last_renewed_at = Some(renewed);
        pod.hold().await;
        assert_eq!(renewed.elapsed(), RENEW_DEADLINE);
    }

    #[tokio::test(start_paused = true)]
    async fn late_response_does_not_acquire_lease_and_counts_as_disconnection() {
        let started = Instant::now();
        let handler = move |Json(lease): Json<Lease>| async move {
            tokio::time::sleep_until(started + RENEW_DEADLINE).await;
            Json(lease)
        };
        let mut pod = elector(Router::new().fallback(handler));
        pod.last_written = Some(Lease::default());
        pod.record_contact();
        assert!(!pod.was_recently_disconnected());
        pod.acquire(|_| {}).await;
        assert!(pod.renew_deadline().is_some());
        assert!(pod.was_recently_disconnected());
        tokio::time::sleep(RECOVERY_TIME).await;
        assert!(!pod.was_recently_disconnected());
    }

    #[test]
    fn lease_is_acquired_when_free_own_or_expired() {
        let after = |holder, seconds| decide(&held_by(holder), "a", Duration::from_secs(seconds));
        assert_eq!(after("b", 15), LeaseAction::Wait);
        assert_eq!(after("b", 16), LeaseAction::Write);
        assert_eq!(after("", 0), LeaseAction::Write);
        assert_eq!(after("a", 0), LeaseAction::Write);
        let new = LeaseSpec::default();
        assert_eq!(decide(&new, "a", Duration::ZERO), LeaseAction::Write);
        // The holder must stop before another replica can start.
        let stopped_after = (RENEW_DEADLINE + RETRY_PERIOD).as_secs();
        assert_eq!(after("b", stopped_after + 1), LeaseAction::Wait);
    }

    #[test]
    fn holder_change_increments_lease_transitions() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let first = holder_spec(LeaseSpec::default(), "a", at(0));
        let second = holder_spec(first.clone(), "a", at(4));
        let third = holder_spec(second.clone(), "b", at(60));
        assert_eq!(second.acquire_time, Some(micro_time(at(0))));
        assert_eq!(second.renew_time, Some(micro_time(at(4))));
        let transitions = [first, second, third].map(|spec| spec.lease_transitions);
        assert_eq!(transitions, [Some(1), Some(1), Some(2)]);
    }
}
