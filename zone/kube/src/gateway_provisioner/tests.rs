//! Tests the objects and the status of Gateways.

mod parameters;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::desired::{DesiredGateway, object_name};
use super::parameters::{GatewayParameters, ReferencedParameters};
use super::references::referenced_name;
use super::status::addresses;
use crate::gateway_api::{GatewayDefinition, GatewayPort};
use crate::gateway_instance::{GatewaySettings, ObservedInstance, WorkloadObjects};
use crate::proxy::ProxySettings;

fn gateway(name: &str, spec: Value) -> GatewayDefinition {
    let metadata = json!({ "name": name, "namespace": "shop", "uid": "u-1" });
    let ports = [(53, true), (53, false), (80, false)];
    GatewayDefinition {
        failover_ports: [].into(),
        metadata: serde_json::from_value(metadata).unwrap(),
        spec: serde_json::from_value(spec).unwrap(),
        class_reference: None,
        ports: ports
            .map(|(number, is_udp)| GatewayPort { number, is_udp })
            .into(),
    }
}

fn desired(definition: &GatewayDefinition) -> DesiredGateway<'_> {
    DesiredGateway::new(definition, Ok(ReferencedParameters::default())).unwrap()
}

fn objects(desired: &DesiredGateway<'_>, observed: &ObservedInstance) -> WorkloadObjects {
    let settings = GatewaySettings {
        proxy: ProxySettings::from_flags(&[]),
        cluster: "c-1".to_owned(),
        zone: "east".to_owned(),
        xds_address: "https://torii-zone.torii-system:5678".to_owned(),
        ca_digest: "abc".to_owned(),
    };
    desired
        .objects(&settings, observed, Timestamp::UNIX_EPOCH)
        .unwrap()
}

fn observed(addresses: &[&str], ready: i32) -> ObservedInstance {
    let ingress: Vec<_> = addresses.iter().map(|ip| json!({ "ip": ip })).collect();
    let service = json!({ "status": { "loadBalancer": { "ingress": ingress } } });
    ObservedInstance {
        service: serde_json::from_value(service).unwrap(),
        deployment: serde_json::from_value(json!({ "status": { "readyReplicas": ready } }))
            .unwrap(),
        ..ObservedInstance::default()
    }
}

#[test]
fn names_are_valid_for_services_and_distinct() {
    let long = |length: usize, last: char| format!("{}{last}", "a".repeat(length - 1));
    let mut gateways = ["edge", "1.edge", "1-edge", "a.b", "a-b"]
        .map(str::to_owned)
        .to_vec();
    gateways.extend(
        [57, 58, 63, 253]
            .into_iter()
            .flat_map(|n| [long(n, 'x'), long(n, 'y')]),
    );
    let names: std::collections::BTreeSet<_> = gateways
        .iter()
        .map(|gateway| object_name(gateway))
        .collect();
    assert_eq!(names.len(), gateways.len());
    for name in names {
        assert!(name.len() <= 63 && !name.contains('.'), "{name}");
        assert!(
            name.starts_with(|first: char| first.is_ascii_lowercase()),
            "{name}"
        );
    }
    assert_eq!(object_name("edge"), "edge-torii");
    assert_eq!(object_name(&long(57, 'x')), long(57, 'x') + "-torii");
}

#[test]
fn failover_port_is_added_to_service_without_restarting_pods() {
    let mut definition = gateway("edge", json!({}));
    let before = objects(&desired(&definition), &ObservedInstance::default());
    definition.failover_ports = [20, 80].into();
    let after = objects(&desired(&definition), &ObservedInstance::default());
    let ports = after.service.spec.unwrap().ports.unwrap();
    let names: Vec<_> = ports
        .iter()
        .filter_map(|port| port.name.as_deref())
        .collect();
    assert_eq!(names, ["tcp-53", "udp-53", "tcp-80", "tcp-20"]);
    assert_eq!(after.deployment, before.deployment);
}

