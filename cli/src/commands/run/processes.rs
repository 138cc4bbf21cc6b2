//! The command lines of a host's processes, and the clients of its control planes.

use std::net::{
    IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs as _, UdpSocket,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use torii_client::context::{Context, ContextError, ContextFile};
use torii_local::{HttpProbe, Server, wait_until};
use torii_runtime::Backoff;
use torii_runtime::process::Launcher;
use torii_runtime::settings::loopback;
use torii_telemetry::log::{FILTER_ENV_VAR, FORMAT_ENV_VAR};

use super::admin::LocalAdmin;
use super::gateways::GatewayProxy;
use super::host::{CA_FILE, DataDir, Host, Role, TOKEN_FILE};
use super::ports::{DiagnosticsPort, Ports};
use crate::commands::demo::current_binary;
use crate::commands::join_token::JoinRole;
use crate::error::Failure;
use crate::output::{Terminal, error};

/// First and longest delay before a process is started again.
pub(super) const RESTART_DELAY: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(30));

/// Builds the processes of a host.
#[derive(Debug)]
pub(super) struct Processes {
    pub(super) dir: DataDir,
    /// The context file of the user's commands.
    pub(super) context: PathBuf,
    pub(super) ports: Ports,
    binary: PathBuf,
    envoy: PathBuf,
    address: IpAddr,
    gateway_address: Option<IpAddr>,
    /// The hosts of the control plane that this one has joined, as in a URL.
    joined: Vec<String>,
    /// Whether the proxies belong to a zone on another host.
    has_remote_zone: bool,
}

impl Processes {
    pub(super) fn new(
        dir: DataDir,
        context: PathBuf,
        envoy: PathBuf,
        gateway_address: Option<IpAddr>,
        ports: Ports,
        host: &Host,
    ) -> Result<Self, Failure> {
        let urls = host
            .joined
            .iter()
            .filter_map(|url| url.parse::<http::Uri>().ok());
        Ok(Self {
            dir,
            context,
            ports,
            binary: current_binary()?,
            envoy,
            address: host.address,
            gateway_address,
            joined: urls
                .filter_map(|url| url.host().map(str::to_owned))
                .collect(),
            has_remote_zone: host.role.zone().is_none(),
        })
    }

    /// Returns the global node, if the host has one.
    pub(super) fn global(&self, host: &Host) -> Option<Server> {
        let role_flags = match &host.role {
            Role::First(_) => vec![
                format!("--address={}", self.address),
                format!("--http={}", self.ports.has_http),
                "--defer-rsa-keys".to_owned(),
            ],
            Role::Joined(JoinRole::Node(_)) => {
                let peer = host.joined.first()?.parse::<http::Uri>().ok()?;
                let peer = format!("--join={}", peer.authority()?);
                vec![peer, self.path_flag("token-file", TOKEN_FILE)]
            }
            Role::Joined(JoinRole::Zone(_) | JoinRole::Proxy(_)) => return None,
        };
        let flags = [role_flags, vec![self.path_flag("data-dir", "global")]].concat();
        Some(self.server("the global node", "global", flags))
    }

    /// Returns the zone's control plane, if the host has one.
    pub(super) fn zone(&self, host: &Host) -> Option<Server> {
        let (globals, ca) = match host.role {
            Role::First(_) => (self.own_url("grpcs", self.ports.kds), "global/node/ca.crt"),
            Role::Joined(_) => (self.joined_urls("grpcs", self.ports.kds), CA_FILE),
        };
        let flags = vec![
            format!("--name={}", host.role.zone()?),
            format!("--address={}", self.address),
            format!("--api-port={}", self.ports.zone_api),
            format!("--diagnostics-port={}", self.ports.zone_diagnostics.number),
            format!("--global-address={globals}"),
            "--discover-global-nodes".to_owned(),
            // The first zone starts together with the global node, which then issues its token.
            format!("--wait-for-token-file={}", self.joined.is_empty()),
            self.path_flag("global-ca-file", ca),
            self.path_flag("token-file", TOKEN_FILE),
            self.path_flag("data-dir", "zone"),
        ];
        Some(self.server("the zone", "zone", flags))
    }

