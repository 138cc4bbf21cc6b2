//! Fuzzes the parser for Universal-format documents, which the REST API and the CLI use.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let _ = torii_resource::format::universal::parse(text, "input");
});
