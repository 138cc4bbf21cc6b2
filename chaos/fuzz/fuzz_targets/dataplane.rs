//! Fuzzes parsing of the Dataplane document that a proxy sends.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    torii_zone::fuzzing::dataplane(text);
});
