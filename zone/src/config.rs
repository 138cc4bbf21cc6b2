//! Merges the flags, environment variables and configuration file of `torii zone run` into a
//! validated [`ZoneConfig`].
//!
//! This is the only module of the crate that defines defaults or reads the environment (through
//! clap).

mod error;
mod global_address;
mod raft;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use torii_audit::AuditConfig;
use torii_auth::tls::check_name;
use torii_issuers::TenantNetworks;
use torii_resource::duration::DurationArg;
use torii_runtime::settings;
use torii_vip::VipCidrs;

pub use error::ZoneConfigError;
pub use global_address::GlobalAddress;
pub(crate) use global_address::parse_global_address;
pub use raft::RaftConfig;

/// Default port for bootstrap and ADS.
pub const DATAPLANE_PORT: u16 = 5678;
/// File in the data directory with the global nodes that the zone has discovered, one IP address per line.
pub const GLOBAL_NODES_FILE: &str = "global-nodes";
/// The file beside it with the CA certificates of those nodes (PEM). It exists after their first CA rotation.
pub const GLOBAL_TRUST_BUNDLE_FILE: &str = "global-trust-bundle.crt";
/// Default port of the diagnostics server.
pub const DIAGNOSTICS_PORT: u16 = 5680;
/// Port of the plaintext REST API, which is disabled by default.
pub const HTTP_PORT: u16 = 5681;
/// Default port of the REST API.
pub const API_PORT: u16 = 5682;
/// Default address of the global control plane.
const DEFAULT_GLOBAL_ADDRESS: &str = "grpcs://127.0.0.1:5685";

