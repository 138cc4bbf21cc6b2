//! Admission by the real API server, with the shipped CRDs and webhook configurations.

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::PostParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, ResourceExt as _};
use serde_json::json;

use crate::fixture::{Fixture, KUBE, MANIFESTS, gateway};

const CONCURRENT_PODS: u32 = 100;

#[tokio::test]
#[ignore = "needs Kubernetes"]
async fn concurrent_pods_are_injected_and_invalid_objects_are_denied() {
    let mut fixture = Fixture::new(20);
    fixture.start_zone();
    start_with_webhooks(&mut fixture);

    let client = admin_client(&fixture).await;
    let labels = json!({ "kuma.io/sidecar-injection": "enabled", "kuma.io/mesh": "east" });
    let namespace = json!({ "metadata": { "name": "shop", "labels": labels } });
    let namespace: Namespace = serde_json::from_value(namespace).unwrap();
    let namespaces = Api::all(client.clone());
    let params = PostParams::default();
    namespaces.create(&params, &namespace).await.unwrap();

    let pods = Api::<Pod>::namespaced(client, "shop");
    let create_pod = async |index: u32| {
        // Every fourth pod is large enough to go through the queue.
        let padding = "x".repeat(if index.is_multiple_of(4) { 64 << 10 } else { 0 });
        let pod = json!({
            "metadata": { "name": format!("web-{index}") },
            "spec": { "containers": [{ "name": "web", "image": "web", "args": [padding] }] },
        });
        let pod = serde_json::from_value(pod).unwrap();
        pods.create(&params, &pod).await
    };
    let results = join_all((0..CONCURRENT_PODS).map(create_pod)).await;
    let errors: Vec<_> = results
        .iter()
        .filter_map(|result| result.as_ref().err())
        .collect();
    assert!(errors.is_empty(), "{} failed: {}", errors.len(), errors[0]);
    for pod in results.into_iter().flatten() {
        assert_eq!(pod.annotations()["kuma.io/mesh"], "east");
        let spec = pod.spec.unwrap();
        // Their mesh does not exist, so they get no token.
        assert_eq!(
            spec.scheduling_gates.unwrap()[0].name,
            "torii.io/proxy-token"
        );
        let containers = spec.init_containers.unwrap();
        let names: Vec<_> = containers
            .iter()
            .map(|container| container.name.as_str())
            .collect();
        assert_eq!(names, ["kuma-init", "kuma-sidecar"]);
    }

    let denied = fixture
        .kubectl("create -f -", &gateway("wrong", 0, ""))
        .unwrap_err();
    assert!(denied.contains("conf.listeners[0].port"), "{denied}");

    let metric = |name| fixture.metric(KUBE, name, r#"webhook="/inject""#).unwrap();
    assert!(metric("webhook_requests_total") > CONCURRENT_PODS.into());
    assert!(metric("webhook_request_duration_seconds_count") > CONCURRENT_PODS.into());
    assert!(metric("webhook_requests_in_flight") < 1.0);

    // In a zone's cluster, only the zone knows which names the global control plane owns.
    fixture.stop(&format!("kube-{KUBE}"));
    fixture.start_torii_kube_for_zone(KUBE);
    let owned = gateway("owned", 8080, "");
    fixture.global("apply -f -", &owned).unwrap();
    let create = |object: &str| fixture.kubectl("create --dry-run=server -f -", object);
    let denial = || create(&owned).err().ok_or_else(|| "admitted".to_owned());
    fixture.wait_for(denial, |text| {
        text.contains("is owned by the global control plane")
    });
    create(&gateway("free", 8080, "")).unwrap();
    // Objects can be applied before their Mesh.
    create(&owned.replace("mesh: default", "mesh: late")).unwrap();
}

#[test]
#[ignore = "needs Kubernetes"]
fn pod_can_be_scheduled_only_once_its_token_secret_exists() {
    let mut fixture = Fixture::new(31);
    fixture.start_zone();
    start_with_webhooks(&mut fixture);
    let pod = "{ apiVersion: v1, kind: Pod, metadata: { name: web, labels: { kuma.io/sidecar-injection: enabled, kuma.io/mesh: late } },
                 spec: { schedulingGates: [{ name: queue }], containers: [{ name: web, image: web }] } }";
    fixture
        .kubectl("create -f -", &format!("---\n{pod}"))
        .unwrap();
    fixture.wait_for_events("web", &["Warning FailedToIssueToken"]);
    let gates = "get pod web -o jsonpath={.spec.schedulingGates[*].name}";
    assert_eq!(fixture.run(gates), "queue torii.io/proxy-token");

    fixture
        .global("apply -f -", "{ type: Mesh, name: late }")
        .unwrap();
    fixture.wait_for_output(gates, "queue");
    let secret = fixture.run("get pod web -o jsonpath={.spec.volumes[0].secret.secretName}");
    fixture.run(&format!("get secret {secret}"));
}

