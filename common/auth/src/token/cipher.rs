//! Encrypts what a zone or proxy obtained with its token, so that a copy of its state is useless
//! without the token file.

use std::fmt;

use chacha20poly1305::aead::{Aead as _, Payload};
use chacha20poly1305::{KeyInit as _, XChaCha20Poly1305, XNonce};

const NONCE_BYTES: usize = 24;

/// XChaCha20-Poly1305 with a key that is derived from a token.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenCipher([u8; 32]);

impl TokenCipher {
    /// Derives the key from the token that the operator provided.
    pub fn new(token: &str) -> Self {
        Self(blake3::derive_key(
            "torii token cipher v1",
            token.as_bytes(),
        ))
    }

    /// Returns a random nonce followed by the ciphertext, or `None` if the operating system has no
    /// random numbers. `label` says what the data is and whose.
    pub fn encrypt(&self, label: &str, plaintext: &[u8]) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).ok()?;
        let payload = Payload {
            msg: plaintext,
            aad: label.as_bytes(),
        };
        let ciphertext = self.cipher().encrypt(&XNonce::from(nonce), payload).ok()?;
        Some([&nonce[..], &ciphertext].concat())
    }

    /// Returns `None` if the data was altered, or was encrypted with another token or label.
    pub fn decrypt(&self, label: &str, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (nonce, ciphertext) = encrypted.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload {
            msg: ciphertext,
            aad: label.as_bytes(),
        };
        self.cipher().decrypt(&XNonce::from(*nonce), payload).ok()
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new((&self.0).into())
    }
}

impl fmt::Debug for TokenCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenCipher(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_same_token_and_label_decrypt_unaltered_data() {
        let cipher = TokenCipher::new("a.b.c");
        let encrypted = cipher.encrypt("gw-1", b"key").unwrap();
        assert_eq!(cipher.decrypt("gw-1", &encrypted).unwrap(), b"key");
        assert_eq!(cipher.decrypt("gw-2", &encrypted), None);
        assert_eq!(TokenCipher::new("a.b.d").decrypt("gw-1", &encrypted), None);
        for index in 0..encrypted.len() {
            assert_eq!(cipher.decrypt("gw-1", &encrypted[..index]), None);
            let mut altered = encrypted.clone();
            altered[index] ^= 1;
            assert_eq!(cipher.decrypt("gw-1", &altered), None);
        }
    }
}
