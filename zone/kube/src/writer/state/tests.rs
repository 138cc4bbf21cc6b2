mod convergence;

use std::cell::Cell;

use torii_resource::kinds::{MeshGateway, MeshGatewayRoute};

use super::DesiredState::{Absent, Present, Unknown};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

impl ControlPlaneWriter {
    /// Lets all due requests succeed at `revision`. Returns what was written and what was deleted.
    pub(crate) fn accept_all(
        &mut self,
        now: Instant,
        revision: u64,
        desired: impl Fn(&ResourceKey) -> DesiredState,
    ) -> (Vec<ResourceKey>, Vec<ResourceKey>) {
        let mut written = Vec::new();
        let mut deleted = Vec::new();
        self.plan(now, desired);
        while let Some(keys) = self.next_writes(now) {
            self.on_written(&keys, revision);
            written.extend(keys);
        }
        while let Some((_, keys)) = self.next_deletions(now) {
            keys.iter().for_each(|key| self.forget(key));
            deleted.extend(keys);
        }
        (written, deleted)
    }
}

fn new_writer() -> (ControlPlaneWriter, Instant) {
    // This is not the alphabetical order.
    let kinds = vec![
        &Mesh::DESCRIPTOR,
        &MeshGatewayRoute::DESCRIPTOR,
        &MeshGateway::DESCRIPTOR,
    ];
    (ControlPlaneWriter::new(kinds), Instant::now())
}

fn mesh(name: &str) -> ResourceKey {
    ResourceKey::of::<Mesh>("", name)
}

fn gateway(name: &str) -> ResourceKey {
    ResourceKey::of::<MeshGateway>("shop", name)
}

fn routes(count: usize) -> Vec<ResourceKey> {
    let names = (0..count).map(|number| format!("{number:04}"));
    names
        .map(|name| ResourceKey::of::<MeshGatewayRoute>("shop", &name))
        .collect()
}

fn enqueue(writer: &mut ControlPlaneWriter, keys: &[ResourceKey]) {
    keys.iter().for_each(|key| writer.enqueue(key.clone()));
}

fn event(
    revision: u64,
    resources: impl IntoIterator<Item = (ResourceKey, bool)>,
) -> MirrorEvent<ResourceObservation> {
    let event = MirrorEvent {
        is_complete: false,
        revision,
        resources: resources.into_iter().collect(),
    };
    event.map(|_, is_own| ResourceObservation {
        is_own,
        is_current: false,
    })
}

fn list(
    resources: impl IntoIterator<Item = (ResourceKey, bool)>,
) -> MirrorEvent<ResourceObservation> {
    MirrorEvent {
        is_complete: true,
        ..event(0, resources)
    }
}

/// Returns the seconds until the writer has work.
fn delay(writer: &ControlPlaneWriter, now: Instant) -> Option<u64> {
    Some(writer.deadline(now)?.duration_since(now).as_secs())
}

/// Lets the next request, which is for one resource, fail `times` times. Returns the delay after
/// each, and whether it would be logged.
fn fail(
    writer: &mut ControlPlaneWriter,
    now: &mut Instant,
    state: DesiredState,
    failure: Failure,
    times: usize,
) -> (Vec<u64>, Vec<bool>) {
    let attempt = |_| {
        *now = writer.deadline(*now).unwrap();
        writer.plan(*now, |_| state);
        let is_new = if let Some(keys) = writer.next_writes(*now) {
            writer.on_write_failed(&keys, failure, *now)
        } else {
            let (_, keys) = writer.next_deletions(*now).unwrap();
            writer.on_deletion_failed(&keys[0], failure, *now)
        };
        (delay(writer, *now).unwrap(), is_new)
    };
    (0..times).map(attempt).unzip()
}

#[test]
fn writes_follow_order_of_kinds_and_deletions_reverse_it() {
    let (mut writer, now) = new_writer();
    let keys = [vec![mesh("shop")], routes(250), vec![gateway("edge")]].concat();
    enqueue(&mut writer, &keys);
    writer.plan(now, |_| Present);
    assert_eq!(writer.next_writes(now).unwrap(), keys[..MAX_BATCH_SIZE]);
    assert_eq!(writer.accept_all(now, 5, |_| Present).0, keys);

    enqueue(&mut writer, &keys);
    writer.plan(now, |_| Absent);
    let mut rounds = Vec::new();
    while let Some((kind, keys)) = writer.next_deletions(now) {
        keys.iter().for_each(|key| writer.forget(key));
        rounds.push((kind.name, keys.len()));
    }
    assert_eq!(rounds[..2], [("MeshGateway", 1), ("MeshGatewayRoute", 32)]);
    assert_eq!(rounds[8..], [("MeshGatewayRoute", 26), ("Mesh", 1)]);
    assert!(writer.records.is_empty() && writer.deadline(now).is_none());
}

