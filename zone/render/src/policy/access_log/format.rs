//! Formats of access logs: operators are checked, `KUMA_…` placeholders replaced (policies §6.5).
//!
//! What Envoy would refuse is a fault here: it would refuse the whole listener.

use std::net::IpAddr;

use crate::policy::access_log::LogOrigin;
use crate::upstream::format::{Operator, literal};

/// The format as Envoy should read it, without the newline at the end.
pub(super) fn text(format: &str, origin: &LogOrigin<'_>) -> Result<String, String> {
    let mut out = String::with_capacity(format.len());
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        let operator = read(&rest[at..])?;
        out.push_str(&written(&operator, origin)?);
        rest = &rest[at + operator.text.len()..];
    }
    out.push_str(rest);
    Ok(out)
}

/// The operator at the start of `text`, which begins with `%`.
fn read(text: &str) -> Result<Operator<'_>, String> {
    Operator::read(text).ok_or_else(|| {
        let shown: String = text.chars().take(32).collect();
        format!(
            "expected an operator such as %RESPONSE_CODE% or %REQ(user-agent)% at '{shown}': a percent sign cannot stand \
             alone"
        )
    })
}

/// Writes an operator as it has to stand in Envoy's format.
fn written(operator: &Operator<'_>, origin: &LogOrigin<'_>) -> Result<String, String> {
    let checked = match placeholder(operator.name, origin) {
        Some(value) if operator.is_bare() => return Ok(literal(&value)),
        Some(_) => Err("takes no argument and no length"),
        None => operator.check(),
    };
    checked.map_err(|reason| format!("{}: {reason}", operator.text))?;
    if !operator.is_of_header() {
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

/// The value of a placeholder of the control plane.
fn placeholder(name: &str, origin: &LogOrigin<'_>) -> Option<String> {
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
