use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::json;
use torii_api_types::watch::WatchChange;
use torii_client::ClientError;
use torii_resource::Revision;
use torii_resource::kinds::{Dataplane, MeshGateway};

use super::status::REFRESH_ALL_DELAY;
use super::*;
use crate::cluster::Guarded;

fn new_state() -> SyncState {
    SyncState::new(ClusterOrigin {
        namespace: "torii-system".to_owned(),
        cluster: "c-1".to_owned(),
    })
}

fn decode(object: Value) -> Guarded<DynamicObject> {
    serde_json::from_str(&object.to_string()).unwrap()
}

fn list(state: &mut SyncState, kind: &'static Descriptor, objects: Vec<Value>) {
    state.on_object_event(kind, Event::Init);
    for object in objects {
        state.on_object_event(kind, Event::InitApply(decode(object)));
    }
    state.on_object_event(kind, Event::InitDone);
}

/// Simulates a change to a resource by another writer.
fn change(state: &mut SyncState, revision: u64, kind: &str, mesh: &str, name: &str) {
    let [kind, mesh, name] = [kind, mesh, name].map(str::to_owned);
    state.on_control_plane_changes(&WatchEvent {
        changes: vec![WatchChange {
            r#type: kind,
            mesh,
            name,
            resource: None,
        }],
        ..WatchEvent::progress(1, Revision(revision))
    });
}

/// Returns the delay until the only object is rewritten, if a rewrite is scheduled.
fn next_write_delay(state: &SyncState) -> Option<Duration> {
    let entry = state.entries.values().next().unwrap();
    Some(entry.next_write_at?.duration_since(Instant::now()))
}

/// Marks all objects as written at `revision`.
fn mark_written(state: &mut SyncState, revision: u64) {
    for entry in state.entries.values_mut() {
        (entry.revision, entry.next_write_at) = (Some(revision), None);
    }
}

#[tokio::test(start_paused = true)]
async fn reverts_of_conflicting_writer_back_off() {
    let mut state = new_state();
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "default", "spec": {} });
    state.on_object_event(&MeshGateway::DESCRIPTOR, Event::Apply(decode(object)));
    mark_written(&mut state, 5);
    let mut delays = Vec::new();
    for revision in (6..24).step_by(2) {
        change(&mut state, revision - 1, "MeshGateway", "default", "other");
        assert_eq!(next_write_delay(&state), None);
        change(&mut state, revision, "MeshGateway", "default", "edge");
        let delay = next_write_delay(&state).unwrap();
        delays.push(delay.as_secs());
        tokio::time::advance(delay).await;
        mark_written(&mut state, revision + 1);
        // A late notification of an earlier change is ignored.
        change(&mut state, revision, "MeshGateway", "default", "edge");
        assert_eq!(next_write_delay(&state), None);
    }
    assert_eq!(delays, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
    tokio::time::advance(3 * MAX_BACKOFF).await;
    change(&mut state, 100, "MeshGateway", "default", "edge");
    assert_eq!(
        next_write_delay(&state),
        Some(Duration::ZERO),
        "the backoff should reset after a quiet period"
    );
}

#[tokio::test(start_paused = true)]
async fn rejected_object_is_retried_when_its_mesh_appears() {
    let mut state = new_state();
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "shop", "spec": {} });
    state.on_object_event(&MeshGateway::DESCRIPTOR, Event::Apply(decode(object)));
    let id = state.entries.keys().next().unwrap().clone();
    let rejection = ControlPlaneError::from(ClientError::Rejected(Box::new(ProblemDetails {
        status: 404,
        ..ProblemDetails::default()
    })));
    for _ in 0..10 {
        state.schedule_retry(std::slice::from_ref(&id), &rejection);
    }
    assert_eq!(next_write_delay(&state), Some(MAX_BACKOFF));
    change(&mut state, 6, "Mesh", "", "other");
    assert_eq!(next_write_delay(&state), Some(MAX_BACKOFF));
    change(&mut state, 7, "Mesh", "", "shop");
    assert_eq!(next_write_delay(&state), Some(Duration::ZERO));

    // An unavailable control plane recovers for all objects together, so the backoff limit is
    // lower.
    let unavailable = ControlPlaneError::from(ClientError::Unreachable(Vec::new()));
    state.schedule_retry(&[id], &unavailable);
    assert_eq!(next_write_delay(&state), Some(MAX_UNAVAILABLE_BACKOFF));
}

#[tokio::test(start_paused = true)]
async fn proxy_changes_delay_status_updates_of_served_objects() {
    let mut state = new_state();
    for (name, served) in [("a", "True"), ("b", "Unknown")] {
        let status = json!({ "conditions": [{ "type": "Served", "status": served }] });
        let object = json!({ "metadata": { "name": name }, "mesh": "default", "status": status });
        state.on_object_event(&MeshGateway::DESCRIPTOR, Event::Apply(decode(object)));
    }
    let queued = |state: &mut SyncState| {
        let names = state.take_stale_statuses(Instant::now()).into_iter();
        names.map(|id| id.2).collect::<Vec<_>>()
    };
    state.on_status_change();
    assert_eq!(
        queued(&mut state),
        ["b"],
        "unserved objects should be updated first"
    );
    tokio::time::advance(REFRESH_ALL_DELAY / 2).await;
    state.on_status_change();
    assert_eq!(queued(&mut state), ["b"]);
    tokio::time::advance(REFRESH_ALL_DELAY / 2).await;
    assert_eq!(queued(&mut state), ["a", "b"]);
    assert_eq!(queued(&mut state), [""; 0]);
    for entry in state.entries.values_mut() {
        entry.written_at = Some(Instant::now());
    }
    state.on_status_change();
    assert_eq!(
        queued(&mut state),
        ["a", "b"],
        "recently written objects should be updated without delay"
    );
}

