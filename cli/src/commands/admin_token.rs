//! `torii global admin-token` and `torii zone admin-token`: recover admin access from the control
//! plane's host.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use torii_api::admin::admin_socket;
use torii_global::config::GlobalFlags;
use torii_zone::config::ZoneFlags;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, Context, ContextFile, RedactedString};
use torii_resource::duration::DurationArg;

use super::initial_context;

const GLOBAL_EXAMPLES: &str = "\
Run this on the host of a running node, as root or as the node's user. It works even if every token and signing key is
lost. The request is recorded in the audit log.

Examples:
  torii global admin-token > admin.token      then: torii status --token-file admin.token
  torii global admin-token --save             save the token in this control plane's context, or create one
  torii global admin-token --dir cluster/a    for a node created by `torii global init`";

const ZONE_EXAMPLES: &str = "\
Run this on the host of a running zone, as root or as the zone's user. The request is recorded in the audit log.

Example:
  torii zone admin-token --name east --save";

/// Issue a new admin token from the node's host
#[derive(Args, Debug)]
#[command(after_help = GLOBAL_EXAMPLES)]
pub(super) struct GlobalAdminToken {
    /// Node directory, as passed to `torii global run`
    #[arg(long, env = "TORII_GLOBAL_DIR", value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Data directory, as passed to `torii global run`
    #[arg(long, env = "TORII_GLOBAL_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    options: TokenOptions,
}

/// Issue a new admin token from the zone's host
#[derive(Args, Debug)]
#[command(after_help = ZONE_EXAMPLES)]
pub(super) struct ZoneAdminToken {
    /// Zone name
    #[arg(long, env = "TORII_ZONE_NAME", value_name = "ZONE")]
    name: Option<String>,

    /// Data directory, as passed to `torii zone run`
    #[arg(long, env = "TORII_ZONE_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    options: TokenOptions,
}

#[derive(Args, Debug)]
struct TokenOptions {
    /// Token lifetime, e.g. 720h or 30d
    #[arg(long, value_name = "DURATION", default_value = "720h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    /// Save the token in a context instead of printing it
    #[arg(long)]
    save: bool,

    /// Context file for --save [default: $XDG_CONFIG_HOME/torii/context.yaml, or
    /// ~/.config/torii/context.yaml]
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    config_file: Option<PathBuf>,

    /// Context for --save [default: the one for this control plane, created if needed]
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
        let config = flags
            .resolve()
            .map_err(|error| Failure::Usage(error.to_string()))?;
        self.options
            .issue(&config.data_dir, initial_context::GLOBAL, terminal)
            .await
    }
}

impl ZoneAdminToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let flags = ZoneFlags {
            name: self.name,
            data_dir: self.data_dir,
            ..ZoneFlags::default()
        };
        let config = flags
            .resolve()
            .map_err(|error| Failure::Usage(error.to_string()))?;
        let name = initial_context::zone_name(&config.name);
        self.options.issue(&config.data_dir, name, terminal).await
    }
}

impl TokenOptions {
    /// Requests a token and prints or saves it. A new context is named `default_name`.
    async fn issue(
        self,
        data_dir: &Path,
        default_name: &str,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let response = admin_socket::request_token(data_dir, &self.valid_for.to_go())
            .await
            .map_err(|error| socket_error(data_dir, &error))?;
        if !response.error.is_empty() {
            return Err(Failure::Other(response.error));
        }
        if !response.warning.is_empty() {
            error::warn(&response.warning, terminal);
        }
        if !self.save {
            print(&response.token)?;
            return Ok(Exit::Success);
        }
        let flags = ConnectionFlags {
            config_file: self.config_file,
            ..ConnectionFlags::default()
        };
        let path = flags.path();
        let requested = self.context.as_deref();
        let name = match response.address {
            Some(address) => {
                let ca = &response.ca_pem;
                let token = &response.token;
                let issued = initial_context::build(&[address.ip()], address.port(), ca, token);
                ContextFile::update(&path, |file| {
                    Ok::<_, Failure>(save(file, requested, default_name, issued))
                })?
            }
            None => {
                ContextFile::set_token(&path, requested, &RedactedString::new(&response.token))?
            }
        };
        error::note(
            &format!("saved a new admin token in context {name}"),
            terminal,
        );
        Ok(Exit::Success)
    }
}

/// Stores the token of `issued` in the requested context, or else in one for the same control plane,
/// preferably the current one. Adds `issued` if there is no such context. Returns the context's name.
fn save(
    file: &mut ContextFile,
    requested: Option<&str>,
    default_name: &str,
    issued: Context,
) -> String {
    let is_same = |name: &&String| {
        file.contexts.get(*name).is_some_and(|context| {
            let mut addresses = context.address.iter().chain(&context.addresses);
            context.ca == issued.ca || addresses.any(|url| Some(url) == issued.address.as_ref())
        })
    };
    let found = file
        .current
        .iter()
        .chain(file.contexts.keys())
        .find(is_same);
    let name = requested.map(str::to_owned).or_else(|| found.cloned());
    let Some(name) = name else {
        return initial_context::add(file, default_name, issued);
    };
    let token = issued.token.clone();
    let context = file.contexts.entry(name.clone()).or_insert(issued);
    (context.token, context.token_file) = (token, None);
    file.current.get_or_insert_with(|| name.clone());
    name
}

fn socket_error(data_dir: &Path, error: &io::Error) -> Failure {
    let data_dir = data_dir.display();
    Failure::Other(match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => format!(
            "no control plane is running on this host with data directory {data_dir}; start it or set --data-dir (the packaged \
             services keep their data under /var/lib/torii/.local/share/torii)"
        ),
        io::ErrorKind::PermissionDenied => {
            format!(
                "permission denied: only root and the control plane's user can request a token at {data_dir}"
            )
        }
        // The server closes connections from other users.
        _ => format!(
            "no response from the admin socket in {data_dir}, which accepts only root and the control plane's user: {error}"
        ),
    })
}
