//! The files that a proxy keeps across restarts. They are encrypted with its original token, and
//! bound to the proxy's name, so a truncated, altered or foreign file is never used.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use torii_auth::tls::write_private;
use torii_auth::token::TokenCipher;
use torii_runtime::settings::default_data_dir;

use crate::StartingProxy;

/// Maximum length of the proxy's part of a file name, in characters.
const MAX_STEM_CHARS: usize = 160;

/// A file in the state directory.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StateFile {
    /// The last configuration that Envoy accepted.
    Config,
    /// The successor of the token.
    Token,
    /// The last addresses of the hostnames of backends.
    Addresses,
    /// The CAs of a zone that has rotated its CA. Not encrypted.
    TrustBundle,
}

/// One proxy's files in a directory that several proxies can share. All methods block.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateDir {
    /// `None` if there is no home directory.
    dir: Option<PathBuf>,
    stem: String,
}

impl StateDir {
    /// Uses `explicit`, or else the default directory. Creates nothing.
    pub(crate) fn new(explicit: Option<&Path>, proxy: &StartingProxy) -> Self {
        Self {
            dir: explicit
                .map(Path::to_owned)
                .or_else(|| default_data_dir("dp")),
            stem: proxy.file_stem(),
        }
    }

    /// Returns the content of a file. Logs why a file that exists cannot be used.
    pub(crate) fn read(&self, file: StateFile, cipher: &TokenCipher) -> Option<Vec<u8>> {
        let path = self.path(file)?;
        let reason = match fs::read(&path) {
            Ok(encrypted) => match cipher.decrypt(&self.label(file), &encrypted) {
                Some(content) => return Some(content),
                None => {
                    "it is truncated or altered, or was saved for another proxy or token".to_owned()
                }
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => error.to_string(),
        };
        tracing::warn!(file = %path.display(), reason, "ignoring a saved file");
        None
    }

    /// Returns whether files can be replaced and deleted.
    pub(crate) fn is_writable(&self) -> bool {
        let check = |dir| rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_ok();
        self.dir.as_deref().is_some_and(check)
    }

    /// Replaces a file atomically and durably.
    ///
    /// # Errors
    /// Fails if there is no directory, or the disk is full or read-only.
    pub(crate) fn write(
        &self,
        file: StateFile,
        cipher: &TokenCipher,
        content: &[u8],
    ) -> io::Result<()> {
        let path = self.prepare(file)?;
        let encrypted = cipher.encrypt(&self.label(file), content);
        write_private(
            &path,
            &encrypted.ok_or_else(|| io::Error::other("failed to encrypt"))?,
        )
    }

    /// Creates the directory, and returns the path of a file in it.
    ///
    /// # Errors
    /// Fails if there is no directory, or it cannot be created.
    pub(crate) fn prepare(&self, file: StateFile) -> io::Result<PathBuf> {
        let (Some(dir), Some(path)) = (&self.dir, self.path(file)) else {
            return Err(io::Error::other(
                "there is no home directory; set --state-dir",
            ));
        };
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| {
            io::Error::other(format!(
                "failed to create --state-dir {}: {error}",
                dir.display()
            ))
        })?;
        Ok(path)
    }

    /// Deletes a file if it exists, and logs a failure.
    pub(crate) fn remove(&self, file: StateFile) {
        if let Some(path) = self.path(file).filter(|path| path.exists())
            && let Err(error) = fs::remove_file(&path)
        {
            tracing::warn!(file = %path.display(), %error, "failed to delete a saved file");
        }
    }

    /// Deletes the configuration, with its keys, after the zone said that the token is revoked.
    pub(crate) fn remove_after_revocation(&self) {
        tracing::warn!("the token is revoked; deleting the saved configuration");
        self.remove(StateFile::Config);
    }

    /// Returns the path of a file, or `None` if there is no directory.
    pub(crate) fn path(&self, file: StateFile) -> Option<PathBuf> {
        let stem: String = self.stem.chars().take(MAX_STEM_CHARS).collect();
        Some(
            self.dir
                .as_ref()?
                .join(format!("{stem}.{}", file.extension())),
        )
    }

    /// Returns the label that binds the encrypted content of a file to the proxy.
    pub(crate) fn label(&self, file: StateFile) -> String {
        format!("{}.{}", self.stem, file.extension())
    }
}

impl StateFile {
    fn extension(self) -> &'static str {
        match self {
            Self::Config => "config",
            Self::Token => "token",
            Self::Addresses => "addresses",
            Self::TrustBundle => "trust-bundle",
        }
    }
}
