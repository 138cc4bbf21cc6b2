//! The subset of Go templates that VirtualOutbounds use in practice: literal text and `{{.name}}`.

use std::collections::BTreeMap;

/// What Go prints for a missing key.
const MISSING: &str = "<no value>";

/// The result of rendering a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Rendered {
    /// The rendered text.
    Text(String),
    /// The template uses functions or pipelines, which Kuma supports and Torii does not.
    Unsupported,
    /// The template is malformed, for this reason.
    Invalid(String),
}

/// Replaces each parameter with its value.
pub(super) fn render<'a>(template: &str, value: impl Fn(&str) -> Option<&'a str>) -> Rendered {
    let mut text = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        text.push_str(before);
        let Some((action, after)) = after.split_once("}}") else {
            return Rendered::Invalid("has {{ without }}".to_owned());
        };
        let action = action.trim();
        let Some(name) = action.strip_prefix('.').filter(|name| is_name(name)) else {
            return if action.is_empty() {
                Rendered::Invalid("has {{}} without a name".to_owned())
            } else {
                Rendered::Unsupported
            };
        };
        text.push_str(value(name).unwrap_or(MISSING));
        rest = after;
    }
    text.push_str(rest);
    Rendered::Text(text)
}

/// Returns the parameter values for which `template` renders to `text`. Returns `None` if there are
/// none or they are ambiguous.
pub(super) fn extract_values<'a>(
    template: &'a str,
    text: &'a str,
) -> Option<BTreeMap<&'a str, &'a str>> {
    let (first, mut rest) = template.split_once("{{").unwrap_or((template, ""));
    let mut text = text.strip_prefix(first)?;
    let mut values = BTreeMap::new();
    while !rest.is_empty() {
        let (name, after) = rest.split_once("}}")?;
        let name = name.trim().strip_prefix('.').filter(|name| is_name(name))?;
        let (separator, next) = after.split_once("{{").unwrap_or((after, ""));
        let value = if next.is_empty() {
            std::mem::take(&mut text).strip_suffix(separator)?
        } else if separator.is_empty() {
            return None;
        } else {
            // The separator may also occur inside a value, which would be ambiguous.
            let (value, remaining) = text.split_once(separator)?;
            let texts = next.split("{{").filter_map(|part| part.split_once("}}"));
            let expected: usize = texts.map(|(_, text)| text.matches(separator).count()).sum();
            if remaining.matches(separator).count() != expected {
                return None;
            }
            text = remaining;
            value
        };
        if *values.entry(name).or_insert(value) != value {
            return None;
        }
        rest = next;
    }
    text.is_empty().then_some(values)
}

/// Returns whether `text` is a valid parameter name (ASCII letters and digits).
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(template: &str) -> Rendered {
        render(template, |name| {
            ["service", "port"].contains(&name).then_some("dummy")
        })
    }

    #[test]
    fn parameters_are_substituted() {
        for (template, text) in [
            ("{{.service}}.mesh", "dummy.mesh"),
            ("{{ .service }}.{{.port}}", "dummy.dummy"),
            ("plain", "plain"),
            ("{{.other}}", MISSING),
            ("", ""),
        ] {
            assert_eq!(
                rendered(template),
                Rendered::Text(text.to_owned()),
                "{template}"
            );
        }
    }

    #[test]
    fn values_are_extracted_only_if_unambiguous() {
        let found = |template, text| {
            let values = extract_values(template, text)?;
            let texts = values.iter().map(|(name, value)| format!("{name}={value}"));
            Some(texts.collect::<Vec<_>>().join(" "))
        };
        for (template, text, expected) in [
            ("{{.s}}.mesh", "web.mesh", Some("s=web")),
            ("{{.s}}.mesh", "web.a.mesh", Some("s=web.a")),
            ("a-{{ .v }}.{{.s}}.x", "a-v1.web.x", Some("s=web v=v1")),
            ("{{.s}}.{{.s}}", "web.web", Some("s=web")),
            ("plain", "plain", Some("")),
            ("plain", "plainer", None),
            ("{{.v}}.{{.s}}.x", "v.1.web.x", None),
            ("{{.v}}{{.s}}", "ab", None),
            ("{{.s}}.{{.s}}", "web.a", None),
            ("{{.s}}.mesh", "web.virtual", None),
            ("{{.s | lower}}.mesh", "web.mesh", None),
            ("{{.s", "web", None),
        ] {
            assert_eq!(
                found(template, text).as_deref(),
                expected,
                "{template} {text}"
            );
        }
    }

    #[test]
    fn other_actions_are_unsupported_and_incomplete_ones_invalid() {
        for template in [
            "{{.service | lower}}",
            "{{- .service}}",
            "{{if .a}}x{{end}}",
        ] {
            assert_eq!(rendered(template), Rendered::Unsupported, "{template}");
        }
        for template in ["{{.service", "{{}}"] {
            assert!(
                matches!(rendered(template), Rendered::Invalid(_)),
                "{template}"
            );
        }
    }
}
