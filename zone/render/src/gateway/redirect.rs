//! Computes the target URL of a redirect and its Envoy configuration (gateway-xds §3.7, including
//! its DO lines).
//!
//! Envoy's `RedirectAction` can keep or replace the request's host and port. It cannot remove the
//! port, or keep the port while replacing the host. In those cases a header mutation builds the
//! `Location` header.

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::RedirectAction;
use torii_proto::envoy::config::route::v3::redirect_action::{
    PathRewriteSpecifier, SchemeRewriteSpecifier,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Redirect as Spec;

use crate::gateway::action::full_path_rewrite;
use crate::gateway::entry::{PathMatch, PathRewrite, Redirect, RouteEntry, RuleAction};
use crate::gateway::route;
use crate::upstream::format;

/// Envoy CEL expressions for the request's host without the port, and for its port including the
/// colon.
const REQUEST_HOST: &str = r"%CEL(re.extract(request.host, '^(.*?)(:[0-9]*)?$', '\\1'))%";
const REQUEST_PORT: &str = r"%CEL(re.extract(request.host, '(:[0-9]*)?$', '\\1'))%";

/// Builds the redirect action. `secure` is whether the listener terminates TLS.
pub(crate) fn action(redirect: &Redirect<'_>, secure: bool) -> RedirectAction {
    let spec = redirect.spec;
    RedirectAction {
        scheme_rewrite_specifier: (!spec.scheme.is_empty())
            .then(|| SchemeRewriteSpecifier::SchemeRedirect(spec.scheme.clone())),
        host_redirect: spec.hostname.clone(),
        port_redirect: match RedirectTarget::new(spec, secure).port {
            RedirectPort::Number(port) => port,
            RedirectPort::FromRequest | RedirectPort::SchemeDefault => 0,
        },
        response_code: redirect.code as i32,
        ..RedirectAction::default()
    }
}

/// Returns whether the entry redirects a request to its own URL.
///
/// An explicit port never counts as a loop, because the listener's port may be mapped to a
/// different external port. Neither does a match on headers: load balancers report the client's
/// scheme in a header, which changes after the redirect.
pub(crate) fn is_loop(entry: &RouteEntry<'_>, hostname: &str, secure: bool) -> bool {
    let RuleAction::Redirect(redirect) = &entry.rule.action else {
        return false;
    };
    let target = RedirectTarget::new(redirect.spec, secure);
    let listener_scheme = if secure { "https" } else { "http" };
    entry.criteria.headers.is_empty()
        && target.scheme.eq_ignore_ascii_case(listener_scheme)
        && target.port == RedirectPort::FromRequest
        && target
            .host
            .is_none_or(|host| host.eq_ignore_ascii_case(hostname))
        && match (&entry.rewrite, &entry.path) {
            (None, _) => true,
            (Some(PathRewrite::Full(replacement)), PathMatch::Exact(path)) => replacement == path,
            (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(path)) => {
                replacement == path
            }
            _ => false,
        }
}

/// Sets the path rewrite of `action`.
pub(crate) fn set_path_rewrite(rewrite: Option<&PathRewrite>, action: &mut RedirectAction) {
    action.path_rewrite_specifier = rewrite.map(|rewrite| match rewrite {
        PathRewrite::Full(path) => PathRewriteSpecifier::RegexRewrite(full_path_rewrite(path)),
        PathRewrite::Prefix(path) => PathRewriteSpecifier::PrefixRewrite(path.clone()),
    });
}

/// The target URL of a redirect, without the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RedirectTarget<'a> {
    pub(crate) scheme: &'a str,
    /// Whether the redirect keeps the scheme of the request. This can differ from the listener's
    /// scheme if a load balancer terminates TLS.
    pub(crate) same_scheme: bool,
    /// `None` keeps the host of the request.
    pub(crate) host: Option<&'a str>,
    pub(crate) port: RedirectPort,
}

/// The port of a redirect target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedirectPort {
    /// The port in the request's host, if any. The listener's port is not used because external
    /// ports are often mapped to different ones.
    FromRequest,
    /// The default port of the scheme, which is omitted from the URL.
    SchemeDefault,
    Number(u32),
}

impl<'a> RedirectTarget<'a> {
    /// Resolves the target of a redirect. `secure` is whether the listener terminates TLS.
    pub(crate) fn new(spec: &'a Spec, secure: bool) -> Self {
        let listener_scheme = if secure { "https" } else { "http" };
        let scheme = if spec.scheme.is_empty() {
            listener_scheme
        } else {
            &spec.scheme
        };
        let is_scheme = |other: &str| scheme.eq_ignore_ascii_case(other);
        let port = match spec.port {
            0 if is_scheme(listener_scheme) => RedirectPort::FromRequest,
            0 => RedirectPort::SchemeDefault,
            80 if is_scheme("http") => RedirectPort::SchemeDefault,
            443 if is_scheme("https") => RedirectPort::SchemeDefault,
            number => RedirectPort::Number(number),
        };
        Self {
            scheme,
            same_scheme: spec.scheme.is_empty(),
            host: (!spec.hostname.is_empty()).then_some(&*spec.hostname),
            port,
        }
    }

    /// Returns the `Location` header for targets that `RedirectAction` cannot express. Its path is
    /// the path after the redirect's rewrite.
    pub(crate) fn location_header(self) -> Option<HeaderValueOption> {
        let (host, port) = match (self.host, self.port) {
            (None, RedirectPort::SchemeDefault) => (REQUEST_HOST.to_owned(), ""),
            (Some(host), RedirectPort::FromRequest) => (format::escape_literal(host), REQUEST_PORT),
            _ => return None,
        };
        let scheme = if self.same_scheme {
            "%REQ(:SCHEME)%".to_owned()
        } else {
            format::escape_literal(self.scheme)
        };
        let value = format!("{scheme}://{host}{port}%REQ(:PATH)%");
        let action = HeaderAppendAction::OverwriteIfExistsOrAdd;
        Some(route::header("Location", &value, action))
    }
}

#[cfg(test)]
mod tests {
    use super::{RedirectPort, RedirectTarget, Spec};

    fn port(spec: (&str, &str, u32), secure: bool) -> RedirectPort {
        let (scheme, hostname, port) = spec;
        let spec = Spec {
            scheme: scheme.to_owned(),
            hostname: hostname.to_owned(),
            port,
            ..Spec::default()
        };
        RedirectTarget::new(&spec, secure).port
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
