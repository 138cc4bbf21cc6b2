//! `torii run`: everything that one host runs, as one service. Each part is the ordinary command in a
//! child process (decision 042).

mod admin;
mod backend;
mod certificates;
mod failover;
mod files;
pub(super) mod gateways;
mod host;
mod ports;
mod processes;
mod site;
mod writer;

use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::Args;
use torii_api_types::tokens::ZoneTokenRequest;
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_local::Server;
use torii_runtime::StopSignals;
use torii_runtime::settings::default_data_dir;

use super::demo::hints::console_link;
use super::generate::zone_token::parse_zone_name;
use super::join_token::{JoinRole, JoinToken};
use super::manifests;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use files::Source;
use gateways::Proxies;
use host::{DataDir, Host, Role, TOKEN_FILE};
use ports::Ports;
use processes::{Processes, RESTART_DELAY, keep_running};
use site::SiteArgs;

/// Lifetime of the tokens of zones and proxies, which renew them.
const TOKEN_LIFETIME: &str = "720h";

const EXAMPLES: &str = "\
Examples:
  torii run --from shop.example.com --to app.internal:3000
                                          serve an application with a certificate from Let's Encrypt
  torii run --from shop.example.com --to localhost:3000 --cert shop.crt --key shop.key
  torii run --from localhost:8443 --to localhost:3000
                                          the same with a local CA, and without privileges
  torii run --from shop.example.com --to localhost:3000 --address 10.0.0.1 --failover
                                          let this host and those that join as zones cover for each other
  torii run -f gateways/                  apply the files in a directory, and again whenever one is saved
  torii run -f gateways/ --address 10.0.0.1
                                          let other hosts join; see `torii generate join-token`
  torii run --join-token-file west.token  become a zone, a proxy or a global node of another installation

Starts a global node, a zone, and a proxy for each gateway. The first start creates all credentials and adds a context, so
the other commands work at once. With --from or -f, whatever an earlier `torii run` applied and is no longer given is
deleted. Resources from `torii apply` stay. The variables TORII_GLOBAL_*, TORII_ZONE_* and TORII_DP_* configure the parts.
SIGTERM and SIGINT drain the proxies and stop everything.";

/// Run a gateway with its control plane as one service, or join another installation
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Run {
    #[command(flatten)]
    site: SiteArgs,

    /// Directory or file with all resources. Changes are applied as they are saved
    #[arg(short, long, value_name = "DIR", conflicts_with = "from")]
    file: Option<PathBuf>,

    /// Token from `torii generate join-token`. Only needed on the first start
    #[arg(long, value_name = "TOKEN", env = "TORII_JOIN_TOKEN", hide_env_values = true, conflicts_with_all = ["from", "file", "zone"])]
    join_token: Option<String>,

    /// File with the join token
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "file", "zone", "join_token"])]
    join_token_file: Option<PathBuf>,

    /// Name of the first zone. It cannot be changed later [default: local]
    #[arg(long, value_name = "NAME", value_parser = parse_zone_name)]
    zone: Option<String>,

    /// IP address of this host at which other hosts reach its control planes [default: the previous
    /// one, or 127.0.0.1]
    #[arg(long, value_name = "IP", value_parser = parse_address)]
    address: Option<IpAddr>,

    /// IP address that gateways listen on and publish [default: they listen on all addresses, and publish
    /// --address, or the address from which a joined host reaches its control plane]
    #[arg(long, value_name = "IP", value_parser = parse_address)]
    gateway_address: Option<IpAddr>,

    /// Directory for all state, and for the context file unless TORII_CONFIG is set [default:
    /// ~/.local/share/torii/run, with the usual context file]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Envoy binary [default: as for `torii dp run`]
    #[arg(long, value_name = "PATH", env = "TORII_ENVOY")]
    envoy: Option<PathBuf>,
}

fn parse_address(text: &str) -> Result<IpAddr, &'static str> {
    let address = text.parse().ok();
    let address = address.filter(|address: &IpAddr| !address.is_unspecified());
    address.ok_or("expected one IP address of this host, such as 10.0.0.1")
}

/// Returns the request for the token of a zone's control plane.
pub(super) fn zone_token_request(zone: &str) -> ZoneTokenRequest {
    ZoneTokenRequest {
        zone: zone.to_owned(),
        scope: Some(vec!["cp".to_owned()]),
        valid_for: TOKEN_LIFETIME.to_owned(),
        no_renewal: false,
    }
}

/// The parts that run on this host.
struct Service {
    host: Host,
    processes: Processes,
    global: Option<Server>,
    zone: Option<Server>,
    /// Set if the host has joined as one proxy.
    proxy: Option<Server>,
    /// Whether the data directory was empty. A process that fails then ends the service.
    is_new: bool,
    terminal: Terminal,
}

