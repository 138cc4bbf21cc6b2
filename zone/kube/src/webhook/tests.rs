use serde_json::{Value, json};
use torii_resource::Mode;

use super::validate::AdmissionValidator;
use crate::resource_sync::ClusterOrigin;

fn asked(mode: Mode, gateways: bool, operation: &str, object: Value) -> Value {
    let judge = AdmissionValidator {
        mode,
        beside: None,
        gateways,
        home: ClusterOrigin::default(),
    };
    let question = json!({
        "uid": "q-1",
        "kind": { "group": "kuma.io", "version": "v1alpha1", "kind": object["kind"].as_str().unwrap_or("MeshGateway") },
        "operation": operation,
        "object": object,
    });
    json!(judge.judge(serde_json::from_value(question).unwrap()))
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
fn a_wrong_field_is_named_as_the_door_names_it() {
    assert_eq!(
        asked(Mode::Global, false, "CREATE", gateway(8080)),
        json!({ "uid": "q-1", "allowed": true })
    );
    let refused = asked(Mode::Global, false, "UPDATE", gateway(0));
    assert_eq!(
        (&refused["allowed"], &refused["status"]["code"]),
        (&false.into(), &422.into())
    );
    let cause = &refused["status"]["details"]["causes"][0];
    assert!(
        cause["field"]
            .as_str()
            .unwrap()
            .ends_with("conf.listeners[0].port"),
        "{refused}"
    );
    assert!(
        refused["status"]["message"]
            .as_str()
            .unwrap()
            .contains(cause["message"].as_str().unwrap())
    );
    assert_eq!(
        asked(Mode::Global, false, "DELETE", Value::Null)["allowed"],
        true
    );
}

#[test]
fn in_a_zone_what_the_global_owns_is_refused_with_the_reason() {
    let mut route = gateway(8080);
    route["kind"] = "MeshGatewayRoute".into();
    let mut leaving = route.clone();
    leaving["metadata"]["deletionTimestamp"] = "2026-12-20T12:00:00Z".into();
    let left = asked(Mode::Zone("east".to_owned()), true, "UPDATE", leaving);
    assert_eq!(left["allowed"], true, "it loses its last finalizer");
    let refused = asked(Mode::Zone("east".to_owned()), true, "CREATE", route);
    assert_eq!(refused["status"]["code"], 403);
    assert!(
        refused["status"]["message"]
            .as_str()
            .unwrap()
            .contains("zone east"),
        "{refused}"
    );
}

#[test]
fn instances_are_for_clusters_with_gateways() {
    let instance = |annotation: &str| json!({ "kind": "MeshGatewayInstance", "metadata": { "name": "edge", "annotations": { "kuma.io/sidecar-drain-time": annotation } } });
    let zone = || Mode::Zone("east".to_owned());
    assert_eq!(
        asked(zone(), true, "CREATE", instance("30s"))["allowed"],
        true
    );
    assert_eq!(
        asked(zone(), true, "CREATE", instance("soon"))["status"]["code"],
        422
    );
    assert_eq!(
        asked(Mode::Global, false, "CREATE", instance("30s"))["status"]["code"],
        403
    );
}
