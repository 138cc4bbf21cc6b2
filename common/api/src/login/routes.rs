//! `/torii/login`: the only endpoints that take no user token. They exist only if a provider is
//! configured.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use http::{HeaderValue, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;
use torii_api_types::login::{
    BrowserLogin, BrowserLoginRequest, DeviceLogin, DeviceLoginRequest, LoginGrant, LoginRequest,
    LoginResponse,
};
use torii_audit::{EventKind, note};
use torii_auth::UserClaims;
use torii_runtime::{BodyReadError, PeerInfo, PreauthBodyReader, RejectionLog, untrusted};
use utoipa::openapi::{Content, OpenApi, RefOr};
use utoipa::{OpenApi as _, PartialSchema as _};

use super::config::Flow;
use super::provider::{DevicePoll, Provider};
use super::rate_limit::{RateLimit, WINDOW};
use super::{LoginError, token};
use crate::api::Api;
use crate::server::json;
use crate::server::problem::Problem;

const MAX_CONCURRENT_REQUESTS: usize = 64;
const MAX_BODY_BYTES: usize = 32 << 10;

#[derive(Clone)]
struct LoginState {
    api: Api,
    rejections: RejectionLog,
    bodies: PreauthBodyReader,
    rate_limit: Arc<Mutex<RateLimit>>,
}

/// Returns a router that serves the login endpoints and passes other requests to `authenticated`.
pub(crate) fn with_login(authenticated: Router, api: &Api, rejections: RejectionLog) -> Router {
    if api.oidc_providers.0.is_empty() {
        return authenticated;
    }
    let state = LoginState {
        api: api.clone(),
        rejections,
        bodies: PreauthBodyReader::new(MAX_CONCURRENT_REQUESTS, MAX_BODY_BYTES),
        rate_limit: Arc::new(Mutex::new(RateLimit::new(Instant::now()))),
    };
    Router::new()
        .route("/torii/login", post(log_in))
        .route("/torii/login/browser", post(start_browser))
        .route("/torii/login/device", post(start_device))
        .route_layer(from_fn_with_state(state.clone(), limit))
        .with_state(state)
        .fallback_service(authenticated)
}

#[derive(utoipa::OpenApi)]
#[openapi(paths(log_in, start_browser, start_device))]
struct LoginApi;

/// Describes the endpoints of [`with_login`], which are not in the route table.
pub(crate) fn openapi() -> OpenApi {
    let mut api = LoginApi::openapi();
    let paths = api.paths.paths.values_mut();
    for operation in paths.filter_map(|path| path.post.as_mut()) {
        for (status, description) in [
            (
                "401",
                "No provider is configured, and the request has no valid token.",
            ),
            ("403", "The login is refused."),
            ("404", "No provider is configured."),
            ("429", "The address, user or provider has too many logins."),
            ("502", "The provider is down, or its response is invalid."),
        ] {
            let mut response = utoipa::openapi::Response::new(description);
            if status == "404" {
                let text = RefOr::T(Content::new(Some(String::schema())));
                response.content.insert("text/plain".to_owned(), text);
            }
            operation
                .responses
                .responses
                .insert(status.to_owned(), RefOr::T(response));
        }
    }
    api
}

fn remote(request: &Request) -> Option<SocketAddr> {
    let peer = request.extensions().get::<PeerInfo>();
    peer.map(|peer| peer.remote)
}

/// Bounds the rate, number, size and duration of requests.
async fn limit(State(state): State<LoginState>, request: Request, next: Next) -> Response {
    let remote = remote(&request);
    let source = remote.map_or_else(|| Ipv4Addr::UNSPECIFIED.into(), |remote| remote.ip());
    let is_allowed = state
        .rate_limit
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .allow(source, Instant::now());
    if !is_allowed {
        let reason = "too many login requests from this address; try again later";
        state.rejections.record("too many logins", remote, reason);
        let problem = Problem {
            retry_after: WINDOW.as_secs().try_into().ok(),
            ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "Login failed", reason)
        };
        return problem.into_response();
    }
    let busy = || Problem::unavailable(BodyReadError::Busy.to_string()).into_response();
    let (head, body) = request.into_parts();
    let (body, permit) = match state.bodies.read(&head, body).await {
        Ok(read) => read,
        Err(BodyReadError::Busy) => return busy(),
        Err(error) => return Problem::bad_request(error.to_string()).into_response(),
    };
    let mut response = tokio::select! {
        response = next.run(Request::from_parts(head, Body::from(body))) => response,
        _ = permit.evicted(state.api.timeout) => busy(),
    };
    let no_store = HeaderValue::from_static("no-store");
    response
        .headers_mut()
        .insert(header::CACHE_CONTROL, no_store);
    response
}

/// Starts a login in a browser.
#[utoipa::path(
    post, path = "/torii/login/browser", operation_id = "startBrowserLogin", tag = "Tokens", security(()),
    request_body = BrowserLoginRequest,
    responses((status = 200, description = "The page to open.", body = BrowserLogin)),
)]
async fn start_browser(State(state): State<LoginState>, body: Bytes) -> Result<Response, Problem> {
    let request: BrowserLoginRequest = parse_body(&body)?;
    let provider = state.select(request.provider.as_deref())?;
    let started = provider.start_browser(request.redirect_uri).await?;
    Ok(json::response(StatusCode::OK, &started))
}

