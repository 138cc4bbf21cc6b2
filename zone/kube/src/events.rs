//! Records Kubernetes Events, which `kubectl describe` shows, when an object's conditions change.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use serde_json::Value;
use tokio::sync::mpsc;

use crate::cluster::{ApiError, FIELD_MANAGER, Leadership};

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

/// Records Events through a bounded queue, so that controllers do not wait for them. Cheap to
/// clone.
#[derive(Clone)]
pub(crate) struct EventRecorder(mpsc::Sender<(Event, ObjectReference)>);

impl EventRecorder {
    /// Returns the recorder and a future that publishes the queued Events while it is polled
    /// and the Lease is held.
    pub(crate) fn new(
        client: Client,
        leadership: Leadership,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (tx, mut rx) = mpsc::channel::<(Event, ObjectReference)>(QUEUE_CAPACITY);
        let reporter = Reporter::from(FIELD_MANAGER);
        let writer = async move {
            while let Some((event, object)) = rx.recv().await {
                leadership.acquired().await;
                // A reused `Recorder` counts an Event with an earlier reason as a repetition and
                // discards its message. Callers report only changes, so every message matters.
                let recorder = Recorder::new(client.clone(), reporter.clone());
                let published = recorder.publish(&event, &object).await;
                if let Err(error) = published.map_err(ApiError::from)
                    && !error.is_not_found()
                    && !error.is_namespace_terminating()
                {
                    tracing::warn!(%error, object = object.name, "failed to create Event");
                }
            }
        };
        (Self(tx), writer)
    }

    /// Queues an Event for an object.
    pub(crate) fn record(
        &self,
        object: &ObjectReference,
        is_warning: bool,
        reason: &str,
        message: &str,
    ) {
        let event = build_event(is_warning, reason, message);
        let _ = self.0.try_send((event, object.clone()));
    }

    /// Queues an Event for each condition that changed between the two statuses.
    pub(crate) fn record_transitions(
        &self,
        object: &ObjectReference,
        before: &Value,
        after: &Value,
    ) {
        for (is_warning, reason, message) in transitions(before, after) {
            self.record(object, is_warning, reason, message);
        }
    }
}

fn build_event(is_warning: bool, reason: &str, message: &str) -> Event {
    // Keep messages within the API server's length limit.
    const MAX_MESSAGE_BYTES: usize = 1_000;
    Event {
        type_: if is_warning {
            EventType::Warning
        } else {
            EventType::Normal
        },
        reason: reason.to_owned(),
        note: Some(message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].to_owned()),
        action: "Reconcile".to_owned(),
        secondary: None,
    }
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
    use serde_json::json;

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
    fn long_message_is_truncated() {
        let event = build_event(true, "Invalid", &"é".repeat(1_000));
        assert_eq!(event.note.unwrap().len(), 1_000);
    }
}
