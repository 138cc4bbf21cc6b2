//! Leader election with a Kubernetes Lease. The holder stops its work before another replica can
//! acquire the Lease.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_runtime::clock;

use crate::api::{ApiError, ClusterApi, Collection};

/// Time without a renewal after which other replicas may acquire the Lease.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// Time without a successful renewal after which the holder stops its work.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// Interval for renewing and for polling the Lease.
pub(crate) const RETRY_PERIOD: Duration = Duration::from_secs(4);

/// One replica's view of a Lease.
#[derive(Clone, Debug)]
pub(crate) struct LeaderElector {
    api: ClusterApi,
    collection: Collection,
    /// Name of the Lease.
    name: &'static str,
    namespace: String,
    /// Unique identity of this replica.
    identity: String,
    /// Last observed spec and the local time at which it was first seen. Expiry does not rely on
    /// other replicas' clocks.
    observed: Option<(Value, Instant)>,
    /// Last renewal by another holder, by that holder's clock.
    renewed_elsewhere: Option<SystemTime>,
    /// The `acquireTime` that this replica last wrote. It remains in the Lease after a release.
    last_acquire_time: Option<Value>,
    /// The Lease as last written. A renewal skips the read, and fails with a conflict if another
    /// replica has taken over.
    last_written: Option<Value>,
    /// Time at which the last successful write was sent. Other replicas can see the write long
    /// before its response arrives.
    last_renewed_at: Option<Instant>,
}

/// What to do with an observed Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseAction {
    /// The Lease is free, expired or already held by this replica.
    Write,
    /// Another replica holds the Lease.
    Wait,
}

/// Decides whether to write a Lease whose spec has not changed for the given duration.
fn decide(spec: &Value, identity: &str, unchanged_for: Duration) -> LeaseAction {
    let holder = spec["holderIdentity"].as_str().unwrap_or_default();
    let lease_duration = spec["leaseDurationSeconds"]
        .as_u64()
        .map_or(LEASE_DURATION, Duration::from_secs);
    if holder.is_empty() || holder == identity || unchanged_for > lease_duration {
        LeaseAction::Write
    } else {
        LeaseAction::Wait
    }
}

/// Builds the Lease spec with `identity` as the holder.
fn holder_spec(before: &Value, identity: &str, now: Timestamp) -> Value {
    let now = now.strftime("%Y-%m-%dT%H:%M:%S.%6fZ").to_string();
    let is_holder = before["holderIdentity"] == identity;
    let transitions = before["leaseTransitions"].as_u64().unwrap_or_default();
    json!({
        "holderIdentity": identity,
        "leaseDurationSeconds": LEASE_DURATION.as_secs(),
        "acquireTime": if is_holder { before["acquireTime"].clone() } else { now.clone().into() },
        "renewTime": now,
        "leaseTransitions": if is_holder { transitions } else { transitions + 1 },
    })
}

impl LeaderElector {
    pub(crate) fn new(
        api: ClusterApi,
        name: &'static str,
        namespace: &str,
        identity: &str,
    ) -> Self {
        Self {
            api,
            name,
            collection: Collection::builtin::<Lease>(Some(namespace)),
            namespace: namespace.to_owned(),
            identity: identity.to_owned(),
            observed: None,
            renewed_elsewhere: None,
            last_acquire_time: None,
            last_written: None,
            last_renewed_at: None,
        }
    }

    /// Waits until this replica holds the Lease.
    pub(crate) async fn acquire(&mut self) {
        let mut last_logged = None;
        loop {
            let error = match self.try_acquire_or_renew().await {
                Ok(true) => return,
                Ok(false) => None,
                Err(error) => Some(error.to_string()),
            };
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
        while let Some(renewed) = self.last_renewed_at
            && renewed.elapsed() < RENEW_DEADLINE
        {
            tokio::time::sleep(RETRY_PERIOD).await;
            match tokio::time::timeout_at(renewed + RENEW_DEADLINE, self.try_acquire_or_renew())
                .await
            {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) | Err(_) => return,
                Ok(Err(error)) => tracing::warn!(%error, "failed to renew Lease; retrying"),
            }
        }
    }

