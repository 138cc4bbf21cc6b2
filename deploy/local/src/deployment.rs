//! A running local deployment.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;
use torii_api_types::status::{ProxyState, Status};

use torii_agent::{EnvoyAdmin, SocketDir};
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_runtime::process::Launcher;

use super::address_lock::AddressLock;
use super::resources::HOST;
use super::server::clear_torii_env;
use super::{
    HttpProbe, Layout, LocalError, LocalOptions, ProbeResponse, Server, start, wait_until,
};

/// Timeout of a `torii` command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

/// A running deployment. Dropping it kills every process and removes its files, unless a directory
/// was specified.
#[derive(Debug)]
pub struct LocalDeployment {
    // Fields are in drop order: gateways go first, so that they do not see their zone exit.
    pub(super) zones: Vec<LocalZone>,
    pub(super) globals: Vec<Server>,
    pub(super) layout: Layout,
    pub(super) probe: HttpProbe,
    pub(super) binary: PathBuf,
    pub(super) launcher: Launcher,
    /// `None` if no Envoy binary is configured.
    pub(super) envoy: Option<PathBuf>,
    pub(super) temp_dir: Option<TempDir>,
    pub(super) _address_lock: AddressLock,
}

/// The processes of one zone.
#[derive(Debug)]
pub struct LocalZone {
    /// The gateway: `torii dp run` and its Envoy.
    pub gateway: Option<Server>,
    /// The demo application.
    pub app: Option<Server>,
    /// The zone's control plane.
    pub control_plane: Server,
    /// Zero-based index of the zone.
    pub index: usize,
}

impl LocalDeployment {
    /// Starts all processes, each as soon as its dependencies are ready.
    ///
    /// # Errors
    /// Fails if a process does not start or exits. The error includes the end of its log, and the
    /// other processes are stopped.
    pub async fn start(options: LocalOptions) -> Result<Self, LocalError> {
        start::start(options).await
    }

    /// Returns the addresses and file paths.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Returns the HTTP client for requests through the gateways.
    pub fn probe(&self) -> &HttpProbe {
        &self.probe
    }

    /// Returns the global node at the zero-based `index`.
    ///
    /// # Errors
    /// Fails if there is no such node.
    pub fn global(&self, index: usize) -> Result<&Server, LocalError> {
        let missing =
            || LocalError::Unexpected(format!("the deployment has no global node {index}"));
        self.globals.get(index).ok_or_else(missing)
    }

    /// Returns all global nodes.
    pub fn globals(&self) -> &[Server] {
        &self.globals
    }

    /// Returns the processes of a zone.
    ///
    /// # Errors
    /// Fails if there is no such zone.
    pub fn zone(&self, name: &str) -> Result<&LocalZone, LocalError> {
        let missing = || LocalError::Unexpected(format!("the deployment has no zone {name}"));
        self.zones
            .iter()
            .find(|zone| zone.control_plane.name() == name)
            .ok_or_else(missing)
    }

    /// Returns all zones.
    pub fn zones(&self) -> &[LocalZone] {
        &self.zones
    }

    /// Returns the gateway of a zone.
    ///
    /// # Errors
    /// Fails if there is no such zone or it has no gateway.
    pub fn gateway(&self, zone: &str) -> Result<&Server, LocalError> {
        let missing = || LocalError::Unexpected(format!("zone {zone} has no gateway"));
        self.zone(zone)?.gateway.as_ref().ok_or_else(missing)
    }

    /// Selects the `torii` binary for CLI commands and for processes that are added later. See
    /// [`Server::set_binary`] for existing processes.
    pub fn set_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// Runs `torii` with the global admin context and returns its standard output.
    ///
    /// # Errors
    /// Fails if the exit code is not 0.
    pub async fn torii(&self, arguments: &[&str], input: &str) -> Result<String, LocalError> {
        torii(
            &self.binary,
            &self.layout.global_context(),
            arguments,
            input,
        )
        .await
    }

    /// Like [`torii`](Self::torii), with a zone's admin context.
    ///
    /// # Errors
    /// Fails if the exit code is not 0.
    pub async fn torii_in(
        &self,
        zone: &str,
        arguments: &[&str],
        input: &str,
    ) -> Result<String, LocalError> {
        torii(
            &self.binary,
            &self.layout.zone_context(zone),
            arguments,
            input,
        )
        .await
    }

    /// Runs `torii apply -f -` against the global control plane.
    ///
    /// # Errors
    /// Fails if the resources are rejected.
    pub async fn apply(&self, yaml: &str) -> Result<String, LocalError> {
        self.torii(&["apply", "-f", "-"], yaml).await
    }

