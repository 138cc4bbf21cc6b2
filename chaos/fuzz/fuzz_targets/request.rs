//! Fuzzes the body of a REST PUT request for one resource.
#![no_main]

use libfuzzer_sys::fuzz_target;

use torii_resource::ResourceKey;
use torii_resource::format::universal;

fuzz_target!(|data: &[u8]| {
    let url = ResourceKey::new("MeshGateway", "default", "a");
    let _ = universal::from_request(data, &url).map_err(|error| error.to_string());
});