impl Run {
    pub(crate) async fn run(mut self, terminal: Terminal) -> Result<Exit, Failure> {
        self.gateway_address = self
            .gateway_address
            .or_else(|| self.site.loopback_address());
        // The child processes write to the same terminal.
        let terminal = Terminal {
            progress: false,
            ..terminal
        };
        let dir = self.data_dir.clone().or_else(|| default_data_dir("run"));
        let no_home = || Failure::Usage("HOME is not set: pass --data-dir".to_owned());
        let dir = DataDir::new(&dir.ok_or_else(no_home)?)?;
        let site = self.site.resolve()?;
        if self.site.print
            && let Some(site) = &site
        {
            print(&site.printed()?)?;
            return Ok(Exit::Success);
        }
        let source = site
            .map(|site| Source::Site(Box::new(site)))
            .or_else(|| self.file.clone().map(Source::Files));
        let mut signals = StopSignals::listen().map_err(|error| {
            Failure::Other(format!("failed to install signal handlers: {error}"))
        })?;
        let service = tokio::select! {
            service = self.prepare(dir, source.as_ref(), terminal) => service?,
            _ = signals.next() => return Ok(Exit::Code(130)),
        };
        let mut proxies = Proxies::new(&service.processes, terminal);
        let outcome = tokio::select! {
            outcome = service.run(&mut proxies, source.as_ref()) => outcome,
            _ = signals.next() => Ok(Exit::Success),
        };
        let stop = async {
            proxies.stop().await;
            for server in service
                .proxy
                .iter()
                .chain(&service.zone)
                .chain(&service.global)
            {
                server.stop().await;
            }
        };
        tokio::select! {
            () = stop => {}
            // A second signal kills the processes without waiting.
            _ = signals.next() => proxies.kill().await,
        }
        if service.is_new {
            service.processes.remove_if_unused(&service.host);
        }
        outcome
    }

    /// Checks all input before anything is written or started, and then joins or creates the installation.
    async fn prepare(
        &self,
        dir: DataDir,
        source: Option<&Source>,
        terminal: Terminal,
    ) -> Result<Service, Failure> {
        let saved = dir.load()?;
        let token = self.read_join_token(saved.is_some())?;
        let role = match (&token, &saved) {
            (Some(token), _) => Role::Joined(token.role.clone()),
            (None, Some(saved)) if source.is_none() && self.zone.is_none() => saved.role.clone(),
            (None, _) => {
                let saved = saved.as_ref().and_then(|saved| saved.role.zone());
                Role::First(self.zone.as_deref().or(saved).unwrap_or("local").to_owned())
            }
        };
        if let Some(saved) = saved.as_ref().filter(|saved| saved.role != role) {
            return Err(Failure::Usage(format!(
                "{} already holds {}, so it cannot be used for {role}: choose another --data-dir",
                dir.path().display(),
                saved.role
            )));
        }
        let is_new = saved.is_none();
        let mut host = saved.unwrap_or_else(|| Host {
            role,
            address: Ipv4Addr::LOCALHOST.into(),
            joined: Vec::new(),
            join_token_id: None,
        });
        host.address = self.address.unwrap_or(host.address);
        if self.site.failover && host.address == Ipv4Addr::LOCALHOST {
            return Err(Failure::Usage(
                "--failover needs an address at which the other hosts reach this one: add --address".to_owned(),
            ));
        }
        let envoy = match host.role {
            Role::Joined(JoinRole::Node(_)) => PathBuf::new(),
            _ => torii_agent::find_envoy(self.envoy.as_deref())?,
        };
        let ports = Ports::from_env()?;
        ports.check(&host)?;
        if let Some(address) = self.gateway_address {
            ports::check(address, 0, "a gateway", "--gateway-address", "free a port")?;
        }
        // An existing installation keeps serving its stored resources, whatever is wrong with the files.
        if let Some(source) = source.filter(|source| is_new || matches!(source, Source::Site(..))) {
            source.check(self.gateway_address)?;
        }
        // A new token replaces a credential that has expired or was revoked.
        match token.filter(|token| token.id() != host.join_token_id) {
            None => dir.save(&host)?,
            Some(token) => match dir.join(&mut host, &token).await {
                Ok(()) => {}
                Err(failure) if host.join_token_id.is_none() => {
                    dir.remove_if_unused(&host);
                    return Err(failure);
                }
                Err(failure) => {
                    let warning = format!("the host keeps its previous credentials: {failure}");
                    error::warn(&warning, terminal);
                }
            },
        }
        let flags = ConnectionFlags::from_env();
        let context = if self.data_dir.is_some() && flags.config_file.is_none() {
            dir.file("context.yaml")
        } else {
            flags.path()
        };
        let processes = Processes::new(dir, context, envoy, self.gateway_address, ports, &host)?;
        processes.update_contexts()?;
        Ok(Service {
            global: processes.global(&host),
            zone: processes.zone(&host),
            proxy: match &host.role {
                Role::Joined(JoinRole::Proxy(proxy)) => Some(processes.proxy(proxy)?),
                _ => None,
            },
            host,
            processes,
            is_new,
            terminal,
        })
    }

