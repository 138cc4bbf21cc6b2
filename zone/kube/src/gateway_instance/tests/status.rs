//! Tests the `Ready` condition of an instance.

use serde_json::{Value, json};

use super::{applied, default_instance, desired_for, edge_gateway, now, ready, settings};
use crate::gateway_instance::desired::desired_state;
use crate::gateway_instance::observed::ObservedInstance;
use crate::gateway_instance::status::InstanceError;

#[test]
fn missing_gateway_keeps_objects_and_is_reported() {
    let observed = applied(
        &desired_for(&default_instance(), &ObservedInstance::default()),
        json!({}),
    );
    for observed in [ObservedInstance::default(), observed] {
        let unmatched = desired_state(
            &default_instance(),
            None,
            &[],
            &settings(),
            &observed,
            None,
            now(),
        );
        assert!(
            unmatched.service.is_none()
                && unmatched.deployment.is_none()
                && unmatched.token.is_none()
        );
        let expected = (
            "False",
            "NoGatewayMatched",
            "No Gateway matched by tags in mesh: 'default'",
        );
        assert_eq!(ready(&unmatched.status), expected);
    }
    let bare = desired_state(
        &default_instance(),
        None,
        &[edge_gateway(&[])],
        &settings(),
        &ObservedInstance::default(),
        None,
        now(),
    );
    assert_eq!(
        ready(&bare.status).2,
        "MeshGateway default/edge-gateway has no listeners"
    );
}

#[test]
fn ready_requires_available_deployment_and_address() {
    let first = desired_for(&default_instance(), &ObservedInstance::default());
    let available = |status: &str| {
        let condition = json!({ "type": "Available", "status": status, "message": "too few" });
        json!({ "replicas": 1, "readyReplicas": i32::from(status == "True"), "conditions": [condition] })
    };
    let status_for = |deployment: Value, address: bool| {
        let mut observed = applied(&first, deployment);
        if address {
            let balancer = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.7" }] } });
            observed.service.as_mut().unwrap().status = serde_json::from_value(balancer).unwrap();
        }
        desired_for(&default_instance(), &observed).status
    };
    assert_eq!(
        ready(&status_for(json!({}), true)),
        ("Unknown", "DeploymentNotAvailable", "pods are starting")
    );
    assert_eq!(
        ready(&status_for(available("False"), true)),
        ("False", "DeploymentNotAvailable", "too few")
    );
    assert_eq!(
        ready(&status_for(available("True"), false)).1,
        "LoadBalancerAddressNotReady"
    );
    // A new pod serves before `minReadySeconds` have passed.
    let mut waiting = available("False");
    waiting["readyReplicas"] = json!(1);
    assert_eq!(ready(&status_for(waiting, true)).0, "True");
    let ready_status = status_for(available("True"), true);
    assert_eq!(ready(&ready_status), ("True", "Ready", ""));
    assert_eq!(
        (ready_status.address, ready_status.serving),
        (Some("192.0.2.7".into()), Some("1/1".into()))
    );
    assert_eq!(
        (ready_status.gateway, ready_status.selector),
        (
            Some("default/edge-gateway".into()),
            Some("app=edge-gateway".into())
        )
    );
    // Recomputing a written status gives the same result, so it is not written again.
    let mut again = default_instance();
    let written = status_for(json!({}), true);
    again.status = serde_json::from_value(json!(written)).unwrap();
    let observed = applied(&first, json!({}));
    assert_eq!(
        desired_for(&again, &observed).status.conditions,
        written.conditions
    );
}

#[test]
fn malformed_status_is_replaced() {
    let mut object = json!(default_instance());
    object["status"] = json!({ "loadBalancer": { "ingress": "none" } });
    let instance = serde_json::from_value(object).unwrap();
    let status = desired_for(&instance, &ObservedInstance::default()).status;
    assert_eq!(ready(&status).1, "DeploymentNotAvailable");
}

#[test]
fn last_reconcile_error_is_reported() {
    let conflict = InstanceError::NameConflict("Service");
    let desired = desired_state(
        &default_instance(),
        None,
        &[edge_gateway(&[80])],
        &settings(),
        &ObservedInstance::default(),
        Some(&conflict),
        now(),
    );
    assert_eq!(ready(&desired.status).1, "NameConflict");
    assert!(
        desired.service.is_some(),
        "the Service should be applied again"
    );
}

#[test]
fn instance_cannot_claim_the_tag_of_a_gateway() {
    let tags = json!({ "kuma.io/service": "edge-gateway", "torii.io/gateway": "bank/edge" });
    let instance = super::instance(json!({ "tags": tags }), json!({}));
    assert!(instance.validate().unwrap_err().contains("reserved"));
    let desired = desired_for(&instance, &ObservedInstance::default());
    assert!(desired.token.is_none() && desired.deployment.is_none());
}
