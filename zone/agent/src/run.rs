//! Starts a worker: fetches the bootstrap, opens the local services and supervises Envoy.

mod inputs;
mod ready;
mod start;
mod stdout;

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;
use torii_dns::DnsServer;
use torii_runtime::process::Launcher;

use crate::bootstrap::ResourceLimits;
use crate::memory_limit::max_heap_size;
use crate::port_steering::PortSteering;
use crate::report::Reporter;
use crate::worker::{Command, Control, Event, next_command};
use crate::xds_cache::Source;
use crate::{
    AccessLogs, AgentFlags, BootstrapClient, DataplaneError, EnvoyAdmin, EnvoyOptions,
    LocalServices, LocalServicesConfig, PolicyServices, ProxyRequest, ProxyType, ReadinessCheck,
    ReadinessPort, ShutdownPlan, SocketDir, SocketPaths, StartingProxy, StateDir, TrafficCounter,
    WorkDir, XdsCache, XdsProxy, ZoneAddresses, ZoneCredentials, find_envoy, read_version,
    supervise, wait_for_port,
};
use crate::{host_check, resolver};
use ready::{report_status, wait_for_successor};
use start::Start;

impl AgentFlags {
    /// Runs one Envoy until it exits or `control` stops it, and returns its exit code.
    ///
    /// # Errors
    /// Fails if a flag is invalid, the zone provides no bootstrap, Envoy cannot be started, or the token
    /// is revoked.
    pub(crate) async fn run_worker(self, mut control: Control) -> Result<u8, DataplaneError> {
        let stopped = async {
            let stops = [Command::Drain, Command::HandOver, Command::Kill];
            while !stops.contains(&next_command(&mut control.commands).await) {}
        };
        let mut prepared = tokio::select! {
            prepared = Box::pin(self.prepare(control.generation)) => prepared?,
            () = stopped => {
                tracing::info!("stopped before starting Envoy");
                return Ok(0);
            }
        };
        let mut command = Launcher::from_current_exe().command(&prepared.envoy);
        command.args(self.envoy_options().arguments(&prepared.bootstrap));
        if control.generation > 0 {
            command.stdin(Stdio::null());
        }
        match stdout::reopenable(io::stdout()) {
            Ok(output) => {
                command.stdout(output);
            }
            Err(error) => tracing::warn!(%error, "access logs to /dev/stdout may fail"),
        }
        let port = Cell::new(prepared.readiness_port.take());
        let serving = async {
            let is_successor = control.generation > 0;
            match self.wait_until_ready(&prepared, is_successor, &port).await {
                Ok(()) => report_status(&prepared.shutdown.xds_proxy, &control.events).await,
                Err(reason) => control.events.send(Event::Failed(reason)).await,
            }
            std::future::pending().await
        };
        let ShutdownPlan {
            xds_proxy, admin, ..
        } = &prepared.shutdown;
        let closing = &prepared.readiness.closing;
        let serving = async {
            tokio::select! {
                never = serving => never,
                never = closing.follow(xds_proxy.cache().closes_connections_at(), admin) => never,
            }
        };
        // A load balancer must not see the failing health check of the old Envoy.
        let close_port = || drop(port.take());
        let supervised = supervise(
            command,
            &prepared.shutdown,
            &mut control.commands,
            serving,
            close_port,
        );
        let (code, has_handed_over) = tokio::select! {
            ended = Box::pin(supervised) => ended?,
            // It can get no further change, so it must serve no further request.
            () = xds_proxy.revoked() => return Err(DataplaneError::Revoked),
        };
        if let Some(logs) = prepared.access_logs {
            logs.finish().await;
        }
        if let Some(traffic) = prepared.traffic {
            traffic.finish().await;
        }
        prepared.reporter.finish().await;
        if has_handed_over {
            prepared.sockets.remove();
        }
        drop(prepared.work_dir);
        Ok(code)
    }

    /// Waits until the proxy is ready. A successor must also have what its predecessor had, and then
    /// shares the readiness port and takes the new connections.
    async fn wait_until_ready(
        &self,
        prepared: &PreparedProxy,
        is_successor: bool,
        port: &Cell<Option<ReadinessPort>>,
    ) -> Result<(), String> {
        if is_successor {
            let cache = prepared.shutdown.xds_proxy.cache();
            wait_for_successor(&prepared.readiness, cache, &prepared.shutdown.admin).await?;
            let opened = self.open_readiness_port(None, true, &prepared.readiness);
            port.set(opened.map_err(|error| error.to_string())?);
            prepared.shutdown.ports.take_over().await;
            cache.resume_saving();
        } else {
            prepared.readiness.wait().await;
        }
        if let Some(traffic) = prepared.traffic.as_ref()
            && (is_successor || self.replace)
        {
            traffic.report_at_once();
        }
        Ok(())
    }

