//! The health endpoint and `torii zone drain`, from the command to a real Envoy.

use torii_api_types::explain::{ExplainRequest, GatewayRequest, GatewaySelector};
use torii_api_types::status::HostnameState::{self, Drained, Healthy, Unhealthy, Unknown};
use torii_local::{LocalDeployment, ProbeResponse, wait_until};

use crate::{DEADLINE, with_envoy};

const HEALTH: &str = "/.well-known/torii/health";

/// Returns the policy, which requires the backend at `/tcp`. That backend only accepts connections.
fn resources(backend: std::net::SocketAddr) -> String {
    format!(
        "\
{{type: ExternalService, mesh: default, name: tcp, networking: {{address: '{backend}'}},
 tags: {{kuma.io/service: tcp, kuma.io/protocol: http}}}}
---
{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: tcp, namespace: kuma-demo}},
 spec: {{parentRefs: [{{name: edge}}], rules: [{{matches: [{{path: {{type: Exact, value: /tcp}}}}],
   backendRefs: [{{group: kuma.io, kind: ExternalService, name: tcp}}]}}]}}}}
---
{{apiVersion: torii.io/v1alpha1, kind: GlobalTrafficPolicy, metadata: {{name: edge, namespace: kuma-demo}},
 spec: {{targetRefs: [{{kind: Gateway, name: edge}}],
   health: {{hosts: [{{hostname: foo.example.com, requires: [/, /tcp]}}]}}}}}}
"
    )
}

async fn wait_for(
    deployment: &LocalDeployment,
    path: &str,
    is_expected: impl Fn(&ProbeResponse) -> bool,
) {
    wait_until("east gives the expected response", DEADLINE, || async {
        let response = deployment.request("east", path).await?;
        let description = format!("{path}: {response:?}");
        is_expected(&response).then_some(()).ok_or(description)
    })
    .await
    .unwrap();
}

/// Waits for the states of the hostname in east and west.
async fn wait_for_states(deployment: &LocalDeployment, expected: [HostnameState; 2]) {
    wait_until("status has the expected hostnames", DEADLINE, || async {
        let status = deployment.status().await;
        let table = status.map_err(|error| error.to_string())?.hostnames;
        let is_expected = table.iter().map(|entry| entry.state).eq(expected);
        is_expected
            .then_some(())
            .ok_or_else(|| format!("{table:?}"))
    })
    .await
    .unwrap();
}

fn is_closing(response: &ProbeResponse) -> bool {
    response.status == 200 && response.headers.contains_key("connection")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn drain_fails_health_keeps_serving_and_needs_no_control_plane() {
    let options = with_envoy().nodes(1).zones(&["east", "west"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let address = (deployment.layout().zone_address(0), 0);
    let listener = tokio::net::TcpListener::bind(address).await.unwrap();
    let resources = resources(listener.local_addr().unwrap());
    let backend = tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    deployment.apply_and_wait(&resources).await.unwrap();
    wait_for(&deployment, HEALTH, |response| response.status == 200).await;
    wait_for_states(&deployment, [Healthy, Healthy]).await;

    // Of two drains of the last zones, exactly one succeeds.
    let drain = async |zone| {
        let arguments = ["zone", "drain", zone, "--close-connections-after", "0s"];
        deployment.torii(&arguments, "").await
    };
    let (drained, output, refusal) = match tokio::join!(drain("east"), drain("west")) {
        (Ok(output), Err(refusal)) => ("east", output, refusal),
        (Err(refusal), Ok(output)) => ("west", output, refusal),
        both => panic!("{both:?}"),
    };
    let refusal = refusal.to_string();
    let lost = "foo.example.com would have no healthy zone left";
    assert!(refusal.contains(lost), "{refusal}");
    assert!(output.contains("; all are healthy in "), "{output}");
    assert!(output.contains("has 0 open WebSockets and "), "{output}");
    let undrain = ["zone", "undrain", drained];
    deployment.torii(&undrain, "").await.unwrap();
    wait_for_states(&deployment, [Healthy, Healthy]).await;

    drain("east").await.unwrap();
    let response = deployment.request("east", HEALTH).await.unwrap();
    assert_eq!(response.status, 503);
    assert_eq!(response.header("cache-control"), "no-store");
    wait_for(&deployment, "/", is_closing).await;
    wait_for_states(&deployment, [Drained, Healthy]).await;
    let url = format!("http://foo.example.com:8080{HEALTH}");
    let query = ExplainRequest {
        selector: GatewaySelector::default(),
        request: GatewayRequest::get(&url).unwrap(),
    };
    let client = deployment.client().unwrap();
    for (zone, cause) in [
        ("east", "the zone is drained"),
        ("west", "can serve / and /tcp"),
    ] {
        let outcome = client.explain(&query, Some(zone)).await.unwrap().outcome;
        assert!(format!("{outcome:?}").contains(cause), "{outcome:?}");
    }

    // The zone stays drained while either control plane says so.
    let local = ["zone", "drain", "east", "--close-connections-after", "0s"];
    deployment.torii_in("east", &local, "").await.unwrap();
    let undrain = ["zone", "undrain", "east"];
    let remains = deployment
        .torii(&undrain, "")
        .await
        .unwrap_err()
        .to_string();
    assert!(remains.contains("--context east"), "{remains}");

    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.kill9().await;
    wait_for_states(&deployment, [Unknown, Healthy]).await;
    deployment.gateway("east").unwrap().restart().await.unwrap();
    wait_for(&deployment, HEALTH, |response| {
        assert_ne!(response.status, 200);
        response.status == 503 && response.headers.contains_key("connection")
    })
    .await;
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    deployment.torii_in("east", &undrain, "").await.unwrap();
    wait_for(&deployment, HEALTH, |response| response.status == 200).await;
    wait_for(&deployment, "/", |response| !is_closing(response)).await;

    let without_service = "{type: ExternalService, mesh: default, name: tcp}";
    zone.freeze(true).await;
    backend.abort();
    wait_for(&deployment, HEALTH, |response| response.status == 503).await;
    zone.freeze(false).await;
    let delete = ["delete", "-f", "-"];
    deployment.torii(&delete, without_service).await.unwrap();
    wait_for_states(&deployment, [Unhealthy, Unhealthy]).await;
    deployment.stop().await;
}
