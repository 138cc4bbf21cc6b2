//! REST calls for single sign-on. All but the logout are made without a token.

use torii_api_types::login::{
    BrowserLogin, BrowserLoginRequest, DeviceLogin, DeviceLoginRequest, LoginRequest,
    LoginResponse, LogoutResponse,
};

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Starts a login in a browser.
    ///
    /// # Errors
    /// Fails with status 401 if the control plane has no provider, and 502 if the provider is down.
    pub async fn start_browser_login(
        &self,
        request: &BrowserLoginRequest,
    ) -> Result<BrowserLogin, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/login/browser").json(request)?)
            .await
    }

    /// Starts a login that the user confirms on another device.
    ///
    /// # Errors
    /// See [`Self::start_browser_login`].
    pub async fn start_device_login(
        &self,
        request: &DeviceLoginRequest,
    ) -> Result<DeviceLogin, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/login/device").json(request)?)
            .await
    }

    /// Exchanges what a provider has issued for a user token.
    ///
    /// # Errors
    /// Fails like [`Self::start_browser_login`], and with status 403 if the login is refused.
    pub async fn log_in(&self, request: &LoginRequest) -> Result<LoginResponse, ClientError> {
        // Safe to retry because a token that was never delivered is harmless.
        self.call(HttpRequest::idempotent_post("/torii/login").json(request)?)
            .await
    }

    /// Revokes this client's token if it is from a login.
    ///
    /// # Errors
    /// Fails with status 401 if the token is already invalid.
    pub async fn log_out(&self) -> Result<LogoutResponse, ClientError> {
        self.call(HttpRequest::idempotent_post("/torii/logout"))
            .await
    }
}
