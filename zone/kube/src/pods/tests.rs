mod addresses;
mod endpoint_slices;
mod mesh_services;

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use torii_resource::format::{self, ReadOptions};
use torii_resource::{Mode, admit};

use super::cache::{CacheEvent, PodCache};
use super::dataplane::{PodRole, convert_pod};
use super::observed::{SlimPod, SlimService};
use super::service_upstream::missing_annotations;
use crate::cluster::{Guarded, NamespaceCache};

/// Builds a Deployment's pod with a web server, a metrics container and a native sidecar.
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

fn shop_service(ports: Value) -> SlimService {
    service(
        "shop",
        json!({ "selector": { "app": "shop" }, "clusterIP": "10.96.0.3", "ports": ports }),
    )
}

fn role_of(pod: &SlimPod, services: &[SlimService]) -> PodRole {
    convert_pod(pod, None, services.iter())
}

/// Returns the `networking` of the pod's Dataplane, after checking that the Dataplane passes
/// admission.
fn networking(pod: &SlimPod, services: &[SlimService]) -> Value {
    let PodRole::Proxy(mut object, warning) = role_of(pod, services) else {
        panic!("{:?}", role_of(pod, services));
    };
    assert_eq!(warning, None);
    object["apiVersion"] = "kuma.io/v1alpha1".into();
    object["kind"] = "Dataplane".into();
    let text = object.to_string();
    let parsed = format::from_json(text.as_bytes(), "object", &ReadOptions::default()).unwrap();
    admit(&parsed.resource, None, &Mode::Zone("z".to_owned())).unwrap();
    object["spec"]["networking"].take()
}

