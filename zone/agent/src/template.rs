//! Renders `{{ name }}` variables in Dataplane files, like `kuma-dp` (control-plane-api §15.2).
//!
//! Only Mustache variables are supported. There is no HTML escaping, and an undefined variable is
//! an error.

use std::collections::BTreeMap;

/// Replaces every `{{ key }}`, `{{{ key }}}` and `{{& key }}` with its value.
///
/// # Errors
/// Returns a message that names the variable and the line.
pub(crate) fn render(text: &str, variables: &BTreeMap<String, String>) -> Result<String, String> {
    let mut rendered = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("{{") {
        let (before, tag) = rest.split_at(start);
        rendered.push_str(before);
        let line = text[..text.len() - tag.len()].matches('\n').count() + 1;
        let (open, close) = if tag.starts_with("{{{") {
            ("{{{", "}}}")
        } else {
            ("{{", "}}")
        };
        let inside = tag.strip_prefix(open).unwrap_or_default();
        let (inside, after) = inside
            .split_once(close)
            .ok_or_else(|| format!("line {line}: `{open}` has no closing `{close}`"))?;
        rendered.push_str(&expand_tag(inside.trim(), line, variables)?);
        rest = after;
    }
    rendered.push_str(rest);
    Ok(rendered)
}

fn expand_tag(
    tag: &str,
    line: usize,
    variables: &BTreeMap<String, String>,
) -> Result<String, String> {
    let key = match tag.chars().next() {
        // A Mustache comment.
        Some('!') => return Ok(String::new()),
        Some('&') => tag[1..].trim(),
        Some('#' | '^' | '/' | '>' | '=') => {
            return Err(format!(
                "line {line}: `{{{{{tag}}}}}`: only variables are supported, not sections or partials"
            ));
        }
        _ => tag,
    };
    variables.get(key).cloned().ok_or_else(|| {
        format!("line {line}: variable {key:?} is undefined; pass --dataplane-var {key}=VALUE")
    })
}

/// Parses `key=value`.
///
/// # Errors
/// Returns a message with the expected format.
pub fn parse_variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => {
            Ok((key.trim().to_owned(), value.to_owned()))
        }
        _ => Err(format!("invalid variable {text:?}: expected key=value")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> BTreeMap<String, String> {
        [
            ("name", "gw-1"),
            ("net.address", "10.0.0.7"),
            ("amp", "a&b<c>"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
    }

    #[test]
    fn all_variable_forms_render_unescaped() {
        let text = "name: {{ name }}\naddress: {{net.address}}\na: {{{amp}}} {{& amp }} {{amp}}{{! none }}\n";
        let rendered = render(text, &variables()).unwrap();
        assert_eq!(
            rendered,
            "name: gw-1\naddress: 10.0.0.7\na: a&b<c> a&b<c> a&b<c>\n"
        );
    }

    #[test]
    fn undefined_variable_error_names_line_and_flag() {
        let error = render("a: b\nname: {{ nme }}", &variables()).unwrap_err();
        assert!(
            error.contains("line 2") && error.contains("--dataplane-var nme=VALUE"),
            "{error}"
        );
    }

    #[test]
    fn sections_and_unclosed_tags_are_rejected() {
        assert!(render("{{#a}}x{{/a}}", &variables()).is_err());
        assert!(render("{{ name", &variables()).is_err());
    }

    #[test]
    fn json_braces_are_preserved() {
        let text = r#"{"type":"Dataplane","a":{"b":1}}"#;
        assert_eq!(render(text, &variables()).unwrap(), text);
    }
}
