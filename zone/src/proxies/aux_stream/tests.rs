use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures::StreamExt as _;
use prost::Message;
use tonic::body::Body;
use tonic::codec::BufferSettings;
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstDecoder;

use torii_ads::{Admission, FirstRequest, ProxyStream};
use torii_api::authn::authn_layer::Authenticator;
use torii_auth::TokenFamily;
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, Node, SocketAddress};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_proto::envoy::google::protobuf::{Struct, Value, value::Kind};
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::health_discovery_service_server::HealthDiscoveryService as _;
use torii_proto::envoy::service::health::v3::{
    HealthCheckRequest, HealthCheckRequestOrEndpointHealthResponse,
};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::LoadReportingService as _;
use torii_store::{Change, KeyPrecondition, Op};
use torii_testing::eventually;

use super::AuxResponse;
use crate::health::endpoint_health::LrsService;
use crate::health::hds::HdsService;
use crate::testing::{TestZone, gateway, id, service_token, token};

/// Builds a node that submits this Dataplane.
fn node(dataplane: &str) -> Node {
    let text = Value {
        kind: Some(Kind::StringValue(dataplane.to_owned())),
    };
    Node {
        id: "default.gw".to_owned(),
        metadata: Some(Struct {
            fields: [("dataplane.resource".to_owned(), text)].into(),
        }),
        ..Node::default()
    }
}

/// Builds a streaming request that sends these messages and then stays open.
fn call<T: Message + Default + 'static>(messages: &[T]) -> Request<Streaming<T>> {
    let mut frames = BytesMut::new();
    for message in messages {
        frames.put_u8(0);
        frames.put_u32(u32::try_from(message.encoded_len()).unwrap());
        frames.extend_from_slice(&message.encode_to_vec());
    }
    let sent = futures::stream::iter([Ok::<_, Status>(Bytes::from(frames))]);
    let body = axum::body::Body::from_stream(sent.chain(futures::stream::pending()));
    let body = Body::new(body);
    let decoder = ProstDecoder::<T>::new(BufferSettings::default());
    Request::new(Streaming::new_request(decoder, body, None, None))
}

/// Attaches a verified token to a request, as the authentication middleware does.
fn authenticated<T>(zone: &TestZone, mut call: Request<T>, token: &str) -> Request<T> {
    call.extensions_mut()
        .insert(zone.admission.verify(token).unwrap());
    call
}

fn load_report(dataplane: &str) -> LoadStatsRequest {
    LoadStatsRequest {
        node: Some(node(dataplane)),
        ..LoadStatsRequest::default()
    }
}

/// Returns a report of five successful requests to one endpoint.
fn successful_report() -> LoadStatsRequest {
    let address = SocketAddress {
        address: "10.0.0.1".to_owned(),
        port_specifier: Some(PortSpecifier::PortValue(80)),
        ..SocketAddress::default()
    };
    let endpoint = UpstreamEndpointStats {
        address: Some(Address {
            address: Some(AddressKind::SocketAddress(address)),
        }),
        total_issued_requests: 5,
        total_successful_requests: 5,
        ..UpstreamEndpointStats::default()
    };
    let cluster = ClusterStats {
        cluster_name: "shop".to_owned(),
        upstream_locality_stats: vec![UpstreamLocalityStats {
            upstream_endpoint_stats: vec![endpoint],
            ..UpstreamLocalityStats::default()
        }],
        ..ClusterStats::default()
    };
    LoadStatsRequest {
        cluster_stats: vec![cluster],
        ..LoadStatsRequest::default()
    }
}

fn probe(dataplane: &str) -> HealthCheckRequestOrEndpointHealthResponse {
    let first = HealthCheckRequest {
        node: Some(node(dataplane)),
        ..HealthCheckRequest::default()
    };
    HealthCheckRequestOrEndpointHealthResponse {
        request_type: Some(RequestType::HealthCheckRequest(first)),
    }
}

/// Opens the ADS stream of a proxy that submits this Dataplane.
async fn connect(zone: &TestZone, dataplane: &str, token: &str) -> ProxyStream {
    let mut head = http::Request::new(());
    let value = token.parse().unwrap();
    head.headers_mut().insert("authorization", value);
    let token = Authenticator::authenticate(&zone.admission, &head.into_parts().0).unwrap();
    let node = node(dataplane);
    let first = FirstRequest {
        node_id: node.id,
        metadata: node.metadata,
        envoy_version: String::new(),
    };
    zone.admission.admit((token, None), &first).await.unwrap()
}

fn services(zone: &TestZone) -> (LrsService, HdsService) {
    let admission = zone.admission.clone();
    let endpoint_health = zone.endpoint_health.clone();
    (
        LrsService {
            admission: admission.clone(),
            endpoint_health,
        },
        HdsService { admission },
    )
}

