//! Names of Envoy statistics.

/// Returns a name for use in stats, replacing everything except ASCII letters, digits, `_` and `-`
/// with `_`.
pub fn name(name: &str) -> String {
    name.chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || c == '_' || c == '-' {
                c
            } else {
                '_'
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn name_replaces_dots_and_slashes() {
        assert_eq!(super::name("echo_svc-1.default/x"), "echo_svc-1_default_x");
    }
}
