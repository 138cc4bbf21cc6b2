//! Parses the newest valid version of a value that has a last known good version.

use bytes::Bytes;

use torii_index::SecretData;

/// Parses a secret, falling back to its last known good version. Returns the value to serve, if
/// any, and the error of the current version, if it is invalid.
pub fn parse_secret<T>(
    data: &SecretData,
    parse: impl FnMut(&Bytes) -> Result<T, String>,
) -> (Option<T>, Option<String>) {
    parse_first_valid(
        [data.bytes()].into_iter().chain(data.last_known_good()),
        parse,
    )
}

/// Parses versions in order and returns the first valid one, along with the error of the first
/// version if it was invalid. The error says whether a fallback is being served.
pub(crate) fn parse_first_valid<V, T>(
    versions: impl IntoIterator<Item = V>,
    mut parse: impl FnMut(V) -> Result<T, String>,
) -> (Option<T>, Option<String>) {
    let mut first_error = None;
    for version in versions {
        match parse(version) {
            Ok(parsed) => {
                let first_error = first_error
                    .map(|reason: String| reason + "; serving the last known good version");
                return (Some(parsed), first_error);
            }
            Err(reason) => first_error = first_error.or(Some(reason)),
        }
    }
    (None, first_error)
}
