//! ADS streams that say they are the gateway, with another place for its access log.

use prost::Message as _;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use super::Held;
use crate::targets::Targets;
use crate::visitor::{message, whole};

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let elsewhere = std::env::temp_dir().join("torii-hostile-elsewhere.log");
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
        (
            "accessLogSocketPath",
            text(&elsewhere.display().to_string()),
        ),
    ];
    let fields = fields.map(|(name, value)| (name.to_owned(), value));
    let first = DeltaDiscoveryRequest {
        node: Some(Node {
            id: "default.gateway-east".to_owned(),
            metadata: Some(Struct {
                fields: fields.into_iter().collect(),
            }),
            ..Node::default()
        }),
        ..DeltaDiscoveryRequest::default()
    };
    let first = first.encode_to_vec();
    for number in 0..count {
        let port = targets.proxies.from(targets.stranger(number));
        let Ok(visit) = port.enter().await else {
            continue;
        };
        let request = visit
            .call("/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources")
            .body(whole(message(&first, first.len())));
        // What is answered is for others to judge.
        let _ = visit.ask(request.unwrap()).await;
    }
    Held::default()
}
