//! Every row and trap of kubernetes §1 and §C that an instance has a part in.

mod status;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::desired::{DesiredInstance, GatewaySettings, ObservedInstance, wish};
use super::gateway::{GatewayPorts, choose};
use super::observed::ObservedService;
use super::spec::{GatewayInstance, NamespaceMeta};
use crate::control_plane::ProxyKeys;

fn now() -> Timestamp {
    "2026-12-20T12:00:00Z".parse().unwrap()
}

fn settings() -> GatewaySettings {
    GatewaySettings {
        image: "torii-dp:1".to_owned(),
        cluster: "c-1".to_owned(),
        zone: "east".to_owned(),
        proxy_address: "https://torii-zone.torii-system:5678".to_owned(),
        authority: "abc".to_owned(),
    }
}

/// Builds the instance of the mission's example, with these fields beside.
fn instance(spec: Value, annotations: Value) -> GatewayInstance {
    let mut object = json!({
        "apiVersion": "kuma.io/v1alpha1",
        "kind": "MeshGatewayInstance",
        "metadata": { "name": "edge-gateway", "namespace": "shop", "uid": "u-1", "generation": 3, "annotations": annotations },
        "spec": { "replicas": 1, "serviceType": "LoadBalancer", "tags": { "kuma.io/service": "edge-gateway" } },
    });
    for (field, value) in spec.as_object().unwrap() {
        object["spec"][field] = value.clone();
    }
    serde_json::from_value(object).unwrap()
}

fn plain() -> GatewayInstance {
    instance(json!({}), json!({}))
}

fn gateway(name: &str, created: &str, selector: Value, ports: &[u16]) -> GatewayPorts {
    let listeners: Vec<_> = ports
        .iter()
        .map(|port| json!({ "port": port, "protocol": "HTTP" }))
        .collect();
    let document = json!({
        "type": "MeshGateway", "mesh": "default", "name": name, "creationTime": created,
        "selectors": [{ "match": selector }], "conf": { "listeners": listeners },
    });
    GatewayPorts::read(document).unwrap()
}

fn edge(ports: &[u16]) -> GatewayPorts {
    gateway(
        "edge-gateway",
        "2026-01-01T00:00:00Z",
        json!({ "kuma.io/service": "edge-gateway" }),
        ports,
    )
}

fn wished(instance: &GatewayInstance, live: &ObservedInstance) -> DesiredInstance {
    wish(
        (instance, None),
        &[edge(&[8080])],
        &settings(),
        live,
        None,
        now(),
    )
}

/// Returns the live objects that the API server makes of a wish.
fn applied(wish: &DesiredInstance, status: Value) -> ObservedInstance {
    let mut deployment = json!(wish.deployment);
    deployment["status"] = status;
    deployment["metadata"]["managedFields"] = owned("torii-kube");
    ObservedInstance {
        service: serde_json::from_value(json!(wish.service)).unwrap(),
        deployment: serde_json::from_value(deployment).unwrap(),
        ..ObservedInstance::default()
    }
}

fn owned(manager: &str) -> Value {
    json!([{ "manager": manager, "operation": "Apply", "fieldsV1": { "f:spec": { "f:replicas": {} } } }])
}

fn replicas(wish: &DesiredInstance) -> Option<i32> {
    wish.deployment.as_ref().unwrap().spec.replicas
}

fn ready(status: &Value) -> (&str, &str, &str) {
    let condition = &status["conditions"][0];
    let text = |field: &str| condition[field].as_str().unwrap();
    (text("status"), text("reason"), text("message"))
}

#[test]
fn the_example_becomes_a_deployment_and_a_service() {
    let wish = wished(&plain(), &ObservedInstance::default());
    insta::assert_yaml_snapshot!("deployment", wish.deployment);
    insta::assert_yaml_snapshot!("service", wish.service);
}

#[test]
fn the_same_wish_is_the_same_text() {
    let annotations =
        json!({ "kuma.io/sidecar-env-vars": "B=2;A=1", "kuma.io/sidecar-proxy-concurrency": "3" });
    let one = wished(
        &instance(json!({}), annotations),
        &ObservedInstance::default(),
    );
    let turned =
        json!({ "kuma.io/sidecar-proxy-concurrency": "3", "kuma.io/sidecar-env-vars": "A=1;B=2" });
    let other = wished(&instance(json!({}), turned), &ObservedInstance::default());
    assert_eq!(
        json!(one.deployment).to_string(),
        json!(other.deployment).to_string()
    );
}

