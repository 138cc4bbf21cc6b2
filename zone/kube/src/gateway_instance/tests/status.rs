//! Status of an instance: whether it is ready, and why not.

use serde_json::{Value, json};

use super::{applied, edge, now, plain, ready, settings, wished};
use crate::gateway_instance::desired::{InstanceError, ObservedInstance, wish};

#[test]
fn without_a_gateway_everything_stays_and_is_said() {
    let live = applied(&wished(&plain(), &ObservedInstance::default()), json!({}));
    for live in [ObservedInstance::default(), live] {
        let lost = wish((&plain(), None), &[], &settings(), &live, None, now());
        assert!(lost.service.is_none() && lost.deployment.is_none() && lost.token.is_none());
        let expected = (
            "False",
            "NoGatewayMatched",
            "No Gateway matched by tags in mesh: 'default'",
        );
        assert_eq!(ready(&lost.status), expected);
    }
    let bare = wish(
        (&plain(), None),
        &[edge(&[])],
        &settings(),
        &ObservedInstance::default(),
        None,
        now(),
    );
    assert_eq!(
        ready(&bare.status).2,
        "MeshGateway default/edge-gateway has no listener"
    );
}

#[test]
fn ready_follows_the_deployment_and_the_address() {
    let first = wished(&plain(), &ObservedInstance::default());
    let available = |status: &str| {
        let condition = json!({ "type": "Available", "status": status, "message": "too few" });
        json!({ "replicas": 1, "readyReplicas": 1, "conditions": [condition] })
    };
    let said = |deployment: Value, address: bool| {
        let mut live = applied(&first, deployment);
        if address {
            let balancer = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.7" }] } });
            live.service.as_mut().unwrap().status = serde_json::from_value(balancer).unwrap();
        }
        wished(&plain(), &live).status
    };
    assert_eq!(
        ready(&said(json!({}), true)),
        (
            "Unknown",
            "DeploymentNotAvailable",
            "its pods are being started"
        )
    );
    assert_eq!(
        ready(&said(available("False"), true)),
        ("False", "DeploymentNotAvailable", "too few")
    );
    assert_eq!(
        ready(&said(available("True"), false)).1,
        "LoadBalancerAddressNotReady"
    );
    let good = said(available("True"), true);
    assert_eq!(ready(&good), ("True", "Ready", ""));
    assert_eq!(
        (&good["address"], &good["serving"]),
        (&"192.0.2.7".into(), &"1/1".into())
    );
    assert_eq!(
        (&good["gateway"], &good["selector"]),
        (&"default/edge-gateway".into(), &"app=edge-gateway".into())
    );
    // A status that was written says the same again: nothing is written twice.
    let mut again = plain();
    again.status = said(json!({}), true);
    let live = applied(&first, json!({}));
    assert_eq!(
        wished(&again, &live).status["conditions"],
        again.status["conditions"]
    );
}

#[test]
fn trouble_of_the_last_try_is_said() {
    let taken = InstanceError::NameTaken("Service");
    let wish = wish(
        (&plain(), None),
        &[edge(&[80])],
        &settings(),
        &ObservedInstance::default(),
        Some(&taken),
        now(),
    );
    assert_eq!(ready(&wish.status).1, "NameTaken");
    assert!(wish.service.is_some(), "it is tried again");
}
