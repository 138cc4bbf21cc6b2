//! Validates the operators of an access log format and substitutes the `KUMA_*` placeholders
//! (policies §6.5).
//!
//! Invalid formats are caught here because Envoy would reject the whole listener.

use std::net::IpAddr;

use torii_ir::format::{Operator, escape_literal};

use crate::policy::access_log::legacy::LogOrigin;

/// Converts a format to an Envoy format string, without the trailing newline.
pub(super) fn translate(format: &str, origin: &LogOrigin<'_>) -> Result<String, String> {
    let mut out = String::with_capacity(format.len());
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        let operator = parse_operator(&rest[at..])?;
        out.push_str(&translate_operator(&operator, origin)?);
        rest = &rest[at + operator.text.len()..];
    }
    out.push_str(rest);
    Ok(out)
}

/// Parses the operator at the start of `text`, which must begin with `%`.
fn parse_operator(text: &str) -> Result<Operator<'_>, String> {
    Operator::parse(text).ok_or_else(|| {
        let excerpt: String = text.chars().take(32).collect();
        format!(
            "expected an operator such as %RESPONSE_CODE% or %REQ(user-agent)% at '{excerpt}': a literal percent sign is not allowed"
        )
    })
}

/// Converts an operator to Envoy's format syntax.
fn translate_operator(operator: &Operator<'_>, origin: &LogOrigin<'_>) -> Result<String, String> {
    let checked = match placeholder(operator.name, origin) {
        Some(value) if operator.is_bare() => return Ok(escape_literal(&value)),
        Some(_) => Err("does not accept an argument or a length"),
        None => operator.check(),
    };
    checked.map_err(|reason| format!("{}: {reason}", operator.text))?;
    if !operator.takes_header_name() {
        return Ok(operator.text.to_owned());
    }
    let argument = operator.argument.unwrap_or_default();
    let length = operator.length.map(|digits| format!(":{digits}"));
    Ok(format!(
        "%{}({}){}%",
        operator.name,
        argument.to_ascii_lowercase(),
        length.unwrap_or_default()
    ))
}

/// Returns the value of a `KUMA_*` placeholder, or `None` for any other name.
pub(in crate::policy) fn placeholder(name: &str, origin: &LogOrigin<'_>) -> Option<String> {
    Some(match name {
        "KUMA_SOURCE_ADDRESS" => match origin.address.parse() {
            Ok(IpAddr::V6(address)) => format!("[{address}]:0"),
            _ => format!("{}:0", origin.address),
        },
        "KUMA_SOURCE_ADDRESS_WITHOUT_PORT" => origin.address.to_owned(),
        "KUMA_SOURCE_SERVICE" => origin.service.to_owned(),
        "KUMA_DESTINATION_SERVICE" => origin.destination.to_owned(),
        "KUMA_MESH" => origin.mesh.to_owned(),
        "KUMA_TRAFFIC_DIRECTION" => origin.direction.to_owned(),
        _ => return None,
    })
}
