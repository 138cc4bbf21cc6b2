//! Tests that the templates and the cluster-wide proxy settings reach the generated objects.

use serde_json::json;

use super::{desired_for, edge_gateway, instance, now, settings};
use crate::gateway_instance::desired::desired_state;
use crate::gateway_instance::observed::ObservedInstance;
use crate::gateway_instance::settings::GatewaySettings;
use crate::proxy::ProxySettings;

#[test]
fn scheduling_and_traffic_settings_are_copied() {
    let term = json!({ "matchExpressions": [{ "key": "edge", "operator": "Exists" }] });
    let pod = json!({
        "nodeSelector": { "pool": "edge" },
        "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [term] } } },
        "tolerations": [{ "key": "edge", "operator": "Exists" }],
        "topologySpreadConstraints": [{ "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule" }],
        "priorityClassName": "high", "runtimeClassName": "runc", "schedulerName": "other",
        "imagePullSecrets": [{ "name": "own" }],
    });
    let service = json!({
        "externalTrafficPolicy": "Local", "internalTrafficPolicy": "Local", "sessionAffinity": "ClientIP",
        "loadBalancerClass": "example.com/lb", "loadBalancerSourceRanges": ["10.0.0.0/8"],
        "allocateLoadBalancerNodePorts": false,
    });
    let spec = json!({ "podTemplate": { "spec": pod }, "serviceTemplate": { "spec": service } });
    let desired = desired_for(&instance(spec, json!({})), &ObservedInstance::default());
    for (expected, actual) in [
        (pod, &json!(desired.deployment)["spec"]["template"]["spec"]),
        (service, &json!(desired.service)["spec"]),
    ] {
        for (field, value) in expected.as_object().unwrap() {
            assert_eq!(&actual[field], value, "{field}");
        }
    }
}

#[test]
fn service_preserves_client_addresses_by_default() {
    let cluster = json!({ "spec": { "externalTrafficPolicy": "Cluster" } });
    for (spec, expected) in [
        (json!({}), json!("Local")),
        (json!({ "serviceType": "NodePort" }), json!("Local")),
        (json!({ "serviceType": "ClusterIP" }), json!(null)),
        (json!({ "serviceTemplate": cluster }), json!("Cluster")),
    ] {
        let desired = desired_for(&instance(spec, json!({})), &ObservedInstance::default());
        let service = json!(desired.service);
        assert_eq!(service["spec"]["externalTrafficPolicy"], expected);
    }
}

#[test]
fn service_field_that_its_type_does_not_allow_is_invalid() {
    for (service_type, field, value, is_valid) in [
        ("NodePort", "externalTrafficPolicy", json!("Local"), true),
        ("ClusterIP", "externalTrafficPolicy", json!("Local"), false),
        ("NodePort", "loadBalancerClass", json!("a"), false),
        (
            "NodePort",
            "loadBalancerSourceRanges",
            json!(["::/0"]),
            false,
        ),
        (
            "ClusterIP",
            "allocateLoadBalancerNodePorts",
            json!(true),
            false,
        ),
    ] {
        let spec =
            json!({ "serviceType": service_type, "serviceTemplate": { "spec": { field: value } } });
        match instance(spec, json!({})).validate() {
            Ok(()) => assert!(is_valid, "{field}"),
            Err(reason) => assert!(!is_valid && reason.contains(field), "{reason}"),
        }
    }
}

#[test]
fn gateway_uses_cluster_wide_pull_settings_and_resources() {
    let settings = GatewaySettings {
        proxy: ProxySettings::from_flags(&[
            "--proxy-image-pull-policy=Never",
            "--proxy-image-pull-secret=own,shared",
            r#"--proxy-resources={"limits":{"cpu":2}}"#,
        ]),
        ..settings()
    };
    let spec = json!({ "podTemplate": { "spec": { "imagePullSecrets": [{ "name": "own" }] } } });
    let desired = desired_state(
        &instance(spec, json!({})),
        None,
        &[edge_gateway(&[8080])],
        &settings,
        &ObservedInstance::default(),
        None,
        now(),
    );
    let pod = &json!(desired.deployment)["spec"]["template"]["spec"];
    let secrets = json!([{ "name": "own" }, { "name": "shared" }]);
    assert_eq!(pod["imagePullSecrets"], secrets);
    assert_eq!(pod["containers"][0]["imagePullPolicy"], "Never");
    let resources = json!({ "limits": { "cpu": "2" } });
    assert_eq!(pod["containers"][0]["resources"], resources);
}
