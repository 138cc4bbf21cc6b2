//! `torii dp run`.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use http::Uri;
use jiff::Timestamp;
use torii_auth::token;
use torii_dns::{DnsServer, Suffix};
use torii_runtime::StopSignals;

use crate::client::Wire;
use crate::context::HiddenText;
use crate::dataplane::{
    AccessLogs, Admin, ApplicationProbe, Beside, DataplaneError, Departure, EnvoyOptions, Fetch,
    Offer, ProxyFolder, ProxyRequest, ProxyType, ReadinessPort, SocketFolder, Sockets,
    StartingProxy, Uplink, fetch, find_envoy, localize, read_beside, readiness_address, supervise,
    variable, version, wait_for_own_port,
};
use crate::error::{Exit, Failure};
use crate::output::Terminal;
use crate::process::Launcher;
use crate::span::Span;

const EXAMPLES: &str = "\
Examples:
  torii dp run --cp-address https://10.0.0.5:5678 --ca-cert-file ca.crt \\
    --dataplane-file gateway.yaml --dataplane-token-file gateway.token
  torii dp run … --dataplane-file gateway.yaml --dataplane-var name=gateway-2 --dataplane-var address=10.0.0.7
  torii dp run … --dataplane-file ingress.yaml --dataplane-token-file ingress.token

The file has one of these; {{ name }} in it is replaced by the value of --dataplane-var name=…:
  Dataplane    a gateway, or beside an application; token: torii generate dataplane-token
  ZoneIngress  the way by which other zones reach the services of this one; torii generate zone-token --scope ingress
  ZoneEgress   the way out for meshes with routing.zoneEgress; torii generate zone-token --scope egress

Envoy's log goes to standard error. On SIGTERM and SIGINT the proxy leaves its zone, answers what it was asked, and
ends; on a second signal it ends at once. The exit code is Envoy's.

The token's file is read again whenever Envoy connects to the zone: write a new token into it before the old one ends.
Envoy's admin interface is a socket file for its owner alone, which the log names:
  curl --unix-socket FILE http://envoy/stats";

/// Run an Envoy for a Dataplane, ZoneIngress or ZoneEgress: as kuma-dp does
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    /// The zone's port for proxies
    #[arg(
        long,
        value_name = "URL",
        env = "TORII_DP_CP_ADDRESS",
        default_value = "https://127.0.0.1:5678"
    )]
    cp_address: Uri,

    /// Certificate of the CA that signed the zone's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "TORII_DP_CA_CERT_FILE")]
    ca_cert_file: PathBuf,

    /// File with the token of this proxy (torii generate dataplane-token, else zone-token)
    #[arg(long, value_name = "FILE", env = "TORII_DP_DATAPLANE_TOKEN_FILE")]
    dataplane_token_file: Option<PathBuf>,

    /// What the proxy is [default: what the file says, else dataplane]
    #[arg(long, value_name = "TYPE", env = "TORII_DP_PROXY_TYPE", value_enum)]
    proxy_type: Option<ProxyType>,

    /// File with the Dataplane, ZoneIngress or ZoneEgress, YAML or JSON; - for standard input
    #[arg(
        short,
        long,
        value_name = "FILE",
        env = "TORII_DP_DATAPLANE_FILE",
        required_unless_present_any = ["dataplane", "name"]
    )]
    dataplane_file: Option<PathBuf>,

    /// The Dataplane itself instead of a file
    #[arg(long, value_name = "YAML", conflicts_with_all = ["dataplane_file", "name"])]
    dataplane: Option<String>,

    /// Value for {{ KEY }} in the Dataplane (repeatable)
    #[arg(short = 'v', long = "dataplane-var", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = variable)]
    variables: Vec<(String, String)>,

    /// Name of a Dataplane (with --mesh), ZoneIngress or ZoneEgress that the zone has already, instead of a file
    #[arg(
        long,
        value_name = "NAME",
        env = "TORII_DP_NAME",
        conflicts_with = "dataplane_file"
    )]
    name: Option<String>,

    /// Take the place of another proxy with the same name that runs: without it the first one stays
    #[arg(long, env = "TORII_DP_REPLACE")]
    replace: bool,

    /// Mesh of that Dataplane
    #[arg(long, value_name = "MESH", env = "TORII_DP_MESH", requires = "name")]
    mesh: Option<String>,

    /// With --name: port that applications are redirected to, redirectPortOutbound of that Dataplane
    #[arg(long, value_name = "PORT", requires = "name", value_parser = clap::value_parser!(u16).range(1..))]
    redirect_outbound_port: Option<u16>,

    /// Envoy to run [default: envoy on PATH, else beside this program, if nobody else can write there]
    #[arg(long, alias = "binary-path", value_name = "PATH", env = "TORII_ENVOY")]
    envoy: Option<PathBuf>,

    /// Worker threads of Envoy [default: the CPUs that it may use]
    #[arg(long, value_name = "COUNT", env = "TORII_DP_CONCURRENCY", value_parser = clap::value_parser!(u32).range(1..))]
    concurrency: Option<u32>,

    /// Folder for Envoy's bootstrap, sockets and the pipe for access logs [default: a temporary one]
    #[arg(
        long,
        alias = "config-dir",
        value_name = "FOLDER",
        env = "TORII_DP_WORK_DIR"
    )]
    work_dir: Option<PathBuf>,

    /// Log level of Envoy
    #[arg(
        long,
        value_name = "LEVEL",
        env = "TORII_DP_ENVOY_LOG_LEVEL",
        default_value = "warn"
    )]
    envoy_log_level: String,

    /// Log levels of Envoy's components, e.g. upstream:debug,config:trace
    #[arg(
        long,
        value_name = "LEVELS",
        env = "TORII_DP_ENVOY_COMPONENT_LOG_LEVEL"
    )]
    envoy_component_log_level: Option<String>,

    /// How long open requests may go on when this proxy ends, and connections of a removed listener
    #[arg(
        long,
        value_name = "TIME",
        env = "TORII_DP_DRAIN_TIME",
        default_value = "30s"
    )]
    drain_time: Span,

    /// How long at least new connections are taken when this proxy ends: what a balancer that asks for /ready needs to notice
    #[arg(
        long,
        value_name = "TIME",
        env = "TORII_DP_NOTICE_TIME",
        default_value = "0s"
    )]
    notice_time: Span,

    /// How long Envoy may then take to stop before it is killed
    #[arg(
        long,
        value_name = "TIME",
        env = "TORII_DP_STOP_TIME",
        default_value = "10s"
    )]
    stop_time: Span,

    /// Say at this address whether the proxy serves: GET /ready, and /healthy for whether Envoy answers at all (plain HTTP)
    #[arg(long, value_name = "IP:PORT", env = "TORII_DP_READINESS_ADDRESS", value_parser = readiness_address)]
    readiness_address: Option<SocketAddr>,

    /// Tell there too what applications say past the mesh: GET /8080/health asks port 8080 for /health; with PORT alone GET /5432 says whether
    /// that port takes connections (repeatable)
    #[arg(
        long = "application-probe",
        value_name = "PORT/PATH",
        requires = "readiness_address"
    )]
    application_probes: Vec<ApplicationProbe>,

    /// More addresses of this machine at which a gateway listens, such as its IPv6 address; with commas. The Dataplane's own may be among them
    #[arg(
        long,
        value_name = "IP",
        env = "TORII_DP_ALSO_AT",
        value_delimiter = ','
    )]
    also_at: Vec<IpAddr>,

    /// How long to ask a zone that does not answer, or does not know the proxy yet
    #[arg(
        long,
        value_name = "TIME",
        env = "TORII_DP_RETRY_TIME",
        default_value = "5m"
    )]
    retry_time: Span,

    /// Answer the questions of applications for names [default: where the Dataplane has transparentProxying]
    #[arg(
        long,
        value_name = "BOOL",
        env = "TORII_DP_DNS_ENABLED",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    dns_enabled: Option<bool>,

    /// Port for these questions, on 127.0.0.1 and ::1
    #[arg(
        long,
        alias = "dns-coredns-port",
        value_name = "PORT",
        env = "TORII_DP_DNS_PORT",
        default_value_t = 15053
    )]
    dns_port: u16,

    /// Ask nobody else for names with this end that the mesh does not have, e.g. mesh [default: they may exist elsewhere]
    #[arg(long, value_name = "SUFFIX", env = "TORII_DP_DNS_OWN_SUFFIX", value_parser = Suffix::own)]
    dns_own_suffix: Option<Suffix>,
}

