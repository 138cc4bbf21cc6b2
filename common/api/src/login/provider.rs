//! The OpenID Connect flows with one provider, and the cache of its endpoints and keys.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreDeviceAuthorizationResponse, CoreIdToken,
    CoreIdTokenVerifier, CoreJsonWebKeySet, CoreJwsSigningAlgorithm, CoreTokenResponse,
};
use openidconnect::url::Url;
use openidconnect::{
    AuthType, AuthUrl, AuthorizationCode, ClaimsVerificationError, ClientId, ClientSecret,
    CsrfToken, DeviceAuthorizationUrl, ErrorResponse, Nonce, OAuth2TokenResponse as _,
    PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope, TokenResponse as _,
    TokenUrl,
};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep_until};
use torii_api_types::login::{AuthorizationCodeGrant, BrowserLogin, DeviceLogin};
use torii_auth::token;
use torii_issuers::HttpError;
use torii_runtime::rejection_log::untrusted_message;

use super::LoginError;
use super::config::{Flow, ProviderConfig, is_secure, read_secret};
use super::http_client::ProviderClient;

/// Age at which the endpoints and keys are fetched again, so that a withdrawn key stops working.
const REFRESH_AGE: Duration = Duration::from_secs(5 * 60);
/// Age up to which they are still used if the provider is down.
const MAX_AGE: Duration = Duration::from_secs(3600);
/// Minimum time between two fetches. Anyone can cause one, with a token that names an unknown key.
const FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// How far the provider's clock may be ahead.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// The asymmetric algorithms. With the others, anyone who knows the client secret could sign a token.
const ALGORITHMS: [CoreJwsSigningAlgorithm; 9] = [
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha256,
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha384,
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha512,
    CoreJwsSigningAlgorithm::RsaSsaPssSha256,
    CoreJwsSigningAlgorithm::RsaSsaPssSha384,
    CoreJwsSigningAlgorithm::RsaSsaPssSha512,
    CoreJwsSigningAlgorithm::EcdsaP256Sha256,
    CoreJwsSigningAlgorithm::EcdsaP384Sha384,
    CoreJwsSigningAlgorithm::EdDsa,
];

/// The discovery document. The crate's type requires an authorization endpoint, which GitHub Actions
/// and Kubernetes do not have.
#[derive(Debug, Deserialize)]
struct Endpoints {
    jwks_uri: Url,
    authorization_endpoint: Option<AuthUrl>,
    token_endpoint: Option<TokenUrl>,
    userinfo_endpoint: Option<Url>,
    device_authorization_endpoint: Option<DeviceAuthorizationUrl>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Debug)]
pub(super) struct Metadata {
    http: ProviderClient,
    endpoints: Endpoints,
    keys: CoreJsonWebKeySet,
    fetched: Instant,
}

#[derive(Debug, Default)]
struct Cache {
    metadata: Option<Arc<Metadata>>,
    /// The start of the last fetch, even if it was canceled.
    last_start: Option<Instant>,
    /// The end and the result of the last fetch.
    last_fetch: Option<(Instant, Result<Arc<Metadata>, LoginError>)>,
}

/// The state of a device login.
pub(super) enum DevicePoll {
    Confirmed(Value),
    Pending,
    SlowDown,
}

/// A provider. The methods that end a login return verified claims.
#[derive(Debug)]
pub(super) struct Provider {
    pub(super) config: ProviderConfig,
    cache: Mutex<Cache>,
}

impl Provider {
    pub(super) fn new(config: ProviderConfig) -> Self {
        let cache = Mutex::default();
        Self { config, cache }
    }

    /// Returns the endpoints and keys, from the cache if they are recent or the provider is down.
    pub(super) async fn metadata(&self) -> Result<Arc<Metadata>, LoginError> {
        let asked = Instant::now();
        let cached = self.cache.lock().await.metadata.clone();
        match cached.filter(|cached| cached.fetched.elapsed() < MAX_AGE) {
            Some(cached) if cached.fetched.elapsed() < REFRESH_AGE => Ok(cached),
            cached => self
                .refresh(asked)
                .await
                .or_else(|error| cached.ok_or(error)),
        }
    }

