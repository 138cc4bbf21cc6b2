mod policies;

use jiff::Timestamp;
use serde_json::{Value, json};
use torii_api_types::gateway_api::{StatusChange, StatusEvent};
use torii_client::ProblemDetails;
use torii_resource::gateway_api::CONTROLLER;
use torii_resource::{Outcome, ResourceKey};

use super::cache::ClusterCache;
use super::features::SUPPORTED_FEATURES;
use super::forwarder::{ObjectRejection, Rejections, desired_state};
use super::key::{WatchedKey, WatchedKind as Kind};
use super::object::{ApiObject, CachedObject, SyncTarget};
use super::owner::ResourceOwner;
use super::selection::ObjectLinks;
use super::status::StatusReports;
use super::watches::ClusterEvent;
use super::{GatewayInfrastructure, InfrastructureProblem};
use crate::writer::{DesiredState, FlushReport, WriteReceipt};

fn yaml<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_value(serde_saphyr::from_str(text).unwrap()).unwrap()
}

fn key(kind: Kind, id: &str) -> WatchedKey {
    let (namespace, name) = id.split_once('/').unwrap_or(("", id));
    kind.key(namespace, name)
}

fn put_with(cache: &mut ClusterCache, kind: Kind, id: &str, spec: &str, extra: Value) {
    let key = key(kind, id);
    let generation = cache.api_object(&key).map_or(1, |old| old.generation + 1);
    let metadata =
        json!({ "namespace": key.namespace, "name": key.name, "generation": generation });
    let mut object = json!({ "metadata": metadata, "spec": yaml::<Value>(spec) });
    json_patch::merge(&mut object, &extra);
    let (object, links) =
        ApiObject::new(kind, serde_json::from_value(object).unwrap(), cache.target);
    cache.apply(ClusterEvent::Applied(
        key,
        CachedObject::Api(Box::new(object)),
        links,
    ));
    cache.select();
}

fn put(cache: &mut ClusterCache, kind: Kind, id: &str, spec: &str) {
    put_with(cache, kind, id, spec, json!({}));
}

fn put_core(cache: &mut ClusterCache, key: WatchedKey, object: CachedObject) {
    cache.apply(ClusterEvent::Applied(key, object, ObjectLinks::default()));
}

/// Returns a cache with the Gateways `a/edge`, `a/world` (global) and `a/other` (not Torii's).
fn cluster(target: SyncTarget) -> ClusterCache {
    let mut cache = ClusterCache::new(target, true);
    for (class, controller, gateway) in [
        ("torii", CONTROLLER, "a/edge"),
        ("torii-global", CONTROLLER, "a/world"),
        ("other", "example.com/other", "a/other"),
    ] {
        put(
            &mut cache,
            Kind::GatewayClass,
            class,
            &format!("controllerName: {controller}"),
        );
        put(
            &mut cache,
            Kind::Gateway,
            gateway,
            &format!("gatewayClassName: {class}"),
        );
    }
    cache.take_changes();
    cache
}

fn selected(cache: &ClusterCache) -> Vec<String> {
    cache.selection().iter().map(ToString::to_string).collect()
}

