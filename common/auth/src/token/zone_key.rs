//! The key with which a zone extends tokens that it cannot sign (decision 036).
//!
//! In place of a signature, such a successor has the original token, encrypted and bound to the
//! successor's header and claims. Its holder cannot recover the original, and no other control plane
//! accepts it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::TokenCipher;

/// Creates and opens the successors of one zone.
#[derive(Clone, Debug)]
pub struct ZoneKey {
    zone: String,
    cipher: TokenCipher,
}

impl ZoneKey {
    /// Derives the key from a secret that all of the zone's nodes and its backups have.
    pub fn new(zone: &str, secret: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            cipher: TokenCipher::new(&format!("successors in zone {zone}\n{secret}")),
        }
    }

    /// Returns the name of the zone.
    pub fn zone(&self) -> &str {
        &self.zone
    }

    /// Returns a successor with `claims`, or `None` if the operating system has no random numbers.
    pub(super) fn seal(&self, original: &str, claims: Map<String, Value>) -> Option<String> {
        let (header, _) = original.split_once('.')?;
        let payload = URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string());
        let message = format!("{header}.{payload}");
        let sealed = self.cipher.encrypt(&message, original.as_bytes())?;
        Some(format!("{message}.{}", URL_SAFE_NO_PAD.encode(sealed)))
    }

    /// Returns the unverified original, or `None` unless this is an unaltered successor of this zone.
    pub(crate) fn open(&self, successor: &str) -> Option<String> {
        let (message, encoded) = successor.rsplit_once('.')?;
        let sealed = URL_SAFE_NO_PAD.decode(encoded).ok()?;
        String::from_utf8(self.cipher.decrypt(message, &sealed)?).ok()
    }
}
