//! Leader election: of several replicas the one that holds the Lease works. Its work stops before somebody else can have it.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_runtime::clock;

use crate::api::{ApiError, ClusterApi, Collection};

/// After so long without a word of its holder others may take it.
const DURATION: Duration = Duration::from_secs(15);
/// After so long without having renewed it, its holder stops working.
const DEADLINE: Duration = Duration::from_secs(10);
/// Interval at which the Lease is renewed, and looked at.
pub(crate) const EVERY: Duration = Duration::from_secs(4);

/// The Lease as one replica sees it.
#[derive(Clone, Debug)]
pub(crate) struct LeaderElector {
    api: ClusterApi,
    collection: Collection,
    /// Name of the Lease.
    name: &'static str,
    namespace: String,
    /// Identity of this replica, unique among all.
    identity: String,
    /// Spec at its last change, and when that was seen here: clocks of others do not count.
    seen: Option<(Value, Instant)>,
    /// Last renewal by another replica that had the Lease, by the clock there.
    renewed_elsewhere: Option<SystemTime>,
    /// `acquireTime` that we have written last: it stays in a Lease that we have let go of.
    acquired: Option<Value>,
    /// Lease as we have written it last: it is renewed without being read, and refused if somebody else has it.
    written: Option<Value>,
    /// Time at which the Lease was asked for that is ours. Others count from when they see it, which may be long before the answer is here.
    renewed: Option<Instant>,
}

/// Decision about a Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Lease that is free, expired or ours: we write ourselves into it.
    Write,
    /// Somebody else has it.
    Leave,
}

/// Whether the Lease can be ours, when it has been as it is for `unchanged`.
fn step(spec: &Value, identity: &str, unchanged: Duration) -> Step {
    let holder = spec["holderIdentity"].as_str().unwrap_or_default();
    let seconds = spec["leaseDurationSeconds"]
        .as_u64()
        .map_or(DURATION, Duration::from_secs);
    if holder.is_empty() || holder == identity || unchanged > seconds {
        Step::Write
    } else {
        Step::Leave
    }
}

