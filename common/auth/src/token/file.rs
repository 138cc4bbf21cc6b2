//! Reads tokens from files.

use std::path::{Path, PathBuf};

/// An error reading a token file.
#[derive(Debug, thiserror::Error)]
pub enum TokenFileError {
    /// The file could not be read.
    #[error("failed to read token file {path}: {source}")]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file is empty, usually because `torii generate … > FILE` failed.
    #[error("token file {0} is empty: the command that wrote it may have failed; run it again")]
    Empty(PathBuf),
    /// The file does not contain exactly one token.
    #[error(
        "invalid token file {0}: expected a single token on one line, as printed by `torii generate`"
    )]
    NoToken(PathBuf),
}

/// Reads a token from a file. Surrounding whitespace is ignored.
///
/// # Errors
/// Fails if the file cannot be read or does not contain exactly one token. The error names the
/// file.
pub fn from_file(path: &Path) -> Result<String, TokenFileError> {
    let text = std::fs::read_to_string(path).map_err(|source| TokenFileError::Read {
        path: path.to_owned(),
        source,
    })?;
    from_text(&text, path)
}

/// Like [`from_file`], but for contents that were already read from `path`.
///
/// # Errors
/// Fails if `text` is not exactly one token. The error names the file.
pub fn from_text(text: &str, path: &Path) -> Result<String, TokenFileError> {
    let token =
        text.trim_matches(|character: char| character.is_whitespace() || character.is_control());
    if token.is_empty() {
        return Err(TokenFileError::Empty(path.to_owned()));
    }
    // A JWT consists of three base64url segments (RFC 7515 §3.1).
    let is_valid_segment = |segment: &str| {
        let is_base64url =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'=');
        !segment.is_empty() && segment.bytes().all(is_base64url)
    };
    if token.split('.').count() == 3 && token.split('.').all(is_valid_segment) {
        Ok(token.to_owned())
    } else {
        Err(TokenFileError::NoToken(path.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_token_file_error_names_file() {
        let path = Path::new("east.token");
        assert_eq!(from_text(" a.b-1.c_2=\n", path).unwrap(), "a.b-1.c_2=");
        for text in [
            "",
            "\n",
            "error: no",
            "a.b.c\nd",
            "a.b",
            "a..c",
            "a.b.c\u{1b}[2K.",
            "a.b.ü",
        ] {
            let error = from_text(text, path).unwrap_err().to_string();
            assert!(error.contains("east.token"), "{text:?}: {error}");
        }
        assert!(
            from_file(Path::new("/nowhere/x.token"))
                .unwrap_err()
                .to_string()
                .contains("x.token")
        );
    }
}
