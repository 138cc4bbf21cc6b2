//! Opens ADS streams that claim to be the gateway and report a different access log path.

use prost::Message as _;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use super::HeldConnections;
use crate::raw_client::{full_body, grpc_frame};
use crate::targets::Targets;

pub(super) async fn run(targets: &Targets, count: usize) -> HeldConnections {
    let log_path = std::env::temp_dir().join("torii-security-redirected.log");
    let text = |text: &str| Value {
        kind: Some(Kind::StringValue(text.to_owned())),
    };
    let features = ListValue {
        values: vec![text("feature-tcp-accesslog-via-named-pipe")],
    };
    let fields = [
        (
            "features",
            Value {
                kind: Some(Kind::ListValue(features)),
            },
        ),
        ("accessLogSocketPath", text(&log_path.display().to_string())),
    ]
    .map(|(name, value)| (name.to_owned(), value));
    let first_request = DeltaDiscoveryRequest {
        node: Some(Node {
            id: "default.gateway-east".to_owned(),
            metadata: Some(Struct {
                fields: fields.into_iter().collect(),
            }),
            ..Node::default()
        }),
        ..DeltaDiscoveryRequest::default()
    };
    let first_request = first_request.encode_to_vec();
    for number in 0..count {
        let port = targets.xds.with_source(targets.attacker_address(number));
        let Ok(connection) = port.connect().await else {
            continue;
        };
        let request = connection
            .grpc_request(
                "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
            )
            .body(full_body(grpc_frame(&first_request, first_request.len())));
        // Ignore the response, which other tests check.
        let _ = connection.round_trip(request.unwrap()).await;
    }
    HeldConnections::default()
}
