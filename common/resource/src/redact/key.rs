//! Detects private keys in text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use memchr::memmem;

use super::{MASK, MASK_BASE64};

/// Appears in the first line of every PEM private key.
const PEM_MARKER: &str = "PRIVATE KEY";
/// The base64 encodings of that marker at each of the three byte alignments, without the characters
/// that depend on adjacent bytes.
const BASE64_MARKERS: [&str; 3] = ["UFJJVkFURSBLRV", "BSSVZBVEUgS0VZ", "QUklWQVRFIEtFW"];

/// Returns whether `text` contains a private key as PEM or base64-encoded PEM, regardless of line
/// breaks.
pub(super) fn is_private_key(text: &str) -> bool {
    if text.contains(PEM_MARKER) {
        return true;
    }
    let has_marker = |text: &str| BASE64_MARKERS.iter().any(|marker| text.contains(marker));
    has_marker(text)
        || text.contains('\n') && has_marker(&text.split_whitespace().collect::<Vec<_>>().concat())
}

/// Returns whether `text`, decoded first if `base64` is set, is PEM without a private key, such as
/// certificates.
pub(super) fn is_public(text: &str, base64: bool) -> bool {
    const BEGIN: &str = "-----BEGIN ";
    let decoded;
    let text = if base64 {
        match BASE64.decode(text).map(String::from_utf8) {
            Ok(Ok(text)) => {
                decoded = text;
                &decoded
            }
            _ => return false,
        }
    } else {
        text
    };
    text.contains(BEGIN) && !text.contains(PEM_MARKER)
}

/// Returns whether an encoded spec may contain a private key or a mask. This is a fast pre-check,
/// because it runs on every write.
pub(super) fn may_contain_key_or_mask(spec: &[u8]) -> bool {
    [PEM_MARKER, MASK, MASK_BASE64]
        .iter()
        .chain(&BASE64_MARKERS)
        .any(|marker| memmem::find(spec, marker.as_bytes()).is_some())
}
