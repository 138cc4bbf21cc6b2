//! Fuzzes decoding of a KDS response and its resources.
#![no_main]

use libfuzzer_sys::fuzz_target;

use prost::Message as _;

use torii_kds::kuma::decode_response;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;

fuzz_target!(|data: &[u8]| {
    let Ok(response) = DeltaDiscoveryResponse::decode(data) else {
        return;
    };
    let resources = response.resources.len();
    assert_eq!(decode_response(response).items.len(), resources);
});
