//! Target of a redirect (gateway-xds §3.7 with its DO lines): the parts of the new address, and how Envoy is told.
//!
//! Envoy can keep the client's host and port, or replace them, but it cannot take the port away or keep it beside
//! another host. There the address is put together by a header.

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::RedirectAction;
use torii_proto::envoy::config::route::v3::redirect_action::{
    PathRewriteSpecifier, SchemeRewriteSpecifier,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Redirect as Spec;

use crate::gateway::action::whole_path;
use crate::gateway::entry::{PathMatch, PathRewrite, Redirect, RouteEntry, RuleAction};
use crate::gateway::route;
use crate::upstream::format;

/// The client's host without its port, and its port with the colon: expressions of Envoy's (CEL).
const HOST: &str = r"%CEL(re.extract(request.host, '^(.*?)(:[0-9]*)?$', '\\1'))%";
const PORT: &str = r"%CEL(re.extract(request.host, '(:[0-9]*)?$', '\\1'))%";

/// The action that redirects, from a listener whose clients speak TLS, or do not.
pub(crate) fn action(redirect: &Redirect<'_>, secure: bool) -> RedirectAction {
    let spec = redirect.spec;
    RedirectAction {
        scheme_rewrite_specifier: (!spec.scheme.is_empty())
            .then(|| SchemeRewriteSpecifier::SchemeRedirect(spec.scheme.clone())),
        host_redirect: spec.hostname.clone(),
        port_redirect: match RedirectTarget::of(spec, secure).port {
            RedirectPort::Number(port) => port,
            RedirectPort::Asked | RedirectPort::Usual => 0,
        },
        response_code: redirect.code as i32,
        ..RedirectAction::default()
    }
}

/// Whether whoever asks a host for this path is led to where he came from. A listener's port may be mapped to another one, so
/// one that the redirect names counts as another. So does a request that is told by its headers: balancers say by one how the
/// client came, and the next time it is another.
pub(crate) fn leads_back(entry: &RouteEntry<'_>, hostname: &str, secure: bool) -> bool {
    let RuleAction::Redirect(redirect) = &entry.rule.action else {
        return false;
    };
    let target = RedirectTarget::of(redirect.spec, secure);
    let here = if secure { "https" } else { "http" };
    entry.criteria.headers.is_empty()
        && target.scheme.eq_ignore_ascii_case(here)
        && target.port == RedirectPort::Asked
        && target
            .host
            .is_none_or(|host| host.eq_ignore_ascii_case(hostname))
        && match (&entry.rewrite, &entry.path) {
            (None, _) => true,
            (Some(PathRewrite::Full(new)), PathMatch::Exact(path)) => new == path,
            (Some(PathRewrite::Prefix(new)), PathMatch::Prefix(path)) => new == path,
            _ => false,
        }
}

/// Writes what becomes of the path.
pub(crate) fn rewrite(rewrite: Option<&PathRewrite>, action: &mut RedirectAction) {
    action.path_rewrite_specifier = rewrite.map(|rewrite| match rewrite {
        PathRewrite::Full(path) => PathRewriteSpecifier::RegexRewrite(whole_path(path)),
        PathRewrite::Prefix(path) => PathRewriteSpecifier::PrefixRewrite(path.clone()),
    });
}

/// The new address but for its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RedirectTarget<'a> {
    pub(crate) scheme: &'a str,
    /// Whether nobody names the scheme: it is the one by which the client came. A balancer in front may have ended its TLS.
    pub(crate) same_scheme: bool,
    /// None: the client's.
    pub(crate) host: Option<&'a str>,
    pub(crate) port: RedirectPort,
}

/// The port of the new address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedirectPort {
    /// The one that the client wrote, or none: ports in front of a gateway are often mapped to others.
    Asked,
    /// The one of the scheme, which nobody writes.
    Usual,
    Number(u32),
}

impl<'a> RedirectTarget<'a> {
    /// For a listener whose clients speak TLS, or do not.
    pub(crate) fn of(spec: &'a Spec, secure: bool) -> Self {
        let here = if secure { "https" } else { "http" };
        let scheme = if spec.scheme.is_empty() {
            here
        } else {
            &spec.scheme
        };
        let is = |other: &str| scheme.eq_ignore_ascii_case(other);
        let port = match spec.port {
            0 if is(here) => RedirectPort::Asked,
            0 => RedirectPort::Usual,
            80 if is("http") => RedirectPort::Usual,
            443 if is("https") => RedirectPort::Usual,
            number => RedirectPort::Number(number),
        };
        Self {
            scheme,
            same_scheme: spec.scheme.is_empty(),
            host: (!spec.hostname.is_empty()).then_some(&*spec.hostname),
            port,
        }
    }

    /// The header that says what the action cannot. The path is the one that the redirect has made.
    pub(crate) fn header(self) -> Option<HeaderValueOption> {
        let (host, port) = match (self.host, self.port) {
            (None, RedirectPort::Usual) => (HOST.to_owned(), ""),
            (Some(host), RedirectPort::Asked) => (format::literal(host), PORT),
            _ => return None,
        };
        let scheme = if self.same_scheme {
            "%REQ(:SCHEME)%".to_owned()
        } else {
            format::literal(self.scheme)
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
        RedirectTarget::of(&spec, secure).port
    }

    #[test]
    fn the_port_is_the_clients_own_until_the_scheme_changes_or_somebody_says_one() {
        assert_eq!(port(("", "", 0), false), RedirectPort::Asked);
        assert_eq!(port(("http", "b.com", 0), false), RedirectPort::Asked);
        assert_eq!(port(("https", "", 0), false), RedirectPort::Usual);
        assert_eq!(port(("http", "", 0), true), RedirectPort::Usual);
        assert_eq!(port(("HTTPS", "", 443), false), RedirectPort::Usual);
        assert_eq!(port(("", "", 80), false), RedirectPort::Usual);
        assert_eq!(port(("", "", 80), true), RedirectPort::Number(80));
        assert_eq!(port(("https", "", 8443), false), RedirectPort::Number(8443));
    }
}