    /// Renews the Lease until another replica holds it. API server outages are tolerated, because
    /// no replica can acquire the Lease during one.
    pub(crate) async fn hold_until_lost(&mut self) {
        loop {
            self.hold().await;
            loop {
                match self.try_acquire_or_renew().await {
                    Ok(true) => break,
                    Ok(false) => return,
                    Err(error) => tracing::debug!(%error, "failed to get Lease"),
                }
                tokio::time::sleep(RETRY_PERIOD).await;
            }
        }
    }

    /// Polls the Lease to track how long it has been unchanged. Never returns.
    pub(crate) async fn watch(&mut self) -> Infallible {
        loop {
            // Errors are logged when this replica tries to acquire the Lease.
            let _ = self.observe().await;
            tokio::time::sleep(RETRY_PERIOD).await;
        }
    }

    /// Returns the last renewal by the current or previous holder, by that replica's clock. `None`
    /// if it was this replica.
    pub(crate) fn renewed_elsewhere(&self) -> Option<SystemTime> {
        self.renewed_elsewhere
    }

    /// Returns the renewal time in `spec` unless this replica wrote it. A released Lease still
    /// shows when its holder was last alive.
    fn other_holder_renew_time(&self, spec: &Value) -> Option<SystemTime> {
        let is_holder = spec["holderIdentity"] == self.identity.as_str()
            || self.last_acquire_time.as_ref() == Some(&spec["acquireTime"]);
        let renewed: Timestamp = spec["renewTime"].as_str()?.parse().ok()?;
        (!is_holder).then(|| renewed.into())
    }

    /// Releases the Lease so that another replica can acquire it immediately.
    pub(crate) async fn release(&self) {
        let lease: Result<Option<Value>, _> = self.api.get(&self.collection, self.name).await;
        if let Ok(Some(mut lease)) = lease
            && lease["spec"]["holderIdentity"] == self.identity.as_str()
        {
            lease["spec"]["holderIdentity"] = "".into();
            let released = self
                .api
                .put::<Value>(&self.collection, self.name, &lease, true)
                .await;
            if let Err(error) = released {
                tracing::debug!(%error, "failed to release Lease; it will expire");
            }
        }
    }

    /// Gets the Lease, if it exists, and the local time since which it has been unchanged.
    async fn observe(&mut self) -> Result<(Option<Value>, Instant), ApiError> {
        let current: Option<Value> = self.api.get(&self.collection, self.name).await?;
        let spec = current
            .as_ref()
            .map_or(&Value::Null, |lease| &lease["spec"]);
        let since = match &self.observed {
            Some((observed, since)) if observed == spec => *since,
            _ => {
                let since = Instant::now();
                self.renewed_elsewhere = self.other_holder_renew_time(spec);
                self.observed = Some((spec.clone(), since));
                since
            }
        };
        Ok((current, since))
    }