    /// Returns the result of a fetch that ended after `asked`, so concurrent callers share one.
    async fn refresh(&self, asked: Instant) -> Result<Arc<Metadata>, LoginError> {
        let mut cache = self.cache.lock().await;
        if let Some((ended, result)) = &cache.last_fetch
            && *ended > asked
        {
            return result.clone();
        }
        if let Some(started) = cache.last_start {
            sleep_until(started + FETCH_INTERVAL).await;
        }
        cache.last_start = Some(Instant::now());
        let result = self.fetch().await.map(Arc::new);
        if let Ok(metadata) = &result {
            cache.metadata = Some(Arc::clone(metadata));
        }
        cache.last_fetch = Some((Instant::now(), result.clone()));
        result
    }

    async fn fetch(&self) -> Result<Metadata, LoginError> {
        let http = ProviderClient::new(&self.config).map_err(|cause| self.failure(&cause))?;
        let endpoints = http
            .0
            .discover::<Endpoints>(&self.config.issuer)
            .await
            .map_err(|error| self.failure(&error))?;
        let keys = http.0.get(&endpoints.jwks_uri, None).await;
        Ok(Metadata {
            keys: keys.map_err(|error| self.failure(&error))?,
            http,
            endpoints,
            fetched: Instant::now(),
        })
    }

    /// Starts the authorization code flow.
    pub(super) async fn start_browser(
        &self,
        redirect_uri: String,
    ) -> Result<BrowserLogin, LoginError> {
        let metadata = self.metadata().await?;
        let endpoint = metadata
            .endpoints
            .authorization_endpoint
            .clone()
            .filter(|endpoint| is_secure(endpoint.url()))
            .ok_or_else(|| self.unsupported("authorization_endpoint"))?;
        let client = self
            .client(&metadata)?
            .set_auth_uri(endpoint)
            .set_redirect_uri(parse_redirect_uri(redirect_uri)?);
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let nonce = nonce_for(&challenge);
        let flow = CoreAuthenticationFlow::AuthorizationCode;
        let (url, state, _) = client
            .authorize_url(flow, CsrfToken::new_random, move || nonce)
            .add_scopes(self.scopes())
            .set_pkce_challenge(challenge)
            .url();
        Ok(BrowserLogin {
            url: url.into(),
            state: state.into_secret(),
            code_verifier: verifier.into_secret(),
        })
    }

    /// Ends the authorization code flow.
    pub(super) async fn redeem_code(
        &self,
        grant: AuthorizationCodeGrant,
    ) -> Result<Value, LoginError> {
        if grant
            .issuer
            .is_some_and(|issuer| issuer != *self.config.issuer)
        {
            let reason = "the redirect came from another issuer than the login was started at";
            return Err(LoginError::Rejected(reason.to_owned()));
        }
        // RFC 7636 §4.1. The crate panics on any other length.
        if !(43..=128).contains(&grant.code_verifier.len()) {
            return Err(LoginError::Request("invalid codeVerifier".to_owned()));
        }
        let verifier = PkceCodeVerifier::new(grant.code_verifier);
        let nonce = nonce_for(&PkceCodeChallenge::from_code_verifier_sha256(&verifier));
        let metadata = self.metadata().await?;
        let client = self
            .client(&metadata)?
            .set_token_uri(self.token_endpoint(&metadata)?)
            .set_redirect_uri(parse_redirect_uri(grant.redirect_uri)?);
        let request = client.exchange_code(AuthorizationCode::new(grant.code));
        let tokens = request
            .set_pkce_verifier(verifier)
            .request_async(&metadata.http)
            .await
            .map_err(|error| self.request_error(error))?;
        self.claims(&metadata, &tokens, Some(&nonce)).await
    }

    /// Starts the device flow.
    pub(super) async fn start_device(&self) -> Result<DeviceLogin, LoginError> {
        let metadata = self.metadata().await?;
        let endpoint = metadata
            .endpoints
            .device_authorization_endpoint
            .clone()
            .ok_or_else(|| self.unsupported("device_authorization_endpoint"))?;
        let client = self
            .client(&metadata)?
            .set_device_authorization_url(endpoint);
        let request = client.exchange_device_code().add_scopes(self.scopes());
        let started: CoreDeviceAuthorizationResponse = request
            .request_async(&metadata.http)
            .await
            .map_err(|error| self.request_error(error))?;
        let url = match started.verification_uri_complete() {
            Some(url) => url.secret().clone(),
            None => started.verification_uri().to_string(),
        };
        Ok(DeviceLogin {
            url,
            user_code: started.user_code().secret().clone(),
            device_code: started.device_code().secret().clone(),
            expires_in_seconds: started.expires_in().as_secs(),
            interval_seconds: started.interval().as_secs(),
        })
    }

