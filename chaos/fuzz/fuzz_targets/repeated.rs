//! Documents made of few pieces that are repeated often: what finds readers that cost more than their input is long, which
//! short inputs never do. Counts bytes, not time.
#![no_main]

use allocation_counter::measure;
use libfuzzer_sys::fuzz_target;

/// Longest text that is made of an input, in bytes.
const LONGEST: usize = 1024 * 1024;
/// Most bytes allocated for each byte of text, as in `common/resource/tests/resource/linear.rs`.
const ALLOCATED: u64 = 4_000;

fuzz_target!(|pieces: Vec<(u8, &str)>| {
    let mut text = String::new();
    for (power, piece) in pieces {
        let times = 1_usize << (power % 20);
        let room = LONGEST.saturating_sub(text.len());
        text.push_str(&piece.repeat(times.min(room / piece.len().max(1))));
    }
    let info = measure(|| {
        let _ = torii_resource::format::universal::parse(&text, "input").map_err(|error| error.to_string());
    });
    let most = ALLOCATED * (text.len() as u64 + 16 * 1024);
    assert!(info.bytes_total <= most, "{} bytes cost {info:?}", text.len());
});
