use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use torii_proto::kuma::mesh::v1alpha1::XdsConfigResponse;
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_client::GlobalKdsServiceClient;
use torii_proto::kuma::mesh::v1alpha1::xds_config_response::Result as Dump;
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_status_proto::status::v1::{ConfigForm, ConfigQuery, Query, QueryResult};

use super::fixture::{Fixture, zone_request};
use crate::zones::query_stream::MAX_IN_FLIGHT;

/// Abandoned queries must not keep a slow zone from serving the others.
#[tokio::test]
async fn in_flight_queries_are_limited_and_abandoned_ones_are_dropped() {
    let fixture = Fixture::new().await;
    let (responses, sent) = mpsc::channel(8);
    let mut client = ZoneStatusClient::new(fixture.channel.clone());
    let mut requests = client
        .stream_queries(zone_request(ReceiverStream::new(sent)))
        .await
        .unwrap()
        .into_inner();
    let spawn_query = || {
        let streams = fixture.zones.query_streams.clone();
        tokio::spawn(async move { streams.query_zone("east", Query::default()).await })
    };
    let mut first = Vec::new();
    for number in 1..=MAX_IN_FLIGHT {
        // Queries fail until the stream is registered.
        let mut query = spawn_query();
        let received = loop {
            tokio::select! {
                received = requests.message() => break received,
                failed = &mut query => {
                    assert!(failed.unwrap().is_err());
                    query = spawn_query();
                }
            }
        };
        assert_eq!(received.unwrap().unwrap().id, number as u64);
        first.push(query);
    }
    let abandoned = fixture
        .zones
        .query_streams
        .query_zone("east", Query::default());
    let abandoned = tokio::time::timeout(Duration::from_millis(10), abandoned).await;
    assert!(abandoned.is_err(), "the query should wait for a free slot");
    let next = spawn_query();
    let outcome = QueryResult {
        id: 1,
        status: 200,
        ..QueryResult::default()
    };
    responses.send(outcome).await.unwrap();
    assert_eq!(first.remove(0).await.unwrap().unwrap().status, 200);
    let number = requests.message().await.unwrap().unwrap().id;
    assert_eq!(number, MAX_IN_FLIGHT as u64 + 1);
    let outcome = QueryResult {
        id: number,
        status: 404,
        ..QueryResult::default()
    };
    responses.send(outcome).await.unwrap();
    assert_eq!(next.await.unwrap().unwrap().status, 404);
    fixture.shutdown().await;
}

/// Requests and responses are matched by ID, and an unsolicited response does not close the stream
/// (kds §8).
#[tokio::test]
async fn kuma_zone_returns_envoy_config_dumps() {
    let fixture = Fixture::new().await;
    let (responses, sent) = mpsc::channel(8);
    let mut client = GlobalKdsServiceClient::new(fixture.channel.clone());
    let mut requests = client
        .stream_xds_configs(zone_request(ReceiverStream::new(sent)))
        .await
        .unwrap()
        .into_inner();
    let spawn_query = |form: ConfigForm| {
        let streams = fixture.zones.query_streams.clone();
        let config = ConfigQuery {
            mesh: "default".to_owned(),
            name: "web-0".to_owned(),
            form: form.into(),
        };
        let query = Query {
            subject: Some(Subject::Config(config)),
            ..Query::default()
        };
        tokio::spawn(async move {
            // Queries fail until the stream is registered.
            loop {
                match streams.query_zone("east", query.clone()).await {
                    Err(reason) if reason.contains("no query stream") => {
                        tokio::task::yield_now().await;
                    }
                    outcome => return outcome.unwrap(),
                }
            }
        })
    };
    let unsupported = spawn_query(ConfigForm::ByName).await.unwrap();
    assert_eq!(unsupported.status, 405);
    let outcomes = [
        (Some(Dump::Config(b"{}".to_vec())), 200),
        (Some(Dump::Error("no such Dataplane".to_owned())), 502),
        (None, 502),
    ];
    for (result, status) in outcomes {
        let outcome = spawn_query(ConfigForm::DumpWithEndpoints);
        let request = requests.message().await.unwrap().unwrap();
        let target = (&*request.resource_type, &*request.resource_name);
        assert_eq!(target, ("Dataplane", "web-0"));
        assert!(request.include_eds);
        for request_id in ["unsolicited".to_owned(), request.request_id] {
            let response = XdsConfigResponse {
                request_id,
                result: result.clone(),
            };
            responses.send(response).await.unwrap();
        }
        assert_eq!(outcome.await.unwrap().status, status);
    }
    fixture.shutdown().await;
}
