//! Translates a redirect filter (gateway-xds §3.7, including its DO lines).

use torii_ir::header::validate_text;
use torii_ir::{self as ir, RedirectPort, RedirectStatus};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Redirect as Spec;

use crate::kuma::filter::FieldError;

/// Translates the redirect at index `i` of a rule's filters, and appends any errors to `errors`.
/// `secure` is whether the listener terminates TLS.
pub(super) fn translate(
    i: usize,
    spec: &Spec,
    secure: bool,
    errors: &mut Vec<FieldError>,
) -> Option<ir::Redirect> {
    if spec.port > 65_535 {
        let reason = "port must be in the range [1, 65535]";
        errors.push((format!("filters[{i}].redirect.port"), reason.to_owned()));
    }
    for (field, value) in [("scheme", &spec.scheme), ("hostname", &spec.hostname)] {
        if let Err(reason) = validate_text(value) {
            errors.push((format!("filters[{i}].redirect.{field}"), reason));
        }
    }
    let code = spec.status_code;
    let Some(status) = RedirectStatus::from_code(code) else {
        let reason = format!(
            "redirect status code {code} is not supported by Envoy: use 301, 302, 303, 307 or 308"
        );
        errors.push((format!("filters[{i}].redirect.status_code"), reason));
        return None;
    };
    let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    Some(ir::Redirect {
        status,
        scheme: non_empty(&spec.scheme),
        host: non_empty(&spec.hostname),
        port: port(spec, secure),
    })
}

fn port(spec: &Spec, secure: bool) -> RedirectPort {
    let own_scheme = if secure { "https" } else { "http" };
    let scheme = if spec.scheme.is_empty() {
        own_scheme
    } else {
        &spec.scheme
    };
    let is_scheme = |other: &str| scheme.eq_ignore_ascii_case(other);
    match spec.port {
        0 if is_scheme(own_scheme) => RedirectPort::FromRequest,
        0 => RedirectPort::SchemeDefault,
        80 if is_scheme("http") => RedirectPort::SchemeDefault,
        443 if is_scheme("https") => RedirectPort::SchemeDefault,
        number => RedirectPort::Number(number),
    }
}

#[cfg(test)]
mod tests {
    use super::{RedirectPort, Spec};

    fn port(spec: (&str, &str, u32), secure: bool) -> RedirectPort {
        let (scheme, hostname, port) = spec;
        let spec = Spec {
            scheme: scheme.to_owned(),
            hostname: hostname.to_owned(),
            port,
            ..Spec::default()
        };
        super::port(&spec, secure)
    }

    #[test]
    fn request_port_is_kept_unless_scheme_changes_or_port_is_set() {
        assert_eq!(port(("", "", 0), false), RedirectPort::FromRequest);
        assert_eq!(port(("http", "b.com", 0), false), RedirectPort::FromRequest);
        assert_eq!(port(("https", "", 0), false), RedirectPort::SchemeDefault);
        assert_eq!(port(("http", "", 0), true), RedirectPort::SchemeDefault);
        assert_eq!(port(("HTTPS", "", 443), false), RedirectPort::SchemeDefault);
        assert_eq!(port(("", "", 80), false), RedirectPort::SchemeDefault);
        assert_eq!(port(("", "", 80), true), RedirectPort::Number(80));
        assert_eq!(port(("https", "", 8443), false), RedirectPort::Number(8443));
    }
}