#[test]
fn objects_have_ports_and_infrastructure_metadata() {
    let labels = json!({ "team": "web", "torii.io/deployment": "other" });
    let infrastructure = json!({ "labels": labels, "annotations": { "note": "x" } });
    let definition = gateway("edge", json!({ "infrastructure": infrastructure }));
    let objects = objects(&desired(&definition), &ObservedInstance::default());
    let service = json!(objects.service);
    let deployment = json!(objects.deployment);
    let pod = &deployment["spec"]["template"];
    for metadata in [
        &service["metadata"],
        &deployment["metadata"],
        &pod["metadata"],
    ] {
        assert_eq!(metadata["labels"]["team"], "web");
        assert_eq!(
            metadata["labels"]["gateway.networking.k8s.io/gateway-name"],
            "edge"
        );
        assert_eq!(metadata["annotations"]["note"], "x");
    }
    assert_eq!(
        service["spec"]["selector"],
        json!({ "torii.io/deployment": "edge-torii" })
    );
    assert_eq!(
        pod["metadata"]["labels"]["torii.io/deployment"],
        "edge-torii"
    );
    let ports: Vec<_> = service["spec"]["ports"]
        .as_array()
        .unwrap()
        .iter()
        .map(|port| json!([port["name"], port["protocol"]]))
        .collect();
    assert_eq!(
        json!(ports),
        json!([["tcp-53", "TCP"], ["udp-53", "UDP"], ["tcp-80", "TCP"]])
    );
    let tags = "kuma.io/service=edge_shop_gateway,torii.io/gateway=shop/edge";
    assert_eq!(objects.token.unwrap().tags, tags);
}

/// Otherwise a new listener would restart the pods, and a restart would write to the API server.
#[test]
fn deployment_does_not_depend_on_listeners_or_on_having_been_applied() {
    let mut definition = gateway("edge", json!({}));
    let first = objects(&desired(&definition), &ObservedInstance::default());
    definition.ports.pop_last();
    let mut deployment = json!(first.deployment);
    deployment["metadata"]["managedFields"] = json!([
        { "manager": "torii-kube", "operation": "Apply", "fieldsV1": { "f:spec": { "f:replicas": {} } } }
    ]);
    let applied = ObservedInstance {
        deployment: serde_json::from_value(deployment).unwrap(),
        ..ObservedInstance::default()
    };
    let second = objects(&desired(&definition), &applied);
    assert_eq!((first.deployment, None), (second.deployment, second.token));
    assert_ne!(first.service.metadata, second.service.metadata);
}

#[test]
fn problem_follows_addresses_and_pods() {
    let reason = |requested: &[&str], observed: ObservedInstance| {
        let requested: Vec<_> = requested.iter().map(|ip| json!({ "value": ip })).collect();
        let definition = gateway("edge", json!({ "addresses": requested }));
        desired(&definition)
            .problem(&observed, &addresses(&observed, None), None)
            .map(|problem| problem.reason)
    };
    let a = "192.0.2.1";
    let b = "2001:db8::1";
    assert_eq!(reason(&[], observed(&[], 1)), Some("AddressNotAssigned"));
    assert_eq!(reason(&[""], observed(&[a], 0)), Some("Pending"));
    assert_eq!(reason(&[""], observed(&[a], 1)), None);
    assert_eq!(reason(&[a], observed(&[], 1)), Some("AddressNotUsable"));
    assert_eq!(reason(&[a, b], observed(&[a], 1)), Some("AddressNotUsable"));
    assert_eq!(reason(&[a, "2001:DB8:0::1"], observed(&[b, a], 1)), None);
}

#[test]
fn invalid_addresses_and_parameters_are_rejected() {
    let rejection = |spec: Value, parameters: Value| {
        let parameters = json!({ "metadata": { "name": "small" }, "spec": parameters });
        let parameters = Ok(ReferencedParameters {
            class: GatewayParameters::default(),
            own: serde_json::from_value(parameters).unwrap(),
        });
        let problem = DesiredGateway::new(&gateway("edge", spec), parameters).unwrap_err();
        assert!(problem.is_rejection);
        format!("{}: {}", problem.reason, problem.message)
    };
    let hostname = json!({ "addresses": [{}, { "type": "Hostname", "value": "a.test" }] });
    let message = rejection(hostname, json!({}));
    assert!(
        message.starts_with("UnsupportedAddress: spec.addresses[1].type"),
        "{message}"
    );
    let template = json!({ "spec": { "externalTrafficPolicy": "Local" } });
    let message = rejection(
        json!({}),
        json!({ "serviceType": "ClusterIP", "serviceTemplate": template }),
    );
    assert!(
        message.starts_with("InvalidParameters: GatewayParameters small: spec."),
        "{message}"
    );

    let reference = json!({ "group": "", "kind": "ConfigMap", "name": "small" });
    let definition = gateway(
        "edge",
        json!({ "infrastructure": { "parametersRef": reference } }),
    );
    assert!(
        referenced_name(&definition.spec)
            .unwrap_err()
            .contains("ConfigMap")
    );
}