impl Run {
    pub(super) async fn run(self, _terminal: Terminal) -> Result<Exit, Failure> {
        torii_telemetry::log::init(None, None)
            .map_err(|error| Failure::Usage(error.to_string()))?;
        // Envoy does not do it, and each of its connections is a file.
        torii_runtime::files::raise_limit();
        torii_runtime::core_dumps::forbid();
        let mut signals = StopSignals::listen().map_err(DataplaneError::Run)?;
        let prepared = tokio::select! {
            prepared = self.prepare() => prepared?,
            name = signals.next() => {
                tracing::info!(signal = name, "stopped before Envoy was started");
                return Ok(Exit::Success);
            }
        };
        let mut command = Launcher::this_binary().command(&prepared.envoy);
        command.args(self.options().arguments(&prepared.bootstrap));
        let code = supervise(command, &prepared.departure, &mut signals).await?;
        if let Some(logs) = prepared.access_logs {
            logs.finish().await;
        }
        drop(prepared.folder);
        Ok(Exit::Of(code))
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
                Some(HiddenText::new(&token))
            }
            None => None,
        };
        let ca = read_beside("--ca-cert-file", &self.ca_cert_file).await?;
        let zone = self.zone()?;
        let wire = Wire::new(&ca).map_err(|error| DataplaneError::Flag {
            flag: "--ca-cert-file",
            reason: error.to_string(),
        })?;
        let envoy = find_envoy(self.envoy.as_deref())?;
        let envoy_version = version(&envoy).await?;
        if let Some(address) = proxy.listens {
            let predecessor = self.notice_time.0 + self.drain_time.0 + self.stop_time.0;
            wait_for_own_port(address, (!self.replace).then_some(predecessor)).await?;
        }
        let folder = ProxyFolder::make(self.work_dir.as_deref(), &proxy)?;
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
        let asked = Fetch {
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
        let uplink = Uplink::open(&to_zone, &zone, ca, token_file, token, envoy_admin);
        let uplink = uplink.map_err(|error| DataplaneError::Work {
            path: to_zone,
            source: io::Error::other(error),
        })?;
        let beside = (server.is_some() || proxy.outbound.is_some()).then(|| {
            Beside::start(Offer {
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
                let names = beside.as_ref().and_then(Beside::names);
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
            departure: Departure {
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
    departure: Departure,
    _readiness: Option<ReadinessPort>,
    // Dropped when Envoy has ended: temporary folders go with them.
    _sockets: SocketFolder,
    folder: ProxyFolder,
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
