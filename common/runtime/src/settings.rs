//! Loads configuration files and provides the defaults that all processes share.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;

/// Failure to load a configuration file.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("failed to read configuration file {path}: {source}")]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file is not valid.
    #[error("invalid configuration file {path}: {reason}")]
    Parse {
        /// Path of the file.
        path: PathBuf,
        /// The parser's message, with line and column.
        reason: String,
    },
}

/// Reads a YAML configuration file, or returns the defaults if `path` is `None`.
///
/// # Errors
/// Fails if the file cannot be read, is not YAML, or has a key that is unknown to `T`.
pub fn read<T: DeserializeOwned + Default>(path: Option<&Path>) -> Result<T, SettingsError> {
    let Some(path) = path else {
        return Ok(T::default());
    };
    let text = std::fs::read_to_string(path).map_err(|source| SettingsError::Read {
        path: path.to_owned(),
        source,
    })?;
    // Omit the source snippet from errors, because it may contain a token.
    let options = serde_saphyr::options! { with_snippet: false };
    serde_saphyr::from_str_with_options(&text, options).map_err(|error| SettingsError::Parse {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

/// Returns `$XDG_DATA_HOME/torii/NAME`, or else `~/.local/share/torii/NAME`. Returns `None` if
/// there is no home directory.
pub fn default_data_dir(name: &str) -> Option<PathBuf> {
    let base = match std::env::var_os("XDG_DATA_HOME") {
        Some(base) if !base.is_empty() => PathBuf::from(base),
        _ => PathBuf::from(std::env::var_os("HOME")?).join(".local/share"),
    };
    Some(base.join("torii").join(name))
}

/// Returns the values from the flags, or those from the file if there are none. Empty values are
/// dropped, so `--flag=` replaces the file's list with an empty one.
pub fn flags_or_file(flags: Vec<String>, file: Vec<String>) -> Vec<String> {
    let mut values = if flags.is_empty() { file } else { flags };
    values.retain(|value| !value.is_empty());
    values
}

/// Returns whether `host`, a hostname or IP address, is loopback. Secrets may be sent without TLS
/// only to such hosts.
pub fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host
            .trim_matches(['[', ']'])
            .parse()
            .is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Returns the default address for a plaintext port: `address` if it is loopback, otherwise
/// 127.0.0.1.
pub fn loopback(address: IpAddr) -> IpAddr {
    if address.is_loopback() {
        address
    } else {
        IpAddr::V4(Ipv4Addr::LOCALHOST)
    }
}
