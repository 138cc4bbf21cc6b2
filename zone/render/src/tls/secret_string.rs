//! Text that must not be seen: it is written to Envoy's messages and nowhere else.

use std::fmt;

/// A private key in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretString(String);

impl SecretString {
    /// From here on it does not show.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text, for a message that goes to Envoy.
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
    fn a_secret_text_does_not_show() {
        let text = SecretString::new("key");
        assert_eq!(format!("{text:?}"), "<hidden>");
        assert_eq!(text.expose(), "key");
    }
}
