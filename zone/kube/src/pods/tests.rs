use serde_json::{Value, json};
use torii_resource::format::{self, ReadOptions};
use torii_resource::{Mode, admit};

use super::cache::{CacheEvent, PodCache};
use super::dataplane::{PodRole, role};
use super::observed::{SlimPod, SlimService};
use super::service_upstream::missing;
use crate::api::WatcherEvent;
use crate::gateway_instance::NamespaceMeta;

/// A pod of a Deployment with a web server, something that counts, and a proxy that is a native sidecar.
fn pod(change: impl FnOnce(&mut Value)) -> SlimPod {
    let mut pod = json!({
        "metadata": {
            "name": "shop-5d8f-x1", "namespace": "sales", "uid": "u-1",
            "labels": { "app": "shop", "pod-template-hash": "5d8f", "kuma.io/mesh": "east", "empty": "" },
            "annotations": { "kuma.io/sidecar-injected": "true", "other/annotation": "long" },
            "ownerReferences": [{ "kind": "ReplicaSet", "name": "shop-5d8f", "controller": true }],
        },
        "spec": {
            "containers": [
                { "name": "web", "ports": [{ "name": "http", "containerPort": 8080 }] },
                { "name": "count", "ports": [{ "name": "http", "containerPort": 53, "protocol": "UDP" }, { "name": "metrics", "containerPort": 9102 }] },
            ],
            "initContainers": [{ "name": "kuma-sidecar", "restartPolicy": "Always" }, { "name": "migrate" }],
        },
        "status": {
            "phase": "Running", "podIP": "10.1.0.7",
            "containerStatuses": [{ "name": "web", "ready": true }, { "name": "count", "ready": false }],
            "initContainerStatuses": [{ "name": "kuma-sidecar", "ready": true }, { "name": "migrate", "ready": false }],
        },
    });
    change(&mut pod);
    serde_json::from_value(pod).unwrap()
}

fn service(name: &str, spec: Value) -> SlimService {
    let service = json!({ "metadata": { "name": name, "namespace": "sales" }, "spec": spec });
    serde_json::from_value(service).unwrap()
}

fn shop(ports: Value) -> SlimService {
    service(
        "shop",
        json!({ "selector": { "app": "shop" }, "clusterIP": "10.96.0.3", "ports": ports }),
    )
}

fn role_of(pod: &SlimPod, services: &[SlimService]) -> PodRole {
    role(pod, None, services.iter())
}

/// The networking of the pod's Dataplane, which the door takes.
fn networking(pod: &SlimPod, services: &[SlimService]) -> Value {
    let PodRole::Proxy(mut object, complaint) = role_of(pod, services) else {
        panic!("{:?}", role_of(pod, services));
    };
    assert_eq!(complaint, None);
    object["apiVersion"] = "kuma.io/v1alpha1".into();
    object["kind"] = "Dataplane".into();
    let text = object.to_string();
    let read = format::from_json(text.as_bytes(), "object", &ReadOptions::default()).unwrap();
    admit(&read.resource, None, &Mode::Zone("z".to_owned())).unwrap();
    object["spec"]["networking"].take()
}

#[test]
fn each_tcp_port_of_each_service_is_an_inbound_with_the_readiness_of_its_container() {
    let ports = json!([
        { "port": 80, "targetPort": "http", "appProtocol": "HTTP" },
        { "port": 81, "targetPort": "metrics" },
        { "port": 53, "targetPort": 53, "protocol": "UDP" },
        { "port": 82, "targetPort": "nothing" },
        { "port": 83, "targetPort": 7000 },
    ]);
    let others = [
        service("all", json!({ "ports": [{ "port": 1 }] })),
        service(
            "name",
            json!({ "type": "ExternalName", "selector": { "app": "shop" }, "ports": [{ "port": 1 }] }),
        ),
        service(
            "other",
            json!({ "selector": { "app": "x" }, "ports": [{ "port": 1 }] }),
        ),
        shop(ports),
    ];
    let networking = networking(&pod(|_| {}), &others);
    let inbounds = networking["inbound"].as_array().unwrap();
    let said: Vec<_> = inbounds
        .iter()
        .map(|inbound| {
            let tags = &inbound["tags"];
            (
                inbound["port"].as_u64().unwrap(),
                tags["kuma.io/service"].as_str().unwrap(),
                tags["kuma.io/protocol"].as_str().unwrap(),
                inbound["health"]["ready"].as_bool(),
            )
        })
        .collect();
    assert_eq!(
        said,
        [
            (8080, "shop_sales_svc_80", "http", Some(true)),
            (9102, "shop_sales_svc_81", "tcp", Some(false)),
            // No container says that it has this port: all have to be ready.
            (7000, "shop_sales_svc_83", "tcp", Some(false)),
        ]
    );
    assert_eq!(
        inbounds[0]["tags"],
        json!({
            "app": "shop", "pod-template-hash": "5d8f", "k8s.kuma.io/namespace": "sales", "k8s.kuma.io/service-name": "shop",
            "k8s.kuma.io/service-port": "80", "kuma.io/protocol": "http", "kuma.io/service": "shop_sales_svc_80",
        })
    );
}