/// Settings of `torii zone run`, before defaults are applied.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ZoneFlags {
    /// YAML configuration file with the same keys as these flags. Flags and environment variables
    /// take precedence
    #[arg(long, env = "TORII_ZONE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Zone name. Must match the zone token
    #[arg(long, env = "TORII_ZONE_NAME", value_name = "ZONE")]
    pub name: Option<String>,
    /// Address of a global control plane node. Repeat for each node [default:
    /// grpcs://127.0.0.1:5685]
    #[arg(
        long,
        env = "TORII_ZONE_GLOBAL_ADDRESS",
        value_name = "URL",
        value_delimiter = ','
    )]
    pub global_address: Vec<String>,
    /// Also connect to the nodes that the global control plane reports as its members, so that nodes
    /// can be added later. The zone must be able to reach their addresses [default: false]
    #[arg(
        long,
        env = "TORII_ZONE_DISCOVER_GLOBAL_NODES",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub discover_global_nodes: Option<bool>,
    /// CA certificate for verifying the global control plane, or the self-signed certificate of a
    /// Kuma global [default: the CA of a local global that uses the default data directory]
    #[arg(long, env = "TORII_ZONE_GLOBAL_CA_FILE", value_name = "FILE")]
    pub global_ca_file: Option<PathBuf>,
    /// Also accept a global control plane whose certificate is valid for this name instead of the
    /// host in --global-address, such as one behind a load balancer
    #[arg(long, env = "TORII_ZONE_GLOBAL_SAN", value_name = "NAME")]
    pub global_san: Option<String>,
    /// File containing the zone token (`torii generate zone-token --zone ZONE`). Reloaded on every
    /// connection
    #[arg(long, env = "TORII_ZONE_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// On the first start, wait until --token-file exists instead of failing. Use this if another
    /// process writes the file [default: false]
    #[arg(
        long,
        env = "TORII_ZONE_WAIT_FOR_TOKEN_FILE",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub wait_for_token_file: Option<bool>,
    /// Report an error until `torii run`, which sets this flag, has described its host [default: false]
    #[arg(
        long,
        env = "TORII_ZONE_EXPECT_HOST_REPORT",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub expect_host_report: Option<bool>,
    /// Directory for the zone's resources and its replica of the global's [default:
    /// ~/.local/share/torii/zone-ZONE]
    #[arg(long, env = "TORII_ZONE_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Open the peer port 5696, so that further nodes can join this zone. Only needed once, on the
    /// first node [default: false]
    #[arg(long, env = "TORII_ZONE_RAFT", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub raft: Option<bool>,
    /// Name of the first node, if it starts with --raft and without data [default: the zone's name]
    #[arg(long, env = "TORII_ZONE_NODE_NAME", value_name = "NAME")]
    pub node_name: Option<String>,
    /// REST address of a node of the zone to join. Requires --join-token-file. Only needed on the
    /// first start
    #[arg(long, env = "TORII_ZONE_JOIN", value_name = "HOST[:PORT]")]
    pub join: Option<String>,
    /// File with the join token that `torii zone members add` issued for this node
    #[arg(long, env = "TORII_ZONE_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,
    /// Interval between Raft heartbeats, which must exceed the round-trip time between nodes. Use
    /// the same value on all nodes [default: 500ms]
    #[arg(long, env = "TORII_ZONE_HEARTBEAT_INTERVAL", value_name = "DURATION")]
    pub heartbeat_interval: Option<DurationArg>,
    /// Time after which a leader without contact to a majority is replaced, at least four heartbeat
    /// intervals. Use the same value on all nodes [default: 2s]
    #[arg(long, env = "TORII_ZONE_ELECTION_TIMEOUT", value_name = "DURATION")]
    pub election_timeout: Option<DurationArg>,
    /// File that receives audit events as JSON lines, or `-` for standard output [default:
    /// `audit.log` in the data directory]
    #[arg(long, env = "TORII_ZONE_AUDIT_LOG", value_name = "FILE")]
    pub audit_log: Option<PathBuf>,
    /// Size in MiB at which the audit file is rotated. 0 leaves rotation to another program
    /// [default: 20]
    #[arg(long, env = "TORII_ZONE_AUDIT_LOG_MAX_SIZE", value_name = "MIB")]
    pub audit_log_max_size: Option<u32>,
    /// Number of rotated audit files to keep [default: 4]
    #[arg(long, env = "TORII_ZONE_AUDIT_LOG_MAX_BACKUPS", value_name = "NUMBER")]
    pub audit_log_max_backups: Option<u16>,
    /// IP address to advertise and listen on. Does not apply to diagnostics (see --diagnostics-address)
    /// or --http [default: the node's address as a member, or 127.0.0.1]
    #[arg(long, env = "TORII_ZONE_ADDRESS", value_name = "IP")]
    pub address: Option<IpAddr>,
    /// Bind address, if different from the advertised --address, e.g. 0.0.0.0 behind a stable
    /// virtual IP
    #[arg(long, env = "TORII_ZONE_LISTEN_ADDRESS", value_name = "IP")]
    pub listen_address: Option<IpAddr>,
    /// Additional DNS names or IP addresses for the zone's serving certificate
    #[arg(
        long,
        env = "TORII_ZONE_SAN",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub san: Vec<String>,
    /// Port for bootstrap and ADS [default: 5678]
    #[arg(long, env = "TORII_ZONE_DATAPLANE_PORT", value_name = "PORT")]
    pub dataplane_port: Option<u16>,
    /// Replace the Kuma zone of the same name, and serve proxies with its certificate (PEM). The zone
    /// then waits for `torii migrate take-over`
    #[arg(long, env = "TORII_ZONE_KUMA_CERT_FILE", value_name = "FILE")]
    pub kuma_cert_file: Option<PathBuf>,
    /// Private key (PEM) of --kuma-cert-file
    #[arg(long, env = "TORII_ZONE_KUMA_KEY_FILE", value_name = "FILE")]
    pub kuma_key_file: Option<PathBuf>,
    /// Socket at which `torii-kube` reviews the service account tokens of Kuma's proxies, if the
    /// replaced zone is on Kubernetes
    #[arg(long, env = "TORII_ZONE_KUMA_TOKEN_SOCKET", value_name = "FILE")]
    pub kuma_token_socket: Option<PathBuf>,
    /// Port for the REST API (HTTPS) [default: 5682]
    #[arg(long, env = "TORII_ZONE_API_PORT", value_name = "PORT")]
    pub api_port: Option<u16>,
    /// Certificate chain (PEM) that the REST port presents for its DNS names, except those in --san.
    /// Reloaded when it changes
    #[arg(long, env = "TORII_ZONE_API_CERT_FILE", value_name = "FILE")]
    pub api_cert_file: Option<PathBuf>,
    /// Private key (PEM) of --api-cert-file
    #[arg(long, env = "TORII_ZONE_API_KEY_FILE", value_name = "FILE")]
    pub api_key_file: Option<PathBuf>,
    /// YAML file with the OpenID Connect providers for `torii login`, the console and CI jobs
    #[arg(long, env = "TORII_ZONE_OIDC_CONFIG", value_name = "FILE")]
    pub oidc_config: Option<PathBuf>,
    /// Private networks in which the issuers and ACME CAs in the policies and certificates of tenants
    /// may be [default: none, only public addresses]
    #[arg(
        long,
        env = "TORII_ZONE_TENANT_NETWORKS",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub tenant_networks: Vec<String>,
    /// Port for `/healthy`, `/ready` and `/metrics` (plain HTTP, read-only) [default: 5680]
    #[arg(long, env = "TORII_ZONE_DIAGNOSTICS_PORT", value_name = "PORT")]
    pub diagnostics_port: Option<u16>,
    /// IP address for the diagnostics port [default: loopback]
    #[arg(long, env = "TORII_ZONE_DIAGNOSTICS_ADDRESS", value_name = "IP")]
    pub diagnostics_address: Option<IpAddr>,
    /// Also serve the REST API without TLS on 127.0.0.1:5681. A token is still required [default:
    /// false]
    #[arg(
        long,
        env = "TORII_ZONE_HTTP",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub http: Option<bool>,
    /// The data directory is lost with its Kubernetes pod. Refuse the writes that belong in the cluster,
    /// and acknowledge the others once `torii-kube` has saved them [default: false]
    #[arg(
        long,
        env = "TORII_ZONE_EPHEMERAL",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub ephemeral: Option<bool>,
    /// Maximum time that a route update waits for its new clusters to warm in Envoy. A starting proxy
    /// waits at most 2s [default: 10s]
    #[arg(long, env = "TORII_ZONE_WARMING_TIMEOUT", value_name = "DURATION")]
    pub warming_timeout: Option<DurationArg>,
    /// Grace period after a self-registered proxy disconnects before it is deregistered [default:
    /// 10s]
    #[arg(long, env = "TORII_ZONE_DEREGISTRATION_DELAY", value_name = "DURATION")]
    pub deregistration_delay: Option<DurationArg>,
    /// Apply Kuma's rules to tokens without a proxy type: one that names no service can be any
    /// proxy, and a sidecar can have tags that its token does not list [default: false]
    #[arg(
        long,
        env = "TORII_ZONE_NAME_ONLY_DATAPLANE_TOKENS",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub name_only_dataplane_tokens: Option<bool>,
    /// How often Envoy reports its request counters, from which status learns that a backend fails.
    /// Each additional proxy adds 0.5% [default: 10s]
    #[arg(long, env = "TORII_ZONE_LOAD_REPORT_INTERVAL", value_name = "DURATION")]
    pub load_report_interval: Option<DurationArg>,
    /// Maximum number of combinations of gateway, listener, route and backend whose requests are
    /// counted apart. Each gateway is entitled to an equal share. Further ones are counted as route
    /// `(other)` [default: 5000]
    #[arg(long, env = "TORII_ZONE_MAX_TRAFFIC_SERIES", value_name = "COUNT")]
    pub max_traffic_series: Option<u16>,
    /// Keep the method, host and path of some requests in memory for 10 minutes, for `torii plan`
    /// [default: true]
    #[arg(
        long,
        env = "TORII_ZONE_TRAFFIC_SAMPLES",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub traffic_samples: Option<bool>,
    /// CIDR for this zone's virtual IPs, such as 10.240.0.0/16, if 240.0.0.0/8 is in use or
    /// blocked. Add an IPv6 CIDR, such as fd00:240::/64, to also allocate IPv6 VIPs [default:
    /// 240.0.0.0/8, with the same VIPs in every zone]
    #[arg(
        long,
        env = "TORII_ZONE_VIP_CIDR",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub vip_cidr: Vec<String>,
    /// Address of the Kubernetes API server, set in every pod
    #[arg(long, env = "KUBERNETES_SERVICE_HOST", value_name = "IP", hide = true)]
    #[serde(skip)]
    pub kubernetes: Option<String>,
}

