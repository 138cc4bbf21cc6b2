//! Which messages the codec admits, and what a refused one does to its connection.

use prost::Message as _;
use tonic::Code;

use torii_proto::codec::{HasLayout, MessageError};
use torii_proto::envoy::config::core::v3::{Extension, Node};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, KumaResource};
use torii_resource::format::any::from_kuma_resource;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_status_proto::status::v1::{ProxyReport, TagSet, ZoneReport};
use torii_status_proto::traffic::v1::zone_traffic_client::ZoneTrafficClient;
use torii_status_proto::traffic::v1::{Counts, GatewayTraffic, Series, ZoneTrafficReport};

use super::fixture::{Fixture, zone_request};

fn check<T: HasLayout>(message: &T) -> Result<(), MessageError> {
    T::layout().check(&message.encode_to_vec())
}

fn empty_entries<T: Clone + Default>() -> Vec<T> {
    vec![T::default(); 250_000]
}

fn traffic(series: Vec<Series>) -> ZoneTrafficReport {
    ZoneTrafficReport {
        gateways: vec![GatewayTraffic {
            series,
            ..GatewayTraffic::default()
        }],
    }
}

#[test]
fn empty_entries_are_refused_at_any_depth() {
    let list = Value {
        kind: Some(Kind::ListValue(ListValue {
            values: empty_entries(),
        })),
    };
    let metadata = Struct {
        fields: [("list".to_owned(), list)].into(),
    };
    for node in [
        Node {
            extensions: empty_entries(),
            ..Node::default()
        },
        Node {
            client_features: empty_entries(),
            ..Node::default()
        },
        Node {
            metadata: Some(metadata),
            ..Node::default()
        },
    ] {
        let request = DeltaDiscoveryRequest {
            node: Some(node),
            ..DeltaDiscoveryRequest::default()
        };
        assert!(matches!(
            check(&request),
            Err(MessageError::TooLarge { .. })
        ));
    }
}

#[test]
fn packed_numbers_count_one_by_one() {
    let counts = Counts {
        outcomes: vec![0; 1 << 20],
        ..Counts::default()
    };
    assert!(matches!(check(&counts), Err(MessageError::TooLarge { .. })));
}

#[test]
fn field_that_cannot_be_measured_is_refused() {
    // Field 1 is cut short, or is a number.
    for encoded in [[0x0a, 5], [0x08, 0]] {
        let checked = ZoneTrafficReport::layout().check(&encoded);
        assert!(matches!(checked, Err(MessageError::Malformed(_))));
    }
}

#[test]
fn spec_with_empty_entries_is_refused() {
    let dataplane = Dataplane {
        networking: Some(Networking {
            inbound: empty_entries(),
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    let body = KumaResource {
        spec: Some(prost_types::Any {
            type_url: "type.googleapis.com/kuma.mesh.v1alpha1.Dataplane".to_owned(),
            value: dataplane.encode_to_vec(),
        }),
        ..KumaResource::default()
    };
    let error = from_kuma_resource("Dataplane", body).unwrap_err();
    assert!(error.to_string().contains("too large"), "{error}");
}

#[test]
fn reconnect_with_50000_resources_is_admitted() {
    let names = (0..50_000).map(|number| format!("route-{number}.shop"));
    let extension = Extension {
        name: "envoy.filters.http.router".to_owned(),
        ..Extension::default()
    };
    let request = DeltaDiscoveryRequest {
        node: Some(Node {
            extensions: vec![extension; 1000],
            ..Node::default()
        }),
        resource_names_subscribe: names.clone().collect(),
        initial_resource_versions: names.map(|name| (name, "0".repeat(16))).collect(),
        ..DeltaDiscoveryRequest::default()
    };
    assert_eq!(check(&request), Ok(()));
}

#[test]
fn largest_reports_with_short_names_are_admitted() {
    let counts = Counts {
        outcomes: vec![1; 10],
        durations: vec![1; 16],
        duration_sum_us: 1000,
    };
    let series = Series {
        port: 80,
        route: "web.shop".to_owned(),
        backend: "web".to_owned(),
        recent: Some(counts.clone()),
        total: Some(counts),
    };
    assert_eq!(check(&traffic(vec![series; u16::MAX.into()])), Ok(()));

    let idle = GatewayTraffic {
        history: vec![Counts::default(); torii_api_types::traffic::HISTORY_STEPS],
        ..GatewayTraffic::default()
    };
    assert_eq!(
        check(&ZoneTrafficReport {
            gateways: vec![idle; 3000]
        }),
        Ok(())
    );

    let tags = [("kuma.io/service", "backend"), ("kuma.io/zone", "east")];
    let proxy = ProxyReport {
        id: "default/backend-10000".to_owned(),
        services: vec!["backend".to_owned()],
        tags: vec![TagSet {
            tags: tags
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        }],
        ..ProxyReport::default()
    };
    let report = ZoneReport {
        proxies: vec![proxy; 30_000],
        ..ZoneReport::default()
    };
    assert_eq!(check(&report), Ok(()));
}

#[test]
fn load_report_of_25000_active_clusters_is_admitted() {
    let cluster = ClusterStats {
        cluster_name: "web_shop_svc_80".to_owned(),
        upstream_locality_stats: vec![UpstreamLocalityStats {
            upstream_endpoint_stats: vec![UpstreamEndpointStats::default()],
            ..UpstreamLocalityStats::default()
        }],
        ..ClusterStats::default()
    };
    let report = LoadStatsRequest {
        node: None,
        cluster_stats: vec![cluster; 25_000],
    };
    assert_eq!(check(&report), Ok(()));
}

#[tokio::test]
async fn oversized_message_ends_only_its_stream() {
    let fixture = Fixture::new().await;
    let (reports, sent) = tokio::sync::mpsc::channel(1);
    let request = zone_request(tokio_stream::wrappers::ReceiverStream::new(sent));
    let mut status = ZoneStatusClient::new(fixture.channel.clone());
    let mut acks = status.report(request).await.unwrap().into_inner();

    let request = zone_request(tokio_stream::once(traffic(empty_entries())));
    let mut client = ZoneTrafficClient::new(fixture.channel.clone());
    let response = client.report_zone_traffic(request).await.unwrap();
    let error = response.into_inner().message().await.unwrap_err();
    assert_eq!(error.code(), Code::ResourceExhausted);

    let report = ZoneReport {
        sequence: 7,
        ..ZoneReport::default()
    };
    reports.send(report).await.unwrap();
    while acks.message().await.unwrap().unwrap().sequence != 7 {}
    fixture.shutdown().await;
}