/// Starts a login that the user confirms on another device.
#[utoipa::path(
    post, path = "/torii/login/device", operation_id = "startDeviceLogin", tag = "Tokens", security(()),
    request_body = DeviceLoginRequest,
    responses((status = 200, description = "The page and the code.", body = DeviceLogin)),
)]
async fn start_device(State(state): State<LoginState>, body: Bytes) -> Result<Response, Problem> {
    let request: DeviceLoginRequest = parse_body(&body)?;
    let provider = state.select(request.provider.as_deref())?;
    let started = Box::pin(provider.start_device()).await?;
    Ok(json::response(StatusCode::OK, &started))
}

/// Exchanges what a provider has issued for a user token.
#[utoipa::path(
    post, path = "/torii/login", operation_id = "logIn", tag = "Tokens", security(()),
    request_body = LoginRequest,
    responses((status = 200, description = "The token, unless the login is pending.", body = LoginResponse)),
)]
async fn log_in(
    State(state): State<LoginState>,
    extensions: http::Extensions,
    body: Bytes,
) -> Result<Response, Problem> {
    let remote = extensions.get::<PeerInfo>().map(|peer| peer.remote);
    let response = Box::pin(state.log_in(parse_body(&body)?)).await;
    if let Err(problem) = &response {
        note::kind(EventKind::AuthenticationFailed);
        note::reason(&problem.detail);
        state
            .rejections
            .record("login failed", remote, &problem.detail);
    }
    Ok(json::response(StatusCode::OK, &response?))
}

fn parse_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body).map_err(|error| Problem::bad_request(error.to_string()))
}

fn user(provider: &Provider, claims: &Value) -> Result<UserClaims, LoginError> {
    provider.config.rules.user(claims).map_err(|reason| {
        let subject = untrusted(claims["sub"].as_str().unwrap_or_default());
        let name = &provider.config.name;
        LoginError::Rejected(format!(
            "{subject} of provider {name} may not log in: {reason}"
        ))
    })
}

impl LoginState {
    /// Returns the provider for people that has this name, or the only one.
    fn select(&self, name: Option<&str>) -> Result<&Provider, LoginError> {
        let providers = &self.api.oidc_providers;
        let mut named = providers
            .interactive()
            .filter(|provider| has_name(provider, name));
        if let (Some(provider), None) = (named.next(), named.next()) {
            return Ok(provider);
        }
        let names: Vec<_> = providers
            .interactive()
            .map(|provider| &*provider.config.name)
            .collect();
        Err(LoginError::Request(match names.as_slice() {
            [] => "only CI jobs can log in here, with `torii login --id-token-file`".to_owned(),
            names => format!("select one of these with --provider: {}", names.join(", ")),
        }))
    }

    async fn log_in(&self, request: LoginRequest) -> Result<LoginResponse, Problem> {
        let name = request.provider.as_deref();
        let mut reusable = None;
        let (provider, user) = match request.grant {
            LoginGrant::AuthorizationCode(grant) => {
                let provider = self.select(name)?;
                (
                    provider,
                    user(provider, &provider.redeem_code(grant).await?)?,
                )
            }
            LoginGrant::DeviceCode(code) => {
                let provider = self.select(name)?;
                match provider.poll_device(code).await? {
                    DevicePoll::Confirmed(claims) => (provider, user(provider, &claims)?),
                    DevicePoll::Pending => return Ok(LoginResponse::Pending),
                    DevicePoll::SlowDown => return Ok(LoginResponse::SlowDown),
                }
            }
            LoginGrant::IdToken(id_token) => {
                let (provider, user, claims) = self.accept_id_token(name, &id_token).await?;
                // Not the token's text, because several signatures can be valid for the same claims.
                reusable = Some(format!("{} {claims}", provider.config.name));
                (provider, user)
            }
        };
        let login = token::issue(&self.api, &provider.config, user, reusable.as_deref()).await?;
        Ok(LoginResponse::Complete(login))
    }

    /// Returns the first provider for CI jobs that accepts the token, and the token's user and claims.
    /// The providers for people accept none, because other applications see their ID tokens too.
    async fn accept_id_token(
        &self,
        name: Option<&str>,
        id_token: &str,
    ) -> Result<(&Provider, UserClaims, Value), LoginError> {
        let claims = torii_auth::token::raw_claims(id_token).unwrap_or_default();
        let Some(issuer) = claims.get("iss").and_then(Value::as_str) else {
            let reason = "invalid ID token: not a JWT with an issuer";
            return Err(LoginError::Rejected(reason.to_owned()));
        };
        let mut reasons = Vec::new();
        for provider in &*self.api.oidc_providers.0 {
            let config = &provider.config;
            let is_for_jobs = matches!(config.flow, Flow::IdToken);
            if !is_for_jobs || config.issuer.as_str() != issuer || !has_name(provider, name) {
                continue;
            }
            let claims = provider.verify(id_token, None).await;
            match claims.and_then(|claims| Ok((user(provider, &claims)?, claims))) {
                Ok((user, claims)) => return Ok((provider, user, claims)),
                Err(LoginError::Rejected(reason)) => reasons.push(reason),
                Err(error) => return Err(error),
            }
        }
        if reasons.is_empty() {
            reasons.push(format!(
                "no provider accepts ID tokens of issuer {}; check --provider, and the issuer and audience in --oidc-config",
                untrusted(issuer)
            ));
        }
        Err(LoginError::Rejected(reasons.join("; ")))
    }
}

fn has_name(provider: &Provider, name: Option<&str>) -> bool {
    name.is_none_or(|name| name == provider.config.name)
}