#[test]
#[ignore = "needs Kubernetes"]
fn derived_instance_crd_validates_and_defaults_only_the_service_type() {
    let fixture = Fixture::new(21);
    fixture.run("delete validatingwebhookconfiguration torii-kube");
    let create = |spec: &str| {
        let object = format!(
            "apiVersion: kuma.io/v1alpha1\nkind: MeshGatewayInstance\nmetadata: {{ name: edge }}\n{spec}"
        );
        fixture.kubectl("create --dry-run=server -o jsonpath={.spec} -f -", &object)
    };
    assert_eq!(create("").unwrap(), "");
    let stored = create("spec: { replicas: null }").unwrap();
    assert_eq!(stored, r#"{"serviceType":"LoadBalancer"}"#);
    create("spec: { resources: { limits: { cpu: 2, memory: 1Gi } } }").unwrap();
    let scheduled = "{ tolerations: [{ operator: Exists }], nodeSelector: { pool: edge }, affinity: { podAntiAffinity: {} } }";
    let stored = create(&format!("spec: {{ podTemplate: {{ spec: {scheduled} }} }}"));
    assert!(stored.unwrap().contains("podAntiAffinity"));
    for (spec, field) in [
        (
            "podTemplate: { spec: { tolerations: [{ kee: a }] } }",
            "kee",
        ),
        (
            "serviceTemplate: { spec: { externalTrafficPolicy: Near } }",
            "externalTrafficPolicy",
        ),
        ("replicas: 0", "spec.replicas"),
        ("serviceType: balancer", "spec.serviceType"),
        ("resources: { limits: { cpu: lots } }", "limits.cpu"),
        ("resources: { limits: { cpu: true } }", "limits.cpu"),
        (
            "serviceTemplate: { spec: { ipFamilyPolicy: Both } }",
            "ipFamilyPolicy",
        ),
    ] {
        let error = create(&format!("spec: {{ {spec} }}")).unwrap_err();
        assert!(error.contains(field), "{error}");
    }
}

/// Starts `torii-kube` behind an ExternalName Service, because cluster IPs are not routable here.
pub(crate) fn start_with_webhooks(fixture: &mut Fixture) {
    let ip = fixture.ip(KUBE);
    fixture.run("delete service torii-kube -n torii-system");
    let external = format!("spec:\n  type: ExternalName\n  externalName: {ip}\n  selector:");
    let manifests = MANIFESTS
        .replace("spec:\n  selector:", &external)
        .replace("        path: /", "        port: 5443\n        path: /");
    fixture.apply(&manifests);
    fixture.start_torii_kube(KUBE, "");
    // The API server trusts the webhooks once it has their CA.
    let probe =
        "run probe --image=web --dry-run=server -l kuma.io/sidecar-injection=enabled -o yaml";
    fixture.wait_for(
        || fixture.kubectl(probe, ""),
        |pod| pod.contains("kuma-sidecar"),
    );
}

async fn admin_client(fixture: &Fixture) -> Client {
    let kubeconfig = Kubeconfig::read_from(fixture.path("kubeconfig")).unwrap();
    let options = KubeConfigOptions::default();
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
    Client::try_from(config.unwrap()).unwrap()
}
