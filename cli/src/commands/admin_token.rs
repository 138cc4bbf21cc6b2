//! `torii global admin-token` and `torii zone admin-token`: the way in for whoever owns the machine.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use torii_api::admin::admin_socket;
use torii_global::config::GlobalFlags;
use torii_zone::config::ZoneFlags;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, ContextFile, RedactedString};
use torii_runtime::duration::DurationArg;

const OF_GLOBAL: &str = "\
Works on the machine of a running node, for root and for the user that the node runs as, also when every token and every
signing key is gone. The audit notes it.

Examples:
  torii global admin-token > admin.token      then: torii status --token-file admin.token
  torii global admin-token --save             into the current context, in the place of its old token
  torii global admin-token --dir cluster/a    of a node that `torii global init` has prepared";

const OF_ZONE: &str = "\
Works on the machine of a running zone, for root and for the user that the zone runs as. The audit notes it.

Example:
  torii zone admin-token --name east --save --context east";

/// Make a new token of the admin on the node's own machine
#[derive(Args, Debug)]
#[command(after_help = OF_GLOBAL)]
pub(super) struct GlobalAdminToken {
    /// Folder of the node, as `torii global run` has it
    #[arg(long, env = "TORII_GLOBAL_DIR", value_name = "FOLDER")]
    dir: Option<PathBuf>,

    /// Data folder of the node, as `torii global run` has it
    #[arg(long, env = "TORII_GLOBAL_DATA_DIR", value_name = "FOLDER")]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    asked: Asked,
}

/// Make a new token of the admin on the zone's own machine
#[derive(Args, Debug)]
#[command(after_help = OF_ZONE)]
pub(super) struct ZoneAdminToken {
    /// Name of the zone
    #[arg(long, env = "TORII_ZONE_NAME", value_name = "ZONE")]
    name: Option<String>,

    /// Data folder of the zone, as `torii zone run` has it
    #[arg(long, env = "TORII_ZONE_DATA_DIR", value_name = "FOLDER")]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    asked: Asked,
}

#[derive(Args, Debug)]
struct Asked {
    /// How long it is good, e.g. 720h or 30d
    #[arg(long, value_name = "TIME", default_value = "720h")]
    valid_for: DurationArg,

    /// Put it into a context instead of printing it
    #[arg(long)]
    save: bool,

    /// Context file for --save. Default: $XDG_CONFIG_HOME/torii/context.yaml, else ~/.config/torii/context.yaml
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    config_file: Option<PathBuf>,

    /// Context for --save; the current one without it
    #[arg(long, value_name = "NAME", env = "TORII_CONTEXT")]
    context: Option<String>,
}

impl GlobalAdminToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let flags = GlobalFlags {
            dir: self.dir,
            data_dir: self.data_dir,
            ..GlobalFlags::default()
        };
        let config = flags.resolve();
        let config = config.map_err(|error| Failure::Usage(error.to_string()))?;
        self.asked.at(&config.data_dir, terminal).await
    }
}

impl ZoneAdminToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let flags = ZoneFlags {
            name: self.name,
            data_dir: self.data_dir,
            ..ZoneFlags::default()
        };
        let config = flags.resolve();
        let config = config.map_err(|error| Failure::Usage(error.to_string()))?;
        self.asked.at(&config.data_dir, terminal).await
    }
}

impl Asked {
    async fn at(self, folder: &Path, terminal: Terminal) -> Result<Exit, Failure> {
        let answer = admin_socket::ask(folder, &self.valid_for.to_go()).await;
        let answer = answer.map_err(|error| unasked(folder, &error))?;
        if !answer.error.is_empty() {
            return Err(Failure::Other(answer.error));
        }
        if !answer.warning.is_empty() {
            error::warn(&answer.warning, terminal);
        }
        if !self.save {
            print(&answer.token)?;
            return Ok(Exit::Success);
        }
        let flags = ConnectionFlags {
            config_file: self.config_file,
            ..ConnectionFlags::default()
        };
        let token = RedactedString::new(&answer.token);
        let name = ContextFile::renew(&flags.path(), self.context.as_deref(), &token)?;
        error::note(
            &format!("context {name} has a new token, for the admin"),
            terminal,
        );
        Ok(Exit::Success)
    }
}

fn unasked(folder: &Path, error: &io::Error) -> Failure {
    let folder = folder.display();
    Failure::Other(match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => format!(
            "nothing runs on this machine with its data in {folder}: start it first, or name its folder (--data-dir); that of the \
             package's services is below /var/lib/torii/.local/share/torii"
        ),
        io::ErrorKind::PermissionDenied => {
            format!("only root and the user that runs it may ask for a token at {folder}")
        }
        // Others are hung up on.
        _ => format!(
            "no answer at {folder}, which is for root and for the user that runs it: {error}"
        ),
    })
}