    /// Waits until every zone and proxy has the latest revision, and every gateway is connected.
    /// Unlike `--wait`, it ignores errors such as a route without a backend.
    ///
    /// # Errors
    /// Fails if that does not happen within a minute.
    pub async fn wait_for_proxies(&self) -> Result<(), LocalError> {
        let written = self.status().await?;
        let gateways = self
            .zones
            .iter()
            .filter(|zone| zone.gateway.is_some())
            .count();
        let timeout = Duration::from_secs(60);
        wait_until("all proxies have the latest revision", timeout, || async {
            let status = self.status().await.map_err(|error| error.to_string())?;
            let zones = || status.zones.iter().filter(|zone| zone.reports_proxies());
            let proxies = || zones().flat_map(|zone| &zone.proxies);
            let is_done = zones().all(|zone| zone.has_revision(written.epoch, written.revision))
                && proxies().count() >= gateways
                && proxies().all(|proxy| proxy.state == ProxyState::Acknowledged);
            is_done
                .then_some(())
                .ok_or_else(|| format!("{:?}", status.zones))
        })
        .await
    }

    /// Runs `torii apply -f - --wait=60s` against the global control plane.
    ///
    /// # Errors
    /// Fails if the control plane or Envoy rejects the resources, or they are not served in time.
    pub async fn apply_and_wait(&self, yaml: &str) -> Result<String, LocalError> {
        self.torii(&["apply", "-f", "-", "--wait=60s"], yaml).await
    }

    /// Returns a client for the global control plane's REST API.
    ///
    /// # Errors
    /// Fails if the context file is invalid.
    pub fn client(&self) -> Result<RestClient, LocalError> {
        client(&self.layout.global_context())
    }

    /// Returns a client for a zone's REST API.
    ///
    /// # Errors
    /// Fails if the context file is invalid.
    pub fn zone_client(&self, zone: &str) -> Result<RestClient, LocalError> {
        client(&self.layout.zone_context(zone))
    }

    /// Returns the status of the global control plane and its zones.
    ///
    /// # Errors
    /// Fails if no node responds.
    pub async fn status(&self) -> Result<Status, LocalError> {
        Ok(self.client()?.status().await?)
    }

    /// Waits for a running leader and returns its index.
    ///
    /// # Errors
    /// Fails if there is none within a minute.
    pub async fn leader(&self) -> Result<usize, LocalError> {
        wait_until(
            "the global has a leader",
            Duration::from_secs(60),
            || async {
                let status = self.status().await.map_err(|error| error.to_string())?;
                let leader = status.nodes.iter().find(|node| node.leader);
                let name = leader
                    .map(|node| node.name.as_str())
                    .ok_or("no node reports being the leader")?;
                let index = self
                    .globals
                    .iter()
                    .position(|server| server.name() == name)
                    .ok_or_else(|| format!("leader {name} is not a node of this deployment"))?;
                match self.globals.get(index) {
                    Some(server) if server.is_running().await => Ok(index),
                    _ => Err(format!("reported leader {name} is not running")),
                }
            },
        )
        .await
    }

    /// Sends a request for the demo's hostname through a zone's gateway.
    ///
    /// # Errors
    /// Returns a description of the failure if no response arrives.
    pub async fn request(&self, zone: &str, path: &str) -> Result<ProbeResponse, String> {
        let index = self.zone(zone).map_err(|error| error.to_string())?.index;
        let url = format!("{}{path}", self.layout.gateway_url(index));
        self.probe.get(&url, Some(HOST)).await
    }

    /// Fetches an admin endpoint, such as `/clusters`, from the Envoy of a zone's gateway.
    ///
    /// # Errors
    /// Fails if the zone has no gateway or the admin request fails.
    pub async fn envoy_admin(&self, zone: &str, path: &str) -> Result<String, LocalError> {
        self.proxy_admin(self.gateway(zone)?.name(), path).await
    }

