//! Tests Services whose endpoints come from custom EndpointSlices.

use super::addresses::{cache_with, stored_spec};
use super::*;
use crate::cluster::namespaced_name;
use crate::pods::cache::AffectedObjects;

/// Returns a cache with the default pod and the Service `shop`, which has no selector.
fn cache() -> PodCache {
    let ports =
        json!([{ "name": "web", "port": 80, "targetPort": 80 }, { "name": "unused", "port": 81 }]);
    let mut cache = cache_with(service(
        "shop",
        json!({ "clusterIP": "10.96.0.3", "ports": ports }),
    ));
    cache.update(CacheEvent::Pod(
        Event::Apply(Guarded(Ok(pod(|_| {})))).into(),
    ));
    cache
}

fn apply_slice(cache: &mut PodCache, namespace: &str, endpoints: &Value) -> AffectedObjects {
    let slice = json!({
        "metadata": { "name": "shop-1", "namespace": namespace, "labels": { "kubernetes.io/service-name": "shop" } },
        "endpoints": endpoints, "ports": [{ "name": "web", "port": 9102 }],
    });
    let slice = Guarded(Ok(serde_json::from_value(slice).unwrap()));
    cache.update(CacheEvent::Slice(Event::Apply(slice).into()))
}

/// Returns the pod's inbounds that belong to the Service.
fn service_inbounds(cache: &PodCache) -> Vec<Value> {
    let Some((_, PodRole::Proxy(object, None))) = cache.role(&namespaced_name(&pod(|_| {}))) else {
        panic!("expected a Dataplane");
    };
    let inbounds = object["spec"]["networking"]["inbound"].as_array().unwrap();
    let inbounds = inbounds.iter().filter(|inbound| {
        inbound["tags"]["k8s.kuma.io/service-name"] == "shop"
            && inbound["tags"]["torii.io/inbound-role"].is_null()
    });
    inbounds
        .map(|inbound| {
            json!([
                inbound["port"],
                inbound["tags"]["kuma.io/service"],
                inbound["health"]["ready"]
            ])
        })
        .collect()
}

#[test]
fn pod_is_endpoint_while_slice_lists_it_as_ready() {
    let mut cache = cache();
    let listed = json!([{ "addresses": ["10.1.0.7"] }, { "addresses": ["192.0.2.1"] }]);
    let unready = json!([{ "addresses": ["10.1.0.7"], "conditions": { "ready": false } }]);
    for removed in [unready, Value::Null] {
        let affected = apply_slice(&mut cache, "sales", &listed);
        assert_eq!((affected.pods.len(), affected.services.len()), (1, 1));
        assert_eq!(
            service_inbounds(&cache),
            [json!([9102, "shop_sales_svc_80", true])]
        );
        let spec = stored_spec(&cache).unwrap();
        assert_eq!(
            json!([spec["meshes"], spec["otherPods"]]),
            json!([["east"], 1])
        );

        assert_eq!(apply_slice(&mut cache, "sales", &removed), affected);
        assert!(service_inbounds(&cache).is_empty());
        assert_eq!(stored_spec(&cache), None);
    }
}

#[test]
fn service_leaves_mesh_when_listed_pod_terminates() {
    let mut cache = cache();
    apply_slice(&mut cache, "sales", &json!([{ "addresses": ["10.1.0.7"] }]));
    let failed = pod(|pod| pod["status"]["phase"] = "Failed".into());
    let affected = cache.update(CacheEvent::Pod(Event::Apply(Guarded(Ok(failed))).into()));
    assert_eq!(affected.services.len(), 1);
    assert_eq!(stored_spec(&cache), None);
}

#[test]
fn slice_in_other_namespace_gives_warning_and_no_inbound() {
    let mut cache = cache();
    let affected = apply_slice(&mut cache, "other", &json!([{ "addresses": ["10.1.0.7"] }]));
    assert_eq!(affected.pods.len(), 1);
    assert!(service_inbounds(&cache).is_empty());
    let warning = cache.bypass_warning(&pod(|_| {})).unwrap();
    assert!(warning.contains("Service other/shop"), "{warning}");
}

#[test]
fn mesh_service_targets_port_of_slice() {
    let mut cache = cache();
    let mut service = SlimService::clone(&cache.service("sales", "shop").unwrap());
    *service.labels_mut() = [("kuma.io/mesh".into(), "east".into())].into();
    cache.update(CacheEvent::Service(
        Event::Apply(Guarded(Ok(service))).into(),
    ));
    apply_slice(&mut cache, "sales", &json!([{ "addresses": ["10.1.0.7"] }]));
    let spec = &stored_spec(&cache).unwrap()["meshServices"][0]["spec"];
    assert_eq!(spec["ports"][0]["targetPort"], 9102);
    assert_eq!(
        spec["selector"]["dataplaneTags"]["k8s.kuma.io/service-name"],
        "shop"
    );
}
