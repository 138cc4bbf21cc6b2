//! Replays the fixture of the RPCs that a Kuma zone opens beside KDS, and of `kumactl inspect`.

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_client::GlobalKdsServiceClient;
use torii_proto::kuma::mesh::v1alpha1::{
    StatsResponse, XdsConfigRequest, XdsConfigResponse, ZoneHealthCheckRequest,
    ZoneHealthCheckResponse, stats_response,
};

use super::{FakeZone, ZONE, connect, first_responses, wait_for_dataplanes, zone_request};
use crate::https::admin_client;
use crate::kuma_fixtures::load_fixture;
use crate::kuma_zone::FakeKumaZone;
use crate::kumactl::replay_exactly;
use crate::recorded::{message, messages};
use crate::{DEADLINE, without_envoy};

#[tokio::test(flavor = "multi_thread")]
async fn fixture_kuma_zone_is_inspected_through_global() {
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    let global = admin_client(&deployment).await;
    let channel = connect(&deployment).await;
    let rpcs = load_fixture("kds-admin", "rpcs");
    let event = |method, direction| messages(&rpcs, method, direction).next().unwrap();
    let mut client = GlobalKdsServiceClient::new(channel.clone())
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip);

    let health = client.health_check(zone_request(ZoneHealthCheckRequest {}));
    let expected: ZoneHealthCheckResponse = message(event("HealthCheck", "server->client"));
    assert_eq!(health.await.unwrap().into_inner(), expected);
    let (stats, queue) = mpsc::channel(1);
    let mut stats_requests = client
        .stream_stats(zone_request(ReceiverStream::new(queue)))
        .await
        .unwrap()
        .into_inner();
    let clusters = client.stream_clusters(zone_request(tokio_stream::pending()));
    let _clusters = clusters.await.unwrap();
    let (responses, queue) = mpsc::channel(1);
    let mut requests = client
        .stream_xds_configs(zone_request(ReceiverStream::new(queue)))
        .await
        .unwrap()
        .into_inner();

    // The zone counts as connected while it has a global-to-zone stream.
    let kds = load_fixture("kds", "connect");
    let subscriptions = messages(&kds, "GlobalToZoneSync", "client->server").map(message);
    let _subscriber = FakeKumaZone::join(&deployment, &subscriptions.collect::<Vec<_>>()).await;
    let mut zone = FakeZone::open(&channel).await;
    zone.serve(&first_responses(&kds)).await;
    wait_for_dataplanes(&global, &super::NAMES).await;
    replay_exactly(&global, &load_fixture("kds-admin", "inspect")).await;

    wait_until("the zone is connected", DEADLINE, || async {
        let status = global.get("/torii/status").await;
        let is_connected = status["zones"][0]["connected"] == true;
        is_connected.then_some(()).ok_or_else(|| status.to_string())
    })
    .await
    .unwrap();
    let respond = async {
        let request = tokio::time::timeout(DEADLINE, requests.message())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        let request_id = request.request_id.clone();
        let expected = XdsConfigRequest {
            request_id: request_id.clone(),
            ..message(event("StreamXDSConfigs", "server->client"))
        };
        assert_eq!(request, expected);
        let response = XdsConfigResponse {
            request_id,
            ..message(event("StreamXDSConfigs", "client->server"))
        };
        responses.send(response).await.unwrap();
    };
    let config_dump = load_fixture("kds-admin", "config-dump");
    tokio::join!(replay_exactly(&global, &config_dump), respond);

    let respond = async {
        let request = tokio::time::timeout(DEADLINE, stats_requests.message())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(request.resource_name, "gw-east");
        let response = StatsResponse {
            request_id: request.request_id,
            result: Some(stats_response::Result::Stats(b"server.live: 1".to_vec())),
        };
        stats.send(response).await.unwrap();
    };
    let path = format!("/meshes/default/dataplanes/{}/stats", super::NAMES[2]);
    let (response, ()) = tokio::join!(global.send("GET", &path, &[], None), respond);
    assert_eq!(response.body, "server.live: 1");
    deployment.stop().await;
}
