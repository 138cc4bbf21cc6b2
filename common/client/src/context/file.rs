//! The context file: named control planes and the current context.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use torii_auth::TrustBundle;

use super::RedactedString;

/// An error in the context file, the connection flags, or a file they reference.
#[derive(Debug, thiserror::Error)]
pub enum ContextError {
    /// Neither a context file nor flags specify a control plane.
    #[error(
        "no control plane is configured: context file {} not found; set --config-file (a control plane writes one on its \
         first start, for the user that runs it), or pass --address, --ca-file and --token-file",
        .0.display()
    )]
    NotConfigured(PathBuf),
    /// The file could not be read.
    #[error("failed to read context file {}: {source}", .path.display())]
    Read {
        /// Path of the context file.
        path: PathBuf,
        /// Underlying I/O error.
        source: io::Error,
    },
    /// The file could not be written.
    #[error("failed to write context file {}: {source}", .path.display())]
    Write {
        /// Path of the context file.
        path: PathBuf,
        /// Underlying I/O error.
        source: io::Error,
    },
    /// The file could not be parsed.
    #[error("invalid context file {}: {reason}", .path.display())]
    Syntax {
        /// Path of the context file.
        path: PathBuf,
        /// Parser error, without any of the file's contents.
        reason: String,
    },
    /// The named context does not exist.
    #[error(
        "context {name:?} not found in {}; available contexts: {} (add one with `torii context add`, or those of all zones with `torii context add-zones`)",
        .path.display(), list(.available)
    )]
    Unknown {
        /// Path of the context file.
        path: PathBuf,
        /// The requested context.
        name: String,
        /// Names of the existing contexts.
        available: Vec<String>,
    },
    /// The file has no `current` context and does not have exactly one context.
    #[error("{} has no current context; select one with --context or `torii context use`: {}", .path.display(), list(.available))]
    NoCurrent {
        /// Path of the context file.
        path: PathBuf,
        /// Names of the existing contexts.
        available: Vec<String>,
    },
    /// A connection flag or context field is invalid.
    #[error("{field}: {reason}")]
    Invalid {
        /// Name of the flag or field.
        field: String,
        /// The cause and the fix.
        reason: String,
    },
}

fn list(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(", ")
    }
}

/// The contents of a context file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextFile {
    /// Context to use when none is specified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// Contexts by name.
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// Connection settings for one control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Context {
    /// URL of the REST API, e.g. `https://127.0.0.1:5682`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Additional nodes of the same control plane, tried in order on failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
    /// PEM certificate of the CA that signed the control plane's certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// File containing the CA certificate, relative to the context file's directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Latest trust bundle from the control plane. It updates `ca` or `ca_file` after a CA
    /// rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<TrustBundle>,
    /// User token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<RedactedString>,
    /// File containing the user token, relative to the context file's directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
}

impl ContextFile {
    /// Reads a context file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed.
    pub fn load(path: &Path) -> Result<Self, ContextError> {
        let text = fs::read_to_string(path).map_err(|source| match source.kind() {
            io::ErrorKind::NotFound => ContextError::NotConfigured(path.to_owned()),
            _ => ContextError::Read {
                path: path.to_owned(),
                source,
            },
        })?;
        // Omit the source snippet from errors because it could contain a token.
        let options = serde_saphyr::options! { with_snippet: false };
        serde_saphyr::from_str_with_options(&text, options).map_err(|error| ContextError::Syntax {
            path: path.to_owned(),
            reason: error.to_string(),
        })
    }

    /// Writes the file atomically with owner-only permissions.
    ///
    /// # Errors
    /// Fails if the directory or file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ContextError> {
        let write_error = |source: io::Error| ContextError::Write {
            path: path.to_owned(),
            source,
        };
        let text = serde_saphyr::to_string(self)
            .map_err(|error| write_error(io::Error::other(error.to_string())))?;
        let dir = path
            .parent()
            .filter(|dir| !dir.as_os_str().is_empty())
            .unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(dir).map_err(write_error)?;
        // `NamedTempFile` uses mode 0600.
        let mut file = tempfile::NamedTempFile::new_in(dir).map_err(write_error)?;
        file.write_all(text.as_bytes()).map_err(write_error)?;
        file.as_file().sync_all().map_err(write_error)?;
        file.persist(path)
            .map_err(|error| write_error(error.error))?;
        Ok(())
    }

    /// Returns the named context, or else the current context, or else the only context.
    ///
    /// # Errors
    /// Fails if the named context does not exist or there is no current context.
    pub fn select<'a>(
        &'a self,
        name: Option<&str>,
        path: &Path,
    ) -> Result<(&'a str, &'a Context), ContextError> {
        let available = || self.contexts.keys().cloned().collect::<Vec<_>>();
        let Some(name) = name.or(self.current.as_deref()) else {
            return match self.contexts.iter().next() {
                Some((name, context)) if self.contexts.len() == 1 => Ok((name, context)),
                _ => Err(ContextError::NoCurrent {
                    path: path.to_owned(),
                    available: available(),
                }),
            };
        };
        self.contexts
            .get_key_value(name)
            .map(|(name, context)| (name.as_str(), context))
            .ok_or_else(|| ContextError::Unknown {
                path: path.to_owned(),
                name: name.to_owned(),
                available: available(),
            })
    }
}

/// Returns a warning if other users can access the file, which contains tokens.
pub(super) fn permissions_warning(path: &Path) -> Option<String> {
    let mode = fs::metadata(path).ok()?.permissions().mode() & 0o777;
    (mode & 0o077 != 0).then(|| {
        format!(
            "context file {0} contains a token but is readable by other users (mode {mode:04o}); run: chmod 600 {0}",
            path.display()
        )
    })
}
