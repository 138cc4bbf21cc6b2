use torii_resource::gateway_api::status::{ACCEPTED, ListenerStatus};

use super::*;
use crate::status::{ProblemCategory, ProblemCode, Severity};

fn id(kind: &str, name: &str, global: bool) -> ApiObjectId {
    ApiObjectId {
        kind: kind.into(),
        name: NamespacedName::new("shop", name),
        global,
    }
}

fn status(observed_generation: i64) -> Arc<ObjectStatus> {
    Arc::new(ObjectStatus {
        observed_generation,
        ..ObjectStatus::default()
    })
}

fn routes(count: usize) -> StatusMap {
    let route = |number| (id("HTTPRoute", &format!("r{number}"), true), status(1));
    (0..count).map(route).collect()
}

#[test]
fn event_has_everything_at_first_and_then_only_changes() {
    let before = routes(5_000);
    let first = StatusEvent::between(None, &before);
    assert!(first.full && first.changes.len() == 5_000);
    let mut after = before.update(id("HTTPRoute", "r7", true), status(2));
    after.remove(&id("HTTPRoute", "r8", true));
    let next = StatusEvent::between(Some(&before), &after);
    let changes: Vec<_> = next
        .changes
        .iter()
        .map(|change| (&*change.name, change.status.is_some()))
        .collect();
    assert_eq!(
        (next.full, changes),
        (false, vec![("r7", true), ("r8", false)])
    );
}

#[test]
fn reports_in_parts_add_up_to_the_global_objects() {
    let global = routes(100);
    let mut current = global.update(id("HTTPRoute", "r1", false), status(9));
    let mut sent = None;
    let mut received = ReportedObjects::default();
    let mut parts = 0;
    while parts == 0 || received.is_incomplete {
        received.apply(next_report(&mut sent, &current, 500, ReportForm::Inline));
        parts += 1;
    }
    assert!(parts > 5);
    assert_eq!(received.statuses, global);

    current.remove(&id("HTTPRoute", "r1", true));
    let report = next_report(&mut sent, &current, 500, ReportForm::Inline);
    assert_eq!((report.full, report.objects.len()), (false, 1));
    received.apply(report);
    assert_eq!(received.statuses.len(), 99);
}

#[test]
fn report_with_shared_statuses_is_smaller_and_has_the_same_effect() {
    let mut sent = None;
    let mut received = ReportedObjects::default();
    let common = status(1);
    let ids = routes(100).into_iter().map(|(id, _)| id);
    let mut current: StatusMap = ids.map(|id| (id, Arc::clone(&common))).collect();
    current.insert(id("HTTPRoute", "r1", true), status(2));
    let inline = next_report(&mut None, &current, usize::MAX, ReportForm::Inline);
    let size = prost::Message::encoded_len(&inline);
    let mut report = next_report(&mut sent, &current, usize::MAX, ReportForm::Shared);
    assert_eq!(report.statuses.len(), 2);
    assert!(prost::Message::encoded_len(&report) < size * 2 / 3);
    // Otherwise a zone could make the receiver keep a copy of a large status for each object.
    for object in &mut report.objects {
        object.status = object.name.clone().into();
    }
    received.apply(report);
    assert_eq!(received.statuses, current);
    let [first, second] = ["r2", "r3"].map(|name| &received.statuses[&id("HTTPRoute", name, true)]);
    assert!(Arc::ptr_eq(first, second));

    current.remove(&id("HTTPRoute", "r1", true));
    current.insert(id("HTTPRoute", "r2", true), status(3));
    let mut report = next_report(&mut sent, &current, usize::MAX, ReportForm::Shared);
    received.apply(report.clone());
    assert_eq!(received.statuses, current);

    // An object that refers to no status has none.
    report.statuses.clear();
    received.apply(report);
    assert_eq!(received.statuses.len(), 98);
}

#[test]
fn gateway_without_proxy_is_one_error_and_unknown_is_a_warning() {
    let gateway = |programmed: ApiCondition| {
        let conditions = vec![ApiCondition::ok(ACCEPTED), programmed];
        let status = ObjectStatus {
            listeners: vec![ListenerStatus {
                name: "http".to_owned(),
                supported_kinds: Vec::new(),
                attached_routes: 0,
                conditions: conditions.clone(),
            }],
            conditions,
            ..ObjectStatus::default()
        };
        object_problems("east", &id("Gateway", "edge", true), &status)
    };
    assert_eq!(gateway(ApiCondition::ok(PROGRAMMED)), []);
    let problems = gateway(ApiCondition::new(
        PROGRAMMED,
        false,
        reason::PENDING,
        "no proxy",
    ));
    let [problem] = &problems[..] else {
        panic!("{problems:?}");
    };
    assert_eq!(
        problem.to_string(),
        "zone east: Gateway edge.shop: Pending: no proxy"
    );
    assert_eq!(
        (problem.severity, problem.category()),
        (Severity::Error, ProblemCategory::NoEffect)
    );
    let problems = gateway(unknown(PROGRAMMED, reason::PENDING, ""));
    assert!(
        matches!(&problems[..], [problem] if problem.code == ProblemCode::NotAcknowledged && !problem.is_error())
    );
}