/// Validated configuration of a zone control plane.
#[derive(Clone, Debug)]
pub struct ZoneConfig {
    /// Zone name.
    pub name: String,
    /// Addresses of the global control plane nodes.
    pub globals: Vec<GlobalAddress>,
    /// Whether the nodes that the global control plane reports are used besides `globals`.
    pub discover_global_nodes: bool,
    /// CA certificate for verifying the global control plane.
    pub global_ca_file: Option<PathBuf>,
    /// Name that the global control plane's certificate may have in place of its host.
    pub global_san: Option<String>,
    /// File containing the zone token.
    pub token_file: Option<PathBuf>,
    /// Whether a zone that has never synced waits until `token_file` exists.
    pub wait_for_token_file: bool,
    /// Whether `torii run` reports the problems of the host.
    pub expect_host_report: bool,
    /// Data directory.
    pub data_dir: PathBuf,
    /// How this node forms a cluster with others.
    pub raft: RaftConfig,
    /// Destination of audit events.
    pub audit: AuditConfig,
    /// IP address of the data plane and REST listeners.
    pub address: IpAddr,
    /// Additional SANs for the serving certificate.
    pub san: Vec<String>,
    /// Bootstrap and ADS port.
    pub dataplane_port: u16,
    /// The certificate and the key of the Kuma zone that this zone replaces.
    pub kuma_certificate: Option<(PathBuf, PathBuf)>,
    /// Socket of `torii-kube`, if the replaced Kuma zone is on Kubernetes.
    pub kuma_token_socket: Option<PathBuf>,
    /// REST port.
    pub api_port: u16,
    /// The operator's certificate chain for the REST port.
    pub api_cert_file: Option<PathBuf>,
    /// The private key of `api_cert_file`.
    pub api_key_file: Option<PathBuf>,
    /// File with the providers for single sign-on.
    pub oidc_config: Option<PathBuf>,
    /// The private networks that the URLs of tenants may reach.
    pub tenant_networks: TenantNetworks,
    /// Diagnostics address.
    pub diagnostics: SocketAddr,
    /// Whether plain HTTP is served on loopback.
    pub http: bool,
    /// Whether the data directory is lost with its pod.
    pub ephemeral: bool,
    /// Maximum time that a route update waits for clusters to warm.
    pub warming_timeout: Duration,
    /// Grace period before a disconnected proxy is deregistered.
    pub deregistration_delay: Duration,
    /// Whether a proxy may self-register with a token that names no service.
    pub name_only_dataplane_tokens: bool,
    /// Interval of Envoy's load reports when one proxy is connected.
    pub load_report_interval: Duration,
    /// Maximum number of series of the traffic counters.
    pub max_traffic_series: u16,
    /// Whether gateways report samples of their requests.
    pub traffic_samples: bool,
    /// CIDRs from which VIPs are allocated.
    pub vip_cidrs: VipCidrs,
    /// Address of the Kubernetes API server, if the zone runs in a cluster.
    pub kubernetes: Option<IpAddr>,
}