#[test]
fn rejected_documents_are_isolated_in_few_requests() {
    let keys = routes(200);
    for (invalid, max_requests) in [(&keys[77..78], 25), (&keys[..], 210)] {
        let (mut writer, now) = new_writer();
        enqueue(&mut writer, &keys);
        writer.plan(now, |_| Present);
        let mut requests = 0;
        let mut written = 0;
        while let Some(batch) = writer.next_writes(now) {
            requests += 1;
            if batch.iter().any(|key| invalid.contains(key)) {
                writer.on_write_failed(&batch, Failure::Rejected, now);
            } else {
                writer.on_written(&batch, 5);
                written += batch.len();
            }
        }
        assert_eq!(written, keys.len() - invalid.len());
        assert!(requests <= max_requests, "{requests}");
        assert!(writer.is_settled());
        writer.plan(now + SECOND, |_| Present);
        assert_eq!(writer.next_writes(now + SECOND).unwrap(), invalid);
    }
}

#[test]
fn outage_keeps_order_and_delays_deletions() {
    let (mut writer, mut now) = new_writer();
    writer.delete(gateway("old"));
    writer.plan(now, |_| Absent);
    writer.enqueue(mesh("shop"));
    let failures = fail(&mut writer, &mut now, Present, Failure::Unavailable, 3);
    assert_eq!(failures, (vec![1, 1, 1], vec![true, false, false]));
    writer.enqueue(gateway("edge"));
    assert_eq!(writer.accept_all(now, 5, |_| Present), (vec![], vec![]));
    assert!(!writer.is_settled());
    let expected = (vec![mesh("shop"), gateway("edge")], vec![gateway("old")]);
    assert_eq!(writer.accept_all(now + SECOND, 5, |_| Present), expected);
}

#[test]
fn error_of_one_resource_does_not_delay_others() {
    let (mut writer, mut now) = new_writer();
    writer.enqueue(mesh("broken"));
    let (delays, _) = fail(&mut writer, &mut now, Present, Failure::Error, 6);
    assert_eq!(delays, [1, 2, 4, 8, 10, 10]);
    writer.delete(mesh("stuck"));
    fail(&mut writer, &mut now, Absent, Failure::Unavailable, 1);
    writer.enqueue(gateway("edge"));
    assert_eq!(writer.accept_all(now, 5, |_| Present).0, [gateway("edge")]);
}

#[test]
fn rejected_document_is_retried_with_backoff_and_when_its_mesh_changes() {
    // This writer does not write Meshes, as in a zone.
    let mut writer = ControlPlaneWriter::new(vec![&MeshGateway::DESCRIPTOR]);
    let mut now = Instant::now();
    writer.enqueue(gateway("edge"));
    let (delays, is_new) = fail(&mut writer, &mut now, Present, Failure::Rejected, 8);
    assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_eq!(is_new[..2], [true, false]);
    writer.observe(event(6, [(mesh("other"), true)]), now);
    assert_eq!(delay(&writer, now), Some(60));
    writer.observe(event(7, [(mesh("shop"), true)]), now);
    assert_eq!(delay(&writer, now), Some(0));
    assert_eq!(
        fail(&mut writer, &mut now, Present, Failure::Rejected, 1).0,
        [60]
    );

    // A new version of the object starts over.
    writer.enqueue(gateway("edge"));
    assert_eq!(
        fail(&mut writer, &mut now, Present, Failure::Rejected, 1).0,
        [1]
    );
    writer.accept_all(now + SECOND, 8, |_| Present);
    writer.observe(event(9, [(mesh("shop"), true)]), now);
    assert_eq!(delay(&writer, now), None);
}

#[test]
fn rejected_deletion_is_retried_while_resource_has_label() {
    let (mut writer, mut now) = new_writer();
    writer.observe(list([(mesh("shop"), true)]), now);
    writer.delete(mesh("shop"));
    let (delays, _) = fail(&mut writer, &mut now, Absent, Failure::Rejected, 6);
    assert_eq!(delays, [1, 2, 4, 8, 10, 10]);
    writer.observe(event(6, [(mesh("shop"), false)]), now);
    assert_eq!(writer.accept_all(now, 7, |_| Absent), (vec![], vec![]));
    assert_eq!(delay(&writer, now), None);
}

