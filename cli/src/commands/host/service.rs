//! Finds the `torii run` of this host, and prepares and starts the one of the package.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use clap::Args;
use torii_host::{DataDir, Invitation, control};
use torii_runtime::settings::default_data_dir;

use crate::commands::run::INVITATION_FILE;
use crate::error::Failure;

/// The directories of `torii.service`.
const SERVICE_DATA_DIR: &str = "/var/lib/torii/run";
const SERVICE_CONFIG_DIR: &str = "/etc/torii";

/// Selects a `torii run` on this host.
#[derive(Args, Debug, Default)]
pub(super) struct LocalHost {
    /// Data directory of `torii run` [default: ~/.local/share/torii/run if that exists, and otherwise the
    /// service's /var/lib/torii/run]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

impl LocalHost {
    pub(super) fn dir(&self) -> Result<DataDir, Failure> {
        let of_user = || default_data_dir("run").filter(|dir| dir.exists());
        let path = self.data_dir.clone().or_else(of_user);
        Ok(DataDir::new(
            &path.unwrap_or_else(|| SERVICE_DATA_DIR.into()),
        )?)
    }

    pub(super) fn is_service(&self) -> Result<bool, Failure> {
        Ok(self.dir()?.path() == Path::new(SERVICE_DATA_DIR))
    }

    /// Starts the service unless it runs. An empty one first gets the invitation, so that it founds nothing.
    pub(super) async fn start(&self, invitation: Option<&Invitation>) -> Result<(), Failure> {
        let dir = self.dir()?;
        if !self.is_service()? {
            return Ok(());
        }
        if !dir.is_used() {
            self.save_invitation(invitation)?;
        }
        if control::is_running(&dir).await {
            return Ok(());
        }
        let mut command = tokio::process::Command::new("systemctl");
        match command
            .args(["enable", "--quiet", "--now", "torii"])
            .status()
            .await
        {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err(Failure::Other(
                "failed to start the service: `journalctl -u torii` has the cause".to_owned(),
            )),
            Err(error) => Err(Failure::Other(format!(
                "failed to run systemctl: {error}. Without systemd, use `torii run --invitation-file`"
            ))),
        }
    }

    /// Puts an invitation among the settings of the service. With `None`, an empty file says that there are other
    /// hosts, and an existing file stays.
    pub(super) fn save_invitation(&self, invitation: Option<&Invitation>) -> Result<(), Failure> {
        let dir = Path::new(SERVICE_CONFIG_DIR);
        let path = dir.join(INVITATION_FILE);
        if !self.is_service()? || invitation.is_none() && path.exists() {
            return Ok(());
        }
        let write = || -> io::Result<()> {
            let mut file = tempfile::NamedTempFile::new_in(dir)?;
            // The directory has the group of the service.
            fchown(&file, None, Some(dir.metadata()?.gid()))?;
            file.as_file()
                .set_permissions(Permissions::from_mode(0o640))?;
            if let Some(invitation) = invitation {
                writeln!(file, "{}", invitation.encode())?;
            }
            file.as_file().sync_all()?;
            file.persist(&path)?;
            std::fs::File::open(dir)?.sync_all()
        };
        write().map_err(|error| {
            Failure::Other(format!(
                "failed to write {}: {error}. Run this command as root, on a host with Torii's package",
                path.display()
            ))
        })
    }
}