    /// Starts the readiness server, if the flag is set, on `listener` if that is already bound.
    fn open_readiness_port(
        &self,
        listener: Option<TcpListener>,
        is_shared: bool,
        check: &ReadinessCheck,
    ) -> Result<Option<ReadinessPort>, DataplaneError> {
        let Some(address) = self.readiness_address else {
            return Ok(None);
        };
        let listener = listener.map_or_else(|| ReadinessPort::bind(address, is_shared), Ok);
        let probes = self.application_probes.clone();
        let port = ReadinessPort::open(address, listener, check.clone(), probes)?;
        tracing::info!(address = %port.address, "readiness endpoint listening");
        Ok(Some(port))
    }

    /// Gets and writes the Envoy bootstrap and starts the local services.
    async fn prepare(&self, generation: u32) -> Result<PreparedProxy, DataplaneError> {
        let is_successor = generation > 0;
        if is_successor {
            self.check_inputs_can_be_reread()?;
        }
        // Bind now, so that a startup probe waits in the backlog instead of being refused. If a
        // previous instance still has the port, it is bound again later.
        let readiness_listener = match self.readiness_address {
            Some(address) if !is_successor => ReadinessPort::bind(address, false).ok(),
            _ => None,
        };
        let proxy = self.load_proxy().await?;
        if is_successor && !proxy.may_be_builtin_gateway() {
            return Err(DataplaneError::Flag {
                flag: "--dataplane-file",
                reason: "only a builtin gateway can share its ports with a second Envoy; restart this proxy instead".to_owned(),
            });
        }
        let token_file = self.dataplane_token_file.as_deref();
        let mut credentials = ZoneCredentials::read(&self.ca_cert_file, token_file).await?;
        let state_dir = StateDir::new(self.state_dir.as_deref(), &proxy);
        credentials.follow_rotations(&state_dir);
        let zone = ZoneAddresses::new(&self.cp_address)?;
        let envoy = find_envoy(self.envoy.as_deref())?;
        let envoy_version = read_version(&envoy).await?;
        if let Some(address) = proxy.listen_address {
            let shutdown_time = self.min_drain_time.0 + self.drain_time.0 + self.stop_timeout.0;
            wait_for_port(address, (!self.replace).then_some(shutdown_time)).await?;
        }
        let work_dir = WorkDir::create(self.work_dir.as_deref(), &proxy, generation)?;
        let sockets = work_dir.create_socket_dir(&proxy, generation)?;
        let access_logs = start_access_logs(sockets.dir(), &proxy);
        let dns_server = self.bind_dns_server(&proxy).await?;
        let mut request = ProxyRequest {
            dataplane_token_path: token_file.map(absolute_path).unwrap_or_default(),
            proxy_type: proxy.proxy_type.as_str(),
            dataplane_resource: proxy.document.clone(),
            // Envoy creates files in this directory.
            workdir: absolute_path(sockets.dir()),
            system_ca_path: system_ca_path(),
            ipv6_enabled: torii_transparent_proxy::has_ipv6(),
            resources: ResourceLimits {
                max_heap_size_bytes: max_heap_size(self.memory_limit),
            },
            ..ProxyRequest::new(&proxy.mesh, &proxy.name, &envoy_version)
        }
        .with_process_identity()
        .with_telemetry_variables();
        if self.replace || is_successor {
            // If two proxies both use `--replace`, the one that started later wins.
            let now = Timestamp::now().as_millisecond().to_string();
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.replace".to_owned(), now);
        }
        if !self.deregister_on_stop {
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.keepsConfig".to_owned(), "true".to_owned());
        }
        if !self.extra_listen_address.is_empty() {
            let addresses: Vec<_> = self
                .extra_listen_address
                .iter()
                .map(ToString::to_string)
                .collect();
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.addresses".to_owned(), addresses.join(","));
        }
        request
            .dynamic_metadata
            .extend(host_check::excluded_ports_metadata());
        if proxy.outbound_port.is_some() || !self.extra_listen_address.is_empty() {
            request
                .dynamic_metadata
                .extend([host_check::host_addresses_metadata()]);
        }
        if let Some(logs) = &access_logs {
            request = request.with_access_log_pipe(absolute_path(logs.path()));
        }
        let mut traffic = self
            .traffic_counters
            .then(|| start_traffic_counter(&sockets))
            .flatten();
        if let Some(traffic) = &traffic {
            let metadata = &mut request.dynamic_metadata;
            metadata.insert(
                "torii.trafficPipe".to_owned(),
                absolute_path(traffic.path()),
            );
            metadata.insert("torii.trafficFormat".to_owned(), "samples".to_owned());
            metadata.insert("torii.handshakes".to_owned(), "true".to_owned());
            metadata.insert("torii.trafficWaits".to_owned(), "true".to_owned());
        }
        let policy_socket = proxy
            .may_be_builtin_gateway()
            .then(|| sockets.policy_socket());
        if let Some(socket) = &policy_socket {
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.policySocket".to_owned(), absolute_path(socket));
            metadata.insert("torii.certificates".to_owned(), "true".to_owned());
        }
        // A sidecar can have a cluster for every external service, and its lookups may be redirected.
        let resolves_names =
            proxy.may_be_builtin_gateway() || proxy.proxy_type == ProxyType::Egress;
        if resolves_names {
            request
                .dynamic_metadata
                .insert("torii.lookups".to_owned(), "true".to_owned());
        }
        if dns_server.is_some() {
            request = request.with_dns();
        }
        tracing::info!(
            proxy_type = proxy.proxy_type.as_str(),
            mesh = proxy.mesh,
            name = proxy.name,
            address = %zone,
            envoy = envoy_version.version,
            "fetching the Envoy bootstrap"
        );
        let admin = sockets.admin_socket();
        let xds_socket = sockets.xds_socket();
        let start = Start {
            client: BootstrapClient {
                zone: &zone,
                retry_timeout: self.retry_timeout.0,
            },
            max_age: self.max_saved_age.0,
            prefers_saved: self.start_from_saved && !is_successor,
            request: &request,
            state_dir: &state_dir,
            sockets: SocketPaths {
                admin: &admin,
                xds: &xds_socket,
            },
        };
        let (config, resources, source) = start.config(&mut credentials).await?;
        let mut bootstrap = config.bootstrap.clone();
        let mut cache = XdsCache::new(start.state_dir.clone(), config, resources);
        let mut resolver_task = None;
        let path = sockets.resolver_socket();
        if resolves_names && let Some(extended) = resolver::add_to_bootstrap(&bootstrap, &path) {
            bootstrap = extended;
            let resolver = cache.resolver.insert(Arc::default());
            resolver
                .lookups
                .load(start.state_dir, &credentials.cipher());
            resolver_task = Some(
                resolver
                    .serve(&path)
                    .map_err(|source| DataplaneError::WorkDir { path, source })?,
            );
        }
        let bootstrap = sockets.write("bootstrap.yaml", bootstrap.as_bytes())?;
        if is_successor {
            cache.suspend_saving();
        }
        let xds_proxy = XdsProxy::open(
            &xds_socket,
            &zone,
            credentials,
            EnvoyAdmin::new(&admin),
            request.resources.max_heap_size_bytes,
            cache,
        )
        .map_err(|error| DataplaneError::WorkDir {
            path: xds_socket,
            source: io::Error::other(error),
        })?;
        if source == Source::Disk {
            xds_proxy.start_from_disk();
        }
        xds_proxy.start_calls(&request, EnvoyAdmin::new(&admin));
        let requests = traffic
            .as_ref()
            .map(|traffic| Arc::clone(&traffic.counts))
            .unwrap_or_default();
        let reporter = Reporter::start(
            xds_proxy.channel(),
            request.node(),
            EnvoyAdmin::new(&admin),
            xds_proxy.state_sources(),
            requests,
        );
        if let Some(traffic) = &mut traffic
            && proxy.may_be_builtin_gateway()
            && request.resources.max_heap_size_bytes > 0
        {
            traffic.watch_overload(EnvoyAdmin::new(&admin), &request.resources);
        }
        let policy_services = policy_socket
            .map(|path| {
                PolicyServices::start(&path, &xds_proxy, request.node())
                    .map_err(|source| DataplaneError::WorkDir { path, source })
            })
            .transpose()?;
        let local_services = (dns_server.is_some() || proxy.outbound_port.is_some()).then(|| {
            LocalServices::start(LocalServicesConfig {
                server: dns_server,
                suffix: self.dns_authoritative_suffix.clone().unwrap_or_default(),
                table_socket: sockets.dns_socket(),
                outbound_port: proxy.outbound_port,
                inbound_port: proxy.inbound_port,
                expected: proxy.expected.clone(),
            })
        });
        tracing::info!(socket = %admin.display(), "configured the Envoy admin API socket");
        let dns_table = local_services.as_ref().and_then(LocalServices::dns_table);
        let readiness = ReadinessCheck::new(EnvoyAdmin::new(&admin), &proxy.mesh, dns_table);
        let readiness_port = if is_successor {
            None
        } else {
            self.open_readiness_port(readiness_listener, false, &readiness)?
        };
        Ok(PreparedProxy {
            bootstrap,
            envoy,
            access_logs,
            traffic,
            reporter,
            _policy_services: policy_services,
            _resolver: resolver_task,
            shutdown: ShutdownPlan {
                xds_proxy,
                local_services,
                admin: EnvoyAdmin::new(&admin),
                ports: PortSteering {
                    admin: EnvoyAdmin::new(&admin),
                    threads: self.envoy_options().threads(),
                },
                deregisters: self.deregister_on_stop,
                drain_time: self.drain_time.0,
                min_drain_time: self.min_drain_time.0,
                stop_timeout: self.stop_timeout.0,
            },
            readiness,
            readiness_port,
            sockets,
            work_dir,
        })
    }

