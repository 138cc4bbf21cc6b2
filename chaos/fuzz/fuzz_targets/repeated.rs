//! Fuzzes the parser with documents built from a few heavily repeated fragments, to find
//! superlinear costs that short inputs do not reveal. Measures allocated bytes rather than time.
#![no_main]

use allocation_counter::measure;
use libfuzzer_sys::fuzz_target;

/// Maximum size of a generated document, in bytes.
const MAX_DOCUMENT_BYTES: usize = 1024 * 1024;
/// Maximum bytes allocated per input byte. Matches the complexity tests of `torii-resource`.
const MAX_ALLOCATION_FACTOR: u64 = 4_000;

fuzz_target!(|pieces: Vec<(u8, &str)>| {
    let mut text = String::new();
    for (power, piece) in pieces {
        let times = 1_usize << (power % 20);
        let remaining = MAX_DOCUMENT_BYTES.saturating_sub(text.len());
        text.push_str(&piece.repeat(times.min(remaining / piece.len().max(1))));
    }
    let info = measure(|| {
        let _ = torii_resource::format::universal::parse(&text, "input")
            .map_err(|error| error.to_string());
    });
    let limit = MAX_ALLOCATION_FACTOR * (text.len() as u64 + 16 * 1024);
    assert!(
        info.bytes_total <= limit,
        "{} bytes cost {info:?}",
        text.len()
    );
});