#[test]
fn reverts_of_conflicting_writer_back_off() {
    let (mut writer, mut now) = new_writer();
    writer.enqueue(gateway("edge"));
    writer.accept_all(now, 4, |_| Present);
    let mut delays = Vec::new();
    for revision in (6..33).step_by(3) {
        writer.observe(event(revision - 1, [(gateway("other"), false)]), now);
        assert_eq!(delay(&writer, now), None);
        writer.observe(event(revision, [(gateway("edge"), false)]), now);
        delays.push(delay(&writer, now).unwrap());
        now = writer.deadline(now).unwrap();
        let (written, _) = writer.accept_all(now, revision + 1, |_| Present);
        assert_eq!(written, [gateway("edge")]);
        // Late reports of that change and of the own write are ignored.
        writer.observe(event(revision, [(gateway("edge"), false)]), now);
        writer.observe(event(revision + 1, [(gateway("edge"), true)]), now);
        assert_eq!(delay(&writer, now), None);
    }
    assert_eq!(delays, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
    now += 3 * MAX_BACKOFF;
    writer.observe(event(100, [(gateway("edge"), false)]), now);
    assert_eq!(
        delay(&writer, now),
        Some(0),
        "the backoff should reset after a quiet period"
    );
}

#[test]
fn orphan_is_deleted_only_if_labeled_and_known_to_be_absent() {
    let (mut writer, now) = new_writer();
    let stored = [(gateway("own"), true), (gateway("foreign"), false)];
    writer.observe(list(stored), now);
    writer.enqueue(gateway("foreign"));
    assert_eq!(writer.accept_all(now, 5, |_| Unknown), (vec![], vec![]));
    assert_eq!(delay(&writer, now), None);
    writer.recheck();
    assert_eq!(writer.accept_all(now, 5, |_| Absent).1, [gateway("own")]);

    writer.observe(event(6, [(gateway("new"), true)]), now);
    assert_eq!(writer.accept_all(now, 7, |_| Absent).1, []);
    assert_eq!(
        writer.accept_all(now + SECOND, 7, |_| Absent).1,
        [gateway("new")]
    );
}

#[test]
fn list_of_restored_store_rewrites_objects_and_accepts_lower_revisions() {
    let (mut writer, mut now) = new_writer();
    writer.enqueue(gateway("edge"));
    writer.accept_all(now, 100, |_| Present);
    writer.observe(list([(gateway("edge"), true)]), now);
    fail(&mut writer, &mut now, Present, Failure::Rejected, 1);
    // Another client takes over the name, and then the object is deleted.
    writer.observe(event(3, [(gateway("edge"), false)]), now);
    writer.enqueue(gateway("edge"));
    assert_eq!(writer.accept_all(now, 4, |_| Absent), (vec![], vec![]));
}

#[test]
fn explicit_deletion_needs_no_label_but_yields_to_object() {
    for (state, writes, deletions) in [(Unknown, 0, 1), (Absent, 0, 1), (Present, 1, 0)] {
        let (mut writer, now) = new_writer();
        writer.delete(gateway("edge"));
        writer.observe(list([(gateway("edge"), false)]), now);
        let (written, deleted) = writer.accept_all(now, 5, |_| state);
        assert_eq!((written.len(), deleted.len()), (writes, deletions));
    }
}

#[test]
fn control_plane_event_looks_up_only_changed_resource() {
    let (mut writer, now) = new_writer();
    let keys = routes(1000);
    enqueue(&mut writer, &keys);
    writer.accept_all(now, 5, |_| Present);
    let changes = [(keys[7].clone(), false), (mesh("shop"), false)];
    writer.observe(event(6, changes), now);
    let lookups = Cell::new(0);
    let (written, _) = writer.accept_all(now, 7, |_| {
        lookups.set(lookups.get() + 1);
        Present
    });
    assert_eq!((lookups.get(), &written[..]), (1, &keys[7..8]));
}

#[test]
fn canceled_forced_deletion_spares_resource_without_label() {
    let (mut writer, now) = new_writer();
    writer.enqueue(gateway("own"));
    writer.accept_all(now, 1, |_| Present);
    writer.delete(gateway("own"));
    writer.delete(gateway("reused"));
    writer.plan(now, |_| Absent);
    writer.cancel_forced_deletions();
    assert_eq!(writer.accept_all(now, 2, |_| Absent).1, [gateway("own")]);
}

#[test]
fn protected_resource_waits_for_failed_request_and_others_do_not() {
    let (writer, now) = new_writer();
    let mut writer = writer
        .with_protection(|first, second| *first == mesh("shop") && *second == gateway("edge"));
    let guard = mesh("shop");
    let edge = gateway("edge");
    let other = gateway("other");
    enqueue(&mut writer, &[guard.clone(), edge.clone(), other.clone()]);
    writer.plan(now, |_| Present);
    writer.on_write_failed(std::slice::from_ref(&guard), Failure::Error, now);
    assert_eq!(writer.accept_all(now, 1, |_| Present).0, [other]);
    writer.enqueue(edge.clone());
    assert_eq!(writer.accept_all(now, 2, |_| Present).0, []);
    let now = now + SECOND;
    let both = [guard.clone(), edge.clone()];
    assert_eq!(writer.accept_all(now, 3, |_| Present).0, both);

    enqueue(&mut writer, &both);
    writer.plan(now, |_| Absent);
    writer.on_deletion_failed(&edge, Failure::Error, now);
    assert_eq!(writer.accept_all(now, 4, |_| Absent).1, []);
    assert_eq!(
        writer.accept_all(now + SECOND, 5, |_| Absent).1,
        [edge, guard]
    );
}
