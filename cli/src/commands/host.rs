//! `torii host`: adds, reloads, removes and recovers the hosts of `torii run`.

mod service;

use std::io::Read as _;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::{Args, Subcommand};
use torii_api_types::hosts::{HostList, InvitationRequest, StoreRole};
use torii_client::context::{ConnectionFlags, Context, ControlPlaneTarget, RedactedString};
use torii_client::{ConnectVia, RestClient};
use torii_host::Invitation;
use torii_host::control::{self, HostStatus, MembershipRequest, Request};
use torii_resource::duration::DurationArg;

use super::connect;
use super::global::snapshot::{describe, read_backup};
use super::run::parse_address;
use crate::error::{Exit, Failure};
use crate::output::progress::Progress;
use crate::output::table::TextTable;
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use service::LocalHost;

const EXAMPLES: &str = "\
Examples:
  sudo torii host invite                  on a host that runs: print an invitation
  sudo torii host join INVITATION         on each new host: start the service, and join
  torii host list
  torii host remove edge-3

Every host serves all gateways. With three that hold the store, any one can fail. `list` and `remove` use a context. The
other commands act on the `torii run` of this host.";

/// Add, reload, remove and recover the hosts of `torii run`
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct HostCommand {
    #[command(subcommand)]
    command: HostSubcommand,
}

#[derive(Debug, Subcommand)]
enum HostSubcommand {
    Invite(Invite),
    Join(Join),
    List(List),
    Remove(Remove),
    /// Replace the binaries and the settings without refusing a connection
    #[command(after_help = "Example:\n  sudo torii host reload\n\n\
`systemctl reload torii` runs this command. The installed binary first checks the settings. If that fails, nothing is\n\
replaced, and the exit code is 1. Open streams stay with the old Envoy for an hour, or until the configuration changes.")]
    Reload(LocalHost),
    /// Write this host's files to the store, even over newer changes
    #[command(after_help = "Example:\n  sudo torii host apply-files\n\n\
Status names the resources that were changed in another way. If the directory is empty, this deletes what came from it.")]
    ApplyFiles(LocalHost),
    Recover(Recover),
}

/// Print an invitation, with which any number of hosts can join
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  sudo torii host invite
  sudo torii host invite --no-store --valid-for 1h

The control planes of this host start to listen on its address, if they were on loopback. `torii tokens list` shows the
invitation, and `torii tokens revoke` ends it. Keep it secret: a host that holds the store gets all keys.")]
struct Invite {
    /// The hosts only serve gateways. They get no copy of the store, and no administrator's token
    #[arg(long)]
    no_store: bool,

    /// Time within which hosts can join, also again after their disk was wiped
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    /// IP address at which the other hosts reach this one [default: the current one, or that of the default route]
    #[arg(long, value_name = "IP", value_parser = parse_address)]
    address: Option<IpAddr>,

    #[command(flatten)]
    host: LocalHost,
}

/// Start the service, and join an installation
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  sudo torii host join torii-invitation-...
  sudo torii host join - < invitation

The host has the name of its hostname, and replaces an earlier host with that name unless that one is running. A host that
has joined before gets new tokens, unless it is connected. Without the service, use `torii run --invitation`.")]
struct Join {
    /// Output of `torii host invite`, or - for standard input
    #[arg(value_name = "INVITATION")]
    invitation: String,

    #[command(flatten)]
    host: LocalHost,
}

/// List the hosts
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii host list -o json")]
struct List {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Remove another host, and revoke its tokens and all invitations
#[derive(Args, Debug)]
#[command(after_help = "\
Example:
  torii host remove edge-3

If the host still runs, its gateways keep their last configuration. Take it out of the load balancer, and stop it.")]
struct Remove {
    /// Name of the host
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Continue with this host's copy of the store, or with a backup, after the quorum is lost for good
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  sudo torii host recover --yes                                        on a host that has survived
  sudo torii host recover --backup FILE --key-file backup.key --yes    on an empty host

Changes that only the lost hosts had are lost. The other hosts reconnect by themselves, also those that return later.")]
struct Recover {
    /// Backup from `torii global snapshot save`, or a scheduled one
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,

    /// Key file that the backup was encrypted with
    #[arg(long, value_name = "FILE", requires = "backup")]
    key_file: Option<PathBuf>,

    /// Confirm that later changes may be lost
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    host: LocalHost,
}

impl HostCommand {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            HostSubcommand::Invite(invite) => invite.run(terminal).await?,
            HostSubcommand::Join(join) => join.run(terminal).await?,
            HostSubcommand::List(List { output, connection }) => {
                let list = connect(&connection, terminal)?.hosts().await?;
                match output {
                    OutputFormat::Table => print(&render(&list, terminal))?,
                    format => print_document(&list, format)?,
                }
            }
            HostSubcommand::Remove(Remove { name, connection }) => {
                let removed = connect(&connection, terminal)?.remove_host(&name).await?;
                print(&format!(
                    "removed {name}, and revoked its tokens and all invitations"
                ))?;
                for warning in &removed.warnings {
                    error::warn(warning, terminal);
                }
            }
            HostSubcommand::Reload(host) => {
                host.request::<()>(Request::Reload, "reloading", terminal)
                    .await?;
                print("reloaded")?;
            }
            HostSubcommand::ApplyFiles(host) => {
                host.request::<()>(Request::ApplyFiles, "applying the files", terminal)
                    .await?;
                print("the store has the resources of this host's files")?;
            }
            HostSubcommand::Recover(recover) => recover.run(terminal).await?,
        }
        Ok(Exit::Success)
    }
}

