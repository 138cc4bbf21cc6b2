//! Fuzzes the first request of a KDS stream, which carries the peer's claimed identity and its
//! subscription.
#![no_main]

use libfuzzer_sys::fuzz_target;

use prost::Message as _;

use torii_kds::kuma::{KdsPeer, decode_request};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

fuzz_target!(|data: &[u8]| {
    let Ok(request) = DeltaDiscoveryRequest::decode(data) else {
        return;
    };
    let _ = request.node.as_ref().map(KdsPeer::from_node);
    let _ = decode_request(request);
});