    /// Binds the DNS proxy's sockets if it is enabled.
    async fn bind_dns_server(
        &self,
        proxy: &StartingProxy,
    ) -> Result<Option<DnsServer>, DataplaneError> {
        if !self
            .dns_enabled
            .unwrap_or_else(|| proxy.outbound_port.is_some())
        {
            return Ok(None);
        }
        if proxy.proxy_type != ProxyType::Dataplane {
            return Err(DataplaneError::Flag {
                flag: "--dns-enabled",
                reason: "a ZoneIngress or ZoneEgress has no applications that send DNS queries; remove the flag"
                    .to_owned(),
            });
        }
        let dns_server = DnsServer::bind(self.dns_port).await;
        dns_server.map(Some).map_err(|error| DataplaneError::Flag {
            flag: "--dns-port",
            reason: format!(
                "failed to bind the DNS proxy to port {} on 127.0.0.1 and ::1: {error}; if two proxies share a host, \
                 run one with --dns-enabled=false",
                self.dns_port
            ),
        })
    }

    fn envoy_options(&self) -> EnvoyOptions {
        EnvoyOptions {
            concurrency: self.concurrency,
            log_level: self.envoy_log_level.clone(),
            component_log_level: self.envoy_component_log_level.clone(),
            drain_time: self.drain_time.0,
        }
    }
}