impl LocalHost {
    async fn request<T: serde::de::DeserializeOwned>(
        &self,
        request: Request,
        step: &str,
        terminal: Terminal,
    ) -> Result<T, Failure> {
        let mut progress = Progress::new(terminal);
        progress.step(step);
        let answer = control::send(&self.dir()?, &request).await?;
        progress.done();
        Ok(answer)
    }
}

impl Invite {
    async fn run(self, terminal: Terminal) -> Result<(), Failure> {
        let publish = Request::Membership(MembershipRequest::Publish {
            address: self.address,
        });
        let step = "opening the control planes to other hosts";
        let context: Context = self.host.request(publish, step, terminal).await?;
        let target = ControlPlaneTarget::from_context(&context, "".as_ref())?;
        let request = InvitationRequest {
            holds_store: !self.no_store,
            valid_for: self.valid_for.to_go(),
        };
        let token = RestClient::via(&target, &ConnectVia::Direct)?
            .invite(&request)
            .await?;
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for url in &target.addresses {
            addresses.extend(
                url.authority()
                    .and_then(|found| found.as_str().parse::<SocketAddr>().ok()),
            );
        }
        let shown: Vec<_> = addresses
            .iter()
            .map(|address| address.ip().to_string())
            .collect();
        let invitation = Invitation {
            addresses,
            ca: target.ca,
            token: RedactedString::new(&token),
            holds_store: !self.no_store,
        };
        // If this host's disk is wiped, it must join the others, and not found a second installation.
        let for_this_host = (!self.no_store).then_some(&invitation);
        if let Err(failure) = self.host.save_invitation(for_this_host) {
            let warning = format!(
                "{failure}. Without that file, this host would create a second installation after its data directory is wiped"
            );
            error::warn(&warning, terminal);
        } else if !self.host.is_service()? {
            let note = "give this host an invitation too, with `torii run --invitation-file`. Otherwise it would create a second installation after its data directory is wiped";
            error::note(note, terminal);
        }
        print(&invitation.encode())?;
        let note = format!(
            "within {}, run on each new host: sudo torii host join INVITATION\nThey connect to {}. To end the invitation: torii tokens revoke {}",
            self.valid_for,
            shown.join(" or "),
            invitation.id().unwrap_or_default()
        );
        error::note(&note, terminal);
        Ok(())
    }
}

impl Join {
    async fn run(mut self, terminal: Terminal) -> Result<(), Failure> {
        if self.invitation == "-" {
            self.invitation.clear();
            let read = std::io::stdin().read_to_string(&mut self.invitation);
            read.map_err(|error| {
                Failure::Other(format!("failed to read standard input: {error}"))
            })?;
        }
        let invitation = Invitation::parse(&self.invitation)?;
        self.host.start(Some(&invitation)).await?;
        let join = Request::Membership(MembershipRequest::Join(invitation.clone()));
        let name: String = self.host.request(join, "joining", terminal).await?;
        self.host.save_invitation(Some(&invitation))?;
        print(&format!("joined as the host {name}"))
    }
}

impl Recover {
    async fn run(self, terminal: Terminal) -> Result<(), Failure> {
        let backup = self
            .backup
            .as_deref()
            .map(|file| read_backup(file, self.key_file.as_deref()));
        let backup = backup.transpose()?;
        let loss = match &backup {
            Some(backup) => format!(
                "changes since the backup are lost ({})",
                describe(&backup.header).trim_end()
            ),
            None => "changes that only the other hosts have are lost".to_owned(),
        };
        if !self.yes {
            return Err(Failure::Usage(format!(
                "this makes this host the only one that holds the store, and {loss}. If enough of the others can return, start those. Otherwise add --yes"
            )));
        }
        let mut request = MembershipRequest::Recover;
        if let Some(backup) = &backup {
            let mut bytes = Vec::new();
            backup
                .write(&mut bytes, None)
                .map_err(|error| Failure::Other(error.to_string()))?;
            request = MembershipRequest::Restore(RedactedString::new(&BASE64.encode(bytes)));
            self.host.start(None).await?;
        }
        self.host
            .request::<()>(Request::Membership(request), "recovering", terminal)
            .await?;
        print(&format!(
            "recovered: {loss}\nKeep this host running while lost hosts return: without it they can accept writes, which are lost when they rejoin.\nAdd hosts with `torii host invite`, and give up lost ones with `torii host remove`"
        ))
    }
}

fn render(list: &HostList, terminal: Terminal) -> String {
    let mut table = TextTable::new(
        &["NAME", "ADDRESS", "STORE", "STATE"],
        terminal.color_stdout,
    );
    for host in &list.hosts {
        let store = match host.store {
            StoreRole::None => "-",
            StoreRole::Joining => "joining",
            StoreRole::Learner => "learner",
            StoreRole::Voter => "voter",
        };
        let state = if host.connected {
            ("connected", Some(TextStyle::Good))
        } else {
            ("disconnected", Some(TextStyle::Bad))
        };
        let address = host.address.to_string();
        table.row([
            (host.name.as_str(), None),
            (&address, None),
            (store, None),
            state,
        ]);
    }
    table.render()
}

/// Prints the errors of a `torii run` on this host, for a command that cannot reach its control plane.
pub(super) async fn print_local_problems(terminal: Terminal) {
    let Ok(dir) = LocalHost::default().dir() else {
        return;
    };
    if let Ok(HostStatus { problems }) = control::send(&dir, &Request::Status).await {
        for problem in problems {
            error::warn(&format!("`torii run` on this host: {problem}"), terminal);
        }
    }
}