    /// Like [`envoy_admin`](Self::envoy_admin), for any proxy of the mesh `default`.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub async fn proxy_admin(&self, name: &str, path: &str) -> Result<String, LocalError> {
        let sockets = SocketDir::path(&self.layout.data_dir(name), &format!("{name}-default"));
        let response = EnvoyAdmin::new(&sockets.join("admin.sock")).get(path).await;
        response.map_err(|error| {
            LocalError::Unexpected(format!("Envoy admin request to {name} failed: {error}"))
        })
    }

    /// Waits until a global node is ready.
    ///
    /// # Errors
    /// Fails if the node exits or is not ready within a minute.
    pub async fn wait_global_ready(&self, index: usize) -> Result<(), LocalError> {
        let url = format!("http://{}:5680/ready", self.layout.node_address(index));
        self.wait_ready(self.global(index)?, &url).await
    }

    /// Waits until a zone control plane is ready.
    ///
    /// # Errors
    /// Fails if the zone exits or is not ready within a minute.
    pub async fn wait_zone_ready(&self, name: &str) -> Result<(), LocalError> {
        let zone = self.zone(name)?;
        let url = format!("http://{}:5680/ready", self.layout.zone_address(zone.index));
        self.wait_ready(&zone.control_plane, &url).await
    }

    /// Waits until `url` returns a success status.
    pub(super) async fn wait_ready(&self, server: &Server, url: &str) -> Result<(), LocalError> {
        let condition = format!("{} is ready", server.name());
        wait_until(&condition, Duration::from_secs(60), || async {
            // Stop waiting if the process has exited.
            if let Err(exited) = server.check().await {
                return Ok(Err(exited));
            }
            match self.probe.get(url, None).await {
                Ok(response) if response.status.is_success() => Ok(Ok(())),
                Ok(response) => Err(format!("{url}: {} {}", response.status, response.body)),
                Err(error) => Err(error),
            }
        })
        .await?
    }

    /// Checks that no process has exited unexpectedly.
    ///
    /// # Errors
    /// Returns the error of the first process that has.
    pub async fn check(&self) -> Result<(), LocalError> {
        for server in self.servers() {
            server.check().await?;
        }
        Ok(())
    }

    /// Adds a global node as an operator would, waits until it is ready and returns its index.
    ///
    /// # Errors
    /// Fails if the cluster rejects the node or the node exits.
    pub async fn join(&mut self) -> Result<usize, LocalError> {
        let index = self.add_stopped_node();
        self.start_joining(index).await?;
        Ok(index)
    }

    /// Adds a global node for [`start_joining`](Self::start_joining), and returns its index.
    pub fn add_stopped_node(&mut self) -> usize {
        let index = self.globals.len();
        self.globals.push(start::joining_node(self, index));
        index
    }

    /// [Joins](Self::join) two nodes concurrently.
    ///
    /// # Errors
    /// See [`join`](Self::join).
    pub async fn join_two(&mut self) -> Result<(), LocalError> {
        let first = self.globals.len();
        for index in [first, first + 1] {
            self.globals.push(start::joining_node(self, index));
        }
        tokio::try_join!(self.start_joining(first), self.start_joining(first + 1))?;
        Ok(())
    }

    /// Issues a join token for a node [added](Self::join) earlier, starts the node and waits until
    /// it is ready. Use it for a first start or after the node lost its disk.
    ///
    /// # Errors
    /// See [`join`](Self::join).
    pub async fn start_joining(&self, index: usize) -> Result<(), LocalError> {
        let server = self.global(index)?;
        let node = format!("{}={}", server.name(), self.layout.node_address(index));
        let token = self.torii(&["global", "members", "add", &node], "").await?;
        start::write_private_file(
            &self.layout.file(&format!("{}.token", server.name())),
            &token,
        )?;
        server.start().await?;
        self.wait_global_ready(index).await
    }

    /// Returns all processes.
    pub fn servers(&self) -> impl Iterator<Item = &Server> {
        let zones = self.zones.iter().flat_map(|zone| {
            zone.gateway
                .iter()
                .chain(&zone.app)
                .chain([&zone.control_plane])
        });
        zones.chain(&self.globals)
    }

    /// Gracefully stops the gateways, applications, zones and global nodes, in that order, and
    /// removes a temporary directory.
    pub async fn stop(self) {
        for zone in &self.zones {
            for server in zone.gateway.iter().chain(&zone.app) {
                server.stop().await;
            }
        }
        let zones = self.zones.iter().map(|zone| zone.control_plane.stop());
        join_all(zones).await;
        join_all(self.globals.iter().map(Server::stop)).await;
    }

    /// Keeps the deployment's files for troubleshooting and returns their directory.
    pub fn keep_files(&mut self) -> &Path {
        if let Some(temp_dir) = self.temp_dir.take() {
            let _ = temp_dir.keep();
        }
        &self.layout.dir
    }
}

/// Awaits all futures concurrently.
async fn join_all(futures: impl Iterator<Item = impl Future<Output = ()>>) {
    let mut futures: Vec<_> = futures.map(Box::pin).collect();
    std::future::poll_fn(|context| {
        futures.retain_mut(|future| future.as_mut().poll(context).is_pending());
        if futures.is_empty() {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
}

fn client(context: &Path) -> Result<RestClient, LocalError> {
    let target = ControlPlaneTarget::resolve(&ConnectionFlags {
        config_file: Some(context.to_owned()),
        ..ConnectionFlags::default()
    })?;
    Ok(RestClient::new(&target)?)
}

/// Runs a `torii` command to completion.
pub(super) async fn torii(
    binary: &Path,
    context: &Path,
    arguments: &[&str],
    input: &str,
) -> Result<String, LocalError> {
    let command_error = |status: String, stderr: String| LocalError::Command {
        command: arguments.join(" "),
        status,
        stderr,
    };
    let mut command = Command::new(binary);
    clear_torii_env(&mut command);
    command.args(arguments).env("TORII_CONFIG", context);
    // Keep the CLI's cache with the deployment's files instead of in the home directory.
    command.env("XDG_CACHE_HOME", context.with_file_name("cache"));
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut command = tokio::process::Command::from(command);
    let mut child = command
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| command_error(error.to_string(), String::new()))?;
    if let Some(mut stdin) = child.stdin.take() {
        // A command that does not read its input closes it. Its own error is more useful than this
        // one.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    let output = tokio::time::timeout(COMMAND_TIMEOUT, child.wait_with_output())
        .await
        .map_err(|_| {
            command_error(
                format!("timed out after {} s", COMMAND_TIMEOUT.as_secs()),
                String::new(),
            )
        })?
        .map_err(|error| command_error(error.to_string(), String::new()))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(command_error(output.status.to_string(), stderr))
}