struct PreparedProxy {
    envoy: PathBuf,
    bootstrap: PathBuf,
    access_logs: Option<AccessLogs>,
    traffic: Option<TrafficCounter>,
    reporter: Reporter,
    _policy_services: Option<PolicyServices>,
    _resolver: Option<AbortOnDropHandle<()>>,
    shutdown: ShutdownPlan,
    readiness: ReadinessCheck,
    readiness_port: Option<ReadinessPort>,
    // Held until Envoy exits because dropping these removes the temporary directories.
    sockets: SocketDir,
    work_dir: WorkDir,
}

/// Starts the access log pipe. Failure is not fatal because Envoy can run without it.
fn start_access_logs(dir: &Path, proxy: &StartingProxy) -> Option<AccessLogs> {
    let started = AccessLogs::start(dir, proxy).inspect_err(|error| {
        tracing::warn!(%error, "failed to create the access log pipe; TCP logging backends will receive no logs");
    });
    started.ok()
}

/// Starts the traffic pipe. Failure is not fatal because Envoy can run without it.
fn start_traffic_counter(sockets: &SocketDir) -> Option<TrafficCounter> {
    let admin = EnvoyAdmin::new(&sockets.admin_socket());
    let started = TrafficCounter::start(sockets.dir(), admin).inspect_err(|error| {
        tracing::warn!(%error, "failed to create the traffic pipe; this proxy's requests will not be counted");
    });
    started.ok()
}

fn absolute_path(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    path.display().to_string()
}

/// Returns the path of the system CA bundle, used for backends outside the mesh, or an empty string
/// if there is none.
fn system_ca_path() -> String {
    const PATHS: [&str; 4] = [
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ];
    // OpenSSL and most other TLS libraries read this variable too.
    let found = match std::env::var("SSL_CERT_FILE") {
        Ok(path) if !path.is_empty() => vec![path],
        _ => PATHS.map(str::to_owned).into(),
    };
    let found = found
        .iter()
        .map(Path::new)
        .find(|path| std::fs::File::open(path).is_ok());
    found.map(absolute_path).unwrap_or_default()
}

#[cfg(test)]
mod tests;
