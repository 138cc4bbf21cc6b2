//! Checks that handling KDS messages takes linear time and memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use prost_types::Any;

use torii_kds::WireKey;
use torii_kds::fencing::{FenceState, GlobalFence};
use torii_kds::kuma::{KdsPeer, decode_request, decode_response};
use torii_kds::receiver::{
    ReceivedItem, ReceivedResponse, Receiver, ReceiverConfig, ReceiverEvent,
};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{self, ListValue, Struct, Value};
use torii_proto::envoy::google::rpc::Status;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, kuma_resource};
use torii_resource::format::any::WRAPPER_TYPE_URL;
use torii_resource::{CompactMap, KindName, ResourceKey, Stamp};

use torii_complexity::{Bounds, Shape};

const BOUNDS: Bounds = Bounds {
    length: 64 * 1024,
    peak_per_byte: 256,
    allocated_per_byte: 512,
    max_error_bytes: 1024 * 1024,
    measure_time: true,
};

fn text(text: &str) -> Value {
    let kind = Some(Kind::StringValue(text.to_owned()));
    Value { kind }
}

/// Encodes a first request with the given node metadata.
fn first_request(fields: impl IntoIterator<Item = (String, Value)>) -> Vec<u8> {
    let fields = fields.into_iter().collect();
    let node = Node {
        id: "east".to_owned(),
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

fn names(length: usize, prefix: &str) -> Vec<String> {
    (0..length / 20)
        .map(|number| format!("{prefix}{number:07}"))
        .collect()
}

const REQUESTS: &[Shape<Vec<u8>>] = &[
    ("metadata", |length| {
        first_request((0..length / 20).map(|number| (number.to_string(), text("a"))))
    }),
    ("features", |length| {
        let values = vec![text("a"); length / 5];
        let kind = Some(Kind::ListValue(ListValue { values }));
        first_request([("features".to_owned(), Value { kind })])
    }),
    ("empty features", |length| {
        let values = vec![Value::default(); length / 2];
        let kind = Some(Kind::ListValue(ListValue { values }));
        first_request([("features".to_owned(), Value { kind })])
    }),
    ("long configuration", |length| {
        let config = format!("{{\"a\":[{}0]}}", "0,".repeat(length / 2));
        first_request([("config".to_owned(), text(&config))])
    }),
    ("long checkpoint", |length| {
        first_request([("torii-mark".to_owned(), text(&"1/".repeat(length / 2)))])
    }),
    ("resent names", |length| {
        let request = DeltaDiscoveryRequest {
            resource_names_subscribe: names(length, "a"),
            resource_names_unsubscribe: names(length, "b"),
            response_nonce: "1".to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        request.encode_to_vec()
    }),
    ("long NACK message", |length| {
        let message = "a".repeat(length);
        let request = DeltaDiscoveryRequest {
            error_detail: Some(Status {
                message,
                ..Status::default()
            }),
            response_nonce: "1".to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        request.encode_to_vec()
    }),
];

#[test]
fn request_cost_is_linear() {
    BOUNDS.assert_linear("requests", REQUESTS, |bytes| {
        let request = DeltaDiscoveryRequest::decode(bytes.as_slice()).unwrap();
        let peer = request.node.as_ref().map(KdsPeer::from_node);
        std::hint::black_box(peer.map(|peer| peer.message_limit()));
        std::hint::black_box(decode_request(request));
        0
    });
}

/// Encodes a response of about `length` bytes by repeating one resource.
fn response(length: usize, value: Vec<u8>) -> Vec<u8> {
    let any = protobuf::Any {
        type_url: WRAPPER_TYPE_URL.to_owned(),
        value,
    };
    let resource = Resource {
        name: "a".to_owned(),
        resource: Some(any),
        ..Resource::default()
    };
    let count = length.div_ceil(resource.encoded_len());
    DeltaDiscoveryResponse {
        type_url: "Dataplane".to_owned(),
        resources: vec![resource; count],
        ..DeltaDiscoveryResponse::default()
    }
    .encode_to_vec()
}

fn encode_kuma_resource(spec: Any, labels: usize) -> Vec<u8> {
    let labels = (0..labels).map(|number| (number.to_string(), "a".to_owned()));
    let meta = kuma_resource::Meta {
        name: "a".to_owned(),
        mesh: "default".to_owned(),
        labels: labels.collect(),
        ..Default::default()
    };
    let resource = KumaResource {
        meta: Some(meta),
        spec: Some(spec),
        ..Default::default()
    };
    resource.encode_to_vec()
}

const RESPONSES: &[Shape<Vec<u8>>] = &[
    ("empty resources", |length| response(length, Vec::new())),
    ("malformed resources", |length| {
        response(length, vec![0xff; 16])
    }),
    ("resources without a spec", |length| {
        response(length, encode_kuma_resource(Any::default(), 0))
    }),
    ("resources with a malformed spec", |length| {
        response(
            length,
            encode_kuma_resource(
                Any {
                    value: vec![0xff; 64],
                    ..Any::default()
                },
                0,
            ),
        )
    }),
    ("resource with many labels", |length| {
        response(1, encode_kuma_resource(Any::default(), length / 12))
    }),
    ("removed names", |length| {
        let response = DeltaDiscoveryResponse {
            removed_resources: names(length * 2, "a"),
            ..DeltaDiscoveryResponse::default()
        };
        response.encode_to_vec()
    }),
];

#[test]
fn response_cost_is_linear() {
    BOUNDS.assert_linear("responses", RESPONSES, |bytes| {
        let response = DeltaDiscoveryResponse::decode(bytes.as_slice()).unwrap();
        std::hint::black_box(decode_response(response));
        0
    });
}

fn stored(number: usize) -> torii_resource::Resource {
    torii_resource::Resource {
        key: ResourceKey::new("Dataplane", "default", &number.to_string()),
        labels: CompactMap::default(),
        spec: Bytes::new(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

/// The cost of removing a resource must not depend on how many resources remain.
#[test]
fn removal_cost_is_independent_of_resource_count() {
    let shape: Shape<Vec<u8>> = ("removals one by one", |length| vec![0; length]);
    BOUNDS.assert_linear("receiver", &[shape], |input| {
        let kind = KindName::new("Dataplane");
        let key = |number: usize| WireKey::new("default", &format!("{number:07}"));
        let resource = |number: usize| ReceivedItem::Valid(key(number), Box::new(stored(number)));
        let response = |items: Vec<ReceivedItem>, removed: Vec<WireKey>| {
            ReceiverEvent::Response(ReceivedResponse {
                type_name: kind.clone(),
                nonce: "1".to_owned(),
                checkpoint: "c/1/4".parse().ok(),
                items,
                versions: Vec::new(),
                comparison: None,
                removed,
            })
        };
        let count = input.len() / 32;
        let mut receiver = Receiver::new(ReceiverConfig {
            types: vec![kind.clone()],
            stored_keys: BTreeMap::new(),
            fence: GlobalFence::new(FenceState::default()),
        });
        receiver.handle(response((0..count).map(resource).collect(), Vec::new()));
        for number in 0..count {
            std::hint::black_box(receiver.handle(response(Vec::new(), vec![key(number)])));
        }
        0
    });
}
