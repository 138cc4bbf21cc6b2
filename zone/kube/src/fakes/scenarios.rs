use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use torii_resource::Kind as _;
use torii_resource::kinds::Secret;

use super::api_server::FakeApiServer;
use super::control_plane::FakeControlPlane;
use crate::api::ClusterApi;
use crate::control_plane::ControlPlaneClient;
use crate::events::EventRecorder;
use crate::gateway_instance::{self, GatewaySettings, InstanceContext};
use crate::pods::{self, PodContext, PodOrigin};
use crate::resource_sync::{self, ClusterOrigin, ResourceSyncContext};

fn run_pod_controller(api: ClusterApi, zone: ControlPlaneClient) -> impl Future<Output = ()> {
    pods::run(PodContext {
        events: EventRecorder::new(api.clone()).0,
        api,
        zone,
        ca: "pem".to_owned(),
        origin: PodOrigin {
            cluster: "c-1".to_owned(),
            zone: "east".to_owned(),
            namespace: "torii-system".to_owned(),
        },
    })
}

fn condition<'a>(object: &'a Value, kind: &str) -> (&'a str, &'a str) {
    let conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    let found = conditions
        .into_iter()
        .find(|condition| condition["type"] == kind);
    let text = |field: &str| {
        found
            .and_then(|found| found[field].as_str())
            .unwrap_or_default()
    };
    (text("status"), text("reason"))
}

#[tokio::test]
async fn instance_objects_are_created_and_restored() {
    let gateway = json!({
        "type": "MeshGateway", "mesh": "default", "name": "edge", "creationTime": "2026-01-01T00:00:00Z",
        "selectors": [{ "match": { "kuma.io/service": "edge" } }], "conf": { "listeners": [{ "port": 8080 }] },
    });
    let (cluster, api) = FakeApiServer::start().await;
    let (_fake, zone) = FakeControlPlane::start(json!([gateway])).await;
    cluster.put("namespaces", json!({ "metadata": { "name": "shop" } }));
    let instance = |replicas: u32| {
        let spec = json!({ "replicas": replicas, "tags": { "kuma.io/service": "edge" } });
        json!({ "metadata": { "name": "edge", "namespace": "shop" }, "spec": spec })
    };
    cluster.put("meshgatewayinstances", instance(1));
    let settings = GatewaySettings {
        image: "torii-dp".to_owned(),
        ..GatewaySettings::default()
    };
    let controller = gateway_instance::run(InstanceContext {
        events: EventRecorder::new(api.clone()).0,
        api,
        zone,
        ca: "pem".to_owned(),
        settings,
    });
    let scenario = async {
        let service = ("services", "shop", "edge");
        cluster
            .wait_for(service, |service| {
                service["spec"]["ports"][0]["port"] == 8080
            })
            .await;
        let secret = cluster
            .wait_for(("secrets", "shop", "edge-torii-proxy"), |secret| {
                !secret.is_null()
            })
            .await;
        assert_eq!(secret["data"]["token"], "YWEuYmIuY2M=");
        let instance_key = ("meshgatewayinstances", "shop", "edge");
        cluster
            .wait_for(("deployments", "shop", "edge"), |deployment| {
                deployment["spec"]["replicas"] == 1
            })
            .await;
        cluster
            .wait_for(instance_key, |instance| {
                condition(instance, "Ready").1 == "DeploymentNotAvailable"
            })
            .await;
        let mut changed = cluster.wait_for(service, |_| true).await;
        changed["spec"]["ports"][0]["port"] = 99.into();
        cluster.put("services", changed);
        cluster
            .wait_for(service, |service| {
                service["spec"]["ports"] == json!([{ "name": "8080", "port": 8080, "protocol": "TCP", "targetPort": 8080 }])
            })
            .await;
        cluster.delete("services", "shop", "edge");
        cluster
            .wait_for(service, |service| !service.is_null())
            .await;
        // A Service with the instance's name already exists and has another owner.
        let mut other = instance(1);
        other["metadata"]["name"] = "taken".into();
        cluster.put(
            "services",
            json!({ "metadata": { "name": "taken", "namespace": "shop" }, "spec": {} }),
        );
        cluster.put("meshgatewayinstances", other);
        let conflicting = ("meshgatewayinstances", "shop", "taken");
        cluster
            .wait_for(conflicting, |instance| {
                condition(instance, "Ready") == ("False", "NameConflict")
            })
            .await;
    };
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = scenario => {}
    }
}

