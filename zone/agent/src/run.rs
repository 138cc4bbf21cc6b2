//! Starts the agent: fetches the bootstrap, opens the local services and supervises Envoy.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use http::Uri;
use jiff::Timestamp;
use torii_auth::token;
use torii_client::HttpTransport;
use torii_client::context::RedactedString;
use torii_dns::DnsServer;
use torii_runtime::StopSignals;

use crate::{
    AccessLogs, Admin, AgentFlags, BootstrapClient, DataplaneError, EnvoyOptions, LocalServices,
    LocalServicesConfig, ProxyRequest, ProxyType, ReadinessPort, ShutdownPlan, SocketDir, Sockets,
    StartingProxy, WorkDir, XdsProxy, fetch, find_envoy, localize, read_beside, supervise, version,
    wait_for_own_port,
};
use torii_runtime::process::Launcher;

impl AgentFlags {
    /// Runs Envoy until it exits or a stop signal arrives, and returns its exit code.
    ///
    /// # Errors
    /// Fails if a flag is invalid, the zone provides no bootstrap, or Envoy cannot be started.
    pub async fn run(self) -> Result<u8, DataplaneError> {
        // Envoy does not do it, and each of its connections is a file.
        torii_runtime::fd_limit::raise_limit();
        torii_runtime::core_dumps::forbid();
        let mut signals = StopSignals::listen().map_err(DataplaneError::Run)?;
        let prepared = tokio::select! {
            prepared = self.prepare() => prepared?,
            name = signals.next() => {
                tracing::info!(signal = name, "stopped before Envoy was started");
                return Ok(0);
            }
        };
        let mut command = Launcher::this_binary().command(&prepared.envoy);
        command.args(self.options().arguments(&prepared.bootstrap));
        let code = supervise(command, &prepared.departure, &mut signals).await?;
        if let Some(logs) = prepared.access_logs {
            logs.finish().await;
        }
        drop(prepared.folder);
        Ok(code)
    }

