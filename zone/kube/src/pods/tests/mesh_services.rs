//! Tests what the newer kinds need from Services and pods: MeshServices, labels and inbound names.

use super::addresses::{cache_with, stored_spec};
use super::*;

fn mesh_services(change: impl FnOnce(&mut SlimService)) -> Value {
    let ports = json!([{ "port": 80, "targetPort": "http", "appProtocol": "http" }, { "port": 53, "protocol": "UDP" }]);
    let mut service = shop_service(ports);
    let labels = [
        ("kuma.io/mesh", "east"),
        ("team", "a"),
        ("kuma.io/zone", "west"),
    ];
    *service.labels_mut() = labels.map(|(key, value)| (key.into(), value.into())).into();
    change(&mut service);
    let mut cache = cache_with(service);
    cache.update(CacheEvent::Pod(
        Event::Apply(Guarded(Ok(pod(|_| {})))).into(),
    ));
    stored_spec(&cache).map_or(Value::Null, |mut spec| spec["meshServices"].take())
}

#[test]
fn service_in_mesh_has_mesh_service() {
    let expected = json!([{
        "mesh": "east", "name": "shop", "namespace": "sales",
        "labels": { "team": "a", "k8s.kuma.io/is-headless-service": "false", "k8s.kuma.io/service-name": "shop" },
        "spec": {
            "selector": { "dataplaneTags": { "app": "shop", "k8s.kuma.io/namespace": "sales" } },
            "ports": [{ "name": "80", "port": 80, "targetPort": "http", "appProtocol": "http" }],
        },
    }]);
    assert_eq!(mesh_services(|_| {}), expected);
    assert!(mesh_services(|service| service.labels_mut().clear()).is_null());
    for key in ["kuma.io/gateway", "kuma.io/ignore"] {
        let annotate = |service: &mut SlimService| {
            *service.annotations_mut() = [(key.into(), "true".into())].into()
        };
        assert!(mesh_services(annotate).is_null(), "{key}");
    }
}

#[test]
fn headless_service_has_mesh_service_for_each_pod() {
    let all = mesh_services(|service| "None".clone_into(&mut service.spec.cluster_ip));
    assert!(
        all[0]["name"]
            .as_str()
            .unwrap()
            .starts_with("shop-5d8f-x1-")
    );
    assert_eq!(all[0]["labels"]["k8s.kuma.io/is-headless-service"], "true");
    assert_eq!(
        all[0]["spec"]["selector"]["dataplaneRef"]["name"],
        "shop-5d8f-x1.sales"
    );
}

#[test]
fn dataplane_has_pod_labels_and_named_inbounds() {
    let pod = pod(|pod| {
        pod["metadata"]["labels"]["k8s.kuma.io/namespace"] = "other".into();
        pod["spec"]["serviceAccountName"] = "shop".into();
    });
    let services = [shop_service(json!([{ "port": 80, "targetPort": 8080 }]))];
    let PodRole::Proxy(object, _) = role_of(&pod, &services) else {
        panic!("the pod has no Dataplane");
    };
    let expected = json!({
        "app": "shop", "pod-template-hash": "5d8f", "empty": "", "kuma.io/display-name": "shop-5d8f-x1",
        "kuma.io/env": "kubernetes", "k8s.kuma.io/namespace": "sales", "k8s.kuma.io/service-account": "shop",
    });
    assert_eq!(object["metadata"]["labels"], expected);
    let inbounds = networking(&pod, &services)["inbound"].take();
    assert_eq!(
        [&inbounds[0]["name"], &inbounds[1]["name"]],
        ["http", "metrics"]
    );
}

#[test]
fn annotation_lists_reachable_backends() {
    let annotated = |backends: &str| {
        pod(|pod| {
            let annotations = &mut pod["metadata"]["annotations"];
            annotations["kuma.io/transparent-proxying"] = "enabled".into();
            annotations["kuma.io/transparent-proxying-inbound-port"] = "15006".into();
            annotations["kuma.io/transparent-proxying-outbound-port"] = "15001".into();
            annotations["kuma.io/reachable-backends"] = backends.into();
        })
    };
    let pod = annotated("refs:\n- {kind: MeshService, name: db, namespace: data, port: 5432}");
    assert_eq!(
        networking(&pod, &[])["transparentProxying"]["reachableBackends"]["refs"],
        json!([{ "kind": "MeshService", "name": "db", "namespace": "data", "port": 5432 }])
    );
    assert!(matches!(
        role_of(&annotated("db"), &[]),
        PodRole::Invalid(_)
    ));
}
