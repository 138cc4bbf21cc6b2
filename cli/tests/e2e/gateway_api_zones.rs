//! A Gateway and a route that are written once at the global control plane and served by VMs in two
//! zones.

mod operations;
mod policies;

use std::sync::Mutex;

use torii_api_types::gateway_api::StatusChange;
use torii_client::RestClient;
use torii_local::{LocalDeployment, Server, wait_until};
use torii_resource::gateway_api::status::{PROGRAMMED, SERVED, find};

use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, with_envoy};

const ZONES: [&str; 2] = ["east", "west"];

pub(crate) fn gateway(zones: &str) -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: edge, namespace: kuma-demo, annotations: {{torii.io/zones: '{zones}'}}}}
spec:
  gatewayClassName: torii-global
  listeners: [{{name: http, port: 8081, protocol: HTTP}}]
"
    )
}

/// Returns a route for `/NAME`. Its Service stands for the mesh service of the demo application.
pub(crate) fn route(name: &str, parent: &str, service: &str) -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: {name}, namespace: kuma-demo}}
spec:
  parentRefs: [{parent}]
  rules:
    - matches: [{{path: {{value: /{name}}}}}]
      backendRefs: [{{name: {service}, port: 5000}}]
"
    )
}

/// Returns a Secret with a new certificate.
fn secret() -> String {
    let certified = rcgen::generate_simple_self_signed(["example.com".to_owned()]).unwrap();
    let secret = serde_json::json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
        "metadata": { "name": "tls", "namespace": "kuma-demo" },
        "stringData": {
            "tls.crt": certified.cert.pem(), "tls.key": certified.signing_key.serialize_pem(),
        },
    });
    format!("{secret}\n")
}

fn address(deployment: &LocalDeployment, zone: &str) -> String {
    let index = deployment.zone(zone).unwrap().index;
    deployment.layout().zone_address(index).to_string()
}

pub(crate) async fn start_proxy(deployment: &LocalDeployment, zone: &str) -> Server {
    let dataplane = format!(
        "\
type: Dataplane
mesh: default
name: edge-{zone}
networking:
  address: {}
  gateway:
    type: BUILTIN
    tags: {{torii.io/gateway: kuma-demo/edge, kuma.io/service: edge_kuma-demo_gateway}}
",
        address(deployment, zone)
    );
    let name = format!("edge-{zone}");
    deployment.proxy(zone, &name, &dataplane).await.unwrap()
}

/// Returns the body of a 200 response, or else the status or the error.
pub(crate) async fn get(deployment: &LocalDeployment, zone: &str, path: &str) -> String {
    let url = format!("http://{}:8081{path}", address(deployment, zone));
    match deployment.probe().get(&url, None).await {
        Ok(response) if response.status == 200 => response.body.trim().to_owned(),
        Ok(response) => response.status.as_u16().to_string(),
        Err(error) => error,
    }
}

/// Waits until the first event of a new status stream has an entry that satisfies `is_expected`.
async fn wait_for_status(
    client: &RestClient,
    description: &str,
    is_expected: impl Fn(&StatusChange) -> bool,
) {
    wait_until(description, DEADLINE, || async {
        let changes = Mutex::new(Vec::new());
        let watch = client.watch_gateway_api_status(|event| {
            *changes.lock().unwrap() = event.changes;
            async { false }
        });
        watch.await.map_err(|error| error.to_string())?;
        let changes = changes.into_inner().unwrap();
        let found = changes.iter().any(&is_expected);
        found.then_some(()).ok_or_else(|| format!("{changes:?}"))
    })
    .await
    .unwrap();
}

