use serde_json::{Value, json};
use torii_resource::Mode;

use super::validate::AdmissionValidator;
use crate::cluster::WatchScope;
use crate::resource_sync::ClusterOrigin;
use crate::webhook::ControlPlaneChecker;

fn review(mode: Mode, gateways: bool, operation: &str, object: Value) -> Value {
    let validator = AdmissionValidator {
        mode,
        colocated_zone: None,
        has_other_release: false,
        runs_gateways: gateways,
        origin: ClusterOrigin::default(),
        scope: WatchScope::default(),
        control_planes: ControlPlaneChecker::default(),
    };
    let version = object["apiVersion"].as_str().unwrap_or("kuma.io");
    let group = version.split('/').next();
    let request = json!({
        "uid": "q-1",
        "kind": { "group": group, "version": "v1alpha1", "kind": object["kind"].as_str().unwrap_or("MeshGateway") },
        "resource": { "group": "kuma.io", "version": "v1alpha1", "resource": "meshgateways" },
        "userInfo": {},
        "operation": operation,
        "object": object,
    });
    json!(
        validator
            .validate(&serde_json::from_value(request).unwrap())
            .0
    )
}

fn gateway(port: u32) -> Value {
    json!({
        "apiVersion": "kuma.io/v1alpha1", "kind": "MeshGateway", "mesh": "default", "metadata": { "name": "edge" },
        "spec": {
            "selectors": [{ "match": { "kuma.io/service": "edge" } }],
            "conf": { "listeners": [{ "port": port, "protocol": "HTTP" }] },
        },
    })
}

#[test]
fn invalid_field_is_reported_with_its_path() {
    assert_eq!(
        review(Mode::Global, false, "CREATE", gateway(8080)),
        json!({ "uid": "q-1", "allowed": true, "status": {} })
    );
    let denied = review(Mode::Global, false, "UPDATE", gateway(0));
    assert_eq!(
        (&denied["allowed"], &denied["status"]["code"]),
        (&false.into(), &422.into())
    );
    let cause = &denied["status"]["details"]["causes"][0];
    assert!(
        cause["field"]
            .as_str()
            .unwrap()
            .ends_with("conf.listeners[0].port"),
        "{denied}"
    );
    assert!(
        denied["status"]["message"]
            .as_str()
            .unwrap()
            .contains(cause["message"].as_str().unwrap())
    );
    assert_eq!(
        review(Mode::Global, false, "DELETE", Value::Null)["allowed"],
        true
    );
}

#[test]
fn ignored_field_causes_warning() {
    let mesh = json!({
        "apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": { "name": "default" },
        "spec": { "metrics": { "backends": [{ "name": "a", "type": "prometheus" }] } },
    });
    let response = review(Mode::Global, false, "CREATE", mesh);
    assert_eq!(response["allowed"], true, "{response}");
    let warning = response["warnings"][0].as_str().unwrap();
    assert!(warning.starts_with("metrics: has no effect"), "{warning}");
}

#[test]
fn zone_rejects_global_kinds_unless_terminating() {
    let mut route = gateway(8080);
    route["kind"] = "MeshGatewayRoute".into();
    let mut terminating = route.clone();
    terminating["metadata"]["deletionTimestamp"] = "2026-12-20T12:00:00Z".into();
    let response = review(Mode::Zone("east".to_owned()), true, "UPDATE", terminating);
    assert_eq!(response["allowed"], true, "finalizers must be removable");
    let denied = review(Mode::Zone("east".to_owned()), true, "CREATE", route);
    assert_eq!(denied["status"]["code"], 403);
    assert!(
        denied["status"]["message"]
            .as_str()
            .unwrap()
            .contains("zone east"),
        "{denied}"
    );
}

#[test]
fn instances_are_accepted_only_in_clusters_with_gateways() {
    let instance = |annotation: &str| json!({ "kind": "MeshGatewayInstance", "metadata": { "name": "edge", "annotations": { "kuma.io/sidecar-drain-time": annotation } } });
    let zone = || Mode::Zone("east".to_owned());
    assert_eq!(
        review(zone(), true, "CREATE", instance("30s"))["allowed"],
        true
    );
    assert_eq!(
        review(zone(), true, "CREATE", instance("soon"))["status"]["code"],
        422
    );
    assert_eq!(
        review(Mode::Global, false, "CREATE", instance("30s"))["status"]["code"],
        403
    );
}

#[test]
fn edge_policy_is_validated_like_a_manifest() {
    let valid = json!({
        "apiVersion": "torii.io/v1alpha1", "kind": "AuthorizationPolicy",
        "metadata": { "name": "office", "namespace": "shop", "generation": 1, "labels": { "torii.io/generation": "1" } },
        "spec": { "targetRefs": [{ "kind": "HTTPRoute", "name": "web" }], "sourceIPs": { "allow": ["192.0.2.0/24"] } },
    });
    for mode in [Mode::Global, Mode::Zone("east".to_owned())] {
        let response = review(mode.clone(), true, "CREATE", valid.clone());
        assert_eq!(response["allowed"], true, "{response}");
        for (change, field) in [
            (
                json!({ "spec": { "sourceIPs": { "deny": ["office"] } } }),
                "spec.sourceIPs.deny[0]",
            ),
            (
                json!({ "spec": { "sourceIPs": { "denied": ["192.0.2.1"] } } }),
                "denied",
            ),
            (json!({ "external": {} }), "external"),
        ] {
            let mut object = valid.clone();
            json_patch::merge(&mut object, &change);
            let denied = review(mode.clone(), true, "CREATE", object);
            let message = denied["status"]["message"].as_str().unwrap_or_default();
            assert!(message.contains(field), "{denied}");
        }
    }
}