    /// Tries to acquire or renew the Lease. Returns `true` if this replica holds it.
    pub(crate) async fn try_acquire_or_renew(&mut self) -> Result<bool, ApiError> {
        if let Some(lease) = self.last_written.take()
            && self.write(lease, true).await?
        {
            return Ok(true);
        }
        let (current, since) = self.observe().await?;
        let exists = current.is_some();
        let lease = current.unwrap_or_else(|| {
            json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": { "name": self.name, "namespace": self.namespace },
            })
        });
        if decide(&lease["spec"], &self.identity, since.elapsed()) == LeaseAction::Wait {
            return Ok(false);
        }
        self.write(lease, exists).await
    }

    /// Writes the Lease with this replica as the holder. Returns `false` if the Lease has changed
    /// since it was read.
    async fn write(&mut self, mut lease: Value, exists: bool) -> Result<bool, ApiError> {
        lease["spec"] = holder_spec(&lease["spec"], &self.identity, clock::now());
        self.last_acquire_time = Some(lease["spec"]["acquireTime"].clone());
        let sent_at = Instant::now();
        let written = self.api.put(&self.collection, self.name, &lease, exists);
        match written.await {
            Ok(written) => {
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

    use axum::http::Method;
    use axum::{Json, Router};
    use futures::FutureExt as _;

    use super::*;
    use crate::fakes::{FakeApiServer, serve};

    #[tokio::test]
    async fn released_lease_reports_last_renewal_of_other_holder() {
        let (cluster, api) = FakeApiServer::start().await;
        let free = json!({ "metadata": { "name": "lease", "namespace": "system" }, "spec": {} });
        cluster.put("leases", free);
        let pod = |identity| LeaderElector::new(api.clone(), "lease", "system", identity);
        let (mut first, mut second) = (pod("a"), pod("b"));
        assert!(first.try_acquire_or_renew().await.unwrap());
        assert_eq!(first.renewed_elsewhere(), None);
        first.release().await;
        assert!(second.try_acquire_or_renew().await.unwrap());
        assert!(second.renewed_elsewhere().is_some());
        // A Lease that this replica released says nothing about other replicas.
        second.release().await;
        second.last_written = None;
        assert!(second.try_acquire_or_renew().await.unwrap());
        assert_eq!(second.renewed_elsewhere(), None);
    }

    #[tokio::test]
    async fn renew_deadline_starts_when_request_is_sent() {
        let received_at = Arc::new(Mutex::new(None));
        let recorder = Arc::clone(&received_at);
        let handler = move |method: Method, Json(lease): Json<Value>| {
            if method == Method::PUT {
                recorder.lock().unwrap().get_or_insert_with(Instant::now);
            }
            async { Json(lease) }
        };
        let api = ClusterApi::new(serve(Router::new().fallback(handler)).await);
        let mut pod = LeaderElector::new(api, "lease", "system", "a");
        pod.last_written = Some(json!({}));
        assert!(pod.try_acquire_or_renew().await.unwrap());
        assert!(pod.last_renewed_at < *received_at.lock().unwrap());

        // The response took so long that the Lease is about to expire.
        pod.last_renewed_at = Instant::now().checked_sub(RENEW_DEADLINE);
        assert!(pod.hold().now_or_never().is_some());
    }

    #[test]
    fn lease_is_acquired_when_free_own_or_expired() {
        let held = json!({ "holderIdentity": "b", "leaseDurationSeconds": 15 });
        let after = |spec: &Value, seconds| decide(spec, "a", Duration::from_secs(seconds));
        assert_eq!(after(&held, 15), LeaseAction::Wait);
        assert_eq!(after(&held, 16), LeaseAction::Write);
        assert_eq!(
            after(&json!({ "holderIdentity": "" }), 0),
            LeaseAction::Write
        );
        assert_eq!(
            after(&json!({ "holderIdentity": "a" }), 0),
            LeaseAction::Write
        );
        assert_eq!(after(&Value::Null, 0), LeaseAction::Write);
        // The holder must stop before another replica can start.
        assert!(RENEW_DEADLINE + RETRY_PERIOD < LEASE_DURATION);
    }

    #[test]
    fn holder_change_increments_lease_transitions() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let first = holder_spec(&Value::Null, "a", at(0));
        let second = holder_spec(&first, "a", at(4));
        let third = holder_spec(&second, "b", at(60));
        assert_eq!(second["acquireTime"], "1970-01-01T00:00:00.000000Z");
        assert_eq!(second["renewTime"], "1970-01-01T00:00:04.000000Z");
        let transitions = [&first, &second, &third].map(|spec| spec["leaseTransitions"].as_u64());
        assert_eq!(transitions, [Some(1), Some(1), Some(2)]);
    }
}