    /// Asks once whether the user has confirmed a device code.
    pub(super) async fn poll_device(&self, device_code: String) -> Result<DevicePoll, LoginError> {
        const INTERVAL: Duration = Duration::from_secs(5);
        let metadata = self.metadata().await?;
        let client = self
            .client(&metadata)?
            .set_token_uri(self.token_endpoint(&metadata)?);
        // Only the code is sent to the provider.
        let started = json!({
            "device_code": device_code,
            "user_code": "",
            "verification_uri": self.config.issuer,
            "expires_in": 60,
            "interval": INTERVAL.as_secs(),
        });
        let started = CoreDeviceAuthorizationResponse::deserialize(started)
            .map_err(|error| LoginError::Request(error.to_string()))?;
        // The crate polls in a loop, but it is the client that waits. So its first pause ends the call.
        let (pause, mut pauses) = mpsc::channel(1);
        let sleep = move |interval: Duration| {
            let _ = pause.try_send(interval);
            std::future::pending()
        };
        let request = client.exchange_device_access_token(&started);
        let tokens = tokio::select! {
            tokens = request.request_async(&metadata.http, sleep, None) => tokens,
            Some(interval) = pauses.recv() => {
                return Ok(if interval > INTERVAL { DevicePoll::SlowDown } else { DevicePoll::Pending });
            }
        };
        let tokens = tokens.map_err(|error| self.request_error(error))?;
        let claims = self.claims(&metadata, &tokens, None).await;
        claims.map(DevicePoll::Confirmed)
    }

    /// Verifies the signature, issuer, audience and validity period of an ID token, and its nonce if
    /// one is given.
    pub(super) async fn verify(
        &self,
        id_token: &str,
        nonce: Option<&Nonce>,
    ) -> Result<Value, LoginError> {
        let invalid = |cause: &str| {
            let name = &self.config.name;
            let cause = untrusted_message(cause);
            LoginError::Rejected(format!("invalid ID token for provider {name}: {cause}"))
        };
        let parsed = id_token
            .parse::<CoreIdToken>()
            .map_err(|error| invalid(&error.to_string()))?;
        let check = |metadata: &Metadata| {
            let verifier = CoreIdTokenVerifier::new_public_client(
                ClientId::new(self.config.audience.clone()),
                self.config.issuer.clone(),
                metadata.keys.clone(),
            )
            .set_allowed_algs(ALGORITHMS)
            .set_other_audience_verifier_fn(|_| true);
            match nonce {
                Some(nonce) => parsed.claims(&verifier, nonce).map(drop),
                None => parsed
                    .claims(&verifier, |_: Option<&Nonce>| Ok(()))
                    .map(drop),
            }
        };
        let asked = Instant::now();
        let mut checked = check(&*self.metadata().await?);
        if matches!(
            checked,
            Err(ClaimsVerificationError::SignatureVerification(_))
        ) {
            // The provider may have rotated its keys.
            checked = check(&*self.refresh(asked).await?);
        }
        checked.map_err(|error| match error.source() {
            Some(source) => invalid(&format!("{error}: {source}")),
            None => invalid(&error.to_string()),
        })?;
        let claims = token::raw_claims(id_token).ok_or_else(|| invalid("invalid claims"))?;
        // The crate does not check `nbf`.
        let latest_start = (Timestamp::now() + CLOCK_SKEW).as_second() as f64;
        let start = claims.get("nbf").and_then(Value::as_f64);
        if start.is_some_and(|start| start > latest_start) {
            return Err(invalid("it is not valid yet; check the clocks"));
        }
        Ok(Value::Object(claims))
    }

