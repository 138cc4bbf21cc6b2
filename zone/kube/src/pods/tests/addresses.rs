//! Tests what the controller reports about the addresses of Services and pods.

use torii_resource::kinds::KubernetesService;

use super::*;
use crate::resource_sync::{ClusterOrigin, ConvertedObject};

pub(super) fn cache_with(service: SlimService) -> PodCache {
    let mut cache = PodCache::new("system", NamespaceCache::new(futures::stream::empty()).0);
    cache.update(CacheEvent::Service(
        Event::Apply(Guarded(Ok(service))).into(),
    ));
    cache
}

/// Returns the spec that the zone stores for the Service `shop`.
pub(super) fn stored_spec(cache: &PodCache) -> Option<Value> {
    let object = cache.service_addresses(&("sales".to_owned(), "shop".to_owned()))?;
    let origin = ClusterOrigin {
        cluster: "c.pods".to_owned(),
        ..ClusterOrigin::default()
    };
    let converted = ConvertedObject::new(object, &KubernetesService::DESCRIPTOR, &origin);
    assert_eq!(converted.key().unwrap().name, "shop.sales");
    let text = converted.document.to_string();
    let parsed = format::from_json(text.as_bytes(), "object", &ReadOptions::default()).unwrap();
    let admitted = admit(&parsed.resource, None, &Mode::Zone("z".to_owned())).unwrap();
    Some(json!(KubernetesService::decode(&admitted.spec).unwrap()))
}

#[test]
fn service_reports_every_address_and_tcp_port() {
    let balancers = json!([{ "ip": "192.0.2.1" }, { "ip": "192.0.2.2", "ipMode": "Proxy" }, { "hostname": "lb" }]);
    let service = json!({
        "metadata": { "name": "shop", "namespace": "sales" },
        "spec": {
            "selector": { "app": "shop" }, "clusterIP": "10.96.0.3", "clusterIPs": ["10.96.0.3", "fd00:96::3"],
            "externalIPs": ["192.0.2.9"],
            "ports": [{ "port": 80, "targetPort": "http" }, { "port": 53, "protocol": "UDP" }, { "port": 81 }],
        },
        "status": { "loadBalancer": { "ingress": balancers } },
    });
    let cache = cache_with(serde_json::from_value(service).unwrap());
    let expected = json!({
        "clusterIPs": ["10.96.0.3", "fd00:96::3"], "externalIPs": ["192.0.2.1", "192.0.2.9"],
        "ports": [{ "port": 80, "service": "shop_sales_svc_80" }, { "port": 81, "service": "shop_sales_svc_81" }],
        "meshes": [], "otherPods": 0,
    });
    assert_eq!(stored_spec(&cache), Some(expected));
}

