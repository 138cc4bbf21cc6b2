//! Tests what the parameters of a class and of a Gateway add to its objects.

use serde_json::{Value, json};

use super::{gateway, objects};
use crate::gateway_api::GatewayDefinition;
use crate::gateway_instance::ObservedInstance;
use crate::gateway_provisioner::daemon_set::{ObservedDaemonSet, ready_nodes};
use crate::gateway_provisioner::desired::DesiredGateway;
use crate::gateway_provisioner::parameters::ReferencedParameters;
use crate::gateway_provisioner::status::addresses;

/// Combines a Gateway with the specs of two parameters, both in the namespace `shop`.
fn with_parameters<'a>(
    definition: &'a GatewayDefinition,
    class: &Value,
    of_gateway: &Value,
) -> Result<DesiredGateway<'a>, String> {
    let object =
        |name, spec| json!({ "metadata": { "name": name, "namespace": "shop" }, "spec": spec });
    let parameters = ReferencedParameters {
        class: serde_json::from_value(object("defaults", class)).unwrap(),
        own: serde_json::from_value(object("own", of_gateway)).unwrap(),
    };
    DesiredGateway::new(definition, Ok(parameters)).map_err(|problem| problem.message)
}

/// Returns all objects of a Gateway in `namespace` that has been scaled to `replicas`.
fn build_in(
    namespace: &str,
    replicas: i32,
    class: &Value,
    of_gateway: &Value,
) -> Result<Value, String> {
    let mut definition = gateway("edge", json!({}));
    definition.metadata.namespace = Some(namespace.to_owned());
    let desired = with_parameters(&definition, class, of_gateway)?;
    let observed = ObservedInstance {
        deployment: serde_json::from_value(json!({ "spec": { "replicas": replicas } })).unwrap(),
        ..ObservedInstance::default()
    };
    let objects = objects(&desired, &ObservedInstance::default());
    let service = json!(objects.service);
    let workload = match &desired.daemon_set {
        Some(daemon_set) => json!(daemon_set.convert(objects).deployment),
        None => json!(objects.deployment),
    };
    Ok(json!({
        "service": service,
        "workload": workload,
        "pod": workload["spec"]["template"]["spec"],
        "budget": desired.budget(&observed),
        "log": desired.access_log(),
    }))
}

fn build(class: &Value, of_gateway: &Value) -> Value {
    build_in("shop", 2, class, of_gateway).unwrap()
}

#[test]
fn every_parameter_changes_some_object() {
    let none = json!({});
    crate::crds::fields::assert_all_have_effect("GatewayParameters", |spec| {
        let of_class = build(&spec, &none);
        if spec["daemonSet"].is_null() {
            assert_eq!(of_class, build(&none, &spec));
        }
        json!([of_class, build_in("2", 2, &spec, &none).is_ok()])
    });
}

#[test]
fn gateway_overrides_fields_of_its_class() {
    let class = json!({
        "replicas": 2,
        "accessLog": "Text",
        "serviceTemplate": { "metadata": { "labels": { "a": "1" } }, "spec": { "externalTrafficPolicy": "Local" } },
        "podTemplate": { "spec": {
            "nodeSelector": { "pool": "edge", "disk": "ssd" },
            "tolerations": [{ "key": "a" }],
            "imagePullSecrets": [{ "name": "registry" }],
        } },
    });
    let pod = json!({ "nodeSelector": { "pool": "shop" }, "tolerations": [{ "key": "b" }] });
    let of_gateway = json!({ "accessLog": "Disabled", "podTemplate": { "spec": pod } });
    let built = build(&class, &of_gateway);
    assert_eq!(built["workload"]["spec"]["replicas"], 2);
    assert_eq!(built["log"], Value::Null);
    let pod = &built["pod"];
    assert_eq!(
        pod["nodeSelector"],
        json!({ "pool": "shop", "disk": "ssd" })
    );
    assert_eq!(pod["tolerations"], json!([{ "key": "b" }]));
    assert_eq!(pod["imagePullSecrets"], json!([{ "name": "registry" }]));
    assert_eq!(built["service"]["spec"]["externalTrafficPolicy"], "Local");

    let service = &build(&class, &json!({ "serviceType": "ClusterIP" }))["service"];
    assert_eq!(service["spec"]["externalTrafficPolicy"], Value::Null);
    assert_eq!(service["metadata"]["labels"]["a"], "1");
}