fn report(kind: Kind, id: &str, status: &str) -> StatusReports {
    let key = key(kind, id);
    let mut reports = StatusReports::default();
    let change = StatusChange {
        kind: kind.resource_type().to_owned(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        global: false,
        status: Some(yaml(status)),
    };
    let full = true;
    let changes = vec![change];
    reports.on_event(StatusEvent { full, changes }, SyncTarget::Zone);
    reports
}

fn patch(reports: &StatusReports, cache: &ClusterCache, key: &WatchedKey) -> Option<Value> {
    let patch = reports.patch(key, cache, None, Timestamp::UNIX_EPOCH);
    patch.map(|patch| patch["status"].clone())
}

#[test]
fn selection_follows_references_and_ends_with_the_gateway() {
    let mut cache = cluster(SyncTarget::Zone);
    let policy = "{ targetRefs: [{ kind: Service, name: web }], validation: { caCertificateRefs: [{ kind: ConfigMap, name: ca }] } }";
    put(&mut cache, Kind::BackendTlsPolicy, "b/tls", policy);
    put(&mut cache, Kind::ReferenceGrant, "mesh/grant", "{}");
    put(&mut cache, Kind::ReferenceGrant, "unused/grant", "{}");
    let foreign = "{ parentRefs: [{ name: other }, { name: world }], rules: [{ backendRefs: [{ name: no }] }] }";
    put(&mut cache, Kind::HttpRoute, "a/foreign", foreign);
    let route = "{ parentRefs: [{ kind: ListenerSet, name: set, namespace: a }], rules: [{
        filters: [{ requestMirror: { backendRef: { name: copy, namespace: a } } }],
        backendRefs: [{ name: web }, { group: kuma.io, kind: MeshService, name: shop_mesh_svc_80 }] }] }";
    put(&mut cache, Kind::HttpRoute, "b/route", route);
    put(
        &mut cache,
        Kind::ListenerSet,
        "a/set",
        "parentRef: { name: edge }",
    );
    let expected = [
        "GatewayClass torii",
        "Gateway a/edge",
        "ListenerSet a/set",
        "HTTPRoute b/route",
        "BackendService a/copy",
        "BackendService b/web",
        "BackendTLSPolicy b/tls",
        "KubernetesNamespace a",
        "KubernetesNamespace b",
        "KubernetesNamespace mesh",
        "ReferenceGrant mesh/grant",
        "CABundle b/ca",
    ];
    assert_eq!(selected(&cache), expected);
    put(
        &mut cache,
        Kind::Gateway,
        "a/edge",
        "gatewayClassName: other",
    );
    assert_eq!(selected(&cache), ["GatewayClass torii"]);
}

#[test]
fn secret_of_another_namespace_is_selected_only_while_granted() {
    let mut cache = cluster(SyncTarget::Zone);
    let secret = key(Kind::Secret, "b/site");
    let gateway = "{ gatewayClassName: torii, listeners: [{ tls: { certificateRefs: [{ name: site, namespace: b }] } }] }";
    put(&mut cache, Kind::Gateway, "a/edge", gateway);
    for (from, name, is_granted) in [("a", "x", false), ("a", "site", true), ("c", "site", false)] {
        let grant = format!(
            "{{ from: [{{ group: gateway.networking.k8s.io, kind: Gateway, namespace: {from} }}], to: [{{ kind: Secret, name: {name} }}] }}"
        );
        put(&mut cache, Kind::ReferenceGrant, "b/grant", &grant);
        assert_eq!(cache.selection().contains(&secret), is_granted, "{grant}");
    }
}

#[test]
fn global_route_selects_local_service_and_copy_is_not_forwarded() {
    let mut cache = cluster(SyncTarget::Zone);
    let resource = yaml(
        "{ labels: { kuma.io/origin: global, k8s.kuma.io/namespace: b, torii.io/cluster: c }, spec: { rules: [{ backendRefs: [{ name: web }] }] } }",
    );
    let ResourceOwner::Global(targets) = ResourceOwner::of(&resource, cache.target, "c") else {
        panic!("the resource belongs to the global control plane");
    };
    cache.set_global(
        &ResourceKey::new("HTTPRoute", "", "r.b_global"),
        targets,
        Vec::new(),
    );
    let labels = json!({ "metadata": { "labels": { "kuma.io/origin": "global" } } });
    put_with(&mut cache, Kind::Gateway, "b/copy", "{}", labels);
    put(
        &mut cache,
        Kind::HttpRoute,
        "b/local",
        "parentRefs: [{ name: copy }]",
    );
    assert!(cache.selection().contains(&key(Kind::Service, "b/web")));
    assert!(cache.is_forwarded(&key(Kind::HttpRoute, "b/local")));
    assert!(!cache.is_forwarded(&key(Kind::Gateway, "b/copy")));
    assert!(cache.definition(&key(Kind::Gateway, "b/copy")).is_some());
}

#[test]
fn second_list_removes_missing_objects_only_when_it_ends() {
    let mut cache = cluster(SyncTarget::Zone);
    let edge = key(Kind::Gateway, "a/edge");
    cache.apply(ClusterEvent::ListStarted(Kind::Gateway));
    cache.select();
    assert!(cache.is_forwarded(&edge));
    cache.apply(ClusterEvent::ListEnded(Kind::Gateway));
    cache.select();
    assert!(!cache.is_forwarded(&edge) && cache.take_changes().resources.contains(&edge));
}

