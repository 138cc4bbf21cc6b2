//! Events, which `kubectl describe` shows below an object: what has happened to it, when it was another way before.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};

use k8s_openapi::api::core::v1::Event;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use torii_runtime::clock;

use crate::api::{ClusterApi, Collection, MANAGER};
use crate::crds::{GROUP, VERSION};

/// Events that wait to be written. What has no place is not told: conditions say it too.
const WAITING: usize = 1_000;
/// Reasons that say only that something is on its way.
const UNDERWAY: [&str; 5] = [
    "Pending",
    "NoProxies",
    "DeploymentNotAvailable",
    "LoadBalancerAddressNotReady",
    "Missing",
];

/// An object that something happens to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvolvedObject {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    /// Empty for one of the whole cluster.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

impl InvolvedObject {
    /// An object of one of our kinds.
    pub(crate) fn ours(kind: &str, (namespace, name, uid): (&str, &str, &str)) -> Self {
        Self {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
        }
    }
}

/// Recorder of events: a bounded queue before the API server. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct EventRecorder(mpsc::Sender<Value>);

impl EventRecorder {
    /// The second part writes them, for as long as it is polled.
    pub(crate) fn open(api: ClusterApi) -> (Self, impl Future<Output = ()> + Send) {
        let (send, mut waiting) = mpsc::channel::<Value>(WAITING);
        let written = async move {
            while let Some(event) = waiting.recv().await {
                let text = |field: &str| event["metadata"][field].as_str().unwrap_or_default();
                let collection = Collection::of::<Event>(Some(text("namespace")));
                let put = api.put::<Value>(&collection, text("name"), &event, false);
                if let Err(error) = put.await {
                    tracing::debug!(%error, "an event is not written");
                }
            }
        };
        (Self(send), written)
    }

    /// Something has happened to an object.
    pub(crate) fn tell(
        &self,
        about: &InvolvedObject,
        is_warning: bool,
        reason: &str,
        message: &str,
    ) {
        let now = clock::now();
        let _ = self
            .0
            .try_send(event(about, is_warning, reason, message, now));
    }

    /// Tells which conditions of an object have turned.
    pub(crate) fn tell_turns(&self, about: &InvolvedObject, before: &Value, after: &Value) {
        for (is_warning, reason, message) in turns(before, after) {
            self.tell(about, is_warning, reason, message);
        }
    }
}

fn event(
    about: &InvolvedObject,
    is_warning: bool,
    reason: &str,
    message: &str,
    now: jiff::Timestamp,
) -> Value {
    // As long as the API server takes one.
    const LONGEST: usize = 1_000;
    let mut hasher = DefaultHasher::new();
    (reason, message, now.as_nanosecond()).hash(&mut hasher);
    let at = now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    // What is of no namespace is told of in this one.
    let namespace = Some(about.namespace.as_str()).filter(|name| !name.is_empty());
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": format!("{}.{:016x}", about.name, hasher.finish()),
            "namespace": namespace.unwrap_or("default"),
        },
        "involvedObject": {
            "apiVersion": about.api_version,
            "kind": about.kind,
            "namespace": about.namespace,
            "name": about.name,
            "uid": about.uid,
        },
        "type": if is_warning { "Warning" } else { "Normal" },
        "reason": reason,
        "message": &message[..message.floor_char_boundary(LONGEST)],
        "source": { "component": MANAGER },
        "firstTimestamp": at,
        "lastTimestamp": at,
        "count": 1,
    })
}

/// The conditions that say something else than before: whether that is bad, its reason and its message.
fn turns<'a>(before: &'a Value, after: &'a Value) -> Vec<(bool, &'a str, &'a str)> {
    let conditions = |status: &'a Value| status["conditions"].as_array().into_iter().flatten();
    let mut turns = Vec::new();
    for condition in conditions(after) {
        let mut known = conditions(before).filter(|known| known["type"] == condition["type"]);
        let is_same = known.next().is_some_and(|known| {
            ["status", "reason"]
                .iter()
                .all(|field| known[field] == condition[field])
        });
        let text = |field: &str| condition[field].as_str().unwrap_or_default();
        let reason = text("reason");
        if is_same || UNDERWAY.contains(&reason) {
            continue;
        }
        turns.push((text("status") != "True", reason, text("message")));
    }
    turns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_turned_is_told_and_not_what_is_underway() {
        let condition = |kind: &str, status: &str, reason: &str| json!({ "type": kind, "status": status, "reason": reason, "message": "why" });
        let status = |conditions: &[Value]| json!({ "conditions": conditions });
        let accepted = condition("Accepted", "True", "Accepted");
        let pending = condition("Served", "Unknown", "Pending");
        let served = condition("Served", "True", "Served");
        let rejected = condition("Served", "False", "Rejected");
        let first = status(&[accepted.clone(), pending]);
        assert_eq!(turns(&Value::Null, &first), [(false, "Accepted", "why")]);
        let second = status(&[accepted.clone(), served]);
        assert_eq!(turns(&first, &second), [(false, "Served", "why")]);
        assert_eq!(turns(&second, &second), []);
        let third = status(&[accepted, rejected]);
        assert_eq!(turns(&second, &third), [(true, "Rejected", "why")]);
    }

    #[test]
    fn an_event_of_a_cluster_wide_object_is_in_the_default_namespace() {
        let subject = InvolvedObject::ours("MeshGateway", ("", "edge", "u-1"));
        let told = event(
            &subject,
            true,
            "Invalid",
            &"é".repeat(1_000),
            jiff::Timestamp::UNIX_EPOCH,
        );
        assert_eq!(told["metadata"]["namespace"], "default");
        assert_eq!(told["involvedObject"]["namespace"], "");
        assert_eq!(told["message"].as_str().unwrap().len(), 1_000);
    }
}
