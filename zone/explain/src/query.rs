//! Reads query parameters as Envoy does: only the first value counts, and it is not
//! percent-decoded.

/// Returns the value of the parameter's first occurrence. A parameter without `=` has an empty
/// value.
pub(crate) fn first_value<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    let (_, query) = path.split_once('?')?;
    query
        .split('&')
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .find(|(key, _)| *key == name)
        .map(|(_, value)| value)
}

/// Returns a path without its query.
pub(crate) fn without(path: &str) -> &str {
    path.split_once('?').map_or(path, |(path, _)| path)
}

/// Returns a path without any occurrence of a parameter.
pub(crate) fn remove(path: &str, name: &str) -> String {
    let pairs = path
        .split_once('?')
        .into_iter()
        .flat_map(|(_, query)| query.split('&'));
    let kept: Vec<_> = pairs
        .filter(|pair| pair.split('=').next() != Some(name))
        .collect();
    let separator = if kept.is_empty() { "" } else { "?" };
    format!("{}{separator}{}", without(path), kept.join("&"))
}

#[cfg(test)]
mod tests {
    use super::first_value;

    #[test]
    fn first_value_is_returned_undecoded() {
        for (path, value) in [
            ("/?a=1&a=2", Some("1")),
            ("/?x&a=x%20y", Some("x%20y")),
            ("/?a", Some("")),
            ("/?a==1", Some("=1")),
            ("/?b=1?a", None),
            ("/??a", None),
            ("/?%61=1", None),
            ("/a", None),
        ] {
            assert_eq!(first_value(path, "a"), value, "{path}");
        }
    }
}