    /// Everything up to a bootstrap file.
    async fn prepare(&self) -> Result<Prepared, DataplaneError> {
        let proxy = self.proxy().await?;
        let token = match &self.dataplane_token_file {
            Some(path) => {
                let flag = "--dataplane-token-file";
                let token = token::from_text(&read_beside(flag, path).await?, path);
                let token = token.map_err(|error| DataplaneError::Flag {
                    flag,
                    reason: error.to_string(),
                })?;
                Some(RedactedString::new(&token))
            }
            None => None,
        };
        let ca = read_beside("--ca-cert-file", &self.ca_cert_file).await?;
        let zone = self.zone()?;
        let wire = HttpTransport::new(&ca).map_err(|error| DataplaneError::Flag {
            flag: "--ca-cert-file",
            reason: error.to_string(),
        })?;
        let envoy = find_envoy(self.envoy.as_deref())?;
        let envoy_version = version(&envoy).await?;
        if let Some(address) = proxy.listens {
            let predecessor = self.notice_time.0 + self.drain_time.0 + self.stop_time.0;
            wait_for_own_port(address, (!self.replace).then_some(predecessor)).await?;
        }
        let folder = WorkDir::make(self.work_dir.as_deref(), &proxy)?;
        let sockets = folder.sockets(&proxy)?;
        let access_logs = access_logs(sockets.folder(), &proxy);
        let server = self.name_server(&proxy).await?;
        let mut request = ProxyRequest {
            dataplane_token: token
                .as_ref()
                .map(|token| token.expose().to_owned())
                .unwrap_or_default(),
            dataplane_token_path: self
                .dataplane_token_file
                .as_deref()
                .map(absolute)
                .unwrap_or_default(),
            proxy_type: proxy.proxy_type.word(),
            dataplane_resource: proxy.document.clone(),
            ca_cert: ca,
            // For files that Envoy makes there.
            workdir: absolute(sockets.folder()),
            system_ca_path: system_ca(),
            ..ProxyRequest::new(&proxy.mesh, &proxy.name, &envoy_version)
        }
        .of_this_process();
        if self.replace {
            // Of two that were told to, the one that was started later has the name.
            let now = Timestamp::now().as_millisecond().to_string();
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.replace".to_owned(), now);
        }
        if !self.also_at.is_empty() {
            let addresses: Vec<_> = self.also_at.iter().map(ToString::to_string).collect();
            let metadata = &mut request.dynamic_metadata;
            metadata.insert("torii.addresses".to_owned(), addresses.join(","));
        }
        if let Some(logs) = &access_logs {
            request = request.with_access_log_pipe(absolute(logs.path()));
        }
        if server.is_some() {
            request = request.with_names();
        }
        tracing::info!(
            proxy_type = proxy.proxy_type.word(),
            mesh = proxy.mesh,
            name = proxy.name,
            zone = %zone,
            envoy = envoy_version.version,
            "asking the zone for Envoy's bootstrap"
        );
        let asked = BootstrapClient {
            wire: &wire,
            zone: &zone,
            patience: self.retry_time.0,
        };
        let bootstrap = fetch(&asked, &request, |reason| {
            tracing::warn!(reason, "no bootstrap yet: trying again");
        })
        .await?;
        let (admin, to_zone) = (sockets.admin(), sockets.zone());
        let local = Sockets {
            admin: &admin,
            zone: &to_zone,
        };
        let bootstrap = localize(&bootstrap, local).map_err(|reason| DataplaneError::Refused {
            address: zone.to_string(),
            status: 200,
            reason: format!("its bootstrap cannot be used: {reason}"),
        })?;
        let token_file = self.dataplane_token_file.as_deref();
        let envoy_admin = Admin::at(&admin);
        let ca = &request.ca_cert;
        let uplink = XdsProxy::open(&to_zone, &zone, ca, token_file, token, envoy_admin);
        let uplink = uplink.map_err(|error| DataplaneError::Work {
            path: to_zone,
            source: io::Error::other(error),
        })?;
        let beside = (server.is_some() || proxy.outbound.is_some()).then(|| {
            LocalServices::start(LocalServicesConfig {
                server,
                suffix: self.dns_own_suffix.clone().unwrap_or_default(),
                names: sockets.names(),
                news: uplink.news(),
                outbound: proxy.outbound,
                inbound: proxy.inbound,
            })
        });
        tracing::info!(socket = %admin.display(), "Envoy's admin interface is a file");
        let readiness = match self.readiness_address {
            Some(address) => {
                let probes = self.application_probes.clone();
                let names = beside.as_ref().and_then(LocalServices::names);
                Some(ReadinessPort::open(address, Admin::at(&admin), names, probes).await?)
            }
            None => None,
        };
        if let Some(port) = &readiness {
            tracing::info!(address = %port.address, "whether the proxy serves is told there");
        }
        Ok(Prepared {
            bootstrap: sockets.write("bootstrap.yaml", bootstrap.as_bytes())?,
            envoy,
            access_logs,
            departure: ShutdownPlan {
                uplink,
                beside,
                admin: Admin::at(&admin),
                drain_time: self.drain_time.0,
                notice_time: self.notice_time.0,
                stop_time: self.stop_time.0,
            },
            _readiness: readiness,
            _sockets: sockets,
            folder,
        })
    }

    /// The sockets for questions, where there shall be answers.
    async fn name_server(
        &self,
        proxy: &StartingProxy,
    ) -> Result<Option<DnsServer>, DataplaneError> {
        if !self.dns_enabled.unwrap_or_else(|| proxy.outbound.is_some()) {
            return Ok(None);
        }
        if proxy.proxy_type != ProxyType::Dataplane {
            return Err(DataplaneError::Flag {
                flag: "--dns-enabled",
                reason: "it has no applications beside it that could ask for names: leave it out"
                    .to_owned(),
            });
        }
        let server = DnsServer::bind(self.dns_port).await;
        server.map(Some).map_err(|error| DataplaneError::Flag {
            flag: "--dns-port",
            reason: format!(
                "nobody can ask for names on port {} of 127.0.0.1 and ::1: {error}; of two proxies on a machine one answers, \
                 the other has --dns-enabled=false",
                self.dns_port
            ),
        })
    }

