//! Evaluates Envoy format strings in header values.

use crate::headers::Headers;

/// Expands a format string for a request. Operators that depend on the connection or the response
/// are left as written. Operators for absent headers expand to an empty string.
pub(crate) fn format(template: &str, headers: &Headers) -> String {
    let mut out = String::with_capacity(template.len());
    let mut rest = template;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let end = rest[1..].find('%').map_or(rest.len(), |end| end + 2);
        let (operator, after) = rest.split_at(end);
        match operator {
            "%%" => out.push('%'),
            operator => match expand_req_operator(operator, headers) {
                Some(value) => out.push_str(&value),
                None => out.push_str(operator),
            },
        }
        rest = after;
    }
    out.push_str(rest);
    out
}

/// Expands `%REQ(name)%` or `%REQ(name?alternative):length%`.
fn expand_req_operator(operator: &str, headers: &Headers) -> Option<String> {
    let inside = operator.strip_prefix("%REQ(")?.strip_suffix('%')?;
    let (name, after) = inside.split_once(')')?;
    let mut lines = name.split('?').flat_map(|name| headers.values(name));
    let value = lines.next().unwrap_or_default();
    match after.strip_prefix(':') {
        None => Some(value.to_owned()),
        Some(length) => {
            let length: usize = length.parse().ok()?;
            let bytes = value.as_bytes();
            // Envoy truncates by bytes and can split a character.
            let start = &bytes[..length.min(bytes.len())];
            Some(String::from_utf8_lossy(start).into_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_api_types::explain::GatewayRequest;

    use super::format;
    use crate::headers::Headers;

    #[test]
    fn only_request_operators_are_expanded() {
        let request = GatewayRequest::get("http://h/a?b").unwrap();
        let mut headers = Headers::from_request(&request, request.target.clone());
        headers.add("x-a", "12345");
        headers.add("x-a", "6");
        for (template, expected) in [
            ("100%%", "100%"),
            ("<%REQ(X-A)%>", "<12345>"),
            ("%REQ(x-a):2%%REQ(:path)%", "12/a?b"),
            ("[%REQ(x-none)%]", "[]"),
            ("%REQ(x-none?x-a)%", "12345"),
            ("%START_TIME(%s.%3f)%", "%START_TIME(%s.%3f)%"),
            ("%PROTOCOL% %RESP(x)%", "%PROTOCOL% %RESP(x)%"),
        ] {
            assert_eq!(format(template, &headers), expected, "{template}");
        }
    }
}