#[test]
fn service_that_mesh_cannot_route_is_not_reported() {
    let changes: [fn(&mut SlimService); 4] = [
        |service| service.spec.selector = torii_resource::CompactMap::default(),
        |service| "None".clone_into(&mut service.spec.cluster_ip),
        |service| "ExternalName".clone_into(&mut service.spec.r#type),
        |service| *service.annotations_mut() = [("kuma.io/ignore".into(), "true".into())].into(),
    ];
    for change in changes {
        let mut service = shop_service(json!([{ "port": 80 }]));
        assert!(stored_spec(&cache_with(service.clone())).is_some());
        change(&mut service);
        assert_eq!(stored_spec(&cache_with(service)), None);
    }
}

#[test]
fn service_follows_pods_into_mesh() {
    let mut cache = cache_with(shop_service(json!([{ "port": 80 }])));
    let mut after = |event: Event<Guarded<SlimPod>>| {
        let affected = cache.update(CacheEvent::Pod(event.into()));
        assert_eq!(affected.services.len(), 1);
        stored_spec(&cache).map(|spec| json!([spec["meshes"], spec["otherPods"]]))
    };
    let named = |name: &str, annotations: Value| {
        Guarded(Ok(pod(|pod| {
            pod["metadata"]["name"] = name.into();
            pod["metadata"]["annotations"] = annotations;
        })))
    };
    let injected = json!({ "kuma.io/sidecar-injected": "true" });
    let gateway = json!({ "kuma.io/sidecar-injected": "true", "kuma.io/gateway": "enabled" });
    assert_eq!(after(Event::Apply(named("old", json!({})))), None);
    assert_eq!(
        after(Event::Apply(named("new", injected))),
        Some(json!([["east"], 1]))
    );
    assert_eq!(
        after(Event::Delete(named("old", json!({})))),
        Some(json!([["east"], 0]))
    );
    assert_eq!(after(Event::Apply(named("new", gateway))), None);
}

#[test]
fn pod_deleted_during_watch_outage_is_forgotten() {
    let mut cache = cache_with(shop_service(json!([{ "port": 80 }])));
    let plain = pod(|pod| pod["metadata"]["annotations"] = json!({}));
    for event in [
        Event::Init,
        Event::InitApply(Guarded(Ok(plain))),
        Event::InitDone,
    ] {
        cache.update(CacheEvent::Pod(event.into()));
    }
    assert_eq!(stored_spec(&cache), None);
    cache.update(CacheEvent::Pod(Event::Init.into()));
    assert_eq!(
        cache
            .update(CacheEvent::Pod(Event::InitDone.into()))
            .services
            .len(),
        1
    );
    assert!(stored_spec(&cache).is_some());
}

/// Returns the address, port, service and role of each inbound.
fn inbounds(pod: &SlimPod, services: &[SlimService]) -> Vec<String> {
    let networking = networking(pod, services);
    let lines = networking["inbound"]
        .as_array()
        .unwrap()
        .iter()
        .map(|inbound| {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let [service, role] =
                ["kuma.io/service", "torii.io/inbound-role"].map(|tag| text(&inbound["tags"][tag]));
            let line = format!(
                "{}:{} {service} {role}",
                text(&inbound["address"]),
                inbound["port"]
            );
            line.trim_end().to_owned()
        });
    lines.collect()
}

#[test]
fn every_declared_port_and_published_address_gets_inbound() {
    let dual =
        pod(|pod| pod["status"]["podIPs"] = json!([{ "ip": "10.1.0.7" }, { "ip": "fd00::7" }]));
    let mut service = shop_service(json!([{ "port": 80, "targetPort": "http" }]));
    let main = ":8080 shop_sales_svc_80";
    let metrics = ":9102 shop_sales_svc_80 container-port";
    assert_eq!(inbounds(&dual, &[service.clone()]), [main, metrics]);
    service.spec.ip_families = vec!["IPv4".to_owned(), "IPv6".to_owned()];
    let second = "fd00::7:8080 shop_sales_svc_80 second-address";
    assert_eq!(inbounds(&dual, &[service]), [main, second, metrics]);
}

#[test]
fn excluded_and_ignored_ports_stay_outside_mesh() {
    let mut service = shop_service(json!([{ "port": 80, "targetPort": "http" }]));
    let excluded = pod(|pod| {
        pod["metadata"]["annotations"]["traffic.kuma.io/exclude-inbound-ports"] =
            "8080, 9000-9200".into();
    });
    assert_eq!(
        inbounds(&excluded, &[service.clone()]),
        [":8080 shop_sales_svc_80 excluded"]
    );
    *service.annotations_mut() = [("kuma.io/ignore".into(), "true".into())].into();
    let expected = [
        ":49151 shop_sales_svc",
        ":9102 shop_sales_svc container-port",
    ];
    assert_eq!(inbounds(&pod(|_| {}), &[service]), expected);
}

#[test]
fn service_that_publishes_unready_pods_needs_only_ready_sidecar() {
    let mut service = shop_service(json!([{ "port": 81, "targetPort": "metrics" }]));
    service.spec.publish_not_ready_addresses = true;
    let networking = networking(&pod(|_| {}), &[service]);
    assert_eq!(networking["inbound"][0]["health"]["ready"], true);
}

#[test]
fn session_affinity_gives_warning() {
    let mut service = shop_service(json!([{ "port": 80, "targetPort": "http" }]));
    "ClientIP".clone_into(&mut service.spec.session_affinity);
    let PodRole::Proxy(_, Some(warning)) = role_of(&pod(|_| {}), &[service]) else {
        panic!("expected a Dataplane with a warning");
    };
    assert!(
        warning.starts_with("Service shop: spec.sessionAffinity"),
        "{warning}"
    );
}

#[test]
fn host_port_node_port_and_proxying_balancer_give_warning() {
    let mut service = shop_service(json!([{ "port": 80, "targetPort": "http" }]));
    assert_eq!(
        cache_with(service.clone()).bypass_warning(&pod(|_| {})),
        None
    );
    let published = |annotation: &str, value: &str| {
        pod(|pod| {
            pod["spec"]["containers"][0]["ports"][0]["hostPort"] = 8000.into();
            pod["metadata"]["annotations"][annotation] = value.into();
        })
    };
    "NodePort".clone_into(&mut service.spec.r#type);
    let cache = cache_with(service.clone());
    let warning = cache.bypass_warning(&published("other", "")).unwrap();
    assert!(
        warning.contains("hostPort 8000, the nodePort of Service shop"),
        "{warning}"
    );
    // These receive plaintext by design.
    let excluded = published("traffic.kuma.io/exclude-inbound-ports", "8080");
    assert_eq!(cache.bypass_warning(&excluded), None);
    assert_eq!(
        cache.bypass_warning(&published("kuma.io/gateway", "enabled")),
        None
    );

    "LoadBalancer".clone_into(&mut service.spec.r#type);
    for (ingress, bypasses) in [
        (json!({ "ip": "192.0.2.1" }), false),
        (json!({ "ip": "192.0.2.1", "ipMode": "Proxy" }), true),
        (json!({ "hostname": "lb" }), true),
    ] {
        service.status.load_balancer.ingress = vec![serde_json::from_value(ingress).unwrap()];
        let warning = cache_with(service.clone()).bypass_warning(&pod(|_| {}));
        assert_eq!(warning.is_some(), bypasses);
    }
}