#[tokio::test]
async fn invalid_pod_keeps_dataplane_until_pod_is_deleted() {
    let (cluster, api) = FakeApiServer::start().await;
    let (fake, zone) = FakeControlPlane::start(json!([])).await;
    let pod = |name: &str, value: &str| {
        let annotations = json!({ "kuma.io/sidecar-injected": value });
        let metadata = json!({ "name": name, "namespace": "sales", "annotations": annotations });
        json!({ "metadata": metadata, "status": { "podIP": "10.1.0.7" } })
    };
    cluster.put("pods", pod("a", "on"));
    cluster.put("pods", pod("b", "true"));
    let controller = run_pod_controller(api, zone);
    let scenario = async {
        fake.wait_for_request(r#"write "Dataplane" "b""#).await;
        let delete_request = "DELETE /meshes/default/dataplanes/a.sales";
        assert!(
            !fake.has_request(delete_request),
            "the pod may still be serving"
        );
        cluster.delete("pods", "sales", "a");
        fake.wait_for_request(delete_request).await;
    };
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = scenario => {}
    }
}

#[tokio::test]
async fn zone_egress_of_deleted_pod_is_garbage_collected() {
    let (cluster, api) = FakeApiServer::start().await;
    let (fake, zone) = FakeControlPlane::start(json!([])).await;
    let pod = |name: &str, namespace: &str| {
        let annotations = json!({ "kuma.io/egress": "enabled" });
        let metadata = json!({ "name": name, "namespace": namespace, "annotations": annotations });
        let containers = json!([{ "name": "egress", "args": ["--dataplane={}"] }]);
        json!({ "metadata": metadata, "spec": { "containers": containers }, "status": { "podIP": "10.1.0.7" } })
    };
    cluster.put("pods", pod("foreign", "sales"));
    cluster.put("pods", pod("last", "torii-system"));
    let controller = run_pod_controller(api, zone);
    let scenario = async {
        // This pod was deleted before the controller started.
        fake.wait_for_request("DELETE /zoneegresses/before").await;
        cluster.delete("pods", "sales", "foreign");
        cluster.delete("pods", "torii-system", "last");
        fake.wait_for_request("DELETE /zoneegresses/last").await;
        // A pod in another namespace must not cause the deletion of an egress with the same name.
        assert!(!fake.has_request("DELETE /zoneegresses/foreign"));
    };
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = scenario => {}
    }
}

#[tokio::test]
async fn objects_are_synced_and_get_status() {
    let (cluster, api) = FakeApiServer::start().await;
    let (fake, control_plane) = FakeControlPlane::start(json!([])).await;
    let gateway = |name: &str, invalid: bool| json!({ "metadata": { "name": name }, "mesh": "default", "spec": { "wrong": invalid } });
    cluster.put("meshgateways", gateway("good", false));
    cluster.put("meshgateways", gateway("bad", true));
    let origin = ClusterOrigin {
        namespace: "torii-system".to_owned(),
        cluster: "c-1".to_owned(),
    };
    let controller = resource_sync::run(ResourceSyncContext {
        events: EventRecorder::new(api.clone()).0,
        api,
        control_plane,
        kinds: resource_sync::kinds().collect(),
        origin,
    });
    let scenario = async {
        fake.wait_for_request(r#"write "MeshGateway" "good""#).await;
        let accepted = cluster
            .wait_for(("meshgateways", "", "good"), |object| {
                condition(object, "Served").0 == "True"
            })
            .await;
        assert_eq!(condition(&accepted, "Accepted"), ("True", "Accepted"));
        assert_eq!(
            (
                &accepted["status"]["served"],
                &accepted["status"]["revision"]
            ),
            (&"1/1".into(), &7.into())
        );
        let rejected = cluster
            .wait_for(("meshgateways", "", "bad"), |object| {
                condition(object, "Accepted").0 == "False"
            })
            .await;
        assert_eq!(
            rejected["status"]["conditions"][0]["message"],
            "spec.wrong: must not be"
        );
        assert_eq!(condition(&rejected, "Served"), ("False", "Invalid"));
        cluster.delete("meshgateways", "", "bad");
        cluster.delete("meshgateways", "", "good");
        fake.wait_for_request("DELETE /meshes/default/meshgateways/good")
            .await;
        let foreign = "DELETE /meshes/default/meshgateways/bad";
        assert!(
            !fake.has_request(foreign),
            "a rejected object must not delete another owner's resource"
        );
    };
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = scenario => {}
    }
}

