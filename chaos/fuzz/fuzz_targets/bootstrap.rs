//! Fuzzes the body of `POST /bootstrap`, which is parsed before the token is verified.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    torii_zone::fuzzing::bootstrap(data);
});
