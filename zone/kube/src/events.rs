//! Records Kubernetes Events, which `kubectl describe` shows, when an object's conditions change.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};

use k8s_openapi::api::core::v1::Event;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use torii_runtime::clock;

use crate::api::{ClusterApi, Collection, FIELD_MANAGER};
use crate::crds::{GROUP, VERSION};

/// Capacity of the Event queue. Events are dropped when it is full, because conditions carry the
/// same information.
const QUEUE_CAPACITY: usize = 1_000;
/// Condition reasons that only indicate progress and do not produce an Event.
const IN_PROGRESS_REASONS: [&str; 5] = [
    "Pending",
    "NoProxies",
    "DeploymentNotAvailable",
    "LoadBalancerAddressNotReady",
    "ProxyDisconnected",
];

/// The object that an Event is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvolvedObject {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    /// Empty for cluster-scoped objects.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

impl InvolvedObject {
    /// Returns a reference to a `kuma.io` custom resource.
    pub(crate) fn custom(kind: &str, (namespace, name, uid): (&str, &str, &str)) -> Self {
        Self {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
        }
    }
}

/// Records Events through a bounded queue. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct EventRecorder(mpsc::Sender<Value>);

impl EventRecorder {
    /// Returns the recorder and a future that writes the queued Events while it is polled.
    pub(crate) fn new(api: ClusterApi) -> (Self, impl Future<Output = ()> + Send) {
        let (tx, mut rx) = mpsc::channel::<Value>(QUEUE_CAPACITY);
        let writer = async move {
            while let Some(event) = rx.recv().await {
                let text = |field: &str| event["metadata"][field].as_str().unwrap_or_default();
                let collection = Collection::builtin::<Event>(Some(text("namespace")));
                let put = api.put::<Value>(&collection, text("name"), &event, false);
                if let Err(error) = put.await {
                    tracing::debug!(%error, "failed to create Event");
                }
            }
        };
        (Self(tx), writer)
    }

    /// Queues an Event for an object.
    pub(crate) fn record(
        &self,
        object: &InvolvedObject,
        is_warning: bool,
        reason: &str,
        message: &str,
    ) {
        let now = clock::now();
        let _ = self
            .0
            .try_send(build_event(object, is_warning, reason, message, now));
    }

    /// Queues an Event for each condition that changed between the two statuses.
    pub(crate) fn record_transitions(
        &self,
        object: &InvolvedObject,
        before: &Value,
        after: &Value,
    ) {
        for (is_warning, reason, message) in transitions(before, after) {
            self.record(object, is_warning, reason, message);
        }
    }
}

fn build_event(
    object: &InvolvedObject,
    is_warning: bool,
    reason: &str,
    message: &str,
    now: jiff::Timestamp,
) -> Value {
    // Keep messages within the API server's length limit.
    const MAX_MESSAGE_BYTES: usize = 1_000;
    let mut hasher = DefaultHasher::new();
    (reason, message, now.as_nanosecond()).hash(&mut hasher);
    let timestamp = now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    // Events for cluster-scoped objects go to the `default` namespace.
    let namespace = Some(object.namespace.as_str()).filter(|name| !name.is_empty());
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": format!("{}.{:016x}", object.name, hasher.finish()),
            "namespace": namespace.unwrap_or("default"),
        },
        "involvedObject": {
            "apiVersion": object.api_version,
            "kind": object.kind,
            "namespace": object.namespace,
            "name": object.name,
            "uid": object.uid,
        },
        "type": if is_warning { "Warning" } else { "Normal" },
        "reason": reason,
        "message": &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)],
        "source": { "component": FIELD_MANAGER },
        "firstTimestamp": timestamp,
        "lastTimestamp": timestamp,
        "count": 1,
    })
}

/// Returns `(is_warning, reason, message)` for each condition whose status or reason changed.
fn transitions<'a>(before: &'a Value, after: &'a Value) -> Vec<(bool, &'a str, &'a str)> {
    let conditions = |status: &'a Value| status["conditions"].as_array().into_iter().flatten();
    let mut transitions = Vec::new();
    for condition in conditions(after) {
        let mut previous =
            conditions(before).filter(|previous| previous["type"] == condition["type"]);
        let is_same = previous.next().is_some_and(|previous| {
            ["status", "reason"]
                .iter()
                .all(|field| previous[field] == condition[field])
        });
        let text = |field: &str| condition[field].as_str().unwrap_or_default();
        let reason = text("reason");
        if is_same || IN_PROGRESS_REASONS.contains(&reason) {
            continue;
        }
        transitions.push((text("status") != "True", reason, text("message")));
    }
    transitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transitions_skip_unchanged_and_in_progress_conditions() {
        let condition = |kind: &str, status: &str, reason: &str| json!({ "type": kind, "status": status, "reason": reason, "message": "why" });
        let status = |conditions: &[Value]| json!({ "conditions": conditions });
        let accepted = condition("Accepted", "True", "Accepted");
        let pending = condition("Served", "Unknown", "Pending");
        let served = condition("Served", "True", "Served");
        let rejected = condition("Served", "False", "RejectedByEnvoy");
        let first = status(&[accepted.clone(), pending]);
        assert_eq!(
            transitions(&Value::Null, &first),
            [(false, "Accepted", "why")]
        );
        let second = status(&[accepted.clone(), served]);
        assert_eq!(transitions(&first, &second), [(false, "Served", "why")]);
        assert_eq!(transitions(&second, &second), []);
        let third = status(&[accepted, rejected]);
        assert_eq!(
            transitions(&second, &third),
            [(true, "RejectedByEnvoy", "why")]
        );
    }

    #[test]
    fn event_for_cluster_scoped_object_uses_default_namespace() {
        let object = InvolvedObject::custom("MeshGateway", ("", "edge", "u-1"));
        let event = build_event(
            &object,
            true,
            "Invalid",
            &"é".repeat(1_000),
            jiff::Timestamp::UNIX_EPOCH,
        );
        assert_eq!(event["metadata"]["namespace"], "default");
        assert_eq!(event["involvedObject"]["namespace"], "");
        assert_eq!(event["message"].as_str().unwrap().len(), 1_000);
    }
}