#[test]
fn another_instance_of_the_same_gateway_is_named_as_long_as_there_is_one() {
    let mut live = ObservedInstance {
        beside: Some(("shop".to_owned(), "copy".to_owned())),
        ..ObservedInstance::default()
    };
    let mut twice = plain();
    twice.status = wished(&twice, &live).status;
    let condition = &twice.status["conditions"][1];
    assert_eq!(
        (&condition["type"], &condition["status"]),
        (&"Shared".into(), &"True".into())
    );
    assert!(condition["message"].as_str().unwrap().contains("shop/copy"));
    live.beside = None;
    let conditions = wished(&twice, &live).status["conditions"].take();
    assert_eq!(conditions.as_array().unwrap().len(), 1);
}

#[test]
fn ports_are_those_of_the_listeners_each_once() {
    let spec = |service_type: &str| {
        let instance = instance(json!({ "serviceType": service_type }), json!({}));
        let gateways = [edge(&[443, 80, 443, 30080])];
        let wish = wish(
            (&instance, None),
            &gateways,
            &settings(),
            &ObservedInstance::default(),
            None,
            now(),
        );
        json!(wish.service.unwrap().spec.unwrap())
    };
    let ports = |spec: &Value, field: &str| -> Vec<Value> {
        spec["ports"]
            .as_array()
            .unwrap()
            .iter()
            .map(|port| port[field].clone())
            .collect()
    };
    let balanced = spec("LoadBalancer");
    assert_eq!(ports(&balanced, "port"), [443, 80, 30080]);
    assert_eq!(ports(&balanced, "name"), ["443", "80", "30080"]);
    assert_eq!(
        ports(&balanced, "nodePort"),
        [Value::Null, Value::Null, Value::Null]
    );
    assert_eq!(ports(&spec("NodePort"), "nodePort"), [443, 80, 30080]);
    assert_eq!(spec("ClusterIP")["type"], "ClusterIP");
}

#[test]
fn templates_add_and_win_but_never_break_the_selector() {
    let spec = json!({
        "serviceTemplate": {
            "metadata": { "annotations": { "cloud/x": "1", "kuma.io/gateway": "mine" }, "labels": { "team": "a" } },
            "spec": { "loadBalancerIP": "192.0.2.1" },
        },
        "podTemplate": {
            "metadata": { "annotations": { "a": "b" }, "labels": { "app": "other", "team": "a" } },
            "spec": {
                "serviceAccountName": "edge",
                "securityContext": { "fsGroup": 7 },
                "container": { "securityContext": { "readOnlyRootFilesystem": false } },
            },
        },
        "resources": { "limits": { "cpu": "2" } },
    });
    let wish = wished(&instance(spec, json!({})), &ObservedInstance::default());
    let (service, deployment) = (json!(wish.service), json!(wish.deployment));
    assert_eq!(
        service["metadata"]["annotations"],
        json!({ "cloud/x": "1", "kuma.io/gateway": "mine" })
    );
    assert_eq!(service["metadata"]["labels"]["team"], "a");
    assert_eq!(service["spec"]["loadBalancerIP"], "192.0.2.1");
    let template = &deployment["spec"]["template"];
    assert_eq!(template["metadata"]["labels"]["app"], "edge-gateway");
    assert_eq!(template["metadata"]["labels"]["team"], "a");
    assert_eq!(template["metadata"]["annotations"]["a"], "b");
    let pod = &template["spec"];
    assert_eq!(
        (
            &pod["serviceAccountName"],
            &pod["securityContext"]["fsGroup"]
        ),
        (&"edge".into(), &7.into())
    );
    let container = &pod["containers"][0];
    // Hardening that the template does not speak of stays.
    assert_eq!(
        container["securityContext"]["readOnlyRootFilesystem"],
        false
    );
    assert_eq!(
        container["securityContext"]["allowPrivilegeEscalation"],
        false
    );
    assert_eq!(container["resources"], json!({ "limits": { "cpu": "2" } }));
}

