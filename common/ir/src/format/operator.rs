//! Parses and validates operators in Envoy format strings: `%NAME(argument):length%`. One invalid
//! operator makes Envoy reject the whole resource that contains the string.

use crate::format::names::PLAIN;

/// A parsed operator.
#[derive(Clone, Copy, Debug)]
pub struct Operator<'a> {
    /// The full text, including the percent signs.
    pub text: &'a str,
    /// The name, such as `REQ`.
    pub name: &'a str,
    /// The text in parentheses.
    pub argument: Option<&'a str>,
    /// The digits after the colon, which limit the length of the value.
    pub length: Option<&'a str>,
}

impl<'a> Operator<'a> {
    /// Parses the operator at the start of `text`, which must begin with `%`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let inside = text.strip_prefix('%')?;
        let end =
            inside.find(|c: char| !(c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_'))?;
        let (name, mut rest) = inside.split_at(end);
        let mut argument = None;
        if let Some(opened) = rest.strip_prefix('(') {
            let (inner, after) = opened.split_once(')')?;
            argument = Some(inner);
            rest = after;
        }
        let mut length = None;
        if let Some(digits) = rest.strip_prefix(':') {
            let end = digits.find(|c: char| !c.is_ascii_digit())?;
            length = Some(&digits[..end]).filter(|digits| !digits.is_empty());
            length?;
            rest = &digits[end..];
        }
        let rest = rest.strip_prefix('%')?;
        (!name.is_empty()).then_some(Self {
            text: &text[..text.len() - rest.len()],
            name,
            argument,
            length,
        })
    }

    /// Returns whether the operator has neither an argument nor a length.
    pub fn is_bare(&self) -> bool {
        self.argument.is_none() && self.length.is_none()
    }

    /// Returns whether the operator's argument is a header name.
    pub fn takes_header_name(&self) -> bool {
        matches!(self.name, "REQ" | "RESP" | "TRAILER")
    }

    /// Checks that Envoy accepts the operator, and returns the reason if it does not.
    pub fn check(&self) -> Result<(), &'static str> {
        let argument = self.argument.unwrap_or_default();
        if self
            .length
            .is_some_and(|digits| digits.parse::<u32>().is_err())
        {
            return Err("the length is too large");
        }
        match self.name {
            _ if self.takes_header_name() => check_header(argument),
            "DYNAMIC_METADATA" if argument.is_empty() => {
                Err("requires a metadata key, e.g. %DYNAMIC_METADATA(namespace:key)%")
            }
            "FILTER_STATE" if !is_filter_state(argument) => Err(
                "requires a filter state key, e.g. %FILTER_STATE(key)% or %FILTER_STATE(key:PLAIN)%",
            ),
            "START_TIME" if self.length.is_some() || has_newline(argument) => Err(
                "accepts only a single-line time format and no length, e.g. %START_TIME(%Y-%m-%d)%",
            ),
            "DYNAMIC_METADATA" | "FILTER_STATE" | "START_TIME" => Ok(()),
            name if !PLAIN.contains(&name) => Err("unknown Envoy operator"),
            _ if !self.is_bare() => Err("does not accept an argument or a length"),
            _ => Ok(()),
        }
    }
}

/// Checks an argument of the form `name` or `name?alternative`. At most one of the two may be
/// empty.
fn check_header(argument: &str) -> Result<(), &'static str> {
    let (name, alternative) = argument.split_once('?').unwrap_or((argument, ""));
    if name.is_empty() && alternative.is_empty() {
        return Err("requires a header name, e.g. %REQ(user-agent)%");
    }
    if alternative.contains('?') {
        return Err("accepts only one alternative header");
    }
    let is_token_char =
        |byte: u8| byte.is_ascii_alphanumeric() || b"!#$&'*+-.^_`|~".contains(&byte);
    // A colon is allowed only at the start of a pseudo-header.
    let is_name = |name: &str| {
        let token = name.strip_prefix(':').unwrap_or(name);
        name.is_empty() || !token.is_empty() && token.bytes().all(is_token_char)
    };
    if !is_name(name) || !is_name(alternative) {
        return Err("invalid header name");
    }
    Ok(())
}

/// Returns whether the argument has the form `key`, `key:PLAIN`, `key:TYPED` or `key:FIELD:name`.
fn is_filter_state(argument: &str) -> bool {
    let mut parts = argument.splitn(3, ':');
    !parts.next().unwrap_or_default().is_empty()
        && match (parts.next(), parts.next()) {
            (None | Some("PLAIN" | "TYPED"), None) => true,
            (Some("FIELD"), Some(field)) => !field.is_empty(),
            _ => false,
        }
}

/// Returns whether a time format contains a line break, either literally or as `%n` with optional
/// flags and width.
fn has_newline(format: &str) -> bool {
    format.contains('\n')
        || format.split('%').skip(1).any(|specifier| {
            specifier
                .trim_start_matches(|c: char| c.is_ascii_digit() || "-_^#EO*".contains(c))
                .starts_with('n')
        })
}
