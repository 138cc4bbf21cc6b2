use serde_json::json;
use torii_resource::kinds::{Dataplane, MeshGateway};

use super::status::SETTLED;
use super::*;
use crate::control_plane::{ChangedResource, ErrorResponse};

fn desk() -> SyncState {
    SyncState::new(ClusterOrigin {
        namespace: "torii-system".to_owned(),
        cluster: "c-1".to_owned(),
    })
}

/// Somebody else changes a resource.
fn change(desk: &mut SyncState, revision: u64, kind: &str, mesh: &str, name: &str) {
    let [kind, mesh, name] = [kind, mesh, name].map(str::to_owned);
    desk.hear(&ChangeBatch {
        revision,
        resync: false,
        changes: vec![ChangedResource { kind, mesh, name }],
    });
}

/// The pause until its only object is written again, if it is.
fn wait(desk: &SyncState) -> Option<Duration> {
    let entry = desk.entries.values().next().unwrap();
    Some(entry.due?.duration_since(Instant::now()))
}

/// The plane has taken everything at this revision.
fn write(desk: &mut SyncState, revision: u64) {
    for entry in desk.entries.values_mut() {
        (entry.revision, entry.due) = (Some(revision), None);
    }
}

#[tokio::test(start_paused = true)]
async fn two_who_say_otherwise_do_not_write_for_ever() {
    let mut desk = desk();
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "default", "spec": {} });
    desk.see(&MeshGateway::DESCRIPTOR, WatcherEvent::Now(object));
    write(&mut desk, 5);
    let mut pauses = Vec::new();
    for revision in (6..24).step_by(2) {
        change(&mut desk, revision - 1, "MeshGateway", "default", "other");
        assert_eq!(wait(&desk), None);
        change(&mut desk, revision, "MeshGateway", "default", "edge");
        let pause = wait(&desk).unwrap();
        pauses.push(pause.as_secs());
        tokio::time::advance(pause).await;
        write(&mut desk, revision + 1);
        // What is told late was before that.
        change(&mut desk, revision, "MeshGateway", "default", "edge");
        assert_eq!(wait(&desk), None);
    }
    assert_eq!(pauses, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
    tokio::time::advance(3 * LONGEST_PAUSE).await;
    change(&mut desk, 100, "MeshGateway", "default", "edge");
    assert_eq!(wait(&desk), Some(Duration::ZERO), "that was long ago");
}

#[tokio::test(start_paused = true)]
async fn what_waits_for_its_mesh_is_written_when_that_comes() {
    let mut desk = desk();
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "shop", "spec": {} });
    desk.see(&MeshGateway::DESCRIPTOR, WatcherEvent::Now(object));
    let id = desk.entries.keys().next().unwrap().clone();
    let refusal = ControlPlaneError::Refused(Box::new(ErrorResponse {
        status: 404,
        ..ErrorResponse::default()
    }));
    for _ in 0..10 {
        desk.postpone(std::slice::from_ref(&id), &refusal);
    }
    assert_eq!(wait(&desk), Some(LONGEST_PAUSE));
    change(&mut desk, 6, "Mesh", "", "other");
    assert_eq!(wait(&desk), Some(LONGEST_PAUSE));
    change(&mut desk, 7, "Mesh", "", "shop");
    assert_eq!(wait(&desk), Some(Duration::ZERO));

    // A plane that is away is back for all at once.
    let away = ControlPlaneError::Strange("nobody leads".to_owned());
    desk.postpone(&[id], &away);
    assert_eq!(wait(&desk), Some(ABSENCE));
}

#[tokio::test(start_paused = true)]
async fn a_proxy_that_comes_is_no_news_on_objects_that_are_served() {
    let mut desk = desk();
    for (name, truth) in [("a", "True"), ("b", "Unknown")] {
        let status = json!({ "conditions": [{ "type": "Served", "status": truth }] });
        let object = json!({ "metadata": { "name": name }, "mesh": "default", "status": status });
        desk.see(&MeshGateway::DESCRIPTOR, WatcherEvent::Now(object));
    }
    let said = |desk: &mut SyncState| {
        desk.look_at_others(Instant::now());
        let names = std::iter::from_fn(|| desk.unsaid.next(Instant::now()));
        names.map(|id| id.2).collect::<Vec<_>>()
    };
    desk.look_again();
    assert_eq!(said(&mut desk), ["b"], "somebody waits for it");
    tokio::time::advance(SETTLED / 2).await;
    desk.look_again();
    assert_eq!(said(&mut desk), ["b"]);
    tokio::time::advance(SETTLED / 2).await;
    assert_eq!(said(&mut desk), ["a", "b"]);
    assert_eq!(said(&mut desk), [""; 0]);
    for entry in desk.entries.values_mut() {
        entry.written = Some(Instant::now());
    }
    desk.look_again();
    assert_eq!(
        said(&mut desk),
        ["a", "b"],
        "somebody has just written them"
    );
}

#[test]
fn a_pod_says_itself_what_it_is() {
    let mut desk = desk();
    let kind = &Dataplane::DESCRIPTOR;
    let dataplane = |owner: &str| {
        let owners = json!([{ "kind": owner, "name": "a" }]);
        let meta = json!({ "name": "a", "namespace": "sales", "ownerReferences": owners });
        json!({ "metadata": meta, "mesh": "default", "spec": {} })
    };
    desk.see(kind, WatcherEvent::Now(dataplane("Machine")));
    assert_eq!(desk.entries.len(), 1);
    desk.see(kind, WatcherEvent::Now(dataplane("Pod")));
    assert!(desk.entries.is_empty());
    desk.see(kind, WatcherEvent::All(vec![dataplane("Pod")]));
    assert!(desk.entries.is_empty());
}

#[test]
fn what_the_plane_may_have_taken_goes_with_its_object() {
    let mut desk = desk();
    let kind = &MeshGateway::DESCRIPTOR;
    let object = json!({ "metadata": { "name": "edge" }, "mesh": "default", "spec": {} });
    desk.see(kind, WatcherEvent::Now(object.clone()));
    // It was written, and the plane died before it answered.
    desk.see(kind, WatcherEvent::Gone(object.clone()));
    assert!(desk.gone.is_empty(), "a stranger's of that name stays");
    assert!(desk.unswept.contains_key(kind.name), "what is ours goes");

    desk.unswept.clear();
    desk.see(kind, WatcherEvent::Now(object.clone()));
    desk.entries
        .values_mut()
        .for_each(|entry| entry.taken = true);
    desk.see(kind, WatcherEvent::Gone(object));
    assert_eq!((desk.gone.len(), desk.unswept.len()), (1, 0));
}
