//! Renders redirects (gateway-xds §3.7).
//!
//! Envoy's `RedirectAction` can keep or replace the request's host and port. It cannot remove the
//! port, or keep the port while replacing the host. In those cases a header mutation builds the
//! `Location` header.

use torii_ir::{PathRewrite, Redirect, RedirectPort, RedirectStatus, format};
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::RedirectAction;
use torii_proto::envoy::config::route::v3::redirect_action::{
    PathRewriteSpecifier, RedirectResponseCode, SchemeRewriteSpecifier,
};

use crate::gateway::action::full_path_rewrite;
use crate::header;

/// Envoy CEL expressions for the request's host without the port, and for its port including the
/// colon.
const REQUEST_HOST: &str = r"%CEL(re.extract(request.host, '^(.*?)(:[0-9]*)?$', '\\1'))%";
const REQUEST_PORT: &str = r"%CEL(re.extract(request.host, '(:[0-9]*)?$', '\\1'))%";

/// Builds the redirect action, without its path rewrite.
pub(super) fn action(redirect: &Redirect) -> RedirectAction {
    let code = match redirect.status {
        RedirectStatus::MovedPermanently => RedirectResponseCode::MovedPermanently,
        RedirectStatus::Found => RedirectResponseCode::Found,
        RedirectStatus::SeeOther => RedirectResponseCode::SeeOther,
        RedirectStatus::TemporaryRedirect => RedirectResponseCode::TemporaryRedirect,
        RedirectStatus::PermanentRedirect => RedirectResponseCode::PermanentRedirect,
    };
    RedirectAction {
        scheme_rewrite_specifier: redirect
            .scheme
            .clone()
            .map(SchemeRewriteSpecifier::SchemeRedirect),
        host_redirect: redirect.host.clone().unwrap_or_default(),
        port_redirect: match redirect.port {
            RedirectPort::Number(port) => port,
            RedirectPort::FromRequest | RedirectPort::SchemeDefault => 0,
        },
        response_code: code as i32,
        ..RedirectAction::default()
    }
}

/// Sets the path rewrite of `action`.
pub(super) fn set_path_rewrite(rewrite: Option<&PathRewrite>, action: &mut RedirectAction) {
    action.path_rewrite_specifier = rewrite.map(|rewrite| match rewrite {
        PathRewrite::Full(path) => PathRewriteSpecifier::RegexRewrite(full_path_rewrite(path)),
        PathRewrite::Prefix(path) => PathRewriteSpecifier::PrefixRewrite(path.clone()),
        PathRewrite::Regex {
            pattern,
            substitution,
        } => {
            PathRewriteSpecifier::RegexRewrite(super::action::regex_rewrite(pattern, substitution))
        }
    });
}

/// Returns the `Location` header for redirects that `RedirectAction` cannot express. Its path is
/// the path after the redirect's rewrite.
pub(super) fn location_header(redirect: &Redirect) -> Option<HeaderValueOption> {
    let (host, port) = match (&redirect.host, redirect.port) {
        (None, RedirectPort::SchemeDefault) => (REQUEST_HOST.to_owned(), ""),
        (Some(host), RedirectPort::FromRequest) => (format::escape_literal(host), REQUEST_PORT),
        _ => return None,
    };
    let scheme = match &redirect.scheme {
        Some(scheme) => format::escape_literal(scheme),
        None => "%REQ(:SCHEME)%".to_owned(),
    };
    let value = format!("{scheme}://{host}{port}%REQ(:PATH)%");
    Some(header::option(
        "Location",
        &value,
        HeaderAppendAction::OverwriteIfExistsOrAdd,
    ))
}