#[tokio::test]
async fn all_services_reject_requests_that_bypass_authentication() {
    let zone = TestZone::synced().await;
    let (lrs, hds) = services(&zone);
    let gw = gateway("gw", "edge");
    let head = http::Request::new(()).into_parts().0;
    let rejected = [
        lrs.stream_load_stats(call(&[load_report(&gw)])).await.err(),
        hds.stream_health_check(call(&[probe(&gw)])).await.err(),
        hds.fetch_health_check(Request::new(probe(&gw))).await.err(),
        Admission::authenticate(&zone.admission, &head).err(),
    ];
    for status in rejected {
        assert_eq!(status.unwrap().code(), Code::Unauthenticated);
    }
    zone.shutdown().await;
}

/// Regression test. A duplicate proxy gets no configuration and sends no traffic. Its reports used
/// to replace those of the first proxy, which cleared unhealthy endpoints.
#[tokio::test]
async fn duplicate_proxy_does_not_replace_load_reports() {
    let zone = TestZone::synced().await;
    let (lrs, _) = services(&zone);
    let dataplane = gateway("gw", "edge");
    let proxy_token = token("gw");
    let _stream = connect(&zone, &dataplane, &proxy_token).await;
    let first = authenticated(
        &zone,
        call(&[load_report(&dataplane), successful_report()]),
        &proxy_token,
    );
    let _first = lrs.stream_load_stats(first).await.unwrap();
    let is_tracked = || zone.endpoint_health.for_service(&id("gw"), "shop").len() == 1;
    eventually("the endpoint is tracked", async || is_tracked()).await;

    let duplicate = dataplane.replace("127.0.0.1", "127.0.0.2");
    let second = authenticated(&zone, call(&[load_report(&duplicate)]), &proxy_token);
    let mut second = lrs.stream_load_stats(second).await.unwrap().into_inner();
    let rejected = second.next().await.unwrap().unwrap_err();
    assert_eq!(rejected.code(), Code::AlreadyExists, "{rejected}");
    assert!(is_tracked(), "the first proxy's reports must be kept");
    zone.shutdown().await;
}

/// Returns the status with which a stream ends.
async fn final_status<T>(responses: AuxResponse<T>) -> Status {
    let mut responses = responses.into_inner();
    loop {
        match responses.next().await {
            Some(Ok(_)) => {}
            Some(Err(status)) => return status,
            None => return Status::ok("stream ended without a status"),
        }
    }
}

/// A change that revokes the access of a proxy whose Dataplane and token are for the service
/// `edge`.
#[derive(Clone, Copy, Debug)]
enum Revocation {
    /// The Dataplane is changed to another service.
    ChangeService,
    /// The token's signing key is deleted.
    DeleteKey,
}

impl Revocation {
    fn change(self) -> Change {
        let (key, op) = match self {
            Self::ChangeService => {
                let written = gateway("gw", "payments");
                let written =
                    crate::proxies::admission::parse_resource(&written, &id("gw")).unwrap();
                let op = Op::Put {
                    labels: written.labels,
                    spec: written.spec,
                    created: None,
                };
                (written.key, op)
            }
            Self::DeleteKey => {
                let mesh = "default".to_owned();
                (TokenFamily::Dataplane { mesh }.signing_key(1), Op::Delete)
            }
        };
        let expect = KeyPrecondition::Any;
        Change { key, expect, op }
    }
}

/// This must not depend on client messages, because Envoy sends one every 10 s or never.
#[tokio::test]
async fn all_streams_end_when_access_is_revoked() {
    for revocation in [Revocation::ChangeService, Revocation::DeleteKey] {
        let zone = TestZone::synced().await;
        let (lrs, hds) = services(&zone);
        let dataplane = gateway("gw", "edge");
        let token = service_token("edge");
        let ads = connect(&zone, &dataplane, &token).await;
        let reports = authenticated(
            &zone,
            call(&[load_report(&dataplane), successful_report()]),
            &token,
        );
        let reports = lrs.stream_load_stats(reports).await.unwrap();
        let hds_stream = authenticated(&zone, call(&[probe(&dataplane)]), &token);
        let hds_stream = hds.stream_health_check(hds_stream).await.unwrap();
        let is_tracked = || zone.endpoint_health.for_service(&id("gw"), "shop").len() == 1;
        eventually("the endpoint is tracked", async || is_tracked()).await;
        let mut all = [
            ("ADS", ads.revoked),
            ("load reports", Box::pin(final_status(reports))),
            ("probes", Box::pin(final_status(hds_stream))),
        ];
        for (name, end) in &mut all {
            assert!(futures::poll!(end).is_pending(), "{name}");
        }

        zone.commit(vec![revocation.change()], None).await;
        for (name, end) in all {
            let ended = tokio::time::timeout(Duration::from_secs(30), end)
                .await
                .unwrap_or_else(|_| panic!("{name} stream is still open after {revocation:?}"));
            assert_eq!(ended.code(), Code::Unauthenticated, "{name}: {ended}");
        }
        eventually("the endpoint is dropped", async || !is_tracked()).await;
        zone.shutdown().await;
    }
}