#[test]
fn annotations_of_the_instance_set_the_proxy() {
    let annotations = json!({
        "kuma.io/sidecar-proxy-concurrency": "3",
        "kuma.io/sidecar-drain-time": "1m30s",
        "kuma.io/envoy-log-level": "debug",
        "kuma.io/sidecar-env-vars": "A=1;POD_NAME=x",
    });
    let wish = json!(
        wished(
            &instance(json!({}), annotations),
            &ObservedInstance::default()
        )
        .deployment
    );
    let pod = &wish["spec"]["template"]["spec"];
    let arguments = pod["containers"][0]["args"].to_string();
    for argument in [
        "--concurrency=3",
        "--drain-time=90s",
        "--envoy-log-level=debug",
    ] {
        assert!(arguments.contains(argument), "{arguments}");
    }
    assert_eq!(pod["terminationGracePeriodSeconds"], 110);
    let environment = pod["containers"][0]["env"].as_array().unwrap();
    assert_eq!(
        environment
            .iter()
            .filter(|variable| variable["name"] == "POD_NAME")
            .count(),
        1
    );
    assert_eq!(environment[3], json!({ "name": "A", "value": "1" }));
    for (key, value) in [
        ("kuma.io/sidecar-proxy-concurrency", "many"),
        ("kuma.io/sidecar-drain-time", "-1s"),
        ("kuma.io/sidecar-env-vars", "A=1=2"),
    ] {
        let wrong = wished(
            &instance(json!({}), json!({ key: value })),
            &ObservedInstance::default(),
        );
        assert!(wrong.deployment.is_none() && wrong.service.is_none());
        let (truth, reason, message) = ready(&wrong.status);
        assert_eq!((truth, reason), ("False", "Invalid"));
        assert!(
            message.contains(key) && message.contains(value),
            "{message}"
        );
    }
}

#[test]
fn an_instance_that_an_older_definition_let_in_is_told_what_is_wrong_and_stops_no_other() {
    let live = applied(&wished(&plain(), &ObservedInstance::default()), json!({}));
    let wrong = [
        (json!({ "replicas": "two" }), "spec.replicas"),
        (json!({ "serviceType": "balancer" }), "spec.serviceType"),
        (
            json!({ "podTemplate": { "metadata": { "labels": [] } } }),
            "spec.podTemplate.metadata.labels",
        ),
    ];
    for (spec, field) in wrong {
        let wish = wished(&instance(spec, json!({})), &live);
        assert!(wish.service.is_none() && wish.deployment.is_none());
        let (_, reason, message) = ready(&wish.status);
        assert!(reason == "Invalid" && message.contains(field), "{message}");
    }
}

#[test]
fn the_mesh_is_said_by_label_annotation_or_namespace() {
    let namespace = |labels: Value, annotations: Value| -> NamespaceMeta {
        serde_json::from_value(
            json!({ "metadata": { "labels": labels, "annotations": annotations } }),
        )
        .unwrap()
    };
    let mesh = "kuma.io/mesh";
    let mut labelled = instance(json!({}), json!({ mesh: "b" }));
    let around = namespace(json!({ mesh: "c" }), json!({ mesh: "d" }));
    assert_eq!(labelled.mesh(Some(&around)), "b");
    labelled.metadata.labels = Some([(mesh.to_owned(), "a".to_owned())].into());
    assert_eq!(labelled.mesh(Some(&around)), "a");
    assert_eq!(plain().mesh(Some(&around)), "c");
    assert_eq!(
        plain().mesh(Some(&namespace(json!({ mesh: "" }), json!({ mesh: "d" })))),
        "d"
    );
    assert_eq!(plain().mesh(None), "default");
}

#[test]
fn the_gateway_is_the_most_exact_then_the_youngest() {
    let service = json!({ "kuma.io/service": "edge-gateway" });
    let tags = plain().tags("east");
    let (old, young) = ("2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z");
    let chosen = |gateways: &[GatewayPorts]| {
        choose(gateways, "default", &tags).map(|gateway| gateway.name.clone())
    };
    let of = |name, created, selector: &Value| gateway(name, created, selector.clone(), &[80]);
    assert_eq!(
        chosen(&[of("a", old, &service), of("b", young, &json!({}))]).unwrap(),
        "a"
    );
    assert_eq!(
        chosen(&[of("a", old, &service), of("b", young, &service)]).unwrap(),
        "b"
    );
    assert_eq!(
        chosen(&[of("b", old, &service), of("a", old, &service)]).unwrap(),
        "a"
    );
    // Of one file: the second one comes a nanosecond later.
    let (first, second) = (
        "2026-01-01T00:00:00.12345678Z",
        "2026-01-01T00:00:00.123456781Z",
    );
    assert_eq!(
        chosen(&[of("a", first, &service), of("b", second, &service)]).unwrap(),
        "b"
    );
    let in_zone = json!({ "kuma.io/service": "edge-gateway", "kuma.io/zone": "east" });
    assert_eq!(
        chosen(&[of("a", young, &service), of("b", old, &in_zone)]).unwrap(),
        "b"
    );
    assert_eq!(
        chosen(&[of("a", old, &json!({ "kuma.io/service": "x" }))]),
        None
    );
    assert_eq!(choose(&[of("a", old, &service)], "other", &tags), None);
    let unnamed: GatewayInstance =
        serde_json::from_value(json!({ "metadata": { "name": "a", "namespace": "b" } })).unwrap();
    assert_eq!(unnamed.tags("")["kuma.io/service"], "a_b_svc");
}

