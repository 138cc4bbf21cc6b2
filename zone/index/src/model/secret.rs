//! Decoded Secrets.

use std::fmt;

use bytes::Bytes;
use torii_resource::{Resource, kinds};

/// The contents of a secret, or data derived from one. The `Debug` output shows only the length.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretData {
    bytes: Bytes,
    last_known_good: Option<Bytes>,
}

impl SecretData {
    /// Wraps `bytes`.
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self {
            bytes: bytes.into(),
            last_known_good: None,
        }
    }

    /// Returns the current contents.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the last known good contents, for use when the current ones are invalid. Returns
    /// `None` if no proxy needs them.
    pub fn last_known_good(&self) -> Option<&Bytes> {
        self.last_known_good.as_ref()
    }

    /// Returns the last known good contents if they are set, otherwise the current contents.
    pub fn last_valid_bytes(&self) -> &Bytes {
        self.last_known_good.as_ref().unwrap_or(&self.bytes)
    }

    /// Decodes a Secret.
    ///
    /// # Errors
    /// Fails if the spec is not a valid Secret.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::Secret>()?;
        Ok(Self::new(spec.data.unwrap_or_default()))
    }

    /// Attaches the last known good version.
    pub(crate) fn set_last_known_good(&mut self, previous: &Resource) {
        self.last_known_good = Self::decode(previous).ok().map(|previous| previous.bytes);
    }
}

impl fmt::Debug for SecretData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretData({} bytes)", self.bytes.len())
    }
}
