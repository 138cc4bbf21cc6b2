//! The text that lets a host join.

use std::net::SocketAddr;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use torii_client::context::RedactedString;

use crate::HostError;

const PREFIX: &str = "torii-invitation-";

/// Everything that a host needs to join. It sends the token only to a server with a certificate from the CA.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Invitation {
    /// The REST APIs of the global nodes. Never empty.
    pub addresses: Vec<SocketAddr>,
    /// The CA certificates of the global control plane (PEM).
    pub ca: String,
    /// The token that the control plane has signed.
    pub token: RedactedString,
    /// Whether the token lets a host hold the store.
    pub holds_store: bool,
}

impl Invitation {
    /// Parses the result of [`Self::encode`].
    ///
    /// # Errors
    /// Fails if it is something else. The error does not contain the text.
    pub fn parse(text: &str) -> Result<Self, HostError> {
        let encoded = text.trim().strip_prefix(PREFIX);
        let json = encoded.and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded).ok());
        match json.and_then(|json| serde_json::from_slice::<Self>(&json).ok()) {
            Some(parsed) if !parsed.ca.is_empty() && !parsed.addresses.is_empty() => Ok(parsed),
            _ => Err(HostError::Setting(
                "the invitation is incomplete or is not one: copy the whole output of `torii host invite`"
                    .to_owned(),
            )),
        }
    }

    /// Returns the text, which is a secret.
    pub fn encode(&self) -> String {
        // Serializing strings cannot fail.
        let json = serde_json::to_vec(self).unwrap_or_default();
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }

    /// Returns the ID by which `torii tokens` lists and revokes it.
    pub fn id(&self) -> Option<String> {
        torii_auth::token::id(self.token.expose())
    }
}

/// Where a host has its invitation. An empty host with either never founds an installation.
#[derive(Clone, Debug)]
pub enum InvitationSource {
    /// On the command line, so that somebody waits for the result.
    Given(Invitation),
    /// In a file, which is read for each attempt. With an empty one, the host waits for a backup.
    File(PathBuf),
}

impl InvitationSource {
    pub(crate) fn read(&self) -> Result<Invitation, HostError> {
        let path = match self {
            Self::Given(invitation) => return Ok(invitation.clone()),
            Self::File(path) => path,
        };
        let text = std::fs::read_to_string(path).map_err(|source| HostError::Read {
            path: path.clone(),
            source,
        })?;
        if text.trim().is_empty() {
            return Err(HostError::Other(format!(
                "{} is empty, so this host waits for `torii host join` or `torii host recover --backup`",
                path.display()
            )));
        }
        Invitation::parse(&text)
    }
}