#[test]
fn a_pod_that_leaves_gets_nothing_new_and_one_that_has_ended_is_no_proxy() {
    let services = [shop(json!([{ "port": 80, "targetPort": "http" }]))];
    let ready = |pod: &SlimPod| networking(pod, &services)["inbound"][0]["health"]["ready"].clone();
    let leaving = pod(|pod| pod["metadata"]["deletionTimestamp"] = "2026-12-20T12:00:00Z".into());
    assert_eq!(ready(&leaving), false);
    let unready = pod(|pod| pod["status"]["initContainerStatuses"][0]["ready"] = false.into());
    assert_eq!(ready(&unready), false, "its proxy does not serve yet");
    let conditions = |ready: &str| json!([{ "type": "ContainersReady", "status": "True" }, { "type": "Ready", "status": ready }]);
    let lost = pod(|pod| pod["status"]["conditions"] = conditions("False"));
    assert_eq!(ready(&lost), false, "nobody has heard of its node");
    let back = pod(|pod| pod["status"]["conditions"] = conditions("True"));
    assert_eq!(ready(&back), true);
    let unseen = pod(|pod| pod["status"] = json!({ "phase": "Pending", "podIP": "10.1.0.7" }));
    assert_eq!(ready(&unseen), Value::Null);
    for phase in ["Succeeded", "Failed"] {
        let ended = pod(|pod| pod["status"]["phase"] = phase.into());
        assert_eq!(role_of(&ended, &services), PodRole::Stranger);
    }
    let homeless = pod(|pod| pod["status"] = json!({ "phase": "Pending" }));
    assert_eq!(role_of(&homeless, &services), PodRole::Stranger);
}

