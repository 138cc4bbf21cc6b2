//! Requests and responses of `/torii/login` and `/torii/logout`.
//!
//! The server keeps no state between the start of a login and its end, so the two requests may
//! reach different nodes. These types hold credentials, so they have no `Debug`.

#![expect(
    missing_debug_implementations,
    reason = "credentials must not be logged"
)]

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An OpenID Connect provider at which people can log in.
pub struct LoginProvider {
    /// Name in requests, and in the names of its users and groups.
    pub name: String,
    /// Name for people.
    pub display_name: String,
}

/// Body of `POST /torii/login/browser`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BrowserLoginRequest {
    /// Name of the provider. Optional if there is only one.
    pub provider: Option<String>,
    /// Where the provider sends the browser afterward. It must be registered at the provider.
    pub redirect_uri: String,
}

/// Response to `POST /torii/login/browser`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrowserLogin {
    /// The provider's page to open.
    pub url: String,
    /// The client must ignore a redirect whose parameter `state` has another value.
    pub state: String,
    /// The secret that proves that the client started this login (RFC 7636).
    pub code_verifier: String,
}

/// Body of `POST /torii/login/device`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceLoginRequest {
    /// Name of the provider. Optional if there is only one.
    pub provider: Option<String>,
}

/// Response to `POST /torii/login/device` (RFC 8628).
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceLogin {
    /// The provider's page to open on any device.
    pub url: String,
    /// The code that the user enters or confirms there.
    pub user_code: String,
    /// The secret with which the client asks for the result.
    pub device_code: String,
    /// Lifetime of both codes.
    pub expires_in_seconds: u64,
    /// Minimum time between two requests for the result.
    pub interval_seconds: u64,
}

/// Body of `POST /torii/login`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// Name of the provider. Optional if there is only one, and for an ID token.
    pub provider: Option<String>,
    /// What the provider has issued.
    pub grant: LoginGrant,
}

/// The proof of a login at a provider.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum LoginGrant {
    /// The end of a login in a browser.
    AuthorizationCode(AuthorizationCodeGrant),
    /// The `deviceCode` from the start of the login.
    DeviceCode(String),
    /// The token that a CI platform gave to a job.
    IdToken(String),
}

/// What a client has after the provider has redirected the browser to it.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AuthorizationCodeGrant {
    /// The parameter `code` of the redirect.
    pub code: String,
    /// The parameter `iss` of the redirect, if it has one (RFC 9207).
    pub issuer: Option<String>,
    /// The `codeVerifier` from the start of the login.
    pub code_verifier: String,
    /// The `redirectUri` with which the login was started.
    pub redirect_uri: String,
}

/// Response to `POST /torii/login`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "status", rename_all = "camelCase")]
pub enum LoginResponse {
    /// The user is logged in.
    Complete(Login),
    /// The user has not confirmed the device code yet.
    Pending,
    /// Like `Pending`, and the client must add 5 s to its interval.
    SlowDown,
}

/// The result of a login.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Login {
    /// A user token.
    pub token: String,
    /// Name of the user.
    pub name: String,
    /// Groups of the user.
    pub groups: Vec<String>,
    /// When the token expires.
    pub expires: Timestamp,
}

/// Response to `POST /torii/logout`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct LogoutResponse {
    /// False if the token is not from a login, and therefore stays valid.
    pub revoked: bool,
}