#[test]
fn an_autoscaler_keeps_what_it_has_taken() {
    let three = instance(json!({ "replicas": 3 }), json!({}));
    let first = wished(&three, &ObservedInstance::default());
    assert_eq!(replicas(&first), Some(3));
    let ours = applied(&first, json!({}));
    assert_eq!(replicas(&wished(&three, &ours)), Some(3));
    let mut theirs = ours.clone();
    scaled(&mut theirs, "kube-controller-manager", 9);
    assert_eq!(
        replicas(&wished(&three, &theirs)),
        None,
        "who has scaled it goes on"
    );
    let four = instance(json!({ "replicas": 4 }), json!({}));
    assert_eq!(
        replicas(&wished(&four, &theirs)),
        Some(4),
        "a new word of the instance counts"
    );
    let silent = instance(json!({ "replicas": null }), json!({}));
    assert_eq!(
        replicas(&wished(&silent, &ObservedInstance::default())),
        None
    );
    assert_eq!(
        replicas(&wished(&silent, &ours)),
        Some(3),
        "it would fall to one"
    );
    assert_eq!(replicas(&wished(&silent, &theirs)), None);
}

fn scaled(live: &mut ObservedInstance, manager: &str, replicas: i32) {
    let deployment = live.deployment.as_mut().unwrap();
    deployment.metadata.scaled_by = vec![manager.to_owned()];
    deployment.spec.replicas = Some(replicas);
}

#[test]
fn a_token_is_renewed_at_half_its_time_and_when_it_is_for_something_else() {
    let first = wished(&plain(), &ObservedInstance::default());
    let mark = first.token.as_ref().unwrap();
    assert_eq!(
        (mark.mesh.as_str(), mark.service.as_str()),
        ("default", "edge-gateway")
    );
    let live = applied(&first, json!({}));
    let later = |days: i64, settings: &GatewaySettings, instance: &GatewayInstance| {
        let now = Timestamp::from_second(now().as_second() + days * 86_400).unwrap();
        wish(
            (instance, None),
            &[gateway("all", "", json!({}), &[80])],
            settings,
            &live,
            None,
            now,
        )
    };
    let same = later(14, &settings(), &plain());
    assert!(same.token.is_none());
    assert_eq!(
        same.deployment, first.deployment,
        "and the Deployment does not change by that"
    );
    assert!(later(16, &settings(), &plain()).token.is_some());
    let moved = GatewaySettings {
        authority: "def".to_owned(),
        ..settings()
    };
    assert!(later(0, &moved, &plain()).token.is_some());
    let renamed = instance(json!({ "tags": { "kuma.io/service": "other" } }), json!({}));
    assert!(later(0, &settings(), &renamed).token.is_some());
}

#[test]
fn a_token_is_renewed_when_the_zone_has_a_new_key_in_the_very_second_of_it() {
    let with_key = |serial: u64, live: ObservedInstance| {
        let name = format!("dataplane-token-signing-key-default-{serial}");
        let key = json!({ "mesh": "default", "name": name, "creationTime": now() });
        let keys = ProxyKeys::among(&[key]);
        wished(&plain(), &ObservedInstance { keys, ..live })
    };
    let live = applied(&with_key(1_000_000, ObservedInstance::default()), json!({}));
    assert!(with_key(1_000_000, live.clone()).token.is_none());
    assert!(with_key(1_000_001, live).token.is_some());
}

#[test]
fn only_what_the_instance_controls_is_its_own() {
    let owner = |change: fn(&mut Value)| {
        let mut owner = json!(plain().owner());
        change(&mut owner);
        let service: ObservedService =
            serde_json::from_value(json!({ "metadata": { "ownerReferences": [owner] } })).unwrap();
        plain().owns(&service.metadata.owner_references)
    };
    assert!(owner(|_| {}));
    assert!(
        !owner(|owner| owner["uid"] = "u-2".into()),
        "of an instance that had the name before"
    );
    assert!(!owner(|owner| owner["controller"] = false.into()));
    assert!(!plain().owns(&[]));
}