    /// Returns the claims of the ID token. Adds those of the UserInfo endpoint if some are missing,
    /// because a provider may leave out the ones that scopes request (OpenID Connect Core, 5.4).
    async fn claims(
        &self,
        metadata: &Metadata,
        tokens: &CoreTokenResponse,
        nonce: Option<&Nonce>,
    ) -> Result<Value, LoginError> {
        let id_token = tokens
            .id_token()
            .ok_or_else(|| self.failure(&"its response has no ID token"))?;
        let claims = self.verify(&id_token.to_string(), nonce).await?;
        let Some(endpoint) = &metadata.endpoints.userinfo_endpoint else {
            return Ok(claims);
        };
        if self.config.rules.is_complete(&claims) {
            return Ok(claims);
        }
        let token = tokens.access_token().secret();
        let mut info: Map<String, Value> = metadata
            .http
            .0
            .get(endpoint, Some(token))
            .await
            .map_err(|error| self.failure(&error))?;
        if info.get("sub") != claims.get("sub") {
            return Err(self.failure(&"its UserInfo response is for another user"));
        }
        info.extend(claims.as_object().cloned().unwrap_or_default());
        Ok(Value::Object(info))
    }

    fn client(&self, metadata: &Metadata) -> Result<CoreClient, LoginError> {
        let client = CoreClient::new(
            ClientId::new(self.config.audience.clone()),
            self.config.issuer.clone(),
            CoreJsonWebKeySet::default(),
        );
        let Flow::Interactive {
            client_secret_file: Some(path),
            ..
        } = &self.config.flow
        else {
            return Ok(client);
        };
        let secret = read_secret(path).map_err(|cause| self.failure(&cause))?;
        let methods = &metadata.endpoints.token_endpoint_auth_methods_supported;
        let auth_type = match methods {
            Some(methods) if !methods.iter().any(|method| method == "client_secret_basic") => {
                AuthType::RequestBody
            }
            _ => AuthType::BasicAuth,
        };
        Ok(client
            .set_client_secret(ClientSecret::new(secret))
            .set_auth_type(auth_type))
    }

    fn token_endpoint(&self, metadata: &Metadata) -> Result<TokenUrl, LoginError> {
        let endpoint = metadata.endpoints.token_endpoint.clone();
        endpoint.ok_or_else(|| self.unsupported("token_endpoint"))
    }

    /// Returns the scopes other than `openid`, which the crate adds.
    fn scopes(&self) -> Vec<Scope> {
        let Flow::Interactive { scopes, .. } = &self.config.flow else {
            return Vec::new();
        };
        let scopes = scopes.iter().filter(|scope| *scope != "openid");
        scopes.cloned().map(Scope::new).collect()
    }

    fn request_error<T: ErrorResponse + 'static>(
        &self,
        error: RequestTokenError<HttpError, T>,
    ) -> LoginError {
        match error {
            RequestTokenError::ServerResponse(response) => LoginError::Rejected(format!(
                "provider {} refused the login: {}",
                self.config.name,
                untrusted_message(&response.to_string())
            )),
            RequestTokenError::Request(error) => self.failure(&error),
            // The parser's message could quote a token.
            RequestTokenError::Parse(error, _) => {
                self.failure(&format!("invalid response at {}", error.path()))
            }
            RequestTokenError::Other(cause) => self.failure(&cause),
        }
    }

    fn unsupported(&self, endpoint: &str) -> LoginError {
        let name = &self.config.name;
        LoginError::Request(format!(
            "provider {name} does not support this kind of login: it has no {endpoint}"
        ))
    }

    /// Logs and returns a failure of the provider.
    fn failure(&self, cause: &impl ToString) -> LoginError {
        let provider = self.config.name.clone();
        let cause = untrusted_message(&cause.to_string()).to_string();
        tracing::warn!(provider, cause, "failed to reach OIDC provider");
        LoginError::Provider { provider, cause }
    }
}

/// Derives the nonce from the code verifier. The ID token then proves who started the login, without
/// state on the server, and even if the provider ignores PKCE.
fn nonce_for(challenge: &PkceCodeChallenge) -> Nonce {
    Nonce::new(challenge.as_str().to_owned())
}

fn parse_redirect_uri(text: String) -> Result<RedirectUrl, LoginError> {
    let url = RedirectUrl::new(text)
        .ok()
        .filter(|url| is_secure(url.url()));
    let reason = "invalid redirectUri: must be an https:// URL, or an http:// URL on loopback";
    url.ok_or_else(|| LoginError::Request(reason.to_owned()))
}