#[test]
fn a_pod_without_services_is_known_by_what_it_belongs_to() {
    let service = |change: fn(&mut Value)| {
        let networking = networking(&pod(change), &[]);
        assert_eq!(networking["inbound"][0]["port"], 49151);
        networking["inbound"][0]["tags"]["kuma.io/service"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    assert_eq!(service(|_| {}), "shop_sales_svc");
    assert_eq!(
        service(|pod| pod["metadata"]["ownerReferences"] = json!([])),
        "shop-5d8f-x1_sales_svc"
    );
    let job = |name: &str| json!([{ "kind": "Job", "name": name }]);
    assert_eq!(
        service(|pod| pod["metadata"]["ownerReferences"] =
            json!([{ "kind": "StatefulSet", "name": "db" }])),
        "db_sales_svc"
    );
    let of_job = |name: &str| {
        let owners = job(name);
        let pod = pod(|pod| {
            pod["metadata"]["ownerReferences"] = owners;
            pod["metadata"]["creationTimestamp"] = "2026-12-20T12:00:05Z".into();
        });
        networking(&pod, &[])["inbound"][0]["tags"]["kuma.io/service"].clone()
    };
    // 12:00 of that day, as the controller of CronJobs writes it.
    assert_eq!(of_job("backup-29962800"), "backup_sales_svc");
    assert_eq!(of_job("import-20261220"), "import-20261220_sales_svc");
}

#[test]
fn an_api_gateway_has_the_tags_of_its_first_service() {
    let gateway = |kind: &str| {
        let kind = kind.to_owned();
        pod(move |pod| {
            let annotations = &mut pod["metadata"]["annotations"];
            annotations["kuma.io/gateway"] = kind.into();
            annotations["kuma.io/transparent-proxying"] = "enabled".into();
            annotations["kuma.io/transparent-proxying-inbound-port"] = "15006".into();
            annotations["kuma.io/transparent-proxying-outbound-port"] = "15001".into();
        })
    };
    let services = [shop(
        json!([{ "port": 80, "targetPort": "http", "appProtocol": "http" }, { "port": 81, "targetPort": 1 }]),
    )];
    let networking = networking(&gateway("enabled"), &services);
    assert_eq!(networking["inbound"], Value::Null);
    assert_eq!(
        networking["gateway"]["tags"]["kuma.io/service"],
        "shop_sales_svc_80"
    );
    assert_eq!(
        networking["gateway"]["tags"]["kuma.io/protocol"],
        Value::Null
    );
    assert_eq!(
        networking["transparentProxying"],
        json!({ "redirectPortInbound": 15006, "redirectPortOutbound": 15001 })
    );
    let PodRole::Wrong(reason) = role_of(&gateway("provided"), &services) else {
        panic!("it cannot be done");
    };
    assert!(reason.contains("provided"), "{reason}");
}

#[test]
fn the_proxy_of_a_pod_with_an_ipv6_address_takes_what_comes_over_ipv6() {
    let redirected = |ips: Value| {
        let pod = pod(move |pod| {
            let annotations = &mut pod["metadata"]["annotations"];
            annotations["kuma.io/transparent-proxying"] = "enabled".into();
            annotations["kuma.io/transparent-proxying-inbound-port"] = "15006".into();
            annotations["kuma.io/transparent-proxying-outbound-port"] = "15001".into();
            pod["status"]["podIP"] = ips[0]["ip"].clone();
            pod["status"]["podIPs"] = ips;
        });
        networking(&pod, &[])["transparentProxying"]["ipFamilyMode"].clone()
    };
    let (four, six) = (json!({ "ip": "10.0.0.7" }), json!({ "ip": "fd00::7" }));
    assert_eq!(redirected(json!([four])), Value::Null);
    for ips in [json!([six]), json!([four, six])] {
        assert_eq!(redirected(ips), "DualStack");
    }
}

#[test]
fn a_builtin_gateway_says_its_tags_unless_its_proxy_does() {
    let gateway = |tags: Option<&str>, argument: &str| {
        let (tags, argument) = (tags.map(str::to_owned), argument.to_owned());
        pod(move |pod| {
            pod["metadata"]["annotations"] = json!({ "kuma.io/gateway": "builtin" });
            if let Some(tags) = tags {
                pod["metadata"]["annotations"]["kuma.io/tags"] = tags.into();
            }
            pod["spec"]["containers"][0]["args"] = json!([argument]);
        })
    };
    let own = gateway(Some(r#"{"kuma.io/service":"edge_sales_svc"}"#), "--name=x");
    assert_eq!(
        networking(&own, &[]),
        json!({ "address": "10.1.0.7", "gateway": { "type": "BUILTIN", "tags": { "kuma.io/service": "edge_sales_svc" } } })
    );
    assert_eq!(
        role_of(&gateway(None, "--dataplane={}"), &[]),
        PodRole::Stranger
    );
    for tags in [None, Some("edge")] {
        let wrong = role_of(&gateway(tags, ""), &[]);
        assert!(
            matches!(&wrong, PodRole::Wrong(reason) if reason.contains("kuma.io/tags")),
            "{wrong:?}"
        );
    }
}

/// Guards the private keys of gateways: the proxy of any pod has a token, and as a builtin gateway it gets the keys of its
/// listeners.
#[test]
fn whoever_may_create_pods_does_not_become_the_gateway_of_others_by_an_annotation() {
    for (service, may) in [
        ("shop_sales_svc", true),
        ("shop_sales_svc_8080", true),
        ("edge", false),
        ("shop_sales", false),
        ("pay_money_svc_80", false),
        ("pay_money_svc_sales_svcx", false),
        ("shop_sales_svc_x", false),
        ("shop_sales_svc_80_money_svc_80", false),
    ] {
        let pod = pod(|pod| {
            let tags = json!({ "kuma.io/service": service }).to_string();
            pod["metadata"]["annotations"] =
                json!({ "kuma.io/gateway": "builtin", "kuma.io/tags": tags });
        });
        match role_of(&pod, &[]) {
            PodRole::Proxy(..) => assert!(may, "{service}"),
            PodRole::Wrong(reason) => {
                assert!(!may && reason.contains("MeshGatewayInstance"), "{reason}");
            }
            PodRole::Stranger => panic!("{service}"),
        }
    }
}

#[test]
fn what_is_wrong_is_said_with_the_name_of_what_says_it() {
    let services = [shop(json!([{ "port": 80, "targetPort": "nothing" }]))];
    let PodRole::Proxy(_, Some(complaint)) = role_of(&pod(|_| {}), &services) else {
        panic!("it has a proxy, and a Service that leads nowhere");
    };
    assert!(complaint.contains("(shop)"), "{complaint}");
    let mut wrong = shop(json!([{ "port": 80, "targetPort": "http" }]));
    let key = "80.service.kuma.io/protocol".to_owned();
    wrong
        .metadata
        .annotations
        .insert(key, "websocket".to_owned());
    let PodRole::Proxy(object, Some(complaint)) = role_of(&pod(|_| {}), &[wrong]) else {
        panic!("it has a proxy, and a Service with a protocol that nobody knows");
    };
    let tags = &object["spec"]["networking"]["inbound"][0]["tags"];
    assert_eq!(tags["kuma.io/protocol"], "tcp");
    assert!(complaint.contains("Service shop"), "{complaint}");
    let word = pod(|pod| pod["metadata"]["annotations"]["kuma.io/sidecar-injected"] = "on".into());
    let PodRole::Wrong(reason) = role_of(&word, &services) else {
        panic!("on is no word of Kuma's");
    };
    assert!(
        reason.starts_with("kuma.io/sidecar-injected is \"on\""),
        "{reason}"
    );
}

#[test]
fn a_change_of_a_service_concerns_the_pods_that_it_selects_or_did() {
    let named = |name: &str, app: &str| {
        let (name, app) = (name.to_owned(), app.to_owned());
        pod(move |pod| {
            pod["metadata"]["name"] = name.into();
            pod["metadata"]["labels"]["app"] = app.into();
        })
    };
    let mut known = PodCache::default();
    let stranger = pod(|pod| pod["metadata"]["annotations"] = json!({}));
    let pods = vec![
        named("a", "shop"),
        named("b", "cart"),
        named("c", "other"),
        stranger,
    ];
    assert_eq!(
        known
            .take(CacheEvent::Pod(WatcherEvent::All(pods)))
            .pods
            .len(),
        3
    );
    known.take(CacheEvent::Service(WatcherEvent::All(vec![shop(
        json!([]),
    )])));
    let moved = service("shop", json!({ "selector": { "app": "cart" } }));
    let touched = known.take(CacheEvent::Service(WatcherEvent::Now(moved.clone())));
    let names: Vec<_> = touched.pods.iter().map(|(_, name)| name.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    let again = known.take(CacheEvent::Service(WatcherEvent::Now(moved)));
    assert!(again.pods.is_empty() && again.services.is_empty());
    // One whose annotations are taken away is no proxy any more.
    let mut left = named("a", "shop");
    left.metadata.annotations.clear();
    assert_eq!(
        known
            .take(CacheEvent::Pod(WatcherEvent::Now(left)))
            .pods
            .len(),
        1
    );
    assert!(known.role(&("sales".to_owned(), "a".to_owned())).is_none());
}

#[test]
fn services_in_the_mesh_are_marked_for_ingress_controllers_unless_somebody_says_otherwise() {
    let namespace = |value: &str| -> NamespaceMeta {
        let labels = json!({ "kuma.io/sidecar-injection": value });
        serde_json::from_value(json!({ "metadata": { "name": "sales", "labels": labels } }))
            .unwrap()
    };
    let marks = |spec: Value, annotations: Value, injection: &str| {
        let service =
            json!({ "metadata": { "name": "a", "annotations": annotations }, "spec": spec });
        let service: SlimService = serde_json::from_value(service).unwrap();
        missing(&service, Some(&namespace(injection))).len()
    };
    assert_eq!(marks(json!({}), json!({}), "enabled"), 2);
    assert_eq!(
        marks(
            json!({}),
            json!({ "ingress.kubernetes.io/service-upstream": "false" }),
            "enabled"
        ),
        1
    );
    assert_eq!(marks(json!({}), json!({}), "disabled"), 0);
    assert_eq!(
        marks(
            json!({}),
            json!({ "kuma.io/gateway": "builtin" }),
            "enabled"
        ),
        0
    );
    assert_eq!(
        marks(json!({}), json!({ "kuma.io/ignore": "true" }), "enabled"),
        0
    );
    assert_eq!(
        marks(json!({ "type": "ExternalName" }), json!({}), "enabled"),
        0
    );
}
