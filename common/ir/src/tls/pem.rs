//! Extracts PEM blocks from text and writes them in canonical form, without interpreting their
//! contents.

use pem::{EncodeConfig, LineEnding, Pem};

const BEGIN: &[u8] = b"-----BEGIN ";

/// A PEM block with its label, such as `CERTIFICATE`, and its decoded contents.
pub(super) struct Block {
    pub(super) label: String,
    pub(super) der: Vec<u8>,
    /// Whether the block is password-protected, by legacy PEM encryption or PKCS#8.
    pub(super) encrypted: bool,
}

/// Returns the PEM blocks of `text` in order. Text outside of blocks is ignored (gateway-xds §7.1).
/// A malformed block is an error, because a chain with a missing certificate would otherwise go
/// unnoticed.
pub(super) fn blocks(text: &[u8]) -> Result<Vec<Block>, String> {
    // Discard the library's error, which can quote the input.
    let blocks = pem::parse_many(text).map_err(|_| {
        "malformed PEM block: check its base64 data and its BEGIN and END lines".to_owned()
    })?;
    let begin_count = text
        .windows(BEGIN.len())
        .filter(|window| *window == BEGIN)
        .count();
    if begin_count != blocks.len() {
        return Err("unterminated PEM block: '-----END …-----' is missing".to_owned());
    }
    let blocks = blocks.into_iter().map(|block| Block {
        label: block.tag().to_owned(),
        encrypted: block.headers().get("DEK-Info").is_some()
            || block.tag() == "ENCRYPTED PRIVATE KEY",
        der: block.into_contents(),
    });
    Ok(blocks.collect())
}

/// Encodes a PEM block with 64-character lines and LF line endings.
pub(super) fn encode(label: &str, der: Vec<u8>) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    pem::encode_config(&Pem::new(label, der), config)
}
