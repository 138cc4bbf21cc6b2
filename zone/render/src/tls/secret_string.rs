//! A string wrapper that keeps secrets out of debug output. The value is written only to Envoy
//! configuration.

use std::fmt;

/// A private key in PEM format, redacted in debug output.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretString(String);

impl SecretString {
    /// Wraps a secret value.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the secret value for use in Envoy configuration.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

#[cfg(test)]
mod tests {
    use super::SecretString;

    #[test]
    fn debug_output_is_redacted() {
        let text = SecretString::new("key");
        assert_eq!(format!("{text:?}"), "<hidden>");
        assert_eq!(text.expose(), "key");
    }
}
