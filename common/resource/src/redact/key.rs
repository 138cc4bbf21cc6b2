//! Private keys as text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use memchr::memmem;

use super::{MASK, MASK_BASE64};

/// In the first line of every private key in PEM.
const PEM: &str = "PRIVATE KEY";
/// The same within base64, by where its first byte falls in a group of three; without the characters that its neighbours
/// have a part in.
const IN_BASE64: [&str; 3] = ["UFJJVkFURSBLRV", "BSSVZBVEUgS0VZ", "QUklWQVRFIEtFW"];

/// Whether a text has a private key in it: in PEM, or PEM in base64, however it is broken into lines.
pub(super) fn is_private_key(text: &str) -> bool {
    if text.contains(PEM) {
        return true;
    }
    let within = |text: &str| IN_BASE64.iter().any(|part| text.contains(part));
    within(text)
        || text.contains('\n') && within(&text.split_whitespace().collect::<Vec<_>>().concat())
}

/// Whether a text (or the base64 of one) is PEM of things that everybody may see, such as certificates, and nothing else.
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
    text.contains(BEGIN) && !text.contains(PEM)
}

/// Whether an encoded spec may have a private key or a mask in it, and is worth a closer look. Quick: writes pass here.
pub(super) fn is_conspicuous(spec: &[u8]) -> bool {
    [PEM, MASK, MASK_BASE64]
        .iter()
        .chain(&IN_BASE64)
        .any(|part| memmem::find(spec, part.as_bytes()).is_some())
}
