//! Single sign-on: exchanges a login at an OpenID Connect provider for a user token (decision 030).
//!
//! The provider takes part only in the login. The token is an ordinary one, so it keeps working
//! while the provider is down, and it can be revoked.

mod claims;
mod config;
mod http_client;
mod provider;
mod rate_limit;
mod routes;
mod token;

use std::path::Path;
use std::sync::Arc;

use http::StatusCode;
use torii_api_types::login::LoginProvider;
use torii_runtime::{TaskRule, Tasks};

use self::config::Flow;
pub use self::config::OidcConfigError;
use self::provider::Provider;
pub(crate) use self::routes::{openapi, with_login};
pub(crate) use self::token::{__path_log_out, log_out};
use crate::server::problem::Problem;

/// Starts the name of every user and group that a provider names, as in `oidc:okta:jo@example.com`.
pub(crate) const NAME_PREFIX: &str = "oidc:";

/// The providers of a control plane. Clones share their caches. The default has none.
#[derive(Clone, Debug, Default)]
pub struct OidcProviders(Arc<[Provider]>);

impl OidcProviders {
    /// Reads the file of `--oidc-config`, if there is one. Does not contact the providers.
    ///
    /// # Errors
    /// Fails if the file, or a file that it names, is unreadable or invalid.
    pub fn load(path: Option<&Path>) -> Result<Self, OidcConfigError> {
        let configs = config::read(path)?;
        Ok(Self(configs.into_iter().map(Provider::new).collect()))
    }

    /// Returns the providers at which people can log in.
    pub fn list(&self) -> Vec<LoginProvider> {
        let providers = self.interactive().map(|provider| LoginProvider {
            name: provider.config.name.clone(),
            display_name: provider.config.display_name.clone(),
        });
        providers.collect()
    }

    fn interactive(&self) -> impl Iterator<Item = &Provider> {
        let providers = self.0.iter();
        providers.filter(|provider| matches!(provider.config.flow, Flow::Interactive { .. }))
    }

    /// Spawns a task that fetches each provider's keys, so that a mistake is logged before the first
    /// login.
    pub fn spawn_discovery(&self, tasks: &Tasks) {
        let providers = self.clone();
        tasks.spawn("OIDC discovery", TaskRule::OPTIONAL, async move {
            // The provider logs its failure, and the next login tries again.
            futures::future::join_all(providers.0.iter().map(Provider::metadata)).await;
            Ok::<_, !>(())
        });
    }
}

/// Why a login failed. The messages are for the client, and contain no credential.
#[derive(Clone, Debug, thiserror::Error)]
enum LoginError {
    /// The request is malformed, or names no usable provider.
    #[error("{0}")]
    Request(String),
    /// The provider or the control plane does not accept the credential.
    #[error("{0}")]
    Rejected(String),
    /// The provider is down, or its response is invalid.
    #[error(
        "failed to reach provider {provider}: {cause}; tokens that were already issued keep working"
    )]
    Provider { provider: String, cause: String },
}

impl From<LoginError> for Problem {
    fn from(error: LoginError) -> Self {
        let status = match error {
            LoginError::Request(_) => StatusCode::BAD_REQUEST,
            // Not 401, which a control plane without providers answers.
            LoginError::Rejected(_) => StatusCode::FORBIDDEN,
            LoginError::Provider { .. } => StatusCode::BAD_GATEWAY,
        };
        Self::new(status, "Login failed", error.to_string())
    }
}