#[test]
fn pod_owned_dataplanes_are_ignored() {
    let mut state = new_state();
    let kind = &Dataplane::DESCRIPTOR;
    let dataplane = |owner: &str| {
        let owners = json!([{ "kind": owner, "name": "a" }]);
        let meta = json!({ "name": "a", "namespace": "sales", "ownerReferences": owners });
        json!({ "metadata": meta, "mesh": "default", "spec": {} })
    };
    state.on_object_event(kind, Event::Apply(decode(dataplane("Machine"))));
    assert_eq!(state.entries.len(), 1);
    state.on_object_event(kind, Event::Apply(decode(dataplane("Pod"))));
    assert!(state.entries.is_empty());
    list(&mut state, kind, vec![dataplane("Pod")]);
    assert!(state.entries.is_empty());
}

#[test]
fn deleted_object_with_unconfirmed_write_triggers_gc() {
    let mut state = new_state();
    let kind = &MeshGateway::DESCRIPTOR;
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "default", "spec": {} });
    state.on_object_event(kind, Event::Apply(decode(object.clone())));
    // The control plane may have stored the object and crashed before responding.
    state.on_object_event(kind, Event::Delete(decode(object.clone())));
    assert!(
        state.pending_deletes.is_empty(),
        "another owner's resource with the same name must not be deleted"
    );
    assert!(
        state.gc_pending.contains_key(kind.name),
        "an orphan scan should be scheduled"
    );

    state.gc_pending.clear();
    state.on_object_event(kind, Event::Apply(decode(object.clone())));
    state
        .entries
        .values_mut()
        .for_each(|entry| entry.stored = true);
    state.on_object_event(kind, Event::Delete(decode(object)));
    assert_eq!(
        (state.pending_deletes.len(), state.gc_pending.len()),
        (1, 0)
    );
}

#[test]
fn second_list_removes_missing_objects_and_keeps_undecodable_ones() {
    let (mut state, kind) = (new_state(), &MeshGateway::DESCRIPTOR);
    let object = |name: &str| json!({ "metadata": { "name": name }, "mesh": "default" });
    let undecodable = |name: &str| json!({ "metadata": { "name": name, "labels": 1 } });
    list(
        &mut state,
        kind,
        vec![object("a"), object("b"), object("c")],
    );
    let objects = vec![object("a"), undecodable("b"), undecodable("d")];
    list(&mut state, kind, objects);
    let names: Vec<_> = state.entries.keys().map(|id| id.2.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    let key = ResourceKey::new(kind.name, "default", "d");
    assert!(state.is_undecodable(kind, &key), "it is not an orphan");
    list(&mut state, kind, Vec::new());
    assert!(state.entries.is_empty() && !state.is_undecodable(kind, &key));
}

#[tokio::test]
async fn tls_secret_is_synced_only_if_labeled_or_referenced() {
    let kind = &torii_resource::kinds::Secret::DESCRIPTOR;
    let secret = |name: &str, type_: &str, labels: Value, certificate: &str| {
        let metadata = json!({ "name": name, "namespace": "torii-system", "labels": labels });
        json!({ "metadata": metadata, "type": type_, "data": { "tls.key": "aw==", "tls.crt": certificate } })
    };
    let tls = |name, certificate| secret(name, "kubernetes.io/tls", json!({}), certificate);
    let labeled = |name, type_| secret(name, type_, json!({ "kuma.io/mesh": "m" }), "Yw==");
    let synced = |state: &SyncState| -> Vec<String> {
        let secrets = state.entries.values().filter(|entry| entry.is_secret());
        let describe = |entry: &Entry| {
            let value = entry.converted.document["data"]["value"].as_str().unwrap();
            format!("{} {value}", entry.key.as_ref().unwrap())
        };
        secrets.map(describe).collect()
    };
    let mut state = new_state();
    let objects = vec![
        labeled("labeled", "kubernetes.io/tls"),
        labeled("opaque", "Opaque"),
        tls("shop", "Yw=="),
        tls("unrelated", "Yw=="),
    ];
    list(&mut state, kind, objects);
    // The value is `k\nc`.
    assert_eq!(synced(&state), ["Secret m/labeled awpj"]);
    let shop = ResourceKey::new("Secret", "default", "shop");
    assert!(
        state.is_unsynced_tls_secret(&shop),
        "the resource is not an orphan"
    );

    let certificates = json!([{ "secret": "shop" }, { "secret": "later" }]);
    let spec = json!({ "conf": { "listeners": [{ "tls": { "certificates": certificates } }] } });
    let gateway = json!({ "metadata": { "name": "edge" }, "spec": spec });
    list(&mut state, &MeshGateway::DESCRIPTOR, vec![gateway]);
    assert_eq!(synced(&state)[1], "Secret default/shop awpj");

    list(
        &mut state,
        kind,
        vec![tls("later", "Yw=="), tls("shop", "ZA==")],
    );
    assert_eq!(
        synced(&state),
        ["Secret default/later awpj", "Secret default/shop awpk"]
    );
    assert!(!state.tls_secrets.contains("unrelated"));
}