    /// Returns the join token. Its file may have been deleted once the host has joined.
    fn read_join_token(&self, has_joined: bool) -> Result<Option<JoinToken>, Failure> {
        let file = self
            .join_token_file
            .as_ref()
            .filter(|file| file.exists() || !has_joined);
        let text = file.map(|file| manifests::read(file)).transpose()?;
        let text = text.as_ref().or(self.join_token.as_ref());
        text.map(|text| JoinToken::parse(text)).transpose()
    }
}

impl Service {
    /// Runs until a part fails for good.
    async fn run(
        &self,
        proxies: &mut Proxies<'_>,
        source: Option<&Source>,
    ) -> Result<Exit, Failure> {
        if let Some(proxy) = &self.proxy {
            return self.run_alone(proxy).await;
        }
        match (&self.host.role, &self.global, &self.zone) {
            (Role::First(name), Some(global), Some(zone)) => tokio::select! {
                never = self.supervise(global) => never?,
                never = self.manage(name, source) => never?,
                never = self.run_zone(zone, proxies) => never?,
            },
            (_, _, Some(zone)) => self.run_zone(zone, proxies).await?,
            (_, Some(node), None) => self.run_alone(node).await,
            (_, None, None) => Ok(Exit::Success),
        }
    }

    /// Runs the host's only process, which reports its own errors.
    async fn run_alone(&self, server: &Server) -> Result<Exit, Failure> {
        server.start().await?;
        error::note(&format!("starting {}", self.host.role), self.terminal);
        let is_success = server.wait().await.is_some_and(|status| status.success());
        Ok(if is_success {
            Exit::Success
        } else {
            Exit::Error
        })
    }

    async fn supervise(&self, server: &Server) -> Result<!, Failure> {
        keep_running(server, self.is_new, self.terminal).await
    }

    /// Runs the zone and its proxies. After the first start, none of them waits for the global.
    async fn run_zone(&self, zone: &Server, proxies: &mut Proxies<'_>) -> Result<!, Failure> {
        let serve = async {
            proxies.start_saved()?;
            let admin = self.processes.zone_admin().await?;
            if matches!(self.host.role, Role::Joined(_)) {
                error::note(&format!("{} is ready", self.host.role), self.terminal);
            }
            tokio::select! {
                never = proxies.follow(&admin) => Ok(never),
                never = admin.renew_periodically(self.terminal) => Ok(never),
            }
        };
        tokio::select! {
            never = self.supervise(zone) => never,
            never = serve => never,
        }
    }

    /// Does what needs the global control plane: issues the zone's token, and applies the resources.
    async fn manage(&self, zone: &str, source: Option<&Source>) -> Result<!, Failure> {
        let admin = self.processes.global_admin().await?;
        // The gateways must keep running if the token cannot be renewed.
        let client = loop {
            match admin.client().await {
                Ok(client) => break client,
                Err(failure) => error::warn(&format!("{failure}; trying again"), self.terminal),
            }
            tokio::time::sleep(RESTART_DELAY.1).await;
        };
        // The previous token may have expired while the host was off.
        match client.issue_zone_token(&zone_token_request(zone)).await {
            Ok(token) => self.processes.dir.write(TOKEN_FILE, &token)?,
            Err(error) if self.is_new => return Err(error.into()),
            Err(error) => {
                let warning = format!("the zone keeps its previous token: {error}");
                error::warn(&warning, self.terminal);
            }
        }
        self.print_console(&client).await?;
        let follow = async {
            match source {
                Some(source) => source.follow(&admin, &self.processes, self.terminal).await,
                None => {
                    files::record_failure(&self.processes.dir, None, self.terminal);
                    std::future::pending().await
                }
            }
        };
        tokio::select! {
            failed = Box::pin(follow) => failed,
            never = admin.renew_periodically(self.terminal) => Ok(never),
        }
    }

    async fn print_console(&self, client: &RestClient) -> Result<(), Failure> {
        // The link logs an administrator in, so it must not reach a log.
        if std::io::stdout().is_terminal()
            && self.processes.ports.has_http
            && let Ok(link) = console_link(client).await
        {
            print(link.trim_start())?;
        }
        let context = self.processes.context.display();
        print(&format!(
            "The control plane is ready. `torii status` and `torii console` use the context file {context}"
        ))
    }
}