#[tokio::test]
async fn forbidden_updates_do_not_block_other_objects() {
    let (cluster, api) = FakeApiServer::start().await;
    let (_fake, control_plane) = FakeControlPlane::start(json!([])).await;
    let namespace =
        json!({ "name": "sales", "labels": { "kuma.io/sidecar-injection": "enabled" } });
    cluster.put("namespaces", json!({ "metadata": namespace }));
    let put = |name: &str, read_only: &str| {
        let labels = json!({ "sealed": read_only });
        let gateway = json!({ "name": name, "labels": labels });
        cluster.put(
            "meshgateways",
            json!({ "metadata": gateway, "mesh": "default" }),
        );
        let service = json!({ "name": name, "namespace": "sales", "labels": labels });
        cluster.put("services", json!({ "metadata": service }));
    };
    for number in 0..100 {
        put(&format!("a-{number}"), "yes");
    }
    put("b", "no");
    let controller = resource_sync::run(ResourceSyncContext {
        events: EventRecorder::new(api.clone()).0,
        api: api.clone(),
        control_plane: control_plane.clone(),
        kinds: resource_sync::kinds().collect(),
        origin: ClusterOrigin::default(),
    });
    let scenario = async {
        let gateway = ("meshgateways", "", "b");
        let is_accepted = |object: &Value| condition(object, "Accepted").0 == "True";
        cluster.wait_for(gateway, is_accepted).await;
        let service = ("services", "sales", "b");
        let is_annotated = |object: &Value| object["metadata"]["annotations"].is_object();
        cluster.wait_for(service, is_annotated).await;
    };
    tokio::select! {
        () = controller => panic!("the resource sync controller exited"),
        () = run_pod_controller(api, control_plane) => panic!("the pod controller exited"),
        result = tokio::time::timeout(Duration::from_secs(60), scenario) => result.unwrap(),
    }
}

#[tokio::test]
async fn event_is_recorded_once_after_status_is_written() {
    let (cluster, api) = FakeApiServer::start().await;
    let (_fake, control_plane) = FakeControlPlane::start(json!([])).await;
    let put = |name: &str, read_only: &str| {
        let meta = json!({ "name": name, "labels": { "sealed": read_only } });
        let object = json!({ "metadata": meta, "mesh": "default" });
        cluster.put("meshgateways", object);
    };
    put("a", "yes");
    put("b", "no");
    let (events, event_writer) = EventRecorder::new(api.clone());
    let controller = resource_sync::run(ResourceSyncContext {
        events,
        api,
        control_plane,
        kinds: resource_sync::kinds().collect(),
        origin: ClusterOrigin::default(),
    });
    let count_for = |events: &[Value], name: &str| {
        let matching = events.iter();
        let matching = matching.filter(|event| event["involvedObject"]["name"] == name);
        matching.count()
    };
    let scenario = async {
        // One Event each for `Accepted` and `Served`.
        let wait_for_counts = |a: usize, b: usize| {
            cluster.wait_for_all("events", move |all| {
                assert!(count_for(all, "a") <= a, "{all:?}");
                (count_for(all, "a"), count_for(all, "b")) == (a, b)
            })
        };
        wait_for_counts(0, 2).await;
        put("a", "no");
        wait_for_counts(2, 2).await;
    };
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = event_writer => panic!("the Event writer exited"),
        result = tokio::time::timeout(Duration::from_secs(60), scenario) => result.unwrap(),
    }
}

