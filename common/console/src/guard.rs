//! The checks that precede every page: the origin of the request, the session and the CSRF token.
//!
//! A browser sends its cookies to every port of a host, so an application behind a gateway on the
//! same host can learn the session's cookie. Reads therefore need the CSRF token too. The script
//! keeps it in `localStorage`, which only the console's own origin can read.

use axum::Form;
use axum::body::{Body, to_bytes};
use axum::extract::{FromRequest as _, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, ORIGIN, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum_extra::extract::CookieJar;
use serde::Deserialize;

use crate::page::PageRequest;
use crate::rest::LocalRestClient;
use crate::view::layout;
use crate::{Port, links, live, login};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// The header in which a read sends the CSRF token. A write sends it as a field of its form.
const CSRF_HEADER: &str = "x-csrf-token";
/// Maximum size of a form in bytes.
const MAX_FORM_BYTES: usize = 2 << 20;

/// Rejects requests from other origins, except links to a page, and adds the security headers.
pub(crate) async fn same_origin(request: Request, next: Next) -> Response {
    let mut response = if is_cross_origin(&request) {
        (
            StatusCode::FORBIDDEN,
            "cross-origin requests are not allowed",
        )
            .into_response()
    } else {
        next.run(request).await
    };
    for (name, value) in [
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
        (CACHE_CONTROL, "no-store"),
    ] {
        let entry = response.headers_mut().entry(name);
        entry.or_insert(HeaderValue::from_static(value));
    }
    response
}

/// SameSite alone is not enough: another port of the host, such as a gateway, is the same site.
fn is_cross_origin(request: &Request) -> bool {
    let header = |name: &str| Some(request.headers().get(name)?.to_str().unwrap_or_default());
    match (header("sec-fetch-site"), header(ORIGIN.as_str())) {
        (Some("same-origin" | "none"), _) | (None, None) => false,
        (Some(_), _) => {
            request.method() != Method::GET || header("sec-fetch-dest") != Some("document")
        }
        (None, Some(origin)) => {
            let authority = request
                .uri()
                .authority()
                .map(|authority| authority.as_str());
            let host = authority.or_else(|| header(HOST.as_str()));
            origin
                .split_once("://")
                .is_none_or(|(_, origin)| Some(origin) != host)
        }
    }
}

/// Requires a session whose token is still valid, and its CSRF token.
pub(crate) async fn require_session(
    State(port): State<Port>,
    cookies: CookieJar,
    mut request: Request,
    next: Next,
) -> Response {
    let cookie = cookies
        .get(&login::cookie_name(&port.console.mode))
        .map_or("", |cookie| cookie.value());
    let Some(session) = port.console.sessions.find(cookie) else {
        return without_session(&port, &request);
    };
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    if is_read {
        match request.headers().get(CSRF_HEADER) {
            Some(value) if session.is_csrf_token(value.to_str().unwrap_or_default()) => {}
            // A navigation cannot have the header, so its script requests the page again.
            None if !live::wants_events(request.headers()) => {
                return layout::loader().into_response();
            }
            _ => return without_session(&port, &request),
        }
    }
    let rest = LocalRestClient::new(&port.rest, &session.token, request.extensions());
    let access = match rest.get("/torii/access").await {
        Ok(access) => std::sync::Arc::new(access),
        Err(error) if error.status == StatusCode::UNAUTHORIZED => {
            port.console.sessions.end(cookie);
            return without_session(&port, &request);
        }
        Err(error) => return (error.status, error.detail).into_response(),
    };
    if !is_read {
        let (parts, body) = request.into_parts();
        let Ok(body) = to_bytes(body, MAX_FORM_BYTES).await else {
            let reason = "the form is larger than 2 MiB; use `torii apply`";
            return (StatusCode::PAYLOAD_TOO_LARGE, reason).into_response();
        };
        if !session.is_csrf_token(&csrf_token(Body::from(body.clone())).await) {
            let reason = "invalid CSRF token: go back and reload the page";
            return (StatusCode::FORBIDDEN, reason).into_response();
        }
        request = Request::from_parts(parts, body.into());
    }
    let page = PageRequest {
        console: port.console,
        session,
        rest,
        access,
        uri: request.uri().clone(),
    };
    request.extensions_mut().insert(page);
    next.run(request).await
}

async fn csrf_token(body: Body) -> String {
    #[derive(Deserialize)]
    struct Fields {
        csrf: String,
    }
    let request = Request::post("/").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let Ok(request) = request.body(body) else {
        return String::new();
    };
    let form = Form::<Fields>::from_request(request, &()).await;
    form.map(|form| form.0.csrf).unwrap_or_default()
}

fn without_session(port: &Port, request: &Request) -> Response {
    let next = request
        .uri()
        .path_and_query()
        .map_or("", |next| next.as_str());
    if live::wants_events(request.headers()) {
        StatusCode::UNAUTHORIZED.into_response()
    } else if request.method() == Method::GET {
        Redirect::to(&links::with_query("/gui/login", &[("next", next)])).into_response()
    } else {
        // The editor posts to its own URL, and restores its draft there after the login.
        let next = if next.starts_with("/gui/edit") {
            next
        } else {
            ""
        };
        let form = layout::login(
            next,
            Some("Your session has ended. Nothing was changed."),
            false,
            &port.console.providers,
        );
        (StatusCode::UNAUTHORIZED, form).into_response()
    }
}
