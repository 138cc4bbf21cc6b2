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

fn keep_pods(api: ClusterApi, zone: ControlPlaneClient) -> impl Future<Output = ()> {
    pods::keep(PodContext {
        events: EventRecorder::open(api.clone()).0,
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
async fn an_instance_gets_its_objects_and_gets_them_back() {
    let gateway = json!({
        "type": "MeshGateway", "mesh": "default", "name": "edge", "creationTime": "2026-01-01T00:00:00Z",
        "selectors": [{ "match": { "kuma.io/service": "edge" } }], "conf": { "listeners": [{ "port": 8080 }] },
    });
    let (cluster, api) = FakeApiServer::open().await;
    let (_plane, zone) = FakeControlPlane::open(json!([gateway])).await;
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
    let kept = gateway_instance::keep(InstanceContext {
        events: EventRecorder::open(api.clone()).0,
        api,
        zone,
        ca: "pem".to_owned(),
        settings,
    });
    let scene = async {
        let service = ("services", "shop", "edge");
        cluster
            .until(service, |service| {
                service["spec"]["ports"][0]["port"] == 8080
            })
            .await;
        let secret = cluster
            .until(("secrets", "shop", "edge-torii-proxy"), |secret| {
                !secret.is_null()
            })
            .await;
        assert_eq!(secret["data"]["token"], "YWEuYmIuY2M=");
        let of_instance = ("meshgatewayinstances", "shop", "edge");
        cluster
            .until(("deployments", "shop", "edge"), |deployment| {
                deployment["spec"]["replicas"] == 1
            })
            .await;
        cluster
            .until(of_instance, |instance| {
                condition(instance, "Ready").1 == "DeploymentNotAvailable"
            })
            .await;
        let mut changed = cluster.until(service, |_| true).await;
        changed["spec"]["ports"][0]["port"] = 99.into();
        cluster.put("services", changed);
        cluster
            .until(service, |service| {
                service["spec"]["ports"] == json!([{ "name": "8080", "port": 8080, "protocol": "TCP", "targetPort": 8080 }])
            })
            .await;
        cluster.delete("services", "shop", "edge");
        cluster.until(service, |service| !service.is_null()).await;
        // Somebody else has the name.
        let mut other = instance(1);
        other["metadata"]["name"] = "taken".into();
        cluster.put(
            "services",
            json!({ "metadata": { "name": "taken", "namespace": "shop" }, "spec": {} }),
        );
        cluster.put("meshgatewayinstances", other);
        let refused = ("meshgatewayinstances", "shop", "taken");
        cluster
            .until(refused, |instance| {
                condition(instance, "Ready") == ("False", "NameTaken")
            })
            .await;
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = scene => {}
    }
}

#[tokio::test]
async fn what_the_zone_has_of_a_pod_with_a_wrong_word_goes_with_the_pod() {
    let (cluster, api) = FakeApiServer::open().await;
    let (door, zone) = FakeControlPlane::open(json!([])).await;
    let pod = |name: &str, word: &str| {
        let annotations = json!({ "kuma.io/sidecar-injected": word });
        let metadata = json!({ "name": name, "namespace": "sales", "annotations": annotations });
        json!({ "metadata": metadata, "status": { "podIP": "10.1.0.7" } })
    };
    cluster.put("pods", pod("a", "on"));
    cluster.put("pods", pod("b", "true"));
    let kept = keep_pods(api, zone);
    let scene = async {
        door.until_told(r#"write "Dataplane" "b""#).await;
        let gone = "DELETE /meshes/default/dataplanes/a.sales";
        assert!(!door.was_told(gone), "it may serve");
        cluster.delete("pods", "sales", "a");
        door.until_told(gone).await;
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = scene => {}
    }
}

#[tokio::test]
async fn an_egress_whose_pod_was_lost_is_missed_by_nobody() {
    let (cluster, api) = FakeApiServer::open().await;
    let (door, zone) = FakeControlPlane::open(json!([])).await;
    let pod = |name: &str, namespace: &str| {
        let annotations = json!({ "kuma.io/egress": "enabled" });
        let metadata = json!({ "name": name, "namespace": namespace, "annotations": annotations });
        let containers = json!([{ "name": "egress", "args": ["--dataplane={}"] }]);
        json!({ "metadata": metadata, "spec": { "containers": containers }, "status": { "podIP": "10.1.0.7" } })
    };
    cluster.put("pods", pod("foreign", "sales"));
    cluster.put("pods", pod("last", "torii-system"));
    let kept = keep_pods(api, zone);
    let scene = async {
        // Nobody looked when this one went.
        door.until_told("DELETE /zoneegresses/before").await;
        cluster.delete("pods", "sales", "foreign");
        cluster.delete("pods", "torii-system", "last");
        door.until_told("DELETE /zoneegresses/last").await;
        // Whoever may create pods in any namespace does not take away an egress of that name.
        assert!(!door.was_told("DELETE /zoneegresses/foreign"));
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = scene => {}
    }
}

#[tokio::test]
async fn objects_go_through_the_door_and_hear_of_it() {
    let (cluster, api) = FakeApiServer::open().await;
    let (door, plane) = FakeControlPlane::open(json!([])).await;
    let gateway = |name: &str, wrong: bool| json!({ "metadata": { "name": name }, "mesh": "default", "spec": { "wrong": wrong } });
    cluster.put("meshgateways", gateway("good", false));
    cluster.put("meshgateways", gateway("bad", true));
    let home = ClusterOrigin {
        namespace: "torii-system".to_owned(),
        cluster: "c-1".to_owned(),
    };
    let kept = resource_sync::keep(ResourceSyncContext {
        events: EventRecorder::open(api.clone()).0,
        api,
        plane,
        kinds: resource_sync::kinds().collect(),
        home,
    });
    let scene = async {
        door.until_told(r#"write "MeshGateway" "good""#).await;
        let good = cluster
            .until(("meshgateways", "", "good"), |object| {
                condition(object, "Served").0 == "True"
            })
            .await;
        assert_eq!(condition(&good, "Accepted"), ("True", "Accepted"));
        assert_eq!(
            (&good["status"]["served"], &good["status"]["revision"]),
            (&"1/1".into(), &7.into())
        );
        let bad = cluster
            .until(("meshgateways", "", "bad"), |object| {
                condition(object, "Accepted").0 == "False"
            })
            .await;
        assert_eq!(
            bad["status"]["conditions"][0]["message"],
            "spec.wrong: must not be"
        );
        assert_eq!(condition(&bad, "Served"), ("False", "Invalid"));
        cluster.delete("meshgateways", "", "bad");
        cluster.delete("meshgateways", "", "good");
        door.until_told("DELETE /meshes/default/meshgateways/good")
            .await;
        let foreign = "DELETE /meshes/default/meshgateways/bad";
        assert!(!door.was_told(foreign), "that one is somebody else's");
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = scene => {}
    }
}

#[tokio::test]
async fn what_nobody_may_change_keeps_no_other_waiting() {
    let (cluster, api) = FakeApiServer::open().await;
    let (_door, plane) = FakeControlPlane::open(json!([])).await;
    let namespace =
        json!({ "name": "sales", "labels": { "kuma.io/sidecar-injection": "enabled" } });
    cluster.put("namespaces", json!({ "metadata": namespace }));
    let put = |name: &str, seal: &str| {
        let labels = json!({ "sealed": seal });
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
    let kept = resource_sync::keep(ResourceSyncContext {
        events: EventRecorder::open(api.clone()).0,
        api: api.clone(),
        plane: plane.clone(),
        kinds: resource_sync::kinds().collect(),
        home: ClusterOrigin::default(),
    });
    let scene = async {
        let gateway = ("meshgateways", "", "b");
        let is_told = |object: &Value| condition(object, "Accepted").0 == "True";
        cluster.until(gateway, is_told).await;
        let service = ("services", "sales", "b");
        let is_marked = |object: &Value| object["metadata"]["annotations"].is_object();
        cluster.until(service, is_marked).await;
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = keep_pods(api, plane) => panic!("the loop has ended"),
        told = tokio::time::timeout(Duration::from_secs(60), scene) => told.unwrap(),
    }
}

#[tokio::test]
async fn an_event_is_told_when_the_status_says_it_and_once() {
    let (cluster, api) = FakeApiServer::open().await;
    let (_door, plane) = FakeControlPlane::open(json!([])).await;
    let put = |name: &str, seal: &str| {
        let meta = json!({ "name": name, "labels": { "sealed": seal } });
        let object = json!({ "metadata": meta, "mesh": "default" });
        cluster.put("meshgateways", object);
    };
    put("a", "yes");
    put("b", "no");
    let (events, told) = EventRecorder::open(api.clone());
    let kept = resource_sync::keep(ResourceSyncContext {
        events,
        api,
        plane,
        kinds: resource_sync::kinds().collect(),
        home: ClusterOrigin::default(),
    });
    let told_of = |events: &[Value], name: &str| {
        let of = events.iter();
        let of = of.filter(|event| event["involvedObject"]["name"] == name);
        of.count()
    };
    let scene = async {
        // One each for `Accepted` and `Served`.
        let until = |a: usize, b: usize| {
            cluster.until_all("events", move |all| {
                assert!(told_of(all, "a") <= a, "{all:?}");
                (told_of(all, "a"), told_of(all, "b")) == (a, b)
            })
        };
        until(0, 2).await;
        put("a", "no");
        until(2, 2).await;
    };
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = told => panic!("the book is closed"),
        told = tokio::time::timeout(Duration::from_secs(60), scene) => told.unwrap(),
    }
}

#[tokio::test]
async fn why_a_secret_is_refused_is_told_by_an_event() {
    let (cluster, api) = FakeApiServer::open().await;
    let (_door, plane) = FakeControlPlane::open(json!([])).await;
    let secret = |name: &str, wrong: bool| {
        let metadata = json!({ "name": name, "namespace": "torii-system" });
        json!({ "metadata": metadata, "type": "system.kuma.io/secret", "data": { "value": "QQ==" }, "spec": { "wrong": wrong } })
    };
    cluster.put("secrets", secret("good", false));
    cluster.put("secrets", secret("site", true));
    let (events, told) = EventRecorder::open(api.clone());
    let kept = resource_sync::keep(ResourceSyncContext {
        events,
        api,
        plane,
        kinds: vec![&Secret::DESCRIPTOR],
        home: ClusterOrigin::default(),
    });
    let scene = cluster.until_all("events", |all| {
        let [event] = all else { return false };
        let about = &event["involvedObject"];
        assert_eq!(
            (&about["apiVersion"], &about["kind"], &about["name"]),
            (&"v1".into(), &"Secret".into(), &"site".into())
        );
        assert_eq!(
            (&event["type"], &event["message"]),
            (&"Warning".into(), &"spec.wrong: must not be".into())
        );
        true
    });
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        () = told => panic!("the book is closed"),
        () = scene => {}
    }
}

#[tokio::test]
async fn pods_that_get_no_token_keep_no_other_waiting() {
    let (cluster, api) = FakeApiServer::open().await;
    let (_plane, zone) = FakeControlPlane::open(json!([])).await;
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
    let kept = keep_pods(api, zone);
    let secret = ("secrets", "sales", "torii-proxy-b");
    tokio::select! {
        () = kept => panic!("the loop has ended"),
        _ = cluster.until(secret, |secret| secret["data"]["token"].is_string()) => {}
    }
}

#[tokio::test]
async fn a_pod_gets_a_token_of_the_new_key_however_new_its_last_one_is() {
    let (cluster, api) = FakeApiServer::open().await;
    let (plane, zone) = FakeControlPlane::open(json!([])).await;
    let annotations = json!({
        "kuma.io/sidecar-injected": "true",
        "kuma.io/mesh": "keyed",
        "torii.io/proxy-secret": "torii-proxy-a",
    });
    let metadata = json!({ "name": "a", "namespace": "sales", "annotations": annotations });
    cluster.put("pods", json!({ "metadata": metadata }));
    let has = |token: &'static str| {
        let secret = ("secrets", "sales", "torii-proxy-a");
        cluster.until(secret, move |secret| {
            secret["data"]["token"] == BASE64.encode(token)
        })
    };
    let scene = async {
        has("key.1.cc").await;
        plane.rotate();
        has("key.2.cc").await;
    };
    tokio::select! {
        () = keep_pods(api, zone) => panic!("the loop has ended"),
        told = tokio::time::timeout(Duration::from_secs(60), scene) => told.unwrap(),
    }
}