    /// Returns the agent of a proxy, whose token must have been saved.
    pub(super) fn proxy(&self, proxy: &GatewayProxy) -> Result<Server, Failure> {
        let (zone, ca) = if self.has_remote_zone {
            (self.joined_urls("https", self.ports.dataplane), CA_FILE)
        } else {
            (self.own_url("https", self.ports.dataplane), "zone/ca.crt")
        };
        let listens = match self.gateway_address {
            Some(address) => address.to_string(),
            None if TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok() => {
                "0.0.0.0,::".to_owned()
            }
            None => "0.0.0.0".to_owned(),
        };
        // Only a proxy with a loopback address may have backends on its own host.
        let address = self
            .gateway_address
            .map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), loopback);
        let dataplane = proxy.file("dataplane.json");
        let document = proxy.dataplane(address, self.advertised_address());
        self.dir.write(&dataplane, &document.to_string())?;
        let flags = vec![
            format!("--cp-address={zone}"),
            format!("--extra-listen-address={listens}"),
            format!("--envoy={}", self.envoy.display()),
            // A process of an earlier start may not have deregistered.
            "--replace".to_owned(),
            self.path_flag("ca-cert-file", ca),
            self.path_flag("dataplane-file", &dataplane),
            self.path_flag("dataplane-token-file", &proxy.file(TOKEN_FILE)),
            self.path_flag("state-dir", &proxy.file("state")),
        ];
        Ok(self.server(&format!("the proxy {}", proxy.name), "dp", flags))
    }

    /// Returns the address at which clients and other zones reach the host's gateways.
    fn advertised_address(&self) -> IpAddr {
        let given = self.gateway_address.unwrap_or(self.address);
        if self.gateway_address.is_some() || given != Ipv4Addr::LOCALHOST {
            return given;
        }
        self.joined
            .iter()
            .find_map(|host| source_address(host))
            .unwrap_or(given)
    }

    fn server(&self, name: &str, command: &str, flags: Vec<String>) -> Server {
        let arguments = [vec![command.to_owned(), "run".to_owned()], flags].concat();
        let launcher = Launcher::from_binary(&self.binary);
        let context = self.context.clone();
        let server = Server::attached(name, launcher, &self.binary, arguments, context);
        // A host's only process says itself when it is ready.
        if !self.has_remote_zone && std::env::var_os(FILTER_ENV_VAR).is_none() {
            // All parts have the same limit of open files, so one warning is enough.
            let filter = match command {
                "zone" => "warn",
                _ => "warn,torii_runtime::fd_limit=off",
            };
            server.set_variable(FILTER_ENV_VAR, Some(filter));
        }
        if std::env::var_os(FORMAT_ENV_VAR).is_none() {
            server.set_variable(FORMAT_ENV_VAR, Some("text"));
        }
        server
    }

    fn path_flag(&self, flag: &str, file: &str) -> String {
        format!("--{flag}={}", self.dir.file(file).display())
    }

    fn own_url(&self, scheme: &str, port: u16) -> String {
        format!("{scheme}://{}", SocketAddr::new(self.address, port))
    }

    fn joined_urls(&self, scheme: &str, port: u16) -> String {
        let hosts = self.joined.iter();
        hosts
            .map(|host| format!("{scheme}://{host}:{port}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Waits until the global node is ready, and returns an administrator's access.
    pub(super) async fn global_admin(&self) -> Result<LocalAdmin, Failure> {
        self.admin(
            "global",
            "global/node/ca.crt",
            self.ports.global_diagnostics,
        )
        .await
    }

    /// Like [`Self::global_admin`], for the zone.
    pub(super) async fn zone_admin(&self) -> Result<LocalAdmin, Failure> {
        self.admin("zone", "zone/ca.crt", self.ports.zone_diagnostics)
            .await
    }

    async fn admin(
        &self,
        part: &str,
        ca_file: &str,
        diagnostics: DiagnosticsPort,
    ) -> Result<LocalAdmin, Failure> {
        let file = self.dir.file(part).join("context.yaml");
        let ready = diagnostics.destination(self.address);
        let probe = HttpProbe::new();
        let ready = format!("http://{ready}/ready");
        // A global node waits for a majority, however long that takes.
        let timeout = Duration::from_secs(u32::MAX.into());
        wait_until(part, timeout, || async {
            let is_ready = probe.get(&ready, None).await?.status.is_success();
            (is_ready && file.exists())
                .then_some(())
                .ok_or_else(String::new)
        })
        .await?;
        Ok(LocalAdmin {
            dir: self.dir.file(part),
            ca_file: self.dir.file(ca_file),
            user_context: self.context.clone(),
        })
    }

    /// Like [`DataDir::remove_if_unused`], and also removes the user's context of the removed node.
    pub(super) fn remove_if_unused(&self, host: &Host) {
        let own_file = self.dir.file("global/context.yaml");
        let loaded = load_context(&own_file);
        self.dir.remove_if_unused(host);
        if let Ok(local_context) = loaded
            && !own_file.exists()
        {
            // The next start replaces a context that remains.
            let _ = ContextFile::update(&self.context, |file| {
                file.contexts
                    .retain(|_, other| other.ca != local_context.ca);
                let contexts = &file.contexts;
                file.current.take_if(|name| !contexts.contains_key(name));
                Ok::<_, ContextError>(())
            });
        }
    }

    /// Corrects the contexts that the control planes wrote at their first start, if the address has
    /// changed since.
    pub(super) fn update_contexts(&self) -> Result<(), ContextError> {
        for (part, port) in [
            ("global", self.ports.global_api),
            ("zone", self.ports.zone_api),
        ] {
            let own_file = self.dir.file(part).join("context.yaml");
            if !own_file.exists() {
                continue;
            }
            let local_context = load_context(&own_file)?;
            let url = Some(self.own_url("https", port));
            if local_context.address == url {
                continue;
            }
            for path in [&self.context, &own_file] {
                ContextFile::update(path, |file| {
                    for other in file.contexts.values_mut() {
                        if (&other.ca, &other.address)
                            == (&local_context.ca, &local_context.address)
                        {
                            other.address.clone_from(&url);
                        }
                    }
                    Ok::<_, ContextError>(())
                })?;
            }
        }
        Ok(())
    }
}

/// Returns the address from which this host connects to the host of a URL. It sends no packet there.
fn source_address(host: &str) -> Option<IpAddr> {
    format!("{host}:1")
        .to_socket_addrs()
        .ok()?
        .find_map(|peer| {
            let any = if peer.is_ipv4() {
                "0.0.0.0:0"
            } else {
                "[::]:0"
            };
            let socket = UdpSocket::bind(any).ok()?;
            socket.connect(peer).ok()?;
            Some(socket.local_addr().ok()?.ip())
        })
}

pub(super) fn load_context(file: &Path) -> Result<Context, ContextError> {
    Ok(ContextFile::load(file)?.select(None, file)?.1.clone())
}

/// Starts a process, and again whenever it exits, so that the other parts keep running.
///
/// # Errors
/// Fails if the process cannot be started, or if `is_new` and it exits soon after its first start.
pub(super) async fn keep_running(
    server: &Server,
    mut is_new: bool,
    terminal: Terminal,
) -> Result<!, Failure> {
    let mut backoff = Backoff::new(RESTART_DELAY.0, RESTART_DELAY.1);
    loop {
        let started = Instant::now();
        server.start().await?;
        let status = server.wait().await.unwrap_or_default();
        let exited = format!("{} has exited ({status})", server.name());
        if started.elapsed() > RESTART_DELAY.1 {
            backoff.reset();
        } else if is_new && status.code().is_some_and(|code| code != 0) {
            return Err(Failure::Other(format!("{exited}; the cause is above")));
        }
        is_new = false;
        error::warn(&format!("{exited}; starting it again"), terminal);
        backoff.wait().await;
    }
}
