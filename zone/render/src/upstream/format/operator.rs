//! Operators in Envoy's format strings, `%NAME(argument):length%`. For one that it does not take, Envoy refuses the whole resource
//! that the string is in.

use crate::upstream::format::names::PLAIN;

/// An operator as it is written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operator<'a> {
    /// The whole text, with its percent signs.
    pub(crate) text: &'a str,
    pub(crate) name: &'a str,
    pub(crate) argument: Option<&'a str>,
    pub(crate) length: Option<&'a str>,
}

impl<'a> Operator<'a> {
    /// Reads the operator at the start of `text`, which begins with `%`.
    pub(crate) fn read(text: &'a str) -> Option<Self> {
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

    /// Whether there is nothing but its name.
    pub(crate) fn is_bare(&self) -> bool {
        self.argument.is_none() && self.length.is_none()
    }

    /// Whether its argument is the name of a header.
    pub(crate) fn is_of_header(&self) -> bool {
        matches!(self.name, "REQ" | "RESP" | "TRAILER")
    }

    /// Finds why Envoy would not take it.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let argument = self.argument.unwrap_or_default();
        if self
            .length
            .is_some_and(|digits| digits.parse::<u32>().is_err())
        {
            return Err("the length is too great");
        }
        match self.name {
            _ if self.is_of_header() => check_header(argument),
            "DYNAMIC_METADATA" if argument.is_empty() => {
                Err("name the metadata, e.g. %DYNAMIC_METADATA(namespace:key)%")
            }
            "FILTER_STATE" if !is_filter_state(argument) => {
                Err("name the state, e.g. %FILTER_STATE(key)% or %FILTER_STATE(key:PLAIN)%")
            }
            "START_TIME" if self.length.is_some() || has_newline(argument) => {
                Err("takes a time format in one line and no length, e.g. %START_TIME(%Y-%m-%d)%")
            }
            "DYNAMIC_METADATA" | "FILTER_STATE" | "START_TIME" => Ok(()),
            name if !PLAIN.contains(&name) => Err("Envoy has no such operator"),
            _ if !self.is_bare() => Err("takes no argument and no length"),
            _ => Ok(()),
        }
    }
}

/// `name`, or `name?alternative`; either may be empty, not both.
fn check_header(argument: &str) -> Result<(), &'static str> {
    let (name, alternative) = argument.split_once('?').unwrap_or((argument, ""));
    if name.is_empty() && alternative.is_empty() {
        return Err("name a header, e.g. %REQ(user-agent)%");
    }
    if alternative.contains('?') {
        return Err("takes one alternative header only");
    }
    let of_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$&'*+-.^_`|~".contains(&byte);
    // Pseudo headers begin with a colon, and no header has one elsewhere.
    let is_name = |name: &str| {
        let token = name.strip_prefix(':').unwrap_or(name);
        name.is_empty() || !token.is_empty() && token.bytes().all(of_token)
    };
    if !is_name(name) || !is_name(alternative) {
        return Err("this is no header name");
    }
    Ok(())
}

/// `key`, `key:PLAIN`, `key:TYPED` or `key:FIELD:name`.
fn is_filter_state(argument: &str) -> bool {
    let mut parts = argument.splitn(3, ':');
    !parts.next().unwrap_or_default().is_empty()
        && match (parts.next(), parts.next()) {
            (None | Some("PLAIN" | "TYPED"), None) => true,
            (Some("FIELD"), Some(field)) => !field.is_empty(),
            _ => false,
        }
}

/// Whether a time format writes a line break: as itself, or as `%n` with flags and width.
fn has_newline(format: &str) -> bool {
    format.contains('\n')
        || format.split('%').skip(1).any(|specifier| {
            specifier
                .trim_start_matches(|c: char| c.is_ascii_digit() || "-_^#EO*".contains(c))
                .starts_with('n')
        })
}
