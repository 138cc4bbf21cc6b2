//! Property tests: arbitrary input from an untrusted peer is either decoded or rejected, and never
//! causes a panic.

use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message as _;

use torii_kds::Checkpoint;
use torii_kds::fencing::FenceState;
use torii_kds::kuma::{KdsPeer, decode_request, decode_response};
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};

fn wire_resource() -> impl Strategy<Value = Resource> {
    let kind = prop_oneof![
        Just("type.googleapis.com/kuma.mesh.v1alpha1.KumaResource".to_owned()),
        ".{0,30}"
    ];
    (".{0,20}", kind, vec(any::<u8>(), 0..80)).prop_map(|(name, type_url, value)| Resource {
        name,
        resource: Some(Any { type_url, value }),
        ..Resource::default()
    })
}

fn response() -> impl Strategy<Value = DeltaDiscoveryResponse> {
    let type_url = prop_oneof![
        Just("Mesh".to_owned()),
        Just("Secret".to_owned()),
        ".{0,20}"
    ];
    (
        type_url,
        ".{0,20}",
        vec(wire_resource(), 0..4),
        vec(".{0,20}", 0..4),
    )
        .prop_map(
            |(type_url, version, resources, removed_resources)| DeltaDiscoveryResponse {
                type_url,
                system_version_info: version,
                resources,
                removed_resources,
                ..DeltaDiscoveryResponse::default()
            },
        )
}

proptest! {
    #[test]
    fn arbitrary_request_bytes_never_panic(bytes in vec(any::<u8>(), 0..300)) {
        if let Ok(request) = DeltaDiscoveryRequest::decode(bytes.as_slice()) {
            let _ = request.node.as_ref().map(KdsPeer::from_node);
            let _ = decode_request(request);
        }
    }

    #[test]
    fn decoded_response_has_one_item_per_resource(response in response()) {
        let resources = response.resources.len();
        prop_assert_eq!(decode_response(response).items.len(), resources);
    }

    #[test]
    fn parsed_checkpoint_round_trips(text in ".{0,40}") {
        if let Ok(checkpoint) = text.parse::<Checkpoint>() {
            prop_assert_eq!(checkpoint.to_string().parse::<Checkpoint>(), Ok(checkpoint));
        }
    }

    #[test]
    fn parsed_fence_state_round_trips(bytes in vec(any::<u8>(), 0..60)) {
        if let Ok(state) = FenceState::from_bytes(&bytes) {
            prop_assert_eq!(FenceState::from_bytes(&state.to_bytes()), Ok(state));
        }
    }
}
