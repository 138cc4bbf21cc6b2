//! Cleans up the error detail of a NACK.

use torii_render::TypeUrl;

/// Maximum length in bytes of a stored error detail.
const MAX_ERROR_DETAIL_BYTES: usize = 2_048;

/// Replaces a resource dump that no reason follows.
const MISSING_REASON: &str = "(resource dump redacted because it may contain a key)";

/// Precedes an API key in the only reason of Envoy that quotes a credential of a route.
const BEFORE_API_KEY: &str = "credential key: ";

/// Returns whether Envoy truncated a sanitized error detail before the reason.
pub(super) fn lacks_reason(detail: &str) -> bool {
    detail.ends_with(MISSING_REASON)
}

/// Returns Envoy's error detail in a form that is safe to display. Removes resource dumps, which
/// may contain keys, and replaces the entire detail for secrets.
pub(super) fn sanitize_error_detail(type_url: TypeUrl, message: &str) -> String {
    if matches!(type_url, TypeUrl::Secret | TypeUrl::Certificate) {
        return "Envoy rejected this secret (error detail redacted because it may contain the key)"
            .to_owned();
    }
    let mut reason = strip_resource_dumps(message);
    if let Some(start) = reason.find(BEFORE_API_KEY) {
        reason.replace_range(start + BEFORE_API_KEY.len().., "(redacted)");
    }
    reason.truncate(reason.floor_char_boundary(MAX_ERROR_DETAIL_BYTES));
    reason
}

/// Removes resource dumps from an error detail. A dump precedes the reason, or runs to the end if
/// the reason is missing or was truncated.
fn strip_resource_dumps(message: &str) -> String {
    let mut stripped = String::new();
    let mut rest = message;
    while let Some((before, dump)) = rest.split_once("goo.gle/debug") {
        stripped += before;
        rest = match dump.split_once("\n: ") {
            Some((_, reason)) => reason,
            None => MISSING_REASON,
        };
    }
    stripped + rest
}
