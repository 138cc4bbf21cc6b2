//! Redirects.

use serde::Serialize;

use crate::is_default;

/// The status and location of a redirect. The path is that of the request after the route's
/// rewrite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Redirect {
    /// The response status.
    pub status: RedirectStatus,
    /// `None` keeps the scheme of the request. That can differ from the listener's scheme if a load
    /// balancer terminates TLS.
    #[serde(skip_serializing_if = "is_default")]
    pub scheme: Option<String>,
    /// `None` keeps the host of the request.
    #[serde(skip_serializing_if = "is_default")]
    pub host: Option<String>,
    /// The port of the location.
    pub port: RedirectPort,
}

/// The redirect statuses that Envoy can send. The discriminant is the status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RedirectStatus {
    /// 301.
    MovedPermanently = 301,
    /// 302.
    Found = 302,
    /// 303.
    SeeOther = 303,
    /// 307.
    TemporaryRedirect = 307,
    /// 308.
    PermanentRedirect = 308,
}

impl RedirectStatus {
    /// Returns the status with this code, if Envoy can redirect with it.
    pub fn from_code(code: u32) -> Option<Self> {
        let all = [
            Self::MovedPermanently,
            Self::Found,
            Self::SeeOther,
            Self::TemporaryRedirect,
            Self::PermanentRedirect,
        ];
        all.into_iter().find(|status| *status as u32 == code)
    }
}

/// The port of a redirect's location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RedirectPort {
    /// The port in the request's host, if any. The listener's port is not used because external
    /// ports are often mapped to different ones.
    FromRequest,
    /// The default port of the scheme, which is omitted from the URL.
    SchemeDefault,
    /// This port, from 1 to 65535.
    Number(u32),
}