#[test]
fn budget_needs_several_replicas_and_spreading_yields_to_template() {
    let none = json!({});
    let budget = |replicas, setting: Value| {
        let built = build_in(
            "shop",
            replicas,
            &none,
            &json!({ "disruptionBudget": setting }),
        );
        built.unwrap()["budget"]["spec"]["maxUnavailable"].clone()
    };
    assert_eq!(budget(1, json!({ "enabled": true })), Value::Null);
    assert_eq!(budget(2, json!({})), 1);
    assert_eq!(budget(8, json!({ "maxUnavailable": "25%" })), "25%");
    assert_eq!(budget(2, json!({ "enabled": false })), Value::Null);

    let anti_affinity = |pod: Value| {
        let of_gateway = json!({ "podTemplate": { "spec": pod } });
        build(&none, &of_gateway)["pod"]["affinity"]["podAntiAffinity"].clone()
    };
    let default = anti_affinity(json!({ "affinity": { "nodeAffinity": {} } }));
    let terms = default["preferredDuringSchedulingIgnoredDuringExecution"].as_array();
    assert_eq!(terms.unwrap().len(), 2);
    assert!(anti_affinity(json!({ "topologySpreadConstraints": [] })).is_null());
    assert_eq!(
        anti_affinity(json!({ "affinity": { "podAntiAffinity": {} } })),
        none
    );
}

#[test]
fn only_class_opens_host_ports_and_only_for_its_namespaces() {
    let none = json!({});
    let class = json!({ "daemonSet": { "hostPorts": [443, 443], "namespaces": ["infra"] } });
    let built = build_in("infra", 1, &class, &none).unwrap();
    assert_eq!(built["workload"]["kind"], "DaemonSet");
    assert_eq!(built["service"]["spec"]["type"], "ClusterIP");
    let ports = ["TCP", "UDP"]
        .map(|protocol| json!({ "containerPort": 443, "hostPort": 443, "protocol": protocol }));
    assert_eq!(built["pod"]["containers"][0]["ports"], json!(ports));

    let replicas = json!({ "replicas": 2 });
    let budget = json!({ "disruptionBudget": { "maxUnavailable": 2 } });
    let anywhere =
        json!({ "podTemplate": { "spec": { "tolerations": [{ "operator": "Exists" }] } } });
    for (namespace, of_class, of_gateway, expected) in [
        (
            "infra",
            &class,
            &anywhere,
            "own: spec.podTemplate.spec.tolerations:",
        ),
        ("bank", &class, &none, "namespace bank may not use"),
        ("shop", &none, &class, "own: spec.daemonSet:"),
        ("infra", &class, &class, "own: spec.daemonSet:"),
        ("infra", &class, &replicas, "own: spec.replicas:"),
        ("infra", &class, &budget, "own: spec.disruptionBudget:"),
    ] {
        let message = build_in(namespace, 1, of_class, of_gateway).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn daemon_set_has_addresses_of_ready_nodes_and_reports_closed_ports() {
    let pod = |ip: &str, owner: &str, ready: &str| {
        let owner =
            json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "name": "a", "uid": owner });
        let conditions = [json!({ "type": "Ready", "status": ready })];
        let status = json!({ "conditions": conditions, "hostIPs": [{ "ip": ip }] });
        json!({ "metadata": { "ownerReferences": [owner] }, "status": status })
    };
    let mut pods = json!([
        pod("192.0.2.1", "u-2", "True"),
        pod("192.0.2.2", "u-2", "False"),
        pod("192.0.2.3", "u-3", "True"),
        pod("192.0.2.4", "u-2", "True"),
    ]);
    pods[3]["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    let pods: Vec<_> = serde_json::from_value(pods).unwrap();
    let metadata = serde_json::from_value(json!({ "uid": "u-2" })).unwrap();
    let nodes = ready_nodes(&pods, &metadata);
    assert_eq!(nodes, ["192.0.2.1"]);

    let definition = gateway("edge", json!({}));
    let problem = |ports: &[u16], counts: Value| {
        let class = json!({ "daemonSet": { "hostPorts": ports } });
        let daemon_set: ObservedDaemonSet =
            serde_json::from_value(json!({ "status": counts })).unwrap();
        let service = json!({ "spec": { "type": "ClusterIP", "clusterIP": "10.0.0.1" } });
        let observed = ObservedInstance {
            service: serde_json::from_value(service).unwrap(),
            deployment: Some(daemon_set.into()),
            ..ObservedInstance::default()
        };
        assert_eq!(addresses(&observed, Some(&nodes)), nodes);
        let desired = with_parameters(&definition, &class, &json!({})).unwrap();
        let problem = desired.problem(&observed, &nodes, None);
        problem.map(|problem| problem.message).unwrap_or_default()
    };
    let ready = json!({ "numberReady": 1 });
    assert_eq!(problem(&[53, 80], ready.clone()), "");
    assert!(problem(&[80], ready).starts_with("port 53 is not open"));
    let refused = problem(&[53, 80], json!({ "desiredNumberScheduled": 1 }));
    assert!(refused.contains("Pod Security"), "{refused}");
}