#[test]
fn kinds_are_written_after_those_that_they_use() {
    let order = Kind::write_order();
    let chain = [
        Kind::ConfigMap,
        Kind::BackendTlsPolicy,
        Kind::Service,
        Kind::HttpRoute,
        Kind::Gateway,
    ];
    let position = |kind: Kind| order.iter().position(|other| *other == kind.descriptor());
    assert!(chain.map(|kind| position(kind).unwrap()).is_sorted());
    for kind in Kind::stored() {
        let key = kind.key_of_resource("a.b.shop");
        assert_eq!(
            WatchedKey::from_resource(&key.resource().unwrap()),
            Some(key)
        );
    }
    assert_eq!(key(Kind::EndpointSlice, "a/web").resource(), None);
}

#[test]
fn rejection_affects_status_only_when_it_changes() {
    let mut cache = cluster(SyncTarget::Zone);
    let edge = key(Kind::Gateway, "a/edge");
    let mut rejections = Rejections::default();
    let resource = edge.resource().unwrap();
    let report = |result| FlushReport {
        results: vec![(resource.clone(), result)],
        has_failed: false,
    };
    let rejected = Err(ProblemDetails::default());
    let stored = Ok(WriteReceipt {
        revision: 1,
        outcome: Outcome::Created,
    });
    for (result, affected) in [
        (&stored, 0),
        (&rejected, 1),
        (&rejected, 0),
        (&stored, 1),
        (&rejected, 1),
    ] {
        let keys = rejections.update(&[].into(), report(result.clone()), &cache);
        assert_eq!(keys.len(), affected);
        assert_eq!(rejections.get(&edge).is_some(), result.is_err());
    }
    assert_eq!(desired_state(&resource, &cache), DesiredState::Present);
    put(
        &mut cache,
        Kind::Gateway,
        "a/edge",
        "gatewayClassName: other",
    );
    rejections.update(
        &cache.take_changes().resources,
        FlushReport::default(),
        &cache,
    );
    assert_eq!(desired_state(&resource, &cache), DesiredState::Absent);
    assert_eq!(rejections.get(&edge), None);
}

#[test]
fn service_gets_endpoints_by_port_name_with_their_sidecars() {
    let mut cache = cluster(SyncTarget::Zone);
    let service = key(Kind::Service, "a/web");
    let route = "{ parentRefs: [{ name: edge }], rules: [{ backendRefs: [{ name: web }] }] }";
    put(&mut cache, Kind::HttpRoute, "a/route", route);
    let ports = yaml(
        "spec: { ports: [{ port: 80, protocol: TCP }, { name: dns, port: 53, protocol: UDP }] }",
    );
    put_core(
        &mut cache,
        service.clone(),
        CachedObject::from_service(ports),
    );
    let slice = "{ metadata: { labels: { kubernetes.io/service-name: web } }, addressType: IPv4,
        ports: [{ name: '', port: 8080 }], endpoints: [
        { addresses: [10.0.0.3], conditions: { ready: false, serving: true, terminating: true } },
        { addresses: [10.0.0.2], conditions: { ready: false } },
        { addresses: [10.0.0.1], conditions: {} }] }";
    for name in ["a/web-1", "a/web-2"] {
        let slice = CachedObject::from_slice(yaml(slice));
        put_core(&mut cache, key(Kind::EndpointSlice, name), slice);
    }
    cache.take_changes();
    let dataplane = ResourceKey::new("Dataplane", "blue", "pod.a");
    cache.set_sidecar(&dataplane, vec!["10.0.0.1:8080".parse().unwrap()]);
    assert_eq!(cache.take_changes().resources, [service.clone()].into());
    let ports = cache.spec(&service).unwrap()["ports"].take();
    let expected = "[{ address: 10.0.0.1, port: 8080, mesh: blue }, { address: 10.0.0.3, port: 8080, isTerminating: true }]";
    assert_eq!(ports[0]["endpoints"], yaml::<Value>(expected));
    assert!(ports[1]["endpoints"].get(0).is_none());
}

