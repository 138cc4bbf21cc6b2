use super::*;
use crate::gateway_api::owner::ForwardedSpec;
use crate::gateway_api::references::items;
use crate::gateway_api::rollouts::request;
use crate::rollout::{RolloutAnnotation, RolloutCondition, RolloutReason};

fn put_annotated(cache: &mut ClusterCache, kind: Kind, id: &str, spec: &str, status: &Value) {
    let metadata = json!({ "generation": 2, "annotations": { "torii.io/rollout": "default" } });
    put_with(
        cache,
        kind,
        id,
        spec,
        json!({ "metadata": metadata, "status": status }),
    );
}

fn text(spec: &str) -> ForwardedSpec {
    ForwardedSpec {
        generation: Some(1),
        json: yaml::<Value>(spec).to_string().into(),
    }
}

fn route(parent: &str, backend: &str) -> String {
    format!(
        "{{ parentRefs: [{{ name: {parent} }}], rules: [{{ backendRefs: [{{ name: {backend} }}] }}] }}"
    )
}

fn names(cache: &mut ClusterCache, kind: Kind) -> String {
    cache.select();
    let keys = cache.selection().iter().filter(|key| key.kind == kind);
    Vec::from_iter(keys.map(|key| &*key.name)).join(" ")
}

#[test]
fn services_of_all_served_generations_stay_selected() {
    let (mut cache, resource) = (
        cluster(SyncTarget::Zone),
        ResourceKey::new("HTTPRoute", "", "r.a"),
    );
    cache.set_stored(&resource, Some(text(&route("edge", "stable"))));
    // Without the annotation, the misspelled parent would delete the route.
    let spec = route("egde", "new");
    put_annotated(&mut cache, Kind::HttpRoute, "a/r", &spec, &Value::Null);
    assert_eq!(names(&mut cache, Kind::Service), "new stable");
    let own = ResourceOwner::ThisCluster(Some(text(&route("edge", "candidate"))));
    let global = ResourceOwner::Global(vec![key(Kind::Service, "a/global")]);
    cache.set_candidates(vec![(resource.clone(), own), (resource.clone(), global)]);
    assert_eq!(
        names(&mut cache, Kind::Service),
        "candidate global new stable"
    );
    cache.set_candidates(Vec::new());
    assert_eq!(names(&mut cache, Kind::Service), "new stable");
    cache.set_stored(&resource, Some(text(&spec)));
    assert_eq!(names(&mut cache, Kind::Service), "");
}

#[test]
fn gateway_keeps_the_ports_and_secrets_of_its_stored_generation() {
    let (mut cache, gateway) = (cluster(SyncTarget::Zone), key(Kind::Gateway, "a/edge"));
    let spec = |port: u16| {
        format!(
            "{{ gatewayClassName: torii, listeners: [{{ port: {port}, tls: {{ certificateRefs: [{{ name: s{port} }}] }} }}] }}"
        )
    };
    put_annotated(&mut cache, Kind::Gateway, "a/edge", &spec(2), &Value::Null);
    for (stored, secrets, ports) in [(1, "s1 s2", 2), (2, "s2", 1)] {
        cache.take_changes();
        cache.set_stored(&gateway.resource().unwrap(), Some(text(&spec(stored))));
        assert_eq!(names(&mut cache, Kind::Secret), secrets);
        assert!(cache.take_changes().definitions.contains(&gateway));
        assert_eq!(cache.definition(&gateway).unwrap().ports.len(), ports);
    }
}

#[test]
fn rollback_is_written_beside_the_stored_generation_and_read_by_its_own_controller() {
    let (mut cache, id) = (cluster(SyncTarget::Zone), key(Kind::HttpRoute, "a/r"));
    let spec = "parentRefs: [{ name: edge }, { name: world }]";
    put_annotated(&mut cache, Kind::HttpRoute, "a/r", spec, &Value::Null);
    let holds = ["Accepted", "Programmed", "torii.io/Served"]
        .map(|own| json!({ "type": own, "status": "True", "reason": "Fine", "message": "" }));
    let parent = json!({ "parentRef": { "name": "edge" }, "gateway": "", "conditions": holds });
    let stable = json!({ "observedGeneration": 1, "parents": [parent] });
    let reports = report(Kind::HttpRoute, "a/r", &stable.to_string());
    let rollback = RolloutCondition {
        known_at: Some(Timestamp::UNIX_EPOCH),
        ..RolloutCondition::new(RolloutReason::RolledBack, "why")
    };
    let patch = reports.patch(&id, &cache, None, Some(&rollback), Timestamp::UNIX_EPOCH);
    let status = &patch.unwrap()["status"];
    let conditions = items(&status["parents"]).flat_map(|parent| items(&parent["conditions"]));
    let summary =
        conditions.map(|own| json!([own["type"], own["status"], own["observedGeneration"]]));
    let expected = json!([
        ["torii.io/RolledOut", "False", 2],
        ["torii.io/Served", "False", 2],
        ["Programmed", "False", 2],
        ["Accepted", "True", 1],
    ]);
    assert_eq!(summary.collect::<Value>(), expected);
    for (target, recorded) in [
        (SyncTarget::Zone, Some(rollback)),
        (SyncTarget::Global, None),
    ] {
        let mut restarted = cluster(target);
        put_annotated(&mut restarted, Kind::HttpRoute, "a/r", spec, status);
        assert_eq!(request(&id, &restarted).unwrap().recorded, recorded);
    }
}

#[test]
fn policy_is_not_staged() {
    let mut cache = cluster(SyncTarget::Zone);
    put_annotated(&mut cache, Kind::Edge(0), "a/p", "{}", &Value::Null);
    let request = request(&key(Kind::Edge(0), "a/p"), &cache).unwrap();
    assert!(matches!(
        request.annotation,
        RolloutAnnotation::Unsupported(_)
    ));
}

#[test]
fn deleted_restriction_stays_until_its_target_is_rolled_out() {
    let mut cache = cluster(SyncTarget::Zone);
    let policy = ResourceKey::new("AuthenticationPolicy", "", "p.a");
    cache.set_stored(
        &policy,
        Some(text("targetRefs: [{ kind: HTTPRoute, name: r }]")),
    );
    let spec = route("edge", "web");
    put_annotated(&mut cache, Kind::HttpRoute, "a/r", &spec, &Value::Null);
    for (stored, state) in [(1, DesiredState::Unknown), (2, DesiredState::Absent)] {
        let stored = ForwardedSpec {
            generation: Some(stored),
            ..text(&spec)
        };
        cache.set_stored(&ResourceKey::new("HTTPRoute", "", "r.a"), Some(stored));
        assert_eq!(desired_state(&policy, &cache), state);
    }
}