fn with_parameters(spec: &Value, observed: &ObservedInstance) -> WorkloadObjects {
    let definition = gateway("edge", json!({}));
    let parameters = ReferencedParameters {
        class: GatewayParameters::new("class", serde_json::from_value(spec.clone()).unwrap()),
        own: None,
    };
    objects(
        &DesiredGateway::new(&definition, Ok(parameters)).unwrap(),
        observed,
    )
}

#[test]
fn pod_outlasts_health_checks_of_its_load_balancer() {
    for (parameters, min_ready, pre_stop) in [
        (json!({}), json!(25), 30),
        (json!({ "loadBalancerDelaySeconds": 90 }), json!(95), 100),
        (json!({ "loadBalancerDelaySeconds": 0 }), Value::Null, 5),
        (json!({ "serviceType": "ClusterIP" }), Value::Null, 5),
    ] {
        let deployment = with_parameters(&parameters, &ObservedInstance::default()).deployment;
        let spec = json!(deployment.spec);
        let pod = &spec["template"]["spec"];
        assert_eq!(spec["minReadySeconds"], min_ready, "{parameters}");
        assert_eq!(
            pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"],
            pre_stop
        );
        assert_eq!(pod["terminationGracePeriodSeconds"], pre_stop + 45);
    }
}

#[test]
fn service_masquerades_only_after_all_pods_know() {
    let parameters =
        json!({ "serviceTemplate": { "spec": { "externalTrafficPolicy": "Cluster" } } });
    let policy = |observed: &ObservedInstance| {
        json!(with_parameters(&parameters, observed).service)["spec"]["externalTrafficPolicy"]
            .clone()
    };
    assert_eq!(policy(&ObservedInstance::default()), "Cluster");
    let desired = with_parameters(&parameters, &ObservedInstance::default()).deployment;
    let tagged = json!(desired.metadata.annotations);
    for (annotations, observed_generation, updated, before, expected) in [
        (&json!({}), 2, 2, "Local", "Local"),
        (&tagged, 1, 2, "Local", "Local"),
        (&tagged, 2, 1, "Local", "Local"),
        (&tagged, 2, 2, "Local", "Cluster"),
        // A later rollout does not change it back.
        (&tagged, 2, 1, "Cluster", "Cluster"),
    ] {
        let status = json!({ "observedGeneration": observed_generation, "replicas": 2, "readyReplicas": 2, "updatedReplicas": updated });
        let deployment = json!({ "metadata": { "generation": 2, "annotations": annotations }, "status": status });
        let service = json!({ "spec": { "externalTrafficPolicy": before } });
        let observed = ObservedInstance {
            service: serde_json::from_value(service).unwrap(),
            deployment: serde_json::from_value(deployment.clone()).unwrap(),
            ..ObservedInstance::default()
        };
        assert_eq!(policy(&observed), expected, "{deployment}");
        let waiting = ObservedInstance {
            has_unaware_pods: true,
            ..observed
        };
        assert_eq!(policy(&waiting), before, "{deployment}");
    }
}

#[test]
fn removed_replica_count_leaves_at_least_the_default() {
    for (removed, expected) in [(1, 2), (5, 5)] {
        let before = with_parameters(
            &json!({ "replicas": removed }),
            &ObservedInstance::default(),
        );
        let mut deployment = json!(before.deployment);
        deployment["metadata"]["managedFields"] = json!([
            { "manager": "torii-kube", "operation": "Apply", "fieldsV1": { "f:spec": { "f:replicas": {} } } }
        ]);
        let observed = ObservedInstance {
            deployment: serde_json::from_value(deployment).unwrap(),
            ..ObservedInstance::default()
        };
        let after = with_parameters(&json!({}), &observed).deployment;
        assert_eq!(after.spec.replicas, Some(expected));
    }
}