#[test]
fn listener_set_opens_only_accepted_ports() {
    let mut cache = cluster(SyncTarget::Zone);
    let spec = "{ parentRef: { name: edge }, listeners: [{ name: one, port: 81 }, { name: two, port: 82 }] }";
    let accepted = json!([{ "type": "Accepted", "status": "True" }]);
    let listeners = json!([{ "name": "two", "conditions": accepted }]);
    for (conditions, expected) in [(json!([]), vec![]), (accepted, vec![82])] {
        let status = json!({ "status": { "conditions": conditions, "listeners": listeners } });
        put_with(&mut cache, Kind::ListenerSet, "a/set", spec, status);
        let gateway = cache.take_changes().definitions.pop_first().unwrap();
        let ports = cache.definition(&gateway).unwrap().ports;
        assert_eq!(
            ports.iter().map(|port| port.number).collect::<Vec<_>>(),
            expected
        );
    }
}

#[test]
fn listener_set_is_not_accepted_after_its_gateway_is_deleted() {
    let mut cache = cluster(SyncTarget::Zone);
    let reports = StatusReports::default();
    let set = key(Kind::ListenerSet, "a/set");
    let spec = "parentRef: { name: edge }";
    let accepted =
        json!({ "status": { "conditions": [{ "type": "Accepted", "status": "True" }] } });
    put_with(&mut cache, Kind::ListenerSet, "a/set", spec, accepted);
    assert_eq!(patch(&reports, &cache, &set), None);

    cache.take_changes();
    cache.apply(ClusterEvent::Deleted(key(Kind::Gateway, "a/edge")));
    cache.select();
    assert!(cache.take_changes().statuses.contains(&set));
    let status = patch(&reports, &cache, &set).unwrap();
    assert_eq!(status["conditions"][0]["status"], "False");

    put_with(
        &mut cache,
        Kind::ListenerSet,
        "a/set",
        spec,
        json!({ "status": status }),
    );
    assert_eq!(patch(&reports, &cache, &set), None);
}

#[test]
fn gateway_is_not_programmed_after_its_class_is_deleted() {
    for (manager, expected) in [
        ("torii-kube", Some(json!(["False", "False"]))),
        ("other", None),
    ] {
        let mut cache = cluster(SyncTarget::Zone);
        let reports = StatusReports::default();
        let entry = json!({ "manager": manager, "subresource": "status" });
        let conditions = ["Accepted", "Programmed"]
            .map(|kind| json!({ "type": kind, "status": "True", "observedGeneration": 2 }));
        let written = json!({ "metadata": { "managedFields": [entry] }, "status": { "conditions": conditions } });
        put_with(
            &mut cache,
            Kind::Gateway,
            "a/edge",
            "gatewayClassName: torii",
            written,
        );
        cache.take_changes();
        cache.apply(ClusterEvent::Deleted(key(Kind::GatewayClass, "torii")));
        cache.select();
        let gateway = key(Kind::Gateway, "a/edge");
        assert!(cache.take_changes().statuses.contains(&gateway));
        let status = patch(&reports, &cache, &gateway);
        assert_eq!(
            status.map(|status| json!([0, 1].map(|index| &status["conditions"][index]["status"]))),
            expected
        );
    }
}

#[test]
fn probe_port_is_exposed_only_for_udp() {
    let mut cache = cluster(SyncTarget::Zone);
    let spec = "{ gatewayClassName: torii, listeners: [{ port: 9902, protocol: TCP }, { port: 9902, protocol: UDP }] }";
    put_with(&mut cache, Kind::Gateway, "a/edge", spec, json!({}));
    let gateway = cache.take_changes().definitions.pop_first().unwrap();
    let ports = cache.definition(&gateway).unwrap().ports;
    assert_eq!(Vec::from_iter(ports.iter().map(|port| port.is_udp)), [true]);
}

