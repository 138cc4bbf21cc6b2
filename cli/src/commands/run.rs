//! `torii run`: everything that one host runs, as one service (decision 042). `torii-host` supervises the parts.
//! This module has the flags, and the client that applies the files.

mod backend;
mod certificates;
mod failover;
mod files;
mod site;
mod source;
mod writer;

use std::io::{ErrorKind, IsTerminal as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use torii_client::context::ConnectionFlags;
use torii_host::{
    DataDir, Host, HostError, Invitation, InvitationSource, Level, Options, Settings, SettingsFile,
    Supervisor, parse_name,
};
use torii_runtime::settings::default_data_dir;

use super::demo::hints::console_link;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use site::SiteArgs;
use source::Source;

/// The file in `--config-dir` with the invitation.
pub(super) const INVITATION_FILE: &str = "invitation";
const SETTINGS_FILE: &str = "run.env";
const RESOURCES_DIR: &str = "resources";

const EXAMPLES: &str = "\
Examples:
  torii run --from shop.example.com --to app.internal:3000
                                          serve an application with a certificate from Let's Encrypt
  torii run --from shop.example.com --to localhost:3000 --cert shop.crt --key shop.key
  torii run --from localhost:8443 --to localhost:3000
                                          the same with a local CA, and without privileges
  torii run --from shop.example.com --to localhost:3000 --address 10.0.0.1 --failover
                                          let this host and those that join cover for each other
  torii run -f gateways/                  apply the files in a directory, and again whenever one is saved
  torii run --invitation-file invitation  join the hosts of another installation; see `torii host invite`

Starts a proxy for each gateway, a zone and a global node. The first start creates all credentials and adds a context, so
the other commands work at once. With --from or -f, only what has changed since the last time is written or deleted, and
status reports a resource that was changed in another way. The variables TORII_GLOBAL_*, TORII_ZONE_* and TORII_DP_*
configure the parts. SIGHUP is like `torii host reload`. SIGTERM and SIGINT drain the proxies and stop everything.";

/// Run a gateway with its control plane as one service, or join another installation
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Run {
    #[command(flatten)]
    flags: HostFlags,

    /// Directory for all state, and for the context file unless TORII_CONFIG is set [default:
    /// ~/.local/share/torii/run, with the usual context file]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Directory with the settings of a service: run.env has the other flags in FLAGS, and variables for the
    /// parts. `resources` is the default of -f, and `invitation` that of --invitation-file
    #[arg(long, value_name = "DIR", conflicts_with_all = ["from", "file", "name", "address", "gateway_address", "invitation_file"])]
    config_dir: Option<PathBuf>,

    /// Check the settings, and exit without starting
    #[arg(long)]
    validate: bool,
}

/// The flags that can also be in `run.env`.
#[derive(Args, Clone, Debug)]
struct HostFlags {
    #[command(flatten)]
    site: SiteArgs,

    /// Directory or file with resources. Changes are applied as they are saved
    #[arg(short, long, value_name = "DIR", conflicts_with = "from")]
    file: Option<PathBuf>,

    /// Output of `torii host invite`. An empty host with an invitation never creates an installation
    #[arg(
        long,
        value_name = "TEXT",
        env = "TORII_INVITATION",
        hide_env_values = true
    )]
    invitation: Option<String>,

    /// File with the invitation. An empty host reads it again until it has joined
    #[arg(long, value_name = "FILE", conflicts_with = "invitation")]
    invitation_file: Option<PathBuf>,

    /// Name of this host, its zone and its global node. It cannot be changed later [default: the hostname]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    name: Option<String>,

    /// IP address at which other hosts reach this one's control planes [default: 127.0.0.1 until
    /// `torii host invite`, and then the one that leads to the other hosts]
    #[arg(long, value_name = "IP", value_parser = parse_address)]
    address: Option<IpAddr>,

    /// IP address that gateways listen on and publish [default: they listen on all addresses, and publish
    /// --address]
    #[arg(long, value_name = "IP", value_parser = parse_address)]
    gateway_address: Option<IpAddr>,

    /// Envoy binary [default: as for `torii dp run`]
    #[arg(long, value_name = "PATH", env = "TORII_ENVOY")]
    envoy: Option<PathBuf>,
}

pub(super) fn parse_address(text: &str) -> Result<IpAddr, &'static str> {
    let address = text.parse().ok();
    let address = address.filter(|address: &IpAddr| !address.is_unspecified());
    address.ok_or("expected one IP address of this host, such as 10.0.0.1")
}

/// What the flags and the settings file say.
struct Configuration {
    settings: Settings,
    source: Option<Source>,
    invitation: Option<InvitationSource>,
}

impl Run {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.flags.site.print
            && let Some(site) = self.flags.site.resolve()?
        {
            print(&site.printed()?)?;
            return Ok(Exit::Success);
        }
        let path = self.data_dir.clone().or_else(|| default_data_dir("run"));
        let no_home = || Failure::Usage("HOME is not set: pass --data-dir".to_owned());
        let dir = DataDir::new(&path.ok_or_else(no_home)?)?;
        let supervisor = Supervisor::new(dir.clone())?;

