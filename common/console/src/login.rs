//! Logging in with a provider, a token or a single-use link, and logging out.
//!
//! The script starts a login at a provider, and keeps its secrets in `sessionStorage`. A cookie would
//! be readable and writable from the other ports of the host.

use axum::extract::{Query, State};
use axum::http::header::AUTHORIZATION;
use axum::http::{Extensions, HeaderMap, Request, StatusCode};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::{Form, Json};
use axum_extra::extract::CookieJar;
use axum_extra::extract::cookie::{Cookie, SameSite};
use maud::Html;
use serde::Deserialize;
use torii_api_types::console::LoginLink;
use torii_api_types::login::LoginResponse;
use torii_api_types::problem::ProblemDocument;
use torii_audit::{EventKind, note};
use torii_resource::Mode;
use torii_resource::http_path::encode_segment;

use crate::Port;
use crate::page::{ConsoleError, PageRequest};
use crate::rest::LocalRestClient;
use crate::session::{LINK_LIFETIME, SessionSecrets, TokenOwner};
use crate::view::layout;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct LoginForm {
    token: String,
    code: String,
    /// The page to open after the login.
    next: String,
    /// The JSON body of `POST /torii/login`, after a provider has redirected the browser.
    grant: String,
}

/// Cookies ignore ports, so control planes that share a host need different names.
pub(crate) fn cookie_name(mode: &Mode) -> String {
    match mode {
        Mode::Global => "torii-global".to_owned(),
        Mode::Zone(zone) => format!("torii-zone-{}", encode_segment(zone)),
    }
}

fn cookie(mode: &Mode, value: String) -> Cookie<'static> {
    let cookie = Cookie::build((cookie_name(mode), value)).path("/gui");
    cookie
        .http_only(true)
        .secure(true)
        .same_site(SameSite::Strict)
        .build()
}

/// Returns `next` if it is a page of the console, so that a link cannot redirect to another site.
fn local_page(next: &str) -> &str {
    let is_plain = next
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if next.starts_with("/gui/") && is_plain && !next.contains("//") {
        next
    } else {
        "/gui"
    }
}

pub(crate) async fn form(
    State(port): State<Port>,
    headers: HeaderMap,
    Query(query): Query<LoginForm>,
) -> Html {
    // A link from another site arrives without the cookie, so the page tries once more by itself.
    let retry = headers
        .get("sec-fetch-site")
        .is_some_and(|site| site == "cross-site");
    layout::login(
        local_page(&query.next),
        None,
        retry,
        &port.console.providers,
    )
}

pub(crate) async fn log_in(
    State(port): State<Port>,
    cookies: CookieJar,
    extensions: Extensions,
    Form(form): Form<LoginForm>,
) -> Response {
    let next = local_page(&form.next);
    match start_session(&port, &extensions, &form).await {
        Ok(session) => {
            // The browser forgets its previous session, so it could no longer log out of it.
            end_session(&port, &cookies);
            (
                cookies.add(cookie(&port.console.mode, session.id)),
                layout::logged_in(&session.csrf, next),
            )
                .into_response()
        }
        Err(error) => {
            let form = layout::login(next, Some(&error.detail), false, &port.console.providers);
            (error.status, form).into_response()
        }
    }
}

async fn start_session(
    port: &Port,
    extensions: &Extensions,
    form: &LoginForm,
) -> Result<SessionSecrets, ConsoleError> {
    let refused = |reason: &str| ConsoleError::new(StatusCode::UNAUTHORIZED, "", reason);
    let (token, owner) = if !form.grant.is_empty() {
        let rest = LocalRestClient::new(&port.rest, "", extensions);
        match rest
            .call(Request::post("/torii/login"), form.grant.clone())
            .await?
        {
            (_, LoginResponse::Complete(login)) => (login.token, TokenOwner::Session),
            _ => return Err(refused("The login is not complete.")),
        }
    } else if !form.code.is_empty() {
        let reason = "This link was already used, has expired, or is for another node. Run `torii console` for a new one.";
        let token = port.console.sessions.redeem(&form.code);
        if token.is_none() {
            note::reason("invalid login link");
        }
        (token.ok_or_else(|| refused(reason))?, TokenOwner::User)
    } else {
        (form.token.trim().to_owned(), TokenOwner::User)
    };
    let rest = LocalRestClient::new(&port.rest, &token, extensions);
    let user = rest.who_am_i().await?;
    // The REST API has recorded the login that issued a token.
    if owner == TokenOwner::User {
        note::kind(EventKind::Login);
    }
    Ok(port.console.sessions.start(&user.name, &token, owner))
}

fn end_session(port: &Port, cookies: &CookieJar) {
    if let Some(cookie) = cookies.get(&cookie_name(&port.console.mode)) {
        port.console.sessions.end(cookie.value());
    }
}

pub(crate) async fn log_out(
    State(port): State<Port>,
    user: PageRequest,
    cookies: CookieJar,
) -> Response {
    end_session(&port, &cookies);
    if user.session.owner == TokenOwner::Session {
        // A failure is harmless, because only the session knew the token.
        let _ = user
            .rest
            .send(Request::post("/torii/logout"), String::new())
            .await;
    } else {
        note::kind(EventKind::Logout);
    }
    let mode = &port.console.mode;
    (
        cookies.remove(cookie(mode, String::new())),
        Redirect::to("/gui/login"),
    )
        .into_response()
}

/// Issues a link for the bearer token of the request. The code is in the fragment, which browsers
/// do not send, so neither logs nor link previews see it.
pub(crate) async fn issue_link(
    State(port): State<Port>,
    headers: HeaderMap,
    extensions: Extensions,
) -> Response {
    let header = headers
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    let token = header
        .and_then(torii_auth::token::bearer)
        .unwrap_or_default();
    note::kind(EventKind::TokenIssued);
    match LocalRestClient::new(&port.rest, token, &extensions)
        .who_am_i()
        .await
    {
        Ok(user) => Json(LoginLink {
            path: format!(
                "/gui/login#{}",
                port.console.sessions.issue_code(&user.name, token)
            ),
            valid_for_seconds: LINK_LIFETIME.as_secs(),
        })
        .into_response(),
        Err(error) => {
            let problem = ProblemDocument {
                r#type: "/std-errors".to_owned(),
                status: error.status.as_u16(),
                title: error.title,
                details: error.detail.clone(),
                detail: error.detail,
                invalid_parameters: Vec::new(),
                causes: Vec::new(),
            };
            (error.status, Json(problem)).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::local_page;

    #[test]
    fn login_continues_only_to_console() {
        assert_eq!(local_page("/gui/zones?name=a%2F"), "/gui/zones?name=a%2F");
        for next in [
            "",
            "//example.com",
            "https://example.com/gui/",
            "/gui/\n",
            "/gui/..//example.com",
        ] {
            assert_eq!(local_page(next), "/gui");
        }
    }
}