#[test]
fn route_status_replaces_only_own_entries_for_its_generation() {
    let mut cache = cluster(SyncTarget::Zone);
    let route = key(Kind::HttpRoute, "a/route");
    let entry =
        |name, controller| json!({ "parentRef": { "name": name }, "controllerName": controller });
    let kept = [
        entry("other", "example.com/other"),
        entry("world", CONTROLLER),
    ];
    let before = json!({ "status": { "parents": [kept[0], entry("gone", CONTROLLER), kept[1]] } });
    let spec = "parentRefs: [{ name: edge }]";
    put_with(&mut cache, Kind::HttpRoute, "a/route", spec, before);
    let reported = |generation: u8, status: &str, reason: &str| {
        let conditions = format!(
            "[{{ type: torii.io/Served, status: '{status}', reason: {reason}, message: '' }}]"
        );
        let parents = format!(
            "[{{ parentRef: {{ name: edge }}, gateway: a/edge, conditions: {conditions} }}]"
        );
        let status = format!("{{ observedGeneration: {generation}, parents: {parents} }}");
        report(Kind::HttpRoute, "a/route", &status)
    };
    let outdated = patch(&reported(7, "True", "Served"), &cache, &route).unwrap();
    assert_eq!(outdated["parents"], json!(kept));

    let status = patch(&reported(1, "True", "Served"), &cache, &route).unwrap();
    assert_eq!(status["parents"].as_array().unwrap()[..2], kept);
    assert_eq!(status["parents"][2]["parentRef"]["kind"], "Gateway");
    let written = json!({ "status": status, "metadata": { "generation": 1 } });
    put_with(&mut cache, Kind::HttpRoute, "a/route", spec, written);
    assert_eq!(patch(&reported(1, "True", "Served"), &cache, &route), None);
    assert_eq!(
        patch(&reported(1, "Unknown", "Pending"), &cache, &route),
        None
    );
    assert!(patch(&reported(1, "False", "NoProxy"), &cache, &route).is_some());

    let generation = 1;
    let message = "spec.rules: too long".to_owned();
    let rejection = ObjectRejection {
        generation,
        message,
    };
    let patch =
        StatusReports::default().patch(&route, &cache, Some(&rejection), Timestamp::UNIX_EPOCH);
    let condition = &patch.unwrap()["status"]["parents"][2]["conditions"][0];
    assert!(condition["message"].as_str().unwrap().ends_with("too long"));
}

#[test]
fn gateway_status_waits_for_its_infrastructure_and_includes_it() {
    let cache = cluster(SyncTarget::Zone);
    let edge = key(Kind::Gateway, "a/edge");
    let status = "{ observedGeneration: 1, conditions: [{ type: Programmed, status: 'True', reason: Programmed, message: '' }] }";
    let mut reports = report(Kind::Gateway, "a/edge", status);
    assert_eq!(patch(&reports, &cache, &edge), None);
    let infrastructure = GatewayInfrastructure {
        uid: String::new(),
        generation: 1,
        addresses: vec!["lb.example.com".to_owned(), "::1".to_owned()],
        problem: Some(InfrastructureProblem {
            is_rejection: false,
            reason: "AddressNotUsable",
            message: String::new(),
        }),
        stuck_rollout: None,
    };
    reports.on_infrastructures([(("a".to_owned(), "edge".to_owned()), infrastructure)].into());
    let status = patch(&reports, &cache, &edge).unwrap();
    assert_eq!(status["conditions"][0]["reason"], "AddressNotUsable");
    let addresses =
        "[{ type: Hostname, value: lb.example.com }, { type: IPAddress, value: '::1' }]";
    assert_eq!(status["addresses"], yaml::<Value>(addresses));
}

#[test]
fn class_is_accepted_only_by_the_control_plane_that_serves_it() {
    for (target, expected_class) in [
        (SyncTarget::Zone, "torii"),
        (SyncTarget::Global, "torii-global"),
    ] {
        let reports = StatusReports::default();
        let cache = cluster(target);
        for class in ["torii", "torii-global", "other"] {
            let status = patch(&reports, &cache, &key(Kind::GatewayClass, class));
            assert_eq!(
                status.is_some(),
                class == expected_class,
                "{target:?} {class}"
            );
        }
    }
}

#[test]
fn supported_features_are_sorted() {
    assert!(SUPPORTED_FEATURES.is_sorted_by(|a, b| a < b));
}
