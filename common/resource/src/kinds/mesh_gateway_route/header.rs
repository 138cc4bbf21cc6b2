//! Rejects header modifications that would make Envoy reject the whole route configuration
//! (gateway-xds §3.5, §11.2).

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    HeaderFilter, header_filter,
};

use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, MUST_BE_A_HEADER_NAME, is_header_name};

/// Maximum length that Envoy accepts for a header name, header value or path, in bytes.
pub(super) const MAX_VALUE_BYTES: usize = 16_384;
/// The names that rewrite the upstream host. Envoy rejects any other spelling.
pub(super) const HOST_HEADERS: [&str; 3] = [":authority", "Host", "host"];

/// Whether a filter modifies request or response headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Request,
    Response,
}

pub(super) fn check(headers: &HeaderFilter, direction: Direction, checker: &mut FieldChecker<'_>) {
    checker.each("set", &headers.set, |header, checker| {
        check_edit(header, direction, direction == Direction::Request, checker)
    });
    checker.each("add", &headers.add, |header, checker| {
        check_edit(header, direction, false, checker)
    });
    checker.each("remove", &headers.remove, |name, checker| {
        check_name(name, direction, checker)
    });
}

fn check_edit(
    header: &header_filter::Header,
    direction: Direction,
    host_allowed: bool,
    checker: &mut FieldChecker<'_>,
) {
    if !(host_allowed && HOST_HEADERS.contains(&header.name.as_str())) {
        check_name(&header.name, direction, &mut checker.at("name"));
    }
    if header.value.contains(['\r', '\n', '\0']) {
        checker.reject("value", "must not contain line breaks or NUL bytes");
    } else if header.value.len() > MAX_VALUE_BYTES {
        checker.reject("value", "must be at most 16384 bytes");
    }
}

/// Kuma's rules already reject empty request header names.
fn check_name(name: &str, direction: Direction, checker: &mut FieldChecker<'_>) {
    if name.is_empty() {
        checker.reject_if(direction == Direction::Response, "", CANNOT_BE_EMPTY);
    } else if name.starts_with(':') || name.eq_ignore_ascii_case("host") {
        let reason =
            format!("{name:?} cannot be modified here: use request_header.set with the name host");
        checker.reject("", reason);
    } else if name.len() > MAX_VALUE_BYTES {
        checker.reject("", "must be at most 16384 bytes");
    } else if !is_header_name(name) {
        checker.reject("", MUST_BE_A_HEADER_NAME);
    }
}