/// Returns the status and reason of a Gateway's `Programmed` or a route's `torii.io/Served`.
fn verdict(change: &StatusChange) -> String {
    let status = change.status.clone().unwrap_or_default();
    let served = status
        .parents
        .first()
        .and_then(|parent| find(&parent.conditions, SERVED));
    let condition = served.or_else(|| find(&status.conditions, PROGRAMMED));
    condition.map_or_else(String::new, |condition| {
        format!("{:?} {}", condition.status, condition.reason)
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_written_once_is_served_in_every_selected_zone() {
    let options = with_envoy().nodes(1).zones(&ZONES).without_gateways();
    let deployment = LocalDeployment::start(options).await.unwrap();
    let global = deployment.client().unwrap();
    let apply = async |yaml: &str, wait: &str| {
        let wait = format!("--wait={wait}");
        deployment.torii(&["apply", "-f", "-", &wait], yaml).await
    };
    let shop = route("shop", "{name: edge}", "demo-app");
    let both = format!("{}---\n{shop}", gateway("east,west"));

    // A zone without a proxy fails the wait, although the other zone serves.
    let _east = start_proxy(&deployment, "east").await;
    expect_exit_code(3, apply(&both, "1s").await);
    wait_for_status(&global, "west has no proxy", |change| {
        verdict(change) == "False NoProxies"
    })
    .await;
    let stderr = expect_exit_code(3, apply(&both, "5s").await);
    assert!(
        stderr.contains("zone west: Gateway edge.kuma-demo: Pending: no proxy"),
        "{stderr}"
    );

    let _west = start_proxy(&deployment, "west").await;
    let output = apply(&both, "100s").await.unwrap();
    for zone in ZONES {
        assert!(
            output.contains(&format!("{zone} default/edge-{zone}")),
            "{output}"
        );
        assert_eq!(get(&deployment, zone, "/shop").await, zone);
    }
    let addresses = ZONES.map(|zone| address(&deployment, zone));
    wait_for_status(&global, "the Gateway has both addresses", |change| {
        let all = change.status.iter().flat_map(|status| &status.addresses);
        verdict(change) == "True Programmed" && all.map(|address| &address.value).eq(&addresses)
    })
    .await;
    let status = deployment.torii(&["status"], "").await.unwrap();
    assert!(
        addresses.iter().all(|address| status.contains(address)),
        "{status}"
    );
    let explain = ["explain", "http://example.com:8081/shop", "--zone", "west"];
    let explanation = deployment.torii(&explain, "").await.unwrap();
    assert!(
        explanation.contains("demo-app_kuma-demo_svc_5000"),
        "{explanation}"
    );

    // Routes that cannot work are reported with their cause.
    for (name, parent, service, cause) in [
        (
            "a",
            "{name: edge, sectionName: typo}",
            "demo-app",
            "NoMatchingParent",
        ),
        ("b", "{name: typo}", "demo-app", "no parent is a Gateway"),
    ] {
        let stderr = expect_exit_code(3, apply(&route(name, parent, service), "100s").await);
        assert!(stderr.contains(cause), "{stderr}");
    }

    // A zone's route with the same name neither replaces the global one nor leaves its zone.
    let local = route("shop", "{name: edge}", "missing").replace("/shop", "/local");
    let arguments = ["apply", "-f", "-"];
    deployment
        .torii_in("east", &arguments, &local)
        .await
        .unwrap();
    let east = deployment.zone_client("east").unwrap();
    wait_for_status(&east, "the local route lacks its backend", |change| {
        !change.global && verdict(change) == "False BackendUnavailable"
    })
    .await;
    deployment
        .torii_in(
            "east",
            &["apply", "-f", "-", "--wait=60s"],
            &route("own", "{name: edge}", "none").replace(
                "backendRefs: [{name: none, port: 5000}]",
                "filters: [{type: RequestRedirect, requestRedirect: {hostname: example.org}}]",
            ),
        )
        .await
        .unwrap();
    assert_eq!(get(&deployment, "east", "/own").await, "302");
    assert_eq!(get(&deployment, "east", "/local").await, "500");
    assert_eq!(get(&deployment, "east", "/shop").await, "east");
    assert_eq!(get(&deployment, "west", "/local").await, "404");

    // A zone that is no longer selected loses the Gateway and its routes.
    // It does not get the Gateway's certificate either, when that is written or renewed.
    let https = "{name: https, port: 8444, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}";
    let narrowed = gateway("east").replace("HTTP}]", &format!("HTTP}}, {https}]"));
    apply(&format!("{}---\n{narrowed}", secret()), "100s")
        .await
        .unwrap();
    apply(&secret(), "100s").await.unwrap();
    for kind in ["gateways", "httproutes", "tlssecrets"] {
        let list = deployment.torii_in("east", &["get", kind], "").await;
        assert!(list.unwrap().contains("kuma-demo"), "{kind}");
        let list = deployment.torii_in("west", &["get", kind], "").await;
        assert!(!list.unwrap().contains("kuma-demo"), "{kind}");
    }

    policies::apply_and_check(&deployment).await;

    // The zone restarts and confirms the route without the global control plane.
    deployment.global(0).unwrap().kill9().await;
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.restart().await.unwrap();
    wait_for_status(&east, "the global route is served", |change| {
        change.global && verdict(change) == "True Served"
    })
    .await;
    assert_eq!(get(&deployment, "east", "/shop").await, "east");
    assert_eq!(get(&deployment, "east", "/limited").await, "429");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn rejected_listener_affects_only_the_status_of_its_own_routes() {
    let options = with_envoy().nodes(1).zones(&ZONES[..1]).without_gateways();
    let deployment = LocalDeployment::start(options).await.unwrap();
    let global = deployment.client().unwrap();
    let _taken = std::net::TcpListener::bind((address(&deployment, "east"), 8082)).unwrap();
    let _proxy = start_proxy(&deployment, "east").await;
    let listeners = "HTTP}, {name: taken, port: 8082, protocol: HTTP}";
    let documents = [
        gateway("east").replace("HTTP}", listeners),
        route("blocked", "{name: edge, sectionName: taken}", "demo-app"),
        route(
            "both",
            "{name: edge, sectionName: http}, {name: edge, sectionName: taken}",
            "demo-app",
        ),
    ];
    let apply = async |yaml: &str| deployment.torii(&["apply", "-f", "-"], yaml).await.unwrap();
    apply(&documents.join("---\n")).await;
    wait_for_status(&global, "the listener is rejected", |change| {
        change.name == "blocked" && verdict(change) == "False RejectedByEnvoy"
    })
    .await;

    apply(&route(
        "shop",
        "{name: edge, sectionName: http}",
        "demo-app",
    ))
    .await;
    wait_for_status(&global, "the other route is served", |change| {
        change.name == "shop" && verdict(change) == "True Served"
    })
    .await;
    assert_ne!(get(&deployment, "east", "/shop").await, "404");
    wait_for_status(&global, "each parent has its own condition", |change| {
        let parents = change.status.iter().flat_map(|status| &status.parents);
        let served = parents.filter_map(|parent| find(&parent.conditions, SERVED));
        served.map(|condition| condition.holds()).eq([true, false])
    })
    .await;
    wait_for_status(&global, "only one listener is programmed", |change| {
        let listeners = change.status.iter().flat_map(|status| &status.listeners);
        let programmed = listeners.filter_map(|listener| find(&listener.conditions, PROGRAMMED));
        programmed
            .map(|condition| condition.holds())
            .eq([true, false])
    })
    .await;
}
