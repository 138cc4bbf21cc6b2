//! Tests the MeshGatewayInstance rules and edge cases in kubernetes §1 and §C.

mod http3;
mod status;
mod templates;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use serde_json::{Value, json};

use super::desired::{DesiredInstance, desired_state};
use super::gateway::{GatewayPorts, select_gateway};
use super::observed::{ObservedGatewayService, ObservedInstance};
use super::settings::GatewaySettings;
use super::spec::{GatewayInstance, InstanceStatus};
use super::workload::is_controlled_by;
use crate::control_plane::ProxyKeys;
use crate::proxy::ProxySettings;

fn now() -> Timestamp {
    "2026-12-20T12:00:00Z".parse().unwrap()
}

fn settings() -> GatewaySettings {
    GatewaySettings {
        proxy: ProxySettings::from_flags(&["--proxy-image=torii-dp:1"]),
        cluster: "c-1".to_owned(),
        zone: "east".to_owned(),
        xds_address: "https://torii-zone.torii-system:5678".to_owned(),
        ca_digest: "abc".to_owned(),
    }
}

/// Builds the example instance with additional spec fields and annotations.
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

fn default_instance() -> GatewayInstance {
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
    GatewayPorts::from_json(document, &[]).unwrap()
}

fn edge_gateway(ports: &[u16]) -> GatewayPorts {
    gateway(
        "edge-gateway",
        "2026-01-01T00:00:00Z",
        json!({ "kuma.io/service": "edge-gateway" }),
        ports,
    )
}

fn desired_for(instance: &GatewayInstance, observed: &ObservedInstance) -> DesiredInstance {
    desired_state(
        instance,
        None,
        &[edge_gateway(&[8080])],
        &settings(),
        observed,
        None,
        now(),
    )
}

/// Returns the objects that the API server would store for a desired state.
fn applied(desired: &DesiredInstance, status: Value) -> ObservedInstance {
    let mut deployment = json!(desired.deployment);
    deployment["status"] = status;
    deployment["metadata"]["managedFields"] = replicas_owned_by("torii-kube");
    ObservedInstance {
        service: serde_json::from_value(json!(desired.service)).unwrap(),
        deployment: serde_json::from_value(deployment).unwrap(),
        ..ObservedInstance::default()
    }
}

fn replicas_owned_by(manager: &str) -> Value {
    json!([{ "manager": manager, "operation": "Apply", "fieldsV1": { "f:spec": { "f:replicas": {} } } }])
}

fn replicas(desired: &DesiredInstance) -> Option<i32> {
    desired.deployment.as_ref().unwrap().spec.replicas
}

fn ready(status: &InstanceStatus) -> (&str, &str, &str) {
    let condition = &status.conditions[0];
    (&condition.status, &condition.reason, &condition.message)
}

#[test]
fn example_instance_renders_deployment_and_service() {
    let desired = desired_for(&default_instance(), &ObservedInstance::default());
    insta::assert_yaml_snapshot!("deployment", desired.deployment);
    insta::assert_yaml_snapshot!("service", desired.service);
}

#[test]
fn every_field_changes_deployment_or_service() {
    crate::crds::fields::assert_all_have_effect(GatewayInstance::KIND, |mut spec| {
        spec["tags"]["kuma.io/service"] = "edge-gateway".into();
        let desired = desired_for(&instance(spec, json!({})), &ObservedInstance::default());
        json!([desired.deployment.unwrap(), desired.service.unwrap()])
    });
}

#[test]
fn deployment_does_not_depend_on_annotation_order() {
    let annotations =
        json!({ "kuma.io/sidecar-env-vars": "B=2;A=1", "kuma.io/sidecar-proxy-concurrency": "3" });
    let first = desired_for(
        &instance(json!({}), annotations),
        &ObservedInstance::default(),
    );
    let reordered =
        json!({ "kuma.io/sidecar-proxy-concurrency": "3", "kuma.io/sidecar-env-vars": "A=1;B=2" });
    let second = desired_for(
        &instance(json!({}), reordered),
        &ObservedInstance::default(),
    );
    assert_eq!(
        json!(first.deployment).to_string(),
        json!(second.deployment).to_string()
    );
}