#[tokio::test]
async fn rejected_secret_is_reported_as_event() {
    let (cluster, api) = FakeApiServer::start().await;
    let (_fake, control_plane) = FakeControlPlane::start(json!([])).await;
    let secret = |name: &str, invalid: bool| {
        let metadata = json!({ "name": name, "namespace": "torii-system" });
        json!({ "metadata": metadata, "type": "system.kuma.io/secret", "data": { "value": "QQ==" }, "spec": { "wrong": invalid } })
    };
    cluster.put("secrets", secret("good", false));
    cluster.put("secrets", secret("site", true));
    let (events, event_writer) = EventRecorder::new(api.clone());
    let controller = resource_sync::run(ResourceSyncContext {
        events,
        api,
        control_plane,
        kinds: vec![&Secret::DESCRIPTOR],
        origin: ClusterOrigin::default(),
    });
    let scenario = cluster.wait_for_all("events", |all| {
        let [event] = all else { return false };
        let object = &event["involvedObject"];
        assert_eq!(
            (&object["apiVersion"], &object["kind"], &object["name"]),
            (&"v1".into(), &"Secret".into(), &"site".into())
        );
        assert_eq!(
            (&event["type"], &event["message"]),
            (&"Warning".into(), &"spec.wrong: must not be".into())
        );
        true
    });
    tokio::select! {
        () = controller => panic!("the controller exited"),
        () = event_writer => panic!("the Event writer exited"),
        () = scenario => {}
    }
}

#[tokio::test]
async fn token_failures_do_not_block_other_pods() {
    let (cluster, api) = FakeApiServer::start().await;
    let (_fake, zone) = FakeControlPlane::start(json!([])).await;
    let pod = |name: &str, mesh: &str| {
        let annotations = json!({
            "kuma.io/sidecar-injected": "true",
            "kuma.io/mesh": mesh,
            "torii.io/proxy-secret": format!("torii-proxy-{name}"),
        });
        json!({ "metadata": { "name": name, "namespace": "sales", "annotations": annotations } })
    };
    for number in 0..100 {
        cluster.put("pods", pod(&format!("a-{number}"), "missing"));
    }
    cluster.put("pods", pod("b", "default"));
    let controller = run_pod_controller(api, zone);
    let secret = ("secrets", "sales", "torii-proxy-b");
    tokio::select! {
        () = controller => panic!("the controller exited"),
        _ = cluster.wait_for(secret, |secret| secret["data"]["token"].is_string()) => {}
    }
}

#[tokio::test]
async fn key_rotation_reissues_recent_pod_token() {
    let (cluster, api) = FakeApiServer::start().await;
    let (fake, zone) = FakeControlPlane::start(json!([])).await;
    let annotations = json!({
        "kuma.io/sidecar-injected": "true",
        "kuma.io/mesh": "keyed",
        "torii.io/proxy-secret": "torii-proxy-a",
    });
    let metadata = json!({ "name": "a", "namespace": "sales", "annotations": annotations });
    cluster.put("pods", json!({ "metadata": metadata }));
    let wait_for_token = |token: &'static str| {
        let secret = ("secrets", "sales", "torii-proxy-a");
        cluster.wait_for(secret, move |secret| {
            secret["data"]["token"] == BASE64.encode(token)
        })
    };
    let scenario = async {
        wait_for_token("key.1.cc").await;
        fake.rotate_key();
        wait_for_token("key.2.cc").await;
    };
    tokio::select! {
        () = run_pod_controller(api, zone) => panic!("the controller exited"),
        result = tokio::time::timeout(Duration::from_secs(60), scenario) => result.unwrap(),
    }
}
