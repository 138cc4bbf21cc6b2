//! A regular expression of a route, held against what RE2 takes.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|pattern: &str| {
    let _ = torii_resource::re2::check(pattern);
});
