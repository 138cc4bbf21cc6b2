use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::json;
use torii_resource::Outcome;
use torii_resource::kinds::{Dataplane, MeshGateway, Secret};

use super::status::DETAILS_DELAY;
use super::*;
use crate::cluster::Guarded;

const GATEWAY: &Descriptor = &MeshGateway::DESCRIPTOR;
const NOTHING: [&str; 0] = [];
const CREATED: WriteReceipt = WriteReceipt {
    revision: 5,
    outcome: Outcome::Created,
};

fn new_state() -> SyncState {
    let origin = ClusterOrigin {
        namespace: "torii-system".to_owned(),
        cluster: "c-1".to_owned(),
    };
    SyncState::new(origin, &Vec::from_iter(crate::resource_sync::kinds()))
}

fn gateway(mesh: &str, name: &str) -> Value {
    json!({ "metadata": { "name": name }, "mesh": mesh, "spec": {} })
}

/// Returns a resource in Universal format with the label of `cluster`.
fn resource(kind: &str, mesh: &str, name: &str, cluster: &str) -> Value {
    json!({ "type": kind, "mesh": mesh, "name": name, "labels": { CLUSTER_LABEL: cluster } })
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

/// Delivers a list (at revision 0) or a change of the control plane's resources.
fn observe(state: &mut SyncState, revision: u64, resources: &[Value]) {
    let resources = resources.iter().map(|resource| {
        let text = |field: &str| resource[field].as_str().unwrap_or_default();
        let key = ResourceKey::new(text("type"), text("mesh"), text("name"));
        (key, StoredResource::new(resource, "c-1"))
    });
    state.on_control_plane_event(MirrorEvent {
        is_complete: revision == 0,
        revision,
        resources: resources.collect(),
    });
}

/// Lets all due requests succeed, and returns them.
fn flush(state: &mut SyncState) -> Vec<String> {
    let desired = |key: &ResourceKey| state.objects.desired_state(key);
    let (written, deleted) = state.writer.accept_all(Instant::now(), 5, desired);
    for key in &written {
        state.on_result(key, Ok(CREATED));
    }
    let written = written.iter().map(|key| format!("put {key}"));
    written
        .chain(deleted.iter().map(|key| format!("delete {key}")))
        .collect()
}

#[test]
fn meshes_are_written_first_and_deleted_last() {
    let mut state = new_state();
    let kinds = [&Dataplane::DESCRIPTOR, &Mesh::DESCRIPTOR, GATEWAY];
    for kind in kinds {
        list(&mut state, kind, vec![gateway("m", "m")]);
    }
    assert_eq!(flush(&mut state)[0], "put Mesh m");
    for kind in kinds {
        list(&mut state, kind, Vec::new());
    }
    assert_eq!(flush(&mut state)[2], "delete Mesh m");
}

#[test]
fn orphan_is_deleted_only_after_its_kind_is_listed() {
    let mut state = new_state();
    let stored = [("orphan", "c-1"), ("late", "c-1"), ("foreign", "c-2")]
        .map(|(name, cluster)| resource("MeshGateway", "m", name, cluster));
    observe(&mut state, 0, &stored);
    state.on_object_event(GATEWAY, Event::Init);
    state.on_object_event(GATEWAY, Event::InitApply(decode(gateway("m", "early"))));
    list(&mut state, &Mesh::DESCRIPTOR, Vec::new());
    assert_eq!(flush(&mut state), ["put MeshGateway m/early"]);
    state.on_object_event(GATEWAY, Event::InitApply(decode(gateway("m", "late"))));
    state.on_object_event(GATEWAY, Event::InitDone);
    let expected = ["put MeshGateway m/late", "delete MeshGateway m/orphan"];
    assert_eq!(flush(&mut state), expected);
}

#[test]
fn object_that_moves_to_another_mesh_releases_only_its_own_resource() {
    let mut state = new_state();
    list(&mut state, GATEWAY, vec![gateway("a", "edge")]);
    flush(&mut state);
    state.upsert(GATEWAY, gateway("b", "edge"));
    state.upsert(GATEWAY, gateway("c", "edge"));
    let expected = ["put MeshGateway c/edge", "delete MeshGateway a/edge"];
    assert_eq!(flush(&mut state), expected);
}

#[test]
fn object_with_invalid_metadata_is_written_and_keeps_its_resource() {
    let mut state = new_state();
    let invalid = |name: &str| json!({ "metadata": { "name": name }, "mesh": [] });
    list(&mut state, GATEWAY, vec![gateway("m", "old")]);
    flush(&mut state);
    list(&mut state, GATEWAY, vec![invalid("old"), invalid("new")]);
    let expected = ["put MeshGateway /new", "put MeshGateway m/old"];
    assert_eq!(flush(&mut state), expected);
}

#[test]
fn object_in_system_namespace_wins_name_collision() {
    let mut state = new_state();
    let kind = &Dataplane::DESCRIPTOR;
    let object = |namespace: &str, name: &str| json!({ "metadata": { "name": name, "namespace": namespace }, "mesh": "m", "spec": {} });
    let rejected = |state: &mut SyncState| -> Vec<_> {
        state
            .take_results()
            .into_iter()
            .map(|result| (result.name, result.rejection.is_some()))
            .collect()
    };
    let tenant = object("shop", "a");
    let system = object("torii-system", "a.shop");
    list(&mut state, kind, vec![tenant.clone(), system]);
    assert_eq!(flush(&mut state), ["put Dataplane m/a.shop"]);
    let expected = [("a".to_owned(), true), ("a.shop".to_owned(), false)];
    assert_eq!(rejected(&mut state), expected);
    list(&mut state, kind, vec![tenant]);
    assert_eq!(flush(&mut state), ["put Dataplane m/a.shop"]);
    assert_eq!(rejected(&mut state), [("a".to_owned(), false)]);
}

#[test]
fn results_report_each_distinct_rejection_once_and_keep_unchanged_revision() {
    let mut state = new_state();
    state.upsert(GATEWAY, gateway("m", "edge"));
    let key = ResourceKey::new("MeshGateway", "m", "edge");
    for (status, expected) in [(404, 1), (404, 0), (400, 1)] {
        let problem = ProblemDetails {
            status,
            ..ProblemDetails::default()
        };
        state.on_result(&key, Err(problem));
        assert_eq!(state.take_results().len(), expected);
    }
    for (revision, outcome, expected) in [
        (5, Outcome::Created, 5),
        (7, Outcome::Unchanged, 5),
        (9, Outcome::Updated, 9),
        // The store was restored.
        (3, Outcome::Unchanged, 3),
    ] {
        state.on_result(&key, Ok(WriteReceipt { revision, outcome }));
        let entry = state.objects.definition(&key).unwrap();
        assert_eq!((entry.revision, &entry.rejection), (Some(expected), &None));
    }
}

#[test]
fn ingress_is_not_rewritten_for_fields_that_its_zone_writes() {
    let mut state = new_state();
    let networking = |port: u32| json!({ "address": "10.0.0.1", "port": port });
    let object = json!({ "metadata": { "name": "in" }, "spec": { "networking": networking(1) } });
    list(&mut state, &ZoneIngress::DESCRIPTOR, vec![object]);
    assert_eq!(flush(&mut state), ["put ZoneIngress in"]);
    for (revision, port, writes) in [(6, 1, 0), (0, 1, 0), (7, 2, 1), (0, 2, 1)] {
        let stored = json!({
            "type": "ZoneIngress", "name": "in", "labels": { CLUSTER_LABEL: "c-1" }, "networking": networking(port),
            "availableServices": [{ "tags": { "kuma.io/service": "a" }, "instances": 1, "mesh": "default" }],
        });
        observe(&mut state, revision, &[stored]);
        assert_eq!(flush(&mut state).len(), writes, "{revision} {port}");
    }
}

#[test]
fn new_state_is_written_at_once_and_new_count_later() {
    let mut state = new_state();
    let object = json!({ "metadata": { "name": "a" }, "mesh": "default" });
    state.on_object_event(&MeshGateway::DESCRIPTOR, Event::Apply(decode(object)));
    let now = Instant::now();
    for (served, reason, expected, due) in [
        ("Served", "Served", 1, [1, 0]),
        ("Served", "Served", 2, [0, 1]),
        ("NotServed", "RequestsFailing", 2, [1, 0]),
    ] {
        let status = json!({
            "resource": ResourceKey::of::<MeshGateway>("default", "a"), "revision": 1, "zones": [], "problems": [],
            "state": served, "reason": reason, "acknowledged": 1, "expected": expected,
        });
        let event = json!({ "changed": [status], "removed": [] });
        state.on_states(serde_json::from_value(event).unwrap(), now);
        assert_eq!(
            [now, now + DETAILS_DELAY].map(|at| state.take_stale_statuses(at).len()),
            due
        );
    }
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
    assert_eq!(state.objects.entries.len(), 1);
    state.on_object_event(kind, Event::Apply(decode(dataplane("Pod"))));
    assert!(state.objects.entries.is_empty());
    list(&mut state, kind, vec![dataplane("Pod")]);
    assert!(state.objects.entries.is_empty());
}

#[tokio::test(start_paused = true)]
async fn deleted_object_with_unconfirmed_write_is_deleted_only_if_labeled() {
    for (cluster, expected) in [("c-1", &["delete MeshGateway m/edge"][..]), ("c-2", &[])] {
        let mut state = new_state();
        list(&mut state, GATEWAY, vec![gateway("m", "edge")]);
        list(&mut state, GATEWAY, Vec::new());
        assert_eq!(flush(&mut state), NOTHING);
        // The control plane may have stored the object and crashed before responding.
        observe(
            &mut state,
            6,
            &[resource("MeshGateway", "m", "edge", cluster)],
        );
        tokio::time::advance(std::time::Duration::from_secs(1)).await;
        assert_eq!(flush(&mut state), expected);
    }
}

#[test]
fn deleted_object_that_was_stored_is_deleted_even_if_label_was_removed() {
    let mut state = new_state();
    list(&mut state, GATEWAY, vec![gateway("m", "edge")]);
    flush(&mut state);
    observe(&mut state, 6, &[resource("MeshGateway", "m", "edge", "")]);
    state.on_object_event(GATEWAY, Event::Delete(decode(gateway("m", "edge"))));
    assert_eq!(flush(&mut state), ["delete MeshGateway m/edge"]);
}

#[test]
fn second_list_removes_missing_objects_and_keeps_undecodable_ones() {
    let mut state = new_state();
    let object = |name: &str| gateway("m", name);
    let undecodable = |name: &str| json!({ "metadata": { "name": name, "labels": 1 } });
    list(
        &mut state,
        GATEWAY,
        vec![object("a"), object("b"), object("c")],
    );
    flush(&mut state);
    let objects = vec![object("a"), undecodable("b"), undecodable("d")];
    list(&mut state, GATEWAY, objects);
    assert_eq!(flush(&mut state), ["delete MeshGateway m/c"]);
    let stored = ["a", "b", "d"].map(|name| resource("MeshGateway", "m", name, "c-1"));
    observe(&mut state, 0, &stored);
    let expected = ["put MeshGateway m/a", "put MeshGateway m/b"];
    assert_eq!(flush(&mut state), expected, "d is not an orphan");
    list(&mut state, GATEWAY, Vec::new());
    let expected = ["d", "b", "a"].map(|name| format!("delete MeshGateway m/{name}"));
    assert_eq!(flush(&mut state), expected);
}

#[tokio::test]
async fn tls_secret_is_synced_only_if_labeled_or_referenced() {
    let kind = &Secret::DESCRIPTOR;
    let secret = |name: &str, type_: &str, labels: Value, certificate: &str| {
        let metadata = json!({ "name": name, "namespace": "torii-system", "labels": labels });
        json!({ "metadata": metadata, "type": type_, "data": { "tls.key": "aw==", "tls.crt": certificate } })
    };
    let tls = |name, certificate| secret(name, "kubernetes.io/tls", json!({}), certificate);
    let labeled = |name, type_| secret(name, type_, json!({ "kuma.io/mesh": "m" }), "Yw==");
    let synced = |state: &SyncState| -> Vec<String> {
        let secrets = state
            .objects
            .entries
            .values()
            .filter(|entry| entry.is_secret());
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
    let stored = ["shop", "unrelated"].map(|name| resource("Secret", "default", name, "c-1"));
    observe(&mut state, 0, &stored);
    assert_eq!(
        flush(&mut state),
        ["put Secret m/labeled"],
        "they are not orphans"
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
    let requests = flush(&mut state);
    let deleted = ["delete Secret m/labeled", "delete Secret default/unrelated"];
    assert_eq!(requests[3..], deleted);
}
