//! Fuzzes the RE2 compatibility check for route regular expressions.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|pattern: &str| {
    let _ = torii_resource::re2::check(pattern);
});
