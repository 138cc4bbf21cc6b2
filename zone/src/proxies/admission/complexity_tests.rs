//! Checks that the cost of handling a stream's first message is linear in its length.

use prost::Message as _;

use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use super::*;
use torii_complexity::{Bounds, Shape};

fn text(text: &str) -> Value {
    let kind = Some(ValueKind::StringValue(text.to_owned()));
    Value { kind }
}

fn list(values: Vec<Value>) -> Value {
    let kind = Some(ValueKind::ListValue(ListValue { values }));
    Value { kind }
}

fn first_request(id: &str, fields: impl IntoIterator<Item = (String, Value)>) -> Vec<u8> {
    let fields = fields.into_iter().collect();
    let node = Node {
        id: id.to_owned(),
        metadata: Some(Struct { fields }),
        ..Node::default()
    };
    let node = Some(node);
    DeltaDiscoveryRequest {
        node,
        ..DeltaDiscoveryRequest::default()
    }
    .encode_to_vec()
}

const FIRST_REQUESTS: &[Shape<Vec<u8>>] = &[
    ("metadata", |length| {
        first_request(
            "a.b",
            (0..length / 20).map(|number| (number.to_string(), text("a"))),
        )
    }),
    ("features", |length| {
        first_request(
            "a.b",
            [("features".to_owned(), list(vec![text("a"); length / 5]))],
        )
    }),
    ("empty features", |length| {
        let features = list(vec![Value::default(); length / 2]);
        first_request("a.b", [("features".to_owned(), features)])
    }),
    ("long name", |length| first_request(&".".repeat(length), [])),
    ("long pipe path", |length| {
        let feature = text("feature-tcp-accesslog-via-named-pipe");
        let fields = [
            ("features", list(vec![feature])),
            ("accessLogSocketPath", text(&"/..".repeat(length / 3))),
        ];
        first_request("a.b", fields.map(|(name, value)| (name.to_owned(), value)))
    }),
    ("oversized Dataplane", |length| {
        let resource = text(&"a: 1\n".repeat(length / 5 + 64 * 1024 / 5));
        first_request("a.b", [("dataplane.resource".to_owned(), resource)])
    }),
];

#[test]
fn first_message_cost_is_linear() {
    let bounds = Bounds {
        length: 64 * 1024,
        peak_per_byte: 256,
        allocated_per_byte: 512,
        max_error_bytes: 1024,
        measure_time: true,
    };
    bounds.assert_linear("first messages", FIRST_REQUESTS, |bytes| {
        let message = DeltaDiscoveryRequest::decode(bytes.as_slice()).unwrap();
        let node = message.node.unwrap();
        let first = FirstRequest {
            node_id: node.id,
            metadata: node.metadata,
            envoy_version: String::new(),
        };
        std::hint::black_box(first.dataplane_features());
        std::hint::black_box(ProxyInstanceId::from_metadata(first.metadata.as_ref()));
        let id = match parse_node_id(&first.node_id, first.metadata.as_ref()) {
            Ok(id) => id,
            Err(status) => return status.message().len(),
        };
        match submitted_text(first.metadata.as_ref()) {
            Ok(Some(text)) => parse_resource(text, &id).map_or_else(|reason| reason.len(), |_| 0),
            Ok(None) => 0,
            Err(status) => status.message().len(),
        }
    });
}