impl ZoneFlags {
    /// Reads the configuration file, if any, applies defaults and validates the result.
    ///
    /// # Errors
    /// Fails if a required setting is missing or a value is invalid.
    pub fn resolve(self) -> Result<ZoneConfig, ZoneConfigError> {
        let file: Self = settings::read(self.config.as_deref())?;
        let raft = RaftConfig::resolve(&self, &file)?;
        let name = self
            .name
            .or(file.name)
            .ok_or(ZoneConfigError::MissingName)?;
        if !is_zone_name(&name) {
            return Err(ZoneConfigError::InvalidName(name));
        }
        let data_dir = match self.data_dir.or(file.data_dir) {
            Some(dir) => dir,
            None => settings::default_data_dir(&format!("zone-{name}"))
                .ok_or(ZoneConfigError::NoHomeDir)?,
        };
        let mut globals = settings::flags_or_file(self.global_address, file.global_address);
        if globals.is_empty() {
            globals.push(DEFAULT_GLOBAL_ADDRESS.to_owned());
        }
        let address = self
            .listen_address
            .or(file.listen_address)
            .or(raft.address)
            .unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let mut san = settings::flags_or_file(self.san, file.san);
        for name in &san {
            check_name(name)?;
        }
        if let Some(advertised) = raft.address
            && advertised != address
        {
            san.push(advertised.to_string());
        }
        let diagnostics = self.diagnostics_address.or(file.diagnostics_address);
        let diagnostics = SocketAddr::new(
            diagnostics.unwrap_or_else(|| settings::loopback(address)),
            self.diagnostics_port
                .or(file.diagnostics_port)
                .unwrap_or(DIAGNOSTICS_PORT),
        );
        let vip_cidrs = VipCidrs::parse(settings::flags_or_file(self.vip_cidr, file.vip_cidr))?;
        let kuma_cert_file = self.kuma_cert_file.or(file.kuma_cert_file);
        let kuma_key_file = self.kuma_key_file.or(file.kuma_key_file);
        if kuma_cert_file.is_some() != kuma_key_file.is_some() {
            return Err(ZoneConfigError::IncompleteKumaCertificate);
        }
        let seconds = |flag: Option<DurationArg>, file, default| {
            flag.or(file)
                .map_or_else(|| Duration::from_secs(default), |value| value.0)
        };
        Ok(ZoneConfig {
            globals: globals
                .iter()
                .map(|url| parse_global_address(url))
                .collect::<Result<_, _>>()?,
            discover_global_nodes: self
                .discover_global_nodes
                .or(file.discover_global_nodes)
                .unwrap_or(false),
            global_ca_file: self
                .global_ca_file
                .or(file.global_ca_file)
                .or_else(local_global_ca),
            global_san: self.global_san.or(file.global_san),
            token_file: self.token_file.or(file.token_file),
            wait_for_token_file: self
                .wait_for_token_file
                .or(file.wait_for_token_file)
                .unwrap_or(false),
            expect_host_report: self.expect_host_report.or(file.expect_host_report) == Some(true),
            audit: AuditConfig::new(
                &data_dir,
                self.audit_log.or(file.audit_log),
                self.audit_log_max_size.or(file.audit_log_max_size),
                self.audit_log_max_backups.or(file.audit_log_max_backups),
            ),
            data_dir,
            address,
            san,
            raft,
            dataplane_port: self
                .dataplane_port
                .or(file.dataplane_port)
                .unwrap_or(DATAPLANE_PORT),
            kuma_certificate: kuma_cert_file.zip(kuma_key_file),
            kuma_token_socket: self.kuma_token_socket.or(file.kuma_token_socket),
            api_port: self.api_port.or(file.api_port).unwrap_or(API_PORT),
            api_cert_file: self.api_cert_file.or(file.api_cert_file),
            api_key_file: self.api_key_file.or(file.api_key_file),
            oidc_config: self.oidc_config.or(file.oidc_config),
            tenant_networks: TenantNetworks::parse(&settings::flags_or_file(
                self.tenant_networks,
                file.tenant_networks,
            ))?,
            diagnostics,
            http: self.http.or(file.http).unwrap_or(false),
            ephemeral: self.ephemeral.or(file.ephemeral).unwrap_or(false),
            warming_timeout: seconds(self.warming_timeout, file.warming_timeout, 10),
            deregistration_delay: seconds(self.deregistration_delay, file.deregistration_delay, 10),
            name_only_dataplane_tokens: self
                .name_only_dataplane_tokens
                .or(file.name_only_dataplane_tokens)
                .unwrap_or(false),
            load_report_interval: Some(seconds(
                self.load_report_interval,
                file.load_report_interval,
                10,
            ))
            .filter(|interval| *interval >= Duration::from_secs(1))
            .ok_or(ZoneConfigError::ShortLoadReportInterval)?,
            max_traffic_series: self
                .max_traffic_series
                .or(file.max_traffic_series)
                .unwrap_or(5000),
            traffic_samples: self
                .traffic_samples
                .or(file.traffic_samples)
                .unwrap_or(true),
            vip_cidrs,
            kubernetes: self.kubernetes.and_then(|address| address.parse().ok()),
            name,
        })
    }
}

/// Returns the CA certificate path of a local global control plane that uses the default data
/// directory.
fn local_global_ca() -> Option<PathBuf> {
    let path = settings::default_data_dir("global")?.join("node/ca.crt");
    path.exists().then_some(path)
}

/// Returns whether `name` is a valid zone name, which must be a DNS label.
pub fn is_zone_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&name.len())
        && name.bytes().all(is_allowed)
        && !name.starts_with('-')
        && !name.ends_with('-')
}

#[cfg(test)]
mod tests;