    async fn proxy(&self) -> Result<StartingProxy, DataplaneError> {
        let variables: BTreeMap<String, String> = self.variables.iter().cloned().collect();
        let proxy = match (&self.dataplane_file, &self.dataplane, &self.name) {
            (Some(path), ..) => StartingProxy::parse(
                &read_beside("--dataplane-file", path).await?,
                &path.display().to_string(),
                &variables,
            )?,
            (None, Some(text), _) => StartingProxy::parse(text, "--dataplane", &variables)?,
            (None, None, name) => self.stored(name.clone().unwrap_or_default())?,
        };
        match self.proxy_type {
            Some(wanted) if wanted != proxy.proxy_type => Err(DataplaneError::Flag {
                flag: "--proxy-type",
                reason: format!(
                    "{} does not fit the file, which has a proxy of type {}: leave the flag out",
                    wanted.word(),
                    proxy.proxy_type.word()
                ),
            }),
            _ => Ok(proxy),
        }
    }

    /// A proxy that the zone knows already.
    fn stored(&self, name: String) -> Result<StartingProxy, DataplaneError> {
        let proxy_type = self.proxy_type.unwrap_or_default();
        let (flag, reason) = match (proxy_type, &self.mesh) {
            (ProxyType::Dataplane, Some(_)) | (ProxyType::Ingress | ProxyType::Egress, None) => {
                return Ok(StartingProxy {
                    proxy_type,
                    mesh: self.mesh.clone().unwrap_or_default(),
                    name,
                    outbound: self.redirect_outbound_port,
                    ..StartingProxy::default()
                });
            }
            (ProxyType::Dataplane, None) => ("--mesh", "it must say the mesh of the Dataplane"),
            (ProxyType::Ingress | ProxyType::Egress, Some(_)) => {
                ("--mesh", "the proxy belongs to no mesh: leave it out")
            }
        };
        Err(DataplaneError::Flag {
            flag,
            reason: reason.to_owned(),
        })
    }

    fn zone(&self) -> Result<Uri, DataplaneError> {
        if self.cp_address.scheme_str() == Some("https") && self.cp_address.host().is_some() {
            return Ok(self.cp_address.clone());
        }
        Err(DataplaneError::Flag {
            flag: "--cp-address",
            reason: format!(
                "{} is not an HTTPS URL, e.g. https://127.0.0.1:5678",
                self.cp_address
            ),
        })
    }

    fn options(&self) -> EnvoyOptions {
        EnvoyOptions {
            concurrency: self.concurrency,
            log_level: self.envoy_log_level.clone(),
            component_log_level: self.envoy_component_log_level.clone(),
            drain_time: self.drain_time.0,
        }
    }
}

struct Prepared {
    envoy: PathBuf,
    bootstrap: PathBuf,
    access_logs: Option<AccessLogs>,
    departure: ShutdownPlan,
    _readiness: Option<ReadinessPort>,
    // Dropped when Envoy has ended: temporary folders go with them.
    _sockets: SocketDir,
    folder: WorkDir,
}

/// The pipe for access logs, if there can be one: Envoy runs as well without.
fn access_logs(folder: &Path, proxy: &StartingProxy) -> Option<AccessLogs> {
    let started = AccessLogs::start(folder, proxy);
    let started = started.inspect_err(|error| {
        tracing::warn!(%error, "no pipe for access logs: backends of type tcp will get none");
    });
    started.ok()
}

fn absolute(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    path.display().to_string()
}

/// Returns the path of this system's bundle of public CA certificates, for backends outside the mesh; empty: none was found.
fn system_ca() -> String {
    const PLACES: [&str; 4] = [
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ];
    let found = PLACES.into_iter().find(|place| Path::new(place).exists());
    found.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests;
