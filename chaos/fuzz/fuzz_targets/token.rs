//! Fuzzes all token kinds with an empty key ring. Unauthenticated clients can reach all code that
//! runs before signature verification.
#![no_main]

use libfuzzer_sys::fuzz_target;

use jiff::Timestamp;

use torii_auth::{KeyRing, token};

fuzz_target!(|text: &str| {
    let (keys, now) = (KeyRing::default(), Timestamp::UNIX_EPOCH);
    let token = token::bearer_or_raw(text);
    let _ = token::verify_zone(token, &keys, now);
    let _ = token::verify_user(token, &keys, now);
    let _ = token::verify_dataplane(token, "default", &keys, now);
    let _ = token::verify_node(token, &keys, now);
    let _ = (token::read_node(token), token::id(token));
});