        let working = dir.working_settings().map(|text| self.configure(text));
        let working = working.and_then(Result::ok);
        let mut port_problem = None;
        let checked = self.read_settings().and_then(|text| {
            let has_worked = dir.working_settings().as_ref() == Some(&text);
            let given = self.configure(text)?;
            supervisor.check(&given.settings)?;
            let working = working.as_ref().map(|working| &working.settings);
            match supervisor.check_ports(&given.settings, working) {
                // The settings are not at fault, and the part starts once its port is free.
                Err(error) if has_worked && !self.validate => {
                    port_problem = Some(error.to_string())
                }
                checked => checked?,
            }
            if let Some(source) = &given.source
                && !supervisor.is_running()
                && supervisor.is_new()
            {
                source.check(given.settings.gateway_address)?;
            }
            Ok(given)
        });
        let (configuration, settings_problem) = match (checked, working) {
            (Ok(_), _) if self.validate => return Ok(Exit::Success),
            (Ok(given), _) => (given, None),
            // A host that has served before does so again, whatever is wrong.
            (Err(failure), Some(working)) if !self.validate => {
                (working, Some(self.describe_fallback(&failure)))
            }
            (Err(failure), _) => return Err(failure),
        };

        let flags = ConnectionFlags::from_env();
        let options = Options {
            settings: configuration.settings,
            settings_problem,
            port_problem,
            invitation: configuration.invitation,
            context_file: if self.data_dir.is_some() && flags.config_file.is_none() {
                dir.file("context.yaml")
            } else {
                flags.path()
            },
            log,
        };
        // The child processes write to the same terminal.
        let terminal = Terminal {
            progress: false,
            ..terminal
        };
        let source = configuration.source;
        let client = async |host: &Host| {
            let files = Box::pin(files::follow(source.as_ref(), host, terminal));
            tokio::join!(print_console(host), files).1
        };
        Box::pin(supervisor.run(options, client)).await?;
        Ok(Exit::Success)
    }

    /// Returns the text of `run.env`, which is optional.
    fn read_settings(&self) -> Result<String, Failure> {
        let Some(path) = self.config_file(SETTINGS_FILE) else {
            return Ok(String::new());
        };
        match std::fs::read_to_string(&path) {
            Err(source) if source.kind() != ErrorKind::NotFound => {
                Err(Failure::Read { path, source })
            }
            read => Ok(read.unwrap_or_default()),
        }
    }

    fn config_file(&self, name: &str) -> Option<PathBuf> {
        Some(self.config_dir.as_ref()?.join(name))
    }

    fn describe_fallback(&self, failure: &Failure) -> String {
        match self.config_file(SETTINGS_FILE) {
            Some(path) => format!(
                "{}: {failure}. The host uses the last settings that worked. Correct the file, and run `torii host reload`",
                path.display()
            ),
            None => failure.to_string(),
        }
    }

    /// Parses the flags and the text of a settings file.
    fn configure(&self, text: String) -> Result<Configuration, Failure> {
        let file = SettingsFile::parse(text)?;
        let mut flags = self.flags.clone();
        if self.config_dir.is_some() {
            flags = file.flags()?;
            flags.envoy = flags.envoy.or_else(|| self.flags.envoy.clone());
        }
        // A file that cannot be seen must not count as absent, or the host would found an installation.
        let existing = |name| self.config_file(name).filter(|path| may_exist(path));
        let source = match flags.site.resolve()? {
            Some(site) => Some(Source::Site(Box::new(site))),
            None => match flags.file {
                Some(path) => Some(Source::Files(path)),
                None => self.config_file(RESOURCES_DIR).map(Source::Default),
            },
        };
        let invitation = match &flags.invitation {
            Some(text) => Some(InvitationSource::Given(Invitation::parse(text)?)),
            None => {
                let path = flags.invitation_file.or_else(|| existing(INVITATION_FILE));
                path.map(InvitationSource::File)
            }
        };
        let mut settings = Settings::new(file, flags.envoy.as_deref())?;
        settings.name = flags.name;
        settings.address = flags.address;
        settings.gateway_address = flags
            .gateway_address
            .or_else(|| flags.site.loopback_address());
        Ok(Configuration {
            settings,
            source,
            invitation,
        })
    }
}

fn may_exist(path: &Path) -> bool {
    path.try_exists().unwrap_or(true)
}

fn log(level: Level, text: &str) {
    match level {
        Level::Note => error::note(text, Terminal::detect()),
        Level::Warning => error::warn(text, Terminal::detect()),
    }
}

async fn print_console(host: &Host) -> Result<(), HostError> {
    // Serving goes on if the output is closed.
    if !host.holds_store().await {
        host.zone().await?;
        let _ = print(&format!("The host {} is ready", host.name()));
        return Ok(());
    }
    let client = host.global().await?;
    // The link logs an administrator in, so it must not reach a log.
    if std::io::stdout().is_terminal()
        && host.has_console()
        && let Ok(link) = console_link(&client).await
    {
        let _ = print(link.trim_start());
    }
    let _ = print(&format!(
        "The control plane is ready. `torii status` and `torii console` use the context file {}",
        host.context_file().display()
    ));
    Ok(())
}
