//! Replays the fixture of an Envoy's health discovery stream (control-plane-api §13).

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::health_discovery_service_client::HealthDiscoveryServiceClient;
use torii_proto::envoy::service::health::v3::{
    HealthCheckRequestOrEndpointHealthResponse, HealthCheckSpecifier,
};

use super::replay::connect;
use super::sidecar::wait_for_readiness;
use super::{ZONE, start_deployment};
use crate::DEADLINE;
use crate::kuma_fixtures::load_fixture;
use crate::recorded::{message, messages};

const METHOD: &str = "StreamHealthCheck";
const SIDECAR: &str = "
type: Dataplane
mesh: default
name: stock-1
networking:
  address: 192.0.2.5
  inbound:
    - port: 5161
      servicePort: 5162
      serviceAddress: 127.0.0.1
      serviceProbe: {tcp: {}}
      tags: {kuma.io/service: stock}
";

#[tokio::test(flavor = "multi_thread")]
async fn fixture_envoy_gets_probe_and_its_results_set_readiness() {
    let events = load_fixture("kuma-dp", "health-checks");
    let mut sent = messages(&events, METHOD, "client->server")
        .map(message::<HealthCheckRequestOrEndpointHealthResponse>);
    let deployment = start_deployment().await;
    let apply = deployment.torii_in(ZONE, &["apply", "-f", "-"], SIDECAR);
    apply.await.unwrap();
    let generate = ["generate", "dataplane-token", "--name", "stock-1"];
    let token = deployment.torii_in(ZONE, &generate, "").await.unwrap();

    let (requests, queue) = mpsc::channel(1);
    requests.send(sent.next().unwrap()).await.unwrap();
    let mut request = tonic::Request::new(ReceiverStream::new(queue));
    let token = token.trim().parse().unwrap();
    request.metadata_mut().insert("authorization", token);
    let mut client = HealthDiscoveryServiceClient::new(connect(&deployment).await);
    let stream = client.stream_health_check(request).await;
    let mut specifiers = stream.unwrap().into_inner();
    let specifier = tokio::time::timeout(DEADLINE, specifiers.message())
        .await
        .unwrap()
        .unwrap()
        .unwrap();

    let mut expected: HealthCheckSpecifier =
        message(messages(&events, METHOD, "server->client").next().unwrap());
    // Envoy only repeats the name in its reports.
    let name = &specifier.cluster_health_checks[0].cluster_name;
    expected.cluster_health_checks[0]
        .cluster_name
        .clone_from(name);
    assert_eq!(
        specifier.cluster_health_checks,
        expected.cluster_health_checks
    );

    for ready in [false, true] {
        let mut report = sent.next().unwrap();
        if let Some(RequestType::EndpointHealthResponse(results)) = &mut report.request_type {
            results.cluster_endpoints_health[0]
                .cluster_name
                .clone_from(name);
        }
        requests.send(report).await.unwrap();
        wait_for_readiness(&deployment, ready).await;
    }
    deployment.stop().await;
}