#[test]
fn each_service_tcp_port_becomes_inbound_with_container_readiness() {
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
        shop_service(ports),
    ];
    let networking = networking(&pod(|_| {}), &others);
    let inbounds = networking["inbound"].as_array().unwrap();
    let actual: Vec<_> = inbounds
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
        actual,
        [
            (8080, "shop_sales_svc_80", "http", Some(true)),
            (9102, "shop_sales_svc_81", "tcp", Some(false)),
            // No container declares this port, so all containers must be ready.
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
fn terminating_pod_is_unready_and_terminated_pod_has_no_dataplane() {
    let services = [shop_service(json!([{ "port": 80, "targetPort": "http" }]))];
    let ready = |pod: &SlimPod| networking(pod, &services)["inbound"][0]["health"]["ready"].clone();
    let terminating =
        pod(|pod| pod["metadata"]["deletionTimestamp"] = "2026-12-20T12:00:00Z".into());
    assert_eq!(ready(&terminating), false);
    let unready = pod(|pod| pod["status"]["initContainerStatuses"][0]["ready"] = false.into());
    assert_eq!(ready(&unready), false, "the sidecar is not ready");
    let conditions = |ready: &str| json!([{ "type": "ContainersReady", "status": "True" }, { "type": "Ready", "status": ready }]);
    let node_lost = pod(|pod| pod["status"]["conditions"] = conditions("False"));
    assert_eq!(ready(&node_lost), false, "the node is lost");
    let node_back = pod(|pod| pod["status"]["conditions"] = conditions("True"));
    assert_eq!(ready(&node_back), true);
    let no_status = pod(|pod| pod["status"] = json!({ "phase": "Pending", "podIP": "10.1.0.7" }));
    assert_eq!(ready(&no_status), Value::Null);
    for phase in ["Succeeded", "Failed"] {
        let terminated = pod(|pod| pod["status"]["phase"] = phase.into());
        assert_eq!(role_of(&terminated, &services), PodRole::Unmanaged);
    }
    let unscheduled = pod(|pod| pod["status"] = json!({ "phase": "Pending" }));
    assert_eq!(role_of(&unscheduled, &services), PodRole::Unmanaged);
}

#[test]
fn pod_without_service_is_named_after_workload() {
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
    let service_of_job = |name: &str| {
        let owners = job(name);
        let pod = pod(|pod| {
            pod["metadata"]["ownerReferences"] = owners;
            pod["metadata"]["creationTimestamp"] = "2026-12-20T12:00:05Z".into();
        });
        networking(&pod, &[])["inbound"][0]["tags"]["kuma.io/service"].clone()
    };
    // 12:00 on that day in minutes since the epoch, as the CronJob controller formats it.
    assert_eq!(service_of_job("backup-29962800"), "backup_sales_svc");
    assert_eq!(
        service_of_job("import-20261220"),
        "import-20261220_sales_svc"
    );
}

#[test]
fn delegated_gateway_uses_tags_of_first_service() {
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
    let services = [shop_service(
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
    let PodRole::Invalid(reason) = role_of(&gateway("provided"), &services) else {
        panic!("expected an invalid pod");
    };
    assert!(reason.contains("provided"), "{reason}");
}

#[test]
fn pod_with_ipv6_address_uses_dual_stack_mode() {
    let ip_family_mode = |ips: Value| {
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
    let v4 = json!({ "ip": "10.0.0.7" });
    let v6 = json!({ "ip": "fd00::7" });
    assert_eq!(ip_family_mode(json!([v4])), Value::Null);
    for ips in [json!([v6]), json!([v4, v6])] {
        assert_eq!(ip_family_mode(ips), "DualStack");
    }
}

#[test]
fn builtin_gateway_requires_tags_unless_self_registered() {
    let gateway = |tags: Option<&str>, argument: &str| {
        let tags = tags.map(str::to_owned);
        let argument = argument.to_owned();
        pod(move |pod| {
            pod["metadata"]["annotations"] = json!({ "kuma.io/gateway": "builtin" });
            if let Some(tags) = tags {
                pod["metadata"]["annotations"]["kuma.io/tags"] = tags.into();
            }
            pod["spec"]["containers"][0]["args"] = json!([argument]);
        })
    };
    let tagged = gateway(Some(r#"{"kuma.io/service":"edge_sales_svc"}"#), "--name=x");
    assert_eq!(
        networking(&tagged, &[]),
        json!({ "address": "10.1.0.7", "gateway": { "type": "BUILTIN", "tags": { "kuma.io/service": "edge_sales_svc" } } })
    );
    assert_eq!(
        role_of(&gateway(None, "--dataplane={}"), &[]),
        PodRole::Unmanaged
    );
    for tags in [None, Some("edge")] {
        let invalid = role_of(&gateway(tags, ""), &[]);
        assert!(
            matches!(&invalid, PodRole::Invalid(reason) if reason.contains("kuma.io/tags")),
            "{invalid:?}"
        );
    }
}

/// Protects gateway private keys. Every pod's proxy has a token, and a builtin gateway receives the
/// keys of its listeners.
#[test]
fn builtin_gateway_annotation_cannot_claim_other_namespace() {
    for (service, allowed) in [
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
            PodRole::Proxy(..) => assert!(allowed, "{service}"),
            PodRole::Invalid(reason) => {
                assert!(
                    !allowed && reason.contains("MeshGatewayInstance"),
                    "{reason}"
                );
            }
            PodRole::Unmanaged => panic!("{service}"),
        }
    }
}

#[test]
fn annotation_without_effect_causes_warning() {
    for key in [
        "kuma.io/direct-access-services",
        "prometheus.metrics.kuma.io/port",
    ] {
        let pod = pod(|pod| pod["metadata"]["annotations"][key] = "1".into());
        let PodRole::Proxy(_, Some(warning)) = role_of(&pod, &[]) else {
            panic!("expected a Dataplane with a warning about {key}");
        };
        assert!(
            warning.contains(&format!("{key} has no effect")),
            "{warning}"
        );
    }
}

#[test]
fn pod_problems_name_their_source() {
    let services = [shop_service(
        json!([{ "port": 80, "targetPort": "nothing" }]),
    )];
    let PodRole::Proxy(_, Some(warning)) = role_of(&pod(|_| {}), &services) else {
        panic!("expected a Dataplane with a warning about the target port");
    };
    assert!(warning.contains("(shop)"), "{warning}");
    let mut invalid = shop_service(json!([{ "port": 80, "targetPort": "http" }]));
    let key = "80.service.kuma.io/protocol".to_owned();
    invalid
        .annotations_mut()
        .insert(key, "websocket".to_owned());
    let PodRole::Proxy(object, Some(warning)) = role_of(&pod(|_| {}), &[invalid]) else {
        panic!("expected a Dataplane with a warning about the protocol");
    };
    let tags = &object["spec"]["networking"]["inbound"][0]["tags"];
    assert_eq!(tags["kuma.io/protocol"], "tcp");
    assert!(warning.contains("Service shop"), "{warning}");
    let invalid_bool =
        pod(|pod| pod["metadata"]["annotations"]["kuma.io/sidecar-injected"] = "on".into());
    let PodRole::Invalid(reason) = role_of(&invalid_bool, &services) else {
        panic!("expected `on` to be rejected as a boolean");
    };
    assert!(
        reason.starts_with("invalid kuma.io/sidecar-injected value \"on\""),
        "{reason}"
    );
}

#[test]
fn service_change_affects_pods_matching_old_or_new_selector() {
    let named = |name: &str, app: &str| {
        let name = name.to_owned();
        let app = app.to_owned();
        pod(move |pod| {
            pod["metadata"]["name"] = name.into();
            pod["metadata"]["labels"]["app"] = app.into();
        })
    };
    let mut cache = PodCache::new("system", NamespaceCache::new(futures::stream::empty()).0);
    let plain_pod = pod(|pod| pod["metadata"]["annotations"] = json!({}));
    let pods = vec![
        named("a", "shop"),
        named("b", "cart"),
        named("c", "other"),
        plain_pod,
    ];
    for pod in pods {
        cache.update(CacheEvent::Pod(Event::InitApply(Guarded(Ok(pod))).into()));
    }
    let listed = cache.update(CacheEvent::Pod(Event::InitDone.into()));
    assert_eq!(listed.pods.len(), 3);
    let applied = |mut service: SlimService, version: &str| {
        service.metadata.resource_version = Some(version.to_owned());
        CacheEvent::Service(Event::Apply(Guarded(Ok(service))).into())
    };
    cache.update(applied(shop_service(json!([])), "1"));
    let moved = service("shop", json!({ "selector": { "app": "cart" } }));
    let affected = cache.update(applied(moved.clone(), "2"));
    let names: Vec<_> = affected
        .pods
        .iter()
        .map(|(_, name)| name.as_str())
        .collect();
    assert_eq!(names, ["a", "b"]);
    let again = cache.update(applied(moved, "3"));
    assert!(again.pods.is_empty() && again.services.is_empty());
    // A pod that loses its annotations no longer has a proxy.
    let mut unannotated = named("a", "shop");
    unannotated.annotations_mut().clear();
    assert_eq!(
        cache
            .update(CacheEvent::Pod(
                Event::Apply(Guarded(Ok(unannotated))).into()
            ))
            .pods
            .len(),
        1
    );
    assert!(cache.role(&("sales".to_owned(), "a".to_owned())).is_none());
}

#[test]
fn mesh_services_get_upstream_annotations_unless_overridden() {
    let namespace = |value: &str| -> Namespace {
        let labels = json!({ "kuma.io/sidecar-injection": value });
        serde_json::from_value(json!({ "metadata": { "name": "sales", "labels": labels } }))
            .unwrap()
    };
    let missing_count = |spec: Value, annotations: Value, injection: &str| {
        let service =
            json!({ "metadata": { "name": "a", "annotations": annotations }, "spec": spec });
        let service: SlimService = serde_json::from_value(service).unwrap();
        missing_annotations(&service, Some(&namespace(injection))).len()
    };
    assert_eq!(missing_count(json!({}), json!({}), "enabled"), 2);
    assert_eq!(
        missing_count(
            json!({}),
            json!({ "ingress.kubernetes.io/service-upstream": "false" }),
            "enabled"
        ),
        1
    );
    assert_eq!(missing_count(json!({}), json!({}), "disabled"), 0);
    assert_eq!(
        missing_count(
            json!({}),
            json!({ "kuma.io/gateway": "builtin" }),
            "enabled"
        ),
        0
    );
    assert_eq!(
        missing_count(json!({}), json!({ "kuma.io/ignore": "true" }), "enabled"),
        0
    );
    assert_eq!(
        missing_count(json!({ "type": "ExternalName" }), json!({}), "enabled"),
        0
    );
}
