//! Cost of the messages of KDS: it grows with their length only.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use prost_types::Any;

use torii_kds::WireKey;
use torii_kds::fencing::{FenceState, GlobalFence};
use torii_kds::kuma::{KdsPeer, incoming, sender_event};
use torii_kds::receiver::{Incoming, Item, Receiver, ReceiverConfig, ReceiverEvent};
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
    held: 256,
    allocated: 512,
    words: 1024 * 1024,
    time: true,
};

fn text(text: &str) -> Value {
    let kind = Some(Kind::StringValue(text.to_owned()));
    Value { kind }
}

/// A first request with this metadata.
fn first(fields: impl IntoIterator<Item = (String, Value)>) -> Vec<u8> {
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

fn names(length: usize, mark: &str) -> Vec<String> {
    (0..length / 20)
        .map(|number| format!("{mark}{number:07}"))
        .collect()
}

const REQUESTS: &[Shape<Vec<u8>>] = &[
    ("metadata", |length| {
        first((0..length / 20).map(|number| (number.to_string(), text("a"))))
    }),
    ("features", |length| {
        let values = vec![text("a"); length / 5];
        let kind = Some(Kind::ListValue(ListValue { values }));
        first([("features".to_owned(), Value { kind })])
    }),
    ("empty features", |length| {
        let values = vec![Value::default(); length / 2];
        let kind = Some(Kind::ListValue(ListValue { values }));
        first([("features".to_owned(), Value { kind })])
    }),
    ("a long configuration", |length| {
        let config = format!("{{\"a\":[{}0]}}", "0,".repeat(length / 2));
        first([("config".to_owned(), text(&config))])
    }),
    ("a long mark", |length| {
        first([("torii-mark".to_owned(), text(&"1/".repeat(length / 2)))])
    }),
    ("names asked for again", |length| {
        let request = DeltaDiscoveryRequest {
            resource_names_subscribe: names(length, "a"),
            resource_names_unsubscribe: names(length, "b"),
            response_nonce: "1".to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        request.encode_to_vec()
    }),
    ("a long refusal", |length| {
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
fn requests_cost_what_they_are_long() {
    BOUNDS.hold("requests", REQUESTS, |bytes| {
        let request = DeltaDiscoveryRequest::decode(bytes.as_slice()).unwrap();
        let peer = request.node.as_ref().map(KdsPeer::of);
        std::hint::black_box(peer.map(|peer| peer.message_limit()));
        std::hint::black_box(sender_event(request));
        0
    });
}

/// A response with as many of a resource as have this length.
fn response(length: usize, value: Vec<u8>) -> Vec<u8> {
    let any = protobuf::Any {
        type_url: WRAPPER_TYPE_URL.to_owned(),
        value,
    };
    let one = Resource {
        name: "a".to_owned(),
        resource: Some(any),
        ..Resource::default()
    };
    let count = length.div_ceil(one.encoded_len());
    DeltaDiscoveryResponse {
        type_url: "Dataplane".to_owned(),
        resources: vec![one; count],
        ..DeltaDiscoveryResponse::default()
    }
    .encode_to_vec()
}

fn kuma(spec: Any, labels: usize) -> Vec<u8> {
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
    ("resources without anything", |length| {
        response(length, Vec::new())
    }),
    ("resources that cannot be read", |length| {
        response(length, vec![0xff; 16])
    }),
    ("resources without a spec", |length| {
        response(length, kuma(Any::default(), 0))
    }),
    ("resources with a spec that cannot be read", |length| {
        response(
            length,
            kuma(
                Any {
                    value: vec![0xff; 64],
                    ..Any::default()
                },
                0,
            ),
        )
    }),
    ("one with many labels", |length| {
        response(1, kuma(Any::default(), length / 12))
    }),
    ("names that are gone", |length| {
        let response = DeltaDiscoveryResponse {
            removed_resources: names(length * 2, "a"),
            ..DeltaDiscoveryResponse::default()
        };
        response.encode_to_vec()
    }),
];

#[test]
fn responses_cost_what_they_are_long() {
    BOUNDS.hold("responses", RESPONSES, |bytes| {
        let response = DeltaDiscoveryResponse::decode(bytes.as_slice()).unwrap();
        std::hint::black_box(incoming(response));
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

/// A resource that is removed from so many costs as much as one that is removed from a few.
#[test]
fn a_change_costs_nothing_for_what_stays() {
    let shape: Shape<Vec<u8>> = ("removals one by one", |length| vec![0; length]);
    BOUNDS.hold("a receiver", &[shape], |input| {
        let kind = KindName::new("Dataplane");
        let key = |number: usize| WireKey::new("default", &format!("{number:07}"));
        let resource = |number: usize| Item::Good(key(number), Box::new(stored(number)));
        let response = |items: Vec<Item>, removed: Vec<WireKey>| {
            ReceiverEvent::Response(Incoming {
                type_name: kind.clone(),
                nonce: "1".to_owned(),
                mark: "c/1/4".parse().ok(),
                items,
                removed,
            })
        };
        let many = input.len() / 32;
        let mut receiver = Receiver::new(ReceiverConfig {
            types: vec![kind.clone()],
            held: BTreeMap::new(),
            guard: GlobalFence::new(FenceState::default()),
        });
        receiver.handle(response((0..many).map(resource).collect(), Vec::new()));
        for number in 0..many {
            std::hint::black_box(receiver.handle(response(Vec::new(), vec![key(number)])));
        }
        0
    });
}
