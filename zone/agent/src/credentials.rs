//! The zone's CA certificate and the proxy's token, reread from their files for each connection
//! attempt. A proxy therefore follows a replaced token or a reinstalled zone without a restart.
//! After the zone has rotated its CA, a file in the state directory says which CAs replace the configured one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use torii_auth::TrustBundle;
use torii_auth::tls::write_private;
use torii_auth::token::{self, TokenCipher, renewal};
use torii_client::context::RedactedString;
use torii_client::tls_config;

use super::{DataplaneError, StateDir, read_input_async};
use crate::state_dir::StateFile;

const CA_FLAG: &str = "--ca-cert-file";
const TOKEN_FLAG: &str = "--dataplane-token-file";

/// The last valid contents of the CA file and the token file.
#[derive(Clone, Debug)]
pub(crate) struct ZoneCredentials {
    ca_file: PathBuf,
    token_file: Option<PathBuf>,
    bundle_file: Option<PathBuf>,
    /// The contents of `ca_file` and of `bundle_file`.
    configured: (String, String),
    /// The certificates that follow from those.
    ca: String,
    token: Option<RedactedString>,
    /// The newest successor of `token`.
    successor: Option<RedactedString>,
}

impl ZoneCredentials {
    /// Reads both files. Each may be a pipe, or `-` for standard input.
    ///
    /// # Errors
    /// Fails if a file cannot be read or is invalid.
    pub(crate) async fn read(
        ca_file: &Path,
        token_file: Option<&Path>,
    ) -> Result<Self, DataplaneError> {
        let token = match token_file {
            Some(path) => Some(parse_token(
                &read_input_async(TOKEN_FLAG, path).await?,
                path,
            )?),
            None => None,
        };
        let ca = parse_ca(read_input_async(CA_FLAG, ca_file).await?)?;
        Ok(Self {
            bundle_file: None,
            configured: (ca.clone(), String::new()),
            ca,
            token,
            successor: None,
            ca_file: ca_file.to_owned(),
            token_file: token_file.map(Path::to_owned),
        })
    }

    /// Also trusts the CAs that [`save_trust_bundle`] has saved in `state_dir`.
    pub(crate) fn follow_rotations(&mut self, state_dir: &StateDir) {
        self.bundle_file = state_dir.path(StateFile::TrustBundle);
        self.reload();
    }

    /// Rereads the files, and returns whether the CA changed. A file that is missing, empty or
    /// incomplete is probably being rewritten, so its last valid contents stay in use.
    pub(crate) fn reload(&mut self) -> bool {
        let token_file = self.token_file.as_deref();
        if let Some(token) = token_file.and_then(|path| parse_token(&reread(path)?, path).ok())
            && self.token.as_ref() != Some(&token)
        {
            (self.token, self.successor) = (Some(token), None);
        }
        let (known_ca, known_bundle) = &self.configured;
        let ca = reread(&self.ca_file)
            .filter(|text| text != known_ca)
            .and_then(|text| parse_ca(text).ok());
        let bundle = self.bundle_file.as_deref().and_then(reread);
        let bundle = bundle.filter(|json| json != known_bundle);
        if ca.is_none() && bundle.is_none() {
            return false;
        }
        let (known_ca, known_bundle) = &mut self.configured;
        if let Some(ca) = ca {
            *known_ca = ca;
        }
        if let Some(bundle) = bundle {
            *known_bundle = bundle;
        }
        let bundle = serde_json::from_str::<TrustBundle>(known_bundle).ok();
        let resolved = bundle.and_then(|bundle| parse_ca(bundle.resolve(known_ca).ok()?).ok());
        let ca = resolved.unwrap_or_else(|| known_ca.clone());
        let rotated = self.bundle_file.as_ref().filter(|_| ca != *known_ca);
        tracing::info!(file = %self.ca_file.display(), replaced_by = rotated.map(|path| path.display().to_string()), "reloaded the zone's CA certificate");
        self.ca = ca;
        true
    }

    /// Returns the PEM certificates that verify the zone.
    pub(crate) fn ca(&self) -> &str {
        &self.ca
    }

    /// Returns the proxy's newest token, if it has one.
    pub(crate) fn token(&self) -> Option<&RedactedString> {
        self.successor.as_ref().or(self.token.as_ref())
    }

    /// Returns the token in the file.
    pub(crate) fn original(&self) -> Option<&RedactedString> {
        self.token.as_ref()
    }

    /// Uses a token from now on. Returns `false` unless it is the one in the file or a successor of it.
    pub(crate) fn set_successor(&mut self, successor: &str) -> bool {
        let is_successor = self.original().is_some_and(|token| {
            successor == token.expose() || renewal::is_successor(successor, token.expose())
        });
        if is_successor {
            self.successor = Some(RedactedString::new(successor));
        }
        is_successor
    }

    /// Returns the cipher of the state directory, which depends on the token file alone.
    pub(crate) fn cipher(&self) -> TokenCipher {
        TokenCipher::new(self.token.as_ref().map_or("", RedactedString::expose))
    }
}

/// Saves the zone's trust bundle, given as JSON, and returns its digest. Blocks.
///
/// The file is not encrypted, because it must outlast a new token.
///
/// # Errors
/// Fails if the bundle is invalid or cannot be written.
pub(crate) fn save_trust_bundle(state_dir: &StateDir, json: &str) -> io::Result<String> {
    let bundle: TrustBundle = serde_json::from_str(json)?;
    let path = state_dir.prepare(StateFile::TrustBundle)?;
    if reread(&path).as_deref() != Some(json) {
        write_private(&path, json.as_bytes())?;
    }
    Ok(bundle.digest())
}

/// Reads a regular file. A pipe can be read only once, and a second attempt could block forever.
fn reread(path: &Path) -> Option<String> {
    path.is_file().then(|| fs::read_to_string(path).ok())?
}

fn parse_ca(text: String) -> Result<String, DataplaneError> {
    let reason = match tls_config(&text) {
        Ok(_) if text.trim().is_empty() => "the file is empty; use the zone's ca.crt".to_owned(),
        Ok(_) => return Ok(text),
        Err(error) => error.to_string(),
    };
    Err(DataplaneError::Flag {
        flag: CA_FLAG,
        reason,
    })
}

fn parse_token(text: &str, path: &Path) -> Result<RedactedString, DataplaneError> {
    let token = token::from_text(text, path).map_err(|error| DataplaneError::Flag {
        flag: TOKEN_FLAG,
        reason: error.to_string(),
    })?;
    Ok(RedactedString::new(&token))
}

#[cfg(test)]
impl ZoneCredentials {
    /// Returns credentials without files or a token.
    pub(crate) fn with_ca(ca: &str) -> Self {
        Self {
            ca_file: PathBuf::new(),
            token_file: None,
            bundle_file: None,
            configured: (ca.to_owned(), String::new()),
            ca: ca.to_owned(),
            token: None,
            successor: None,
        }
    }
}
