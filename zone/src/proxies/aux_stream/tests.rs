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
use torii_proto::envoy::config::core::v3::address::Address as Place;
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

use super::AuxResponse;
use crate::health::endpoint_health::LrsService;
use crate::health::hds::HdsService;
use crate::testing::{TestZone, gateway, id, token, token_of_service};

/// A node that brings this Dataplane.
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

/// A call with these messages, whose client stays and says no more.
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

/// The same through the door, with this token.
fn proven<T>(zone: &TestZone, mut call: Request<T>, token: &str) -> Request<T> {
    call.extensions_mut()
        .insert(zone.door.verify(token).unwrap());
    call
}

fn load_report(dataplane: &str) -> LoadStatsRequest {
    LoadStatsRequest {
        node: Some(node(dataplane)),
        ..LoadStatsRequest::default()
    }
}

/// Five requests to a backend were answered.
fn answered() -> LoadStatsRequest {
    let address = SocketAddress {
        address: "10.0.0.1".to_owned(),
        port_specifier: Some(PortSpecifier::PortValue(80)),
        ..SocketAddress::default()
    };
    let endpoint = UpstreamEndpointStats {
        address: Some(Address {
            address: Some(Place::SocketAddress(address)),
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

/// The ADS stream of a proxy that brings this Dataplane.
async fn connects(zone: &TestZone, dataplane: &str, token: &str) -> ProxyStream {
    let mut head = http::Request::new(());
    let value = token.parse().unwrap();
    head.headers_mut().insert("authorization", value);
    let token = Authenticator::prove(&zone.door, &head.into_parts().0).unwrap();
    let node = node(dataplane);
    let first = FirstRequest {
        node_id: node.id,
        metadata: node.metadata,
        envoy_version: String::new(),
    };
    zone.door.admit(token, &first).await.unwrap()
}

fn services(zone: &TestZone) -> (LrsService, HdsService) {
    let door = zone.door.clone();
    let backends = zone.backends.clone();
    (
        LrsService {
            door: door.clone(),
            backends,
        },
        HdsService { door },
    )
}

#[tokio::test]
async fn whoever_comes_past_the_door_is_nobody_everywhere() {
    let zone = TestZone::following().await;
    let (loads, probes) = services(&zone);
    let gw = gateway("gw", "edge");
    let head = http::Request::new(()).into_parts().0;
    let refused = [
        loads
            .stream_load_stats(call(&[load_report(&gw)]))
            .await
            .err(),
        probes.stream_health_check(call(&[probe(&gw)])).await.err(),
        probes
            .fetch_health_check(Request::new(probe(&gw)))
            .await
            .err(),
        Admission::prove(&zone.door, &head).err(),
    ];
    for status in refused {
        assert_eq!(status.unwrap().code(), Code::Unauthenticated);
    }
    zone.end().await;
}

/// The second proxy of a name is not served, so it sends to nobody; its reports took the place of the first one's, and dead
/// backends were forgotten.
#[tokio::test]
async fn a_second_proxy_of_a_name_says_nothing_of_the_backends_of_the_first() {
    let zone = TestZone::following().await;
    let (loads, _) = services(&zone);
    let (here, own) = (gateway("gw", "edge"), token("gw"));
    let _stream = connects(&zone, &here, &own).await;
    let first = proven(&zone, call(&[load_report(&here), answered()]), &own);
    let _first = loads.stream_load_stats(first).await.unwrap();
    let heard = || zone.backends.of_service(&id("gw"), "shop").len() == 1;
    zone.until(heard).await;

    let there = here.replace("127.0.0.1", "127.0.0.2");
    let second = proven(&zone, call(&[load_report(&there)]), &own);
    let mut second = loads.stream_load_stats(second).await.unwrap().into_inner();
    let refused = second.next().await.unwrap().unwrap_err();
    assert_eq!(refused.code(), Code::AlreadyExists, "{refused}");
    assert!(heard(), "the first one's word counts");
    zone.end().await;
}

/// Status that a stream gives a client that says no more, once it has ended.
async fn end_of<T>(answers: AuxResponse<T>) -> Status {
    let mut answers = answers.into_inner();
    loop {
        match answers.next().await {
            Some(Ok(_)) => {}
            Some(Err(status)) => return status,
            None => return Status::ok("it ends without a word"),
        }
    }
}

/// Change that ends the right of a proxy whose Dataplane and token are those of the service `edge`.
#[derive(Clone, Copy, Debug)]
enum Deed {
    /// Rewriting of its Dataplane as that of another service.
    Rewrite,
    /// The key that has signed its token is deleted.
    Revoke,
}

impl Deed {
    fn change(self) -> Change {
        let (key, op) = match self {
            Self::Rewrite => {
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
            Self::Revoke => {
                let mesh = "default".to_owned();
                (TokenFamily::Dataplane { mesh }.signing_key(1), Op::Delete)
            }
        };
        let expect = KeyPrecondition::Any;
        Change { key, expect, op }
    }
}

/// Whether the client says anything or not: an Envoy reports every ten seconds, or never.
#[tokio::test]
async fn every_stream_of_a_proxy_ends_at_once_when_it_may_not_have_it_any_more() {
    for deed in [Deed::Rewrite, Deed::Revoke] {
        let zone = TestZone::following().await;
        let (loads, probes) = services(&zone);
        let (here, token) = (gateway("gw", "edge"), token_of_service("edge"));
        let ads = connects(&zone, &here, &token).await;
        let reports = proven(&zone, call(&[load_report(&here), answered()]), &token);
        let reports = loads.stream_load_stats(reports).await.unwrap();
        let probed = proven(&zone, call(&[probe(&here)]), &token);
        let probed = probes.stream_health_check(probed).await.unwrap();
        let heard = || zone.backends.of_service(&id("gw"), "shop").len() == 1;
        zone.until(heard).await;
        let mut all = [
            ("ADS", ads.ended),
            ("load reports", Box::pin(end_of(reports))),
            ("probes", Box::pin(end_of(probed))),
        ];
        for (what, end) in &mut all {
            assert!(futures::poll!(end).is_pending(), "{what}");
        }

        zone.commit(vec![deed.change()], None).await;
        for (what, end) in all {
            let ended = tokio::time::timeout(Duration::from_secs(30), end).await;
            let ended = ended.unwrap_or_else(|_| panic!("{what} go on after {deed:?}"));
            assert_eq!(ended.code(), Code::Unauthenticated, "{what}: {ended}");
        }
        zone.until(|| !heard()).await;
        zone.end().await;
    }
}