/// Builds the spec of the Lease when we have it.
fn spec(before: &Value, identity: &str, now: Timestamp) -> Value {
    let now = now.strftime("%Y-%m-%dT%H:%M:%S.%6fZ").to_string();
    let is_ours = before["holderIdentity"] == identity;
    let transitions = before["leaseTransitions"].as_u64().unwrap_or_default();
    json!({
        "holderIdentity": identity,
        "leaseDurationSeconds": DURATION.as_secs(),
        "acquireTime": if is_ours { before["acquireTime"].clone() } else { now.clone().into() },
        "renewTime": now,
        "leaseTransitions": if is_ours { transitions } else { transitions + 1 },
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
            collection: Collection::of::<Lease>(Some(namespace)),
            namespace: namespace.to_owned(),
            identity: identity.to_owned(),
            seen: None,
            renewed_elsewhere: None,
            acquired: None,
            written: None,
            renewed: None,
        }
    }

    /// Returns when the Lease is ours.
    pub(crate) async fn gain(&mut self) {
        let mut told = None;
        loop {
            let error = match self.ask().await {
                Ok(true) => return,
                Ok(false) => None,
                Err(error) => Some(error.to_string()),
            };
            // An API server may be away for long: once is enough.
            if told.as_ref() != Some(&error) {
                match &error {
                    None => tracing::info!("another replica works: this one waits for its Lease"),
                    Some(error) => tracing::warn!(error, "the Lease cannot be had: trying again"),
                }
                told = Some(error);
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    /// Keeps the Lease; returns when it may not be ours any more soon. Whatever works under it must have stopped then.
    pub(crate) async fn hold(&mut self) {
        while let Some(renewed) = self.renewed
            && renewed.elapsed() < DEADLINE
        {
            tokio::time::sleep(EVERY).await;
            match tokio::time::timeout_at(renewed + DEADLINE, self.ask()).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) | Err(_) => return,
                Ok(Err(error)) => tracing::warn!(%error, "the Lease is not renewed: trying again"),
            }
        }
    }

    /// Keeps the Lease, also while there is no API server: nobody else can have it then. Returns when somebody else has it.
    pub(crate) async fn keep(&mut self) {
        loop {
            self.hold().await;
            loop {
                match self.ask().await {
                    Ok(true) => break,
                    Ok(false) => return,
                    Err(error) => tracing::debug!(%error, "the Lease cannot be looked at"),
                }
                tokio::time::sleep(EVERY).await;
            }
        }
    }

    /// Looks who has it, so that it is known since when. Does not end.
    pub(crate) async fn watch(&mut self) -> Infallible {
        loop {
            // Nothing to say about an error: whoever wants to have it will be told.
            let _ = self.look().await;
            tokio::time::sleep(EVERY).await;
        }
    }

    /// Returns the last renewal by another replica that has the Lease, or had it before us, by the clock there.
    pub(crate) fn renewed_elsewhere(&self) -> Option<SystemTime> {
        self.renewed_elsewhere
    }

    /// The same of a Lease as it is found. Whoever has let go of it has lived until then.
    fn renewal_of_another(&self, spec: &Value) -> Option<SystemTime> {
        let is_ours = spec["holderIdentity"] == self.identity.as_str()
            || self.acquired.as_ref() == Some(&spec["acquireTime"]);
        let renewed: Timestamp = spec["renewTime"].as_str()?.parse().ok()?;
        (!is_ours).then(|| renewed.into())
    }

    /// Lets others have it at once.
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
                tracing::debug!(%error, "the Lease ends by itself");
            }
        }
    }

    /// The Lease, if there is one, and since when it is as it is.
    async fn look(&mut self) -> Result<(Option<Value>, Instant), ApiError> {
        let found: Option<Value> = self.api.get(&self.collection, self.name).await?;
        let spec = found.as_ref().map_or(&Value::Null, |lease| &lease["spec"]);
        let since = match &self.seen {
            Some((seen, since)) if seen == spec => *since,
            _ => {
                let since = Instant::now();
                self.renewed_elsewhere = self.renewal_of_another(spec);
                self.seen = Some((spec.clone(), since));
                since
            }
        };
        Ok((found, since))
    }

    /// Writes ourselves into the Lease if that may be; returns whether it is ours.
    pub(crate) async fn ask(&mut self) -> Result<bool, ApiError> {
        if let Some(lease) = self.written.take()
            && self.write(lease, true).await?
        {
            return Ok(true);
        }
        let (found, since) = self.look().await?;
        let exists = found.is_some();
        let lease = found.unwrap_or_else(|| {
            json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": { "name": self.name, "namespace": self.namespace },
            })
        });
        if step(&lease["spec"], &self.identity, since.elapsed()) == Step::Leave {
            return Ok(false);
        }
        self.write(lease, exists).await
    }

    /// Writes us into this Lease; `false`: it is not like that any more.
    async fn write(&mut self, mut lease: Value, exists: bool) -> Result<bool, ApiError> {
        lease["spec"] = spec(&lease["spec"], &self.identity, clock::now());
        self.acquired = Some(lease["spec"]["acquireTime"].clone());
        let asked = Instant::now();
        let written = self.api.put(&self.collection, self.name, &lease, exists);
        match written.await {
            Ok(written) => {
                self.written = Some(written);
                self.renewed = Some(asked);
                Ok(true)
            }
            // Somebody else was faster, or has deleted it.
            Err(error) if error.is_conflict() || error.is_absent() => Ok(false),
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
    use crate::fakes::{FakeApiServer, open};

    #[tokio::test]
    async fn whoever_lets_go_of_it_has_lived_until_then() {
        let (cluster, api) = FakeApiServer::open().await;
        let free = json!({ "metadata": { "name": "lease", "namespace": "system" }, "spec": {} });
        cluster.put("leases", free);
        let pod = |identity| LeaderElector::new(api.clone(), "lease", "system", identity);
        let (mut first, mut second) = (pod("a"), pod("b"));
        assert!(first.ask().await.unwrap());
        assert_eq!(first.renewed_elsewhere(), None);
        first.release().await;
        assert!(second.ask().await.unwrap());
        assert!(second.renewed_elsewhere().is_some());
        // What it has let go of itself says nothing of others.
        second.release().await;
        second.written = None;
        assert!(second.ask().await.unwrap());
        assert_eq!(second.renewed_elsewhere(), None);
    }

    #[tokio::test]
    async fn a_lease_counts_from_when_it_was_asked_for() {
        let heard = Arc::new(Mutex::new(None));
        let noted = Arc::clone(&heard);
        let answer = move |method: Method, Json(lease): Json<Value>| {
            if method == Method::PUT {
                noted.lock().unwrap().get_or_insert_with(Instant::now);
            }
            async { Json(lease) }
        };
        let api = ClusterApi::of(open(Router::new().fallback(answer)).await);
        let mut pod = LeaderElector::new(api, "lease", "system", "a");
        pod.written = Some(json!({}));
        assert!(pod.ask().await.unwrap());
        assert!(pod.renewed < *heard.lock().unwrap());

        // The answer took so long that others may have the Lease soon.
        pod.renewed = Instant::now().checked_sub(DEADLINE);
        assert!(pod.hold().now_or_never().is_some());
    }

    #[test]
    fn a_lease_is_taken_when_it_is_free_ours_or_silent_for_its_time() {
        let held = json!({ "holderIdentity": "b", "leaseDurationSeconds": 15 });
        let after = |spec: &Value, seconds| step(spec, "a", Duration::from_secs(seconds));
        assert_eq!(after(&held, 15), Step::Leave);
        assert_eq!(after(&held, 16), Step::Write);
        assert_eq!(after(&json!({ "holderIdentity": "" }), 0), Step::Write);
        assert_eq!(after(&json!({ "holderIdentity": "a" }), 0), Step::Write);
        assert_eq!(after(&Value::Null, 0), Step::Write);
        // The holder stops before others may begin.
        assert!(DEADLINE + EVERY < DURATION);
    }

    #[test]
    fn a_change_of_hands_is_counted() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let first = spec(&Value::Null, "a", at(0));
        let second = spec(&first, "a", at(4));
        let third = spec(&second, "b", at(60));
        assert_eq!(second["acquireTime"], "1970-01-01T00:00:00.000000Z");
        assert_eq!(second["renewTime"], "1970-01-01T00:00:04.000000Z");
        let counted = [&first, &second, &third].map(|spec| spec["leaseTransitions"].as_u64());
        assert_eq!(counted, [Some(1), Some(1), Some(2)]);
    }
}
