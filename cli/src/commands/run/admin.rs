//! The access of `torii run` to its own control planes.
//!
//! It runs for years, during which the CA and the signing keys can be rotated, and its token can
//! expire. So it keeps no client, and gets a new token from the admin socket when it needs one.

use std::path::PathBuf;
use std::time::Duration;

use torii_api::admin::admin_socket;
use torii_auth::Validity;
use torii_auth::token::TEN_YEARS;
use torii_client::context::{ContextError, ContextFile, ControlPlaneTarget, RedactedString};
use torii_client::{ConnectVia, RestClient};
use torii_runtime::clock;

use super::processes::load_context;
use crate::commands::manifests;
use crate::error::Failure;
use crate::output::{Terminal, error};

/// Time between two checks of a token that is not being used.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// The files with which an administrator reaches a control plane on this host.
#[derive(Debug)]
pub(super) struct LocalAdmin {
    /// The control plane's data directory, with its context file and its admin socket.
    pub(super) dir: PathBuf,
    /// The CA certificates, which the control plane updates during a rotation.
    pub(super) ca_file: PathBuf,
    /// The context file of the user's commands.
    pub(super) user_context: PathBuf,
}

impl LocalAdmin {
    /// Returns a client with the current CA. Replaces a token that expires soon or is rejected.
    pub(super) async fn client(&self) -> Result<RestClient, Failure> {
        let file = self.dir.join("context.yaml");
        let mut target = ControlPlaneTarget::from_context(&load_context(&file)?, &self.dir)?;
        target.ca = manifests::read(&self.ca_file)?;
        let client = RestClient::via(&target, &ConnectVia::Direct)?;
        let validity = client
            .token()
            .and_then(|token| Validity::from_token(token.expose()));
        let needs_token = validity.is_none_or(|validity| validity.expires_soon(clock::now()))
            || client
                .ping()
                .await
                .is_err_and(|error| error.status() == Some(401));
        if !needs_token {
            return Ok(client);
        }
        let token = self.request_token().await?;
        ContextFile::set_token(&file, None, &token)?;
        if target.token.is_some() && self.user_context.exists() {
            ContextFile::update(&self.user_context, |file| {
                for context in file.contexts.values_mut() {
                    if context.token == target.token {
                        context.token = Some(token.clone());
                    }
                }
                Ok::<_, ContextError>(())
            })?;
        }
        Ok(client.with_token(&token))
    }

    /// Renews the token for the user's commands, even if `torii run` has nothing to do.
    pub(super) async fn renew_periodically(&self, terminal: Terminal) -> ! {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Err(failure) = self.client().await {
                error::warn(&failure.to_string(), terminal);
            }
        }
    }

    async fn request_token(&self) -> Result<RedactedString, Failure> {
        let lifetime = format!("{}s", TEN_YEARS.as_secs());
        let cause = match admin_socket::request_token(&self.dir, &lifetime).await {
            Ok(response) if response.error.is_empty() => {
                return Ok(RedactedString::new(&response.token));
            }
            Ok(response) => response.error,
            Err(error) => error.to_string(),
        };
        Err(Failure::Other(format!(
            "failed to renew the admin token in {}: {cause}",
            self.dir.display()
        )))
    }
}
