//! The ways to prove a login to the control plane, which makes all requests to the provider.

use std::net::Ipv4Addr;
use std::time::Duration;

use axum::Router;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::routing::get;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use torii_api_types::login::{
    AuthorizationCodeGrant, BrowserLoginRequest, DeviceLoginRequest, Login, LoginGrant,
    LoginRequest, LoginResponse,
};
use torii_client::RestClient;

use crate::error::Failure;
use crate::output::{Terminal, error};

/// How long the user has to log in with a browser.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long the browser has to receive the result before the process exits.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// What `slow_down` adds to the interval of the device flow (RFC 8628 §3.5).
const SLOW_DOWN: Duration = Duration::from_secs(5);

/// The parameters with which the provider redirects the browser (RFC 6749 §4.1.2).
#[derive(Deserialize)]
struct Redirect {
    state: Option<String>,
    code: Option<String>,
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

pub(super) struct LoginFlow {
    pub(super) client: RestClient,
    pub(super) provider: Option<String>,
    pub(super) terminal: Terminal,
}

impl LoginFlow {
    pub(super) async fn exchange(&self, grant: LoginGrant) -> Result<Login, Failure> {
        match self.send(grant).await? {
            LoginResponse::Complete(login) => Ok(login),
            _ => Err(Failure::Other(
                "the control plane returned no token".to_owned(),
            )),
        }
    }

    async fn send(&self, grant: LoginGrant) -> Result<LoginResponse, Failure> {
        let provider = self.provider.clone();
        Ok(self
            .client
            .log_in(&LoginRequest { provider, grant })
            .await?)
    }

    /// Runs the authorization code flow with a redirect to loopback (RFC 8252 §7.3).
    pub(super) async fn with_browser(&self, port: u16, open: bool) -> Result<Login, Failure> {
        let bind_error = |cause| {
            Failure::Other(format!(
                "failed to listen on port {port}: {cause}; end the other login, or use --port or --device"
            ))
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .await
            .map_err(bind_error)?;
        let port = listener.local_addr().map_err(bind_error)?.port();
        let request = BrowserLoginRequest {
            provider: self.provider.clone(),
            redirect_uri: format!("http://localhost:{port}/callback"),
        };
        let started = self.client.start_browser_login(&request).await?;
        self.show_link(started.url, open)?;

        let (redirects_tx, mut redirects) = mpsc::channel(1);
        let state = started.state;
        let callback = move |Query(redirect): Query<Redirect>| async move {
            // Any web page can send a request here, so a wrong one must not end the login.
            if redirect.state != Some(state) {
                return (
                    StatusCode::BAD_REQUEST,
                    "This is not the login that torii started.".to_owned(),
                );
            }
            let (reply, text) = oneshot::channel::<String>();
            let _ = redirects_tx.try_send((redirect, reply));
            (StatusCode::OK, text.await.unwrap_or_default())
        };
        let (stop, stopped) = oneshot::channel::<()>();
        let server = axum::serve(listener, Router::new().route("/callback", get(callback)));
        let server =
            server.with_graceful_shutdown(async move { stopped.await.unwrap_or_default() });
        let server = tokio::spawn(server.into_future());

        let Ok(Some((redirect, reply))) = timeout(BROWSER_TIMEOUT, redirects.recv()).await else {
            let message =
                "timed out waiting for the browser; if it runs on another host, use --device";
            return Err(Failure::Other(message.to_owned()));
        };
        let login = match redirect.code {
            Some(code) => {
                let grant = AuthorizationCodeGrant {
                    code,
                    issuer: redirect.iss,
                    code_verifier: started.code_verifier,
                    redirect_uri: request.redirect_uri,
                };
                self.exchange(LoginGrant::AuthorizationCode(grant)).await
            }
            None => {
                let reason = redirect
                    .error_description
                    .or(redirect.error)
                    .unwrap_or_default();
                Err(Failure::Other(format!(
                    "the provider refused the login: {reason}"
                )))
            }
        };
        let _ = reply.send(match &login {
            Ok(login) => format!(
                "Logged in to Torii as {}. You can close this tab.",
                login.name
            ),
            Err(failure) => format!("Not logged in to Torii: {failure}"),
        });
        drop(stop);
        let _ = timeout(RESPONSE_TIMEOUT, server).await;
        login
    }

    fn show_link(&self, url: String, open: bool) -> Result<(), Failure> {
        // The server must not be able to make this host open a file or another application.
        if !url.starts_with("https://") && !url.starts_with("http://") {
            return Err(Failure::Other(format!("invalid login link {url:?}")));
        }
        error::print_stderr(&format!(
            "Log in at this link, or use --device if this host has no browser:\n  {url}"
        ));
        let terminal = self.terminal;
        if open {
            // A text browser does not return until it exits.
            tokio::task::spawn_blocking(move || {
                if let Err(cause) = webbrowser::open(&url) {
                    error::warn(&format!("failed to open a browser: {cause}"), terminal);
                }
            });
        }
        Ok(())
    }

    /// Runs the device flow (RFC 8628).
    pub(super) async fn with_device_code(&self) -> Result<Login, Failure> {
        let provider = self.provider.clone();
        let started = self
            .client
            .start_device_login(&DeviceLoginRequest { provider })
            .await?;
        error::print_stderr(&format!(
            "Open this link on any device, and enter or confirm the code {}:\n  {}",
            started.user_code, started.url
        ));
        let mut interval = Duration::from_secs(started.interval_seconds.max(1));
        let poll = async {
            loop {
                sleep(interval).await;
                match self
                    .send(LoginGrant::DeviceCode(started.device_code.clone()))
                    .await?
                {
                    LoginResponse::Complete(login) => return Ok(login),
                    LoginResponse::Pending => {}
                    LoginResponse::SlowDown => interval += SLOW_DOWN,
                }
            }
        };
        let expired =
            |_| Failure::Other("the code has expired; run `torii login --device` again".to_owned());
        let lifetime = Duration::from_secs(started.expires_in_seconds);
        timeout(lifetime, poll).await.map_err(expired)?
    }
}