#[test]
fn shared_condition_is_present_only_while_duplicate_exists() {
    let mut observed = ObservedInstance {
        duplicate: Some(("shop".to_owned(), "copy".to_owned())),
        ..ObservedInstance::default()
    };
    let mut duplicated = default_instance();
    let status = desired_for(&duplicated, &observed).status;
    let condition = &status.conditions[1];
    assert_eq!(
        (&*condition.type_, &*condition.status),
        ("GatewayShared", "True")
    );
    assert!(condition.message.contains("shop/copy"));
    duplicated.status = Some(status);
    observed.duplicate = None;
    let status = desired_for(&duplicated, &observed).status;
    assert_eq!(status.conditions.len(), 1);
}

#[test]
fn service_ports_are_deduplicated_listener_ports() {
    let spec = |service_type: &str| {
        let instance = instance(json!({ "serviceType": service_type }), json!({}));
        let gateways = [edge_gateway(&[443, 80, 443, 30080])];
        let desired = desired_state(
            &instance,
            None,
            &gateways,
            &settings(),
            &ObservedInstance::default(),
            None,
            now(),
        );
        json!(desired.service.unwrap().spec.unwrap())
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
fn templates_override_defaults_except_selector() {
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
    let desired = desired_for(&instance(spec, json!({})), &ObservedInstance::default());
    let service = json!(desired.service);
    let deployment = json!(desired.deployment);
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
    // Security settings that the template does not mention keep their defaults.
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
fn instance_annotations_configure_proxy() {
    let annotations = json!({
        "kuma.io/sidecar-proxy-concurrency": "3",
        "kuma.io/sidecar-drain-time": "1m30s",
        "kuma.io/envoy-log-level": "debug",
        "kuma.io/sidecar-env-vars": "A=1;POD_NAME=x",
    });
    let desired = json!(
        desired_for(
            &instance(json!({}), annotations),
            &ObservedInstance::default()
        )
        .deployment
    );
    let pod = &desired["spec"]["template"]["spec"];
    let arguments = pod["containers"][0]["args"].to_string();
    for argument in [
        "--concurrency=3",
        "--drain-time=90s",
        "--envoy-log-level=debug",
    ] {
        assert!(arguments.contains(argument), "{arguments}");
    }
    assert_eq!(pod["terminationGracePeriodSeconds"], 135);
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
        let invalid = desired_for(
            &instance(json!({}), json!({ key: value })),
            &ObservedInstance::default(),
        );
        assert!(invalid.deployment.is_none() && invalid.service.is_none());
        let (status, reason, message) = ready(&invalid.status);
        assert_eq!((status, reason), ("False", "Invalid"));
        assert!(
            message.contains(key) && message.contains(value),
            "{message}"
        );
    }
}

#[test]
fn unparsable_spec_is_reported_in_status() {
    let observed = applied(
        &desired_for(&default_instance(), &ObservedInstance::default()),
        json!({}),
    );
    let invalid = [
        (json!({ "replicas": "two" }), "spec.replicas"),
        (json!({ "serviceType": "balancer" }), "spec.serviceType"),
        (
            json!({ "podTemplate": { "metadata": { "labels": [] } } }),
            "spec.podTemplate.metadata.labels",
        ),
    ];
    for (spec, field) in invalid {
        let desired = desired_for(&instance(spec, json!({})), &observed);
        assert!(desired.service.is_none() && desired.deployment.is_none());
        let (_, reason, message) = ready(&desired.status);
        assert!(reason == "Invalid" && message.contains(field), "{message}");
    }
}

#[test]
fn mesh_comes_from_label_then_annotation_then_namespace() {
    let namespace = |labels: Value, annotations: Value| -> Namespace {
        serde_json::from_value(
            json!({ "metadata": { "labels": labels, "annotations": annotations } }),
        )
        .unwrap()
    };
    let mesh = "kuma.io/mesh";
    let mut labeled = instance(json!({}), json!({ mesh: "b" }));
    let parent = namespace(json!({ mesh: "c" }), json!({ mesh: "d" }));
    assert_eq!(labeled.mesh(Some(&parent)), "b");
    labeled.metadata.labels = Some([(mesh.to_owned(), "a".to_owned())].into());
    assert_eq!(labeled.mesh(Some(&parent)), "a");
    assert_eq!(default_instance().mesh(Some(&parent)), "c");
    assert_eq!(
        default_instance().mesh(Some(&namespace(json!({ mesh: "" }), json!({ mesh: "d" })))),
        "d"
    );
    assert_eq!(default_instance().mesh(None), "default");
}

#[test]
fn gateway_selection_prefers_most_specific_then_newest() {
    let service = json!({ "kuma.io/service": "edge-gateway" });
    let tags = default_instance().tags("east");
    let old = "2026-01-01T00:00:00Z";
    let new = "2026-02-01T00:00:00Z";
    let chosen = |gateways: &[GatewayPorts]| {
        select_gateway(gateways, "default", &tags).map(|gateway| gateway.name.clone())
    };
    let gateway_with =
        |name, created, selector: &Value| gateway(name, created, selector.clone(), &[80]);
    assert_eq!(
        chosen(&[
            gateway_with("a", old, &service),
            gateway_with("b", new, &json!({}))
        ])
        .unwrap(),
        "a"
    );
    assert_eq!(
        chosen(&[
            gateway_with("a", old, &service),
            gateway_with("b", new, &service)
        ])
        .unwrap(),
        "b"
    );
    assert_eq!(
        chosen(&[
            gateway_with("b", old, &service),
            gateway_with("a", old, &service)
        ])
        .unwrap(),
        "a"
    );
    // Gateways from the same file are created one nanosecond apart.
    let first = "2026-01-01T00:00:00.12345678Z";
    let second = "2026-01-01T00:00:00.123456781Z";
    assert_eq!(
        chosen(&[
            gateway_with("a", first, &service),
            gateway_with("b", second, &service)
        ])
        .unwrap(),
        "b"
    );
    let in_zone = json!({ "kuma.io/service": "edge-gateway", "kuma.io/zone": "east" });
    assert_eq!(
        chosen(&[
            gateway_with("a", new, &service),
            gateway_with("b", old, &in_zone)
        ])
        .unwrap(),
        "b"
    );
    assert_eq!(
        chosen(&[gateway_with("a", old, &json!({ "kuma.io/service": "x" }))]),
        None
    );
    assert_eq!(
        select_gateway(&[gateway_with("a", old, &service)], "other", &tags),
        None
    );
    let unnamed: GatewayInstance =
        serde_json::from_value(json!({ "metadata": { "name": "a", "namespace": "b" } })).unwrap();
    assert_eq!(unnamed.tags("")["kuma.io/service"], "a_b_svc");
}

#[test]
fn replicas_owned_by_autoscaler_are_not_overwritten() {
    let three = instance(json!({ "replicas": 3 }), json!({}));
    let first = desired_for(&three, &ObservedInstance::default());
    assert_eq!(replicas(&first), Some(3));
    let self_managed = applied(&first, json!({}));
    assert_eq!(replicas(&desired_for(&three, &self_managed)), Some(3));
    let mut autoscaled = self_managed.clone();
    scale_deployment(&mut autoscaled, "kube-controller-manager", 9);
    assert_eq!(
        replicas(&desired_for(&three, &autoscaled)),
        None,
        "the autoscaler should keep ownership"
    );
    let four = instance(json!({ "replicas": 4 }), json!({}));
    assert_eq!(
        replicas(&desired_for(&four, &autoscaled)),
        Some(4),
        "a changed count in the instance should win"
    );
    let unset = instance(json!({ "replicas": null }), json!({}));
    assert_eq!(
        replicas(&desired_for(&unset, &ObservedInstance::default())),
        None
    );
    assert_eq!(
        replicas(&desired_for(&unset, &self_managed)),
        Some(3),
        "releasing the field would reset the count to 1"
    );
    assert_eq!(replicas(&desired_for(&unset, &autoscaled)), None);
}

fn scale_deployment(observed: &mut ObservedInstance, manager: &str, replicas: i32) {
    let deployment = observed.deployment.as_mut().unwrap();
    deployment.metadata.managed_fields =
        serde_json::from_value(replicas_owned_by(manager)).unwrap();
    deployment.spec.replicas = Some(replicas);
}

#[test]
fn token_is_renewed_at_half_life_or_when_claims_change() {
    let first = desired_for(&default_instance(), &ObservedInstance::default());
    let token = first.token.as_ref().unwrap();
    assert_eq!(
        (token.mesh.as_str(), token.tags.as_str()),
        ("default", "kuma.io/service=edge-gateway")
    );
    let observed = applied(&first, json!({}));
    let later = |days: i64, settings: &GatewaySettings, instance: &GatewayInstance| {
        let now = Timestamp::from_second(now().as_second() + days * 86_400).unwrap();
        desired_state(
            instance,
            None,
            &[gateway("all", "", json!({}), &[80])],
            settings,
            &observed,
            None,
            now,
        )
    };
    let same = later(14, &settings(), &default_instance());
    assert!(same.token.is_none());
    assert_eq!(
        same.deployment, first.deployment,
        "the Deployment should not change"
    );
    assert!(later(-1, &settings(), &default_instance()).token.is_some());
    assert!(later(16, &settings(), &default_instance()).token.is_some());
    let moved = GatewaySettings {
        ca_digest: "def".to_owned(),
        ..settings()
    };
    assert!(later(0, &moved, &default_instance()).token.is_some());
    let renamed = instance(json!({ "tags": { "kuma.io/service": "other" } }), json!({}));
    assert!(later(0, &settings(), &renamed).token.is_some());
    let tags = json!({ "kuma.io/service": "edge-gateway", "team": "shop" });
    let tagged = instance(json!({ "tags": tags }), json!({}));
    assert!(later(0, &settings(), &tagged).token.is_some());
}

#[test]
fn token_is_renewed_after_key_rotation_in_same_second() {
    let with_key = |serial: u64, observed: ObservedInstance| {
        let name = format!("dataplane-token-signing-key-default-{serial}");
        let key = json!({ "mesh": "default", "name": name, "creationTime": now() });
        let keys = ProxyKeys::from_secrets(&[key]);
        desired_for(&default_instance(), &ObservedInstance { keys, ..observed })
    };
    let observed = applied(&with_key(1_000_000, ObservedInstance::default()), json!({}));
    assert!(with_key(1_000_000, observed.clone()).token.is_none());
    assert!(with_key(1_000_001, observed).token.is_some());
}

#[test]
fn instance_owns_only_objects_that_it_controls() {
    let owner = |change: fn(&mut Value)| {
        let mut owner = json!(default_instance().owner_reference());
        change(&mut owner);
        let service: ObservedGatewayService =
            serde_json::from_value(json!({ "metadata": { "ownerReferences": [owner] } })).unwrap();
        is_controlled_by(
            kube::ResourceExt::owner_references(&service),
            &default_instance().owner_reference(),
        )
    };
    assert!(owner(|_| {}));
    assert!(
        !owner(|owner| owner["uid"] = "u-2".into()),
        "the object belongs to an earlier instance with the same name"
    );
    assert!(!owner(|owner| owner["controller"] = false.into()));
    assert!(!is_controlled_by(
        &[],
        &default_instance().owner_reference()
    ));
}

#[test]
fn instance_gets_token_only_for_gateway_and_service_of_its_namespace() {
    let namespace = default_instance().namespace().to_owned();
    for (list, service, error) in [
        (format!("other,{namespace}"), "edge-gateway", None),
        ("*".to_owned(), "edge-gateway", None),
        (
            "other".to_owned(),
            "edge-gateway",
            Some("may not run in namespace"),
        ),
        (
            "*".to_owned(),
            "pay_bank_svc_80",
            Some("cannot take the identity"),
        ),
    ] {
        let document = json!({
            "mesh": "default", "name": "edge", "labels": { "torii.io/namespaces": list },
            "conf": { "listeners": [{ "port": 80 }] },
        });
        let desired = desired_state(
            &instance(json!({ "tags": { "kuma.io/service": service } }), json!({})),
            None,
            &[GatewayPorts::from_json(document, &[]).unwrap()],
            &settings(),
            &ObservedInstance::default(),
            None,
            now(),
        );
        assert_eq!(desired.token.is_none(), error.is_some(), "{list} {service}");
        assert!(ready(&desired.status).2.contains(error.unwrap_or_default()));
    }
}
