//! Merges the flags, environment variables and configuration file of `torii global run` into a
//! validated [`GlobalConfig`].
//!
//! This is the only module of the crate that defines defaults or reads the environment (through
//! clap).

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use torii_audit::AuditConfig;
use torii_auth::keys::{KeyGenerator, SigningKey};
use torii_auth::tls::{TlsError, check_name};
use torii_issuers::{InvalidNetwork, TenantNetworks};
use torii_resource::duration::DurationArg;
use torii_runtime::settings::{self, SettingsError};
use torii_store::{InvalidRaftTimeouts, RaftTimeouts};

use crate::backup::schedule::BackupSchedule;
use crate::zone_allowlist::{UnauthenticatedZoneError, ZoneAllowlist};

/// The default node directory, in the data directory.
pub(crate) const NODE_DIR: &str = "node";
/// The directory of the store, in the data directory.
pub(crate) const STORE_DIR: &str = "store";

/// Default port of the diagnostics server.
pub const DIAGNOSTICS_PORT: u16 = 5680;
/// Port of the plaintext REST API, which is disabled by default.
pub const HTTP_PORT: u16 = 5681;
/// Default port of the REST API.
pub const API_PORT: u16 = 5682;
/// Default port of the KDS server.
pub const KDS_PORT: u16 = 5685;
/// Default time between scheduled backups. The alert `ToriiBackupOld` allows an hour more.
const BACKUP_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// Default number of scheduled backups to keep.
const BACKUP_KEEP: NonZeroU16 = NonZeroU16::new(7).unwrap();

/// Settings from flags, environment variables or the configuration file, before defaults are
/// applied.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct GlobalFlags {
    /// YAML configuration file with the same keys as these flags. Flags and environment variables
    /// take precedence
    #[arg(long, env = "TORII_GLOBAL_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Node directory created by `torii global init`. If omitted, the node runs as a single-node
    /// cluster and generates its own CA
    #[arg(long, env = "TORII_GLOBAL_DIR", value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Address of a node in the cluster to join. Requires --token-file. Only needed on the first
    /// start
    #[arg(long, env = "TORII_GLOBAL_JOIN", value_name = "HOST[:PORT]")]
    pub join: Option<String>,
    /// File with the join token that `torii global members add` issued for this node
    #[arg(long, env = "TORII_GLOBAL_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Data directory [default: `data` in the node directory, or ~/.local/share/torii/global]
    #[arg(long, env = "TORII_GLOBAL_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// File that receives audit events as JSON lines, or `-` for standard output [default:
    /// `audit.log` in the data directory]
    #[arg(long, env = "TORII_GLOBAL_AUDIT_LOG", value_name = "FILE")]
    pub audit_log: Option<PathBuf>,
    /// Size in MiB at which the audit file is rotated. 0 leaves rotation to another program
    /// [default: 20]
    #[arg(long, env = "TORII_GLOBAL_AUDIT_LOG_MAX_SIZE", value_name = "MIB")]
    pub audit_log_max_size: Option<u32>,
    /// Number of rotated audit files to keep [default: 4]
    #[arg(
        long,
        env = "TORII_GLOBAL_AUDIT_LOG_MAX_BACKUPS",
        value_name = "NUMBER"
    )]
    pub audit_log_max_backups: Option<u16>,
    /// Directory in which this node saves backups on a schedule. Requires --backup-key-file
    /// [default: no scheduled backups]
    #[arg(long, env = "TORII_GLOBAL_BACKUP_DIR", value_name = "DIR")]
    pub backup_dir: Option<PathBuf>,
    /// Existing key file that encrypts scheduled backups, as created by `torii global snapshot save
    /// --key-file`
    #[arg(long, env = "TORII_GLOBAL_BACKUP_KEY_FILE", value_name = "FILE")]
    pub backup_key_file: Option<PathBuf>,
    /// Time between scheduled backups [default: 24h]
    #[arg(long, env = "TORII_GLOBAL_BACKUP_INTERVAL", value_name = "DURATION")]
    pub backup_interval: Option<DurationArg>,
    /// Number of this node's scheduled backups to keep. Other files are never deleted [default: 7]
    #[arg(long, env = "TORII_GLOBAL_BACKUP_KEEP", value_name = "NUMBER")]
    pub backup_keep: Option<NonZeroU16>,
    /// Name of the node, if it starts a new cluster [default: global-1]
    #[arg(long, env = "TORII_GLOBAL_NODE_NAME", value_name = "NAME")]
    pub node_name: Option<String>,
    /// IP address to advertise and listen on. Diagnostics use --diagnostics-address, and --http
    /// always uses loopback [default: the previous address, or 127.0.0.1]
    #[arg(long, env = "TORII_GLOBAL_ADDRESS", value_name = "IP")]
    pub address: Option<IpAddr>,
    /// Bind address, if different from the advertised --address, e.g. 0.0.0.0 behind a stable
    /// virtual IP
    #[arg(long, env = "TORII_GLOBAL_LISTEN_ADDRESS", value_name = "IP")]
    pub listen_address: Option<IpAddr>,
    /// Additional DNS names or IP addresses for the node's certificate
    #[arg(
        long,
        env = "TORII_GLOBAL_SAN",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub san: Vec<String>,
    /// KDS port, which zones connect to [default: 5685]
    #[arg(long, env = "TORII_GLOBAL_KDS_PORT", value_name = "PORT")]
    pub kds_port: Option<u16>,
    /// REST API port (HTTPS) [default: 5682]
    #[arg(long, env = "TORII_GLOBAL_API_PORT", value_name = "PORT")]
    pub api_port: Option<u16>,
    /// Certificate chain (PEM) that the REST port presents for its DNS names, except those in --san.
    /// Reloaded when it changes
    #[arg(long, env = "TORII_GLOBAL_API_CERT_FILE", value_name = "FILE")]
    pub api_cert_file: Option<PathBuf>,
    /// Private key (PEM) of --api-cert-file
    #[arg(long, env = "TORII_GLOBAL_API_KEY_FILE", value_name = "FILE")]
    pub api_key_file: Option<PathBuf>,
    /// Directory in which this node keeps a current, unencrypted backup. A node that would create a new
    /// cluster restores it instead
    #[arg(long, env = "TORII_GLOBAL_RECOVERY_DIR", value_name = "DIR")]
    pub recovery_dir: Option<PathBuf>,
    /// YAML file with the OpenID Connect providers for `torii login`, the console and CI jobs
    #[arg(long, env = "TORII_GLOBAL_OIDC_CONFIG", value_name = "FILE")]
    pub oidc_config: Option<PathBuf>,
    /// Private networks in which the ACME CAs in the certificates of tenants
    /// may be [default: none, only public addresses]
    #[arg(
        long,
        env = "TORII_GLOBAL_TENANT_NETWORKS",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub tenant_networks: Vec<String>,
    /// Port for `/healthy`, `/ready` and `/metrics` (plain HTTP, read-only) [default: 5680]
    #[arg(long, env = "TORII_GLOBAL_DIAGNOSTICS_PORT", value_name = "PORT")]
    pub diagnostics_port: Option<u16>,
    /// Bind address of the diagnostics port [default: loopback]
    #[arg(long, env = "TORII_GLOBAL_DIAGNOSTICS_ADDRESS", value_name = "IP")]
    pub diagnostics_address: Option<IpAddr>,
    /// Number of past revisions to retain, for history queries and for watches that fall behind
    /// [default: 4096]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_REVISIONS", value_name = "NUMBER")]
    pub history_revisions: Option<usize>,
    /// Memory limit for past revisions, in MiB [default: 64]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_SIZE", value_name = "MIB")]
    pub history_size: Option<usize>,
    /// Maximum age of past revisions, e.g. 720h [default: none]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_AGE", value_name = "DURATION")]
    pub history_age: Option<DurationArg>,
    /// How long after its expiry the token of a zone or proxy can still be renewed, in all zones. The
    /// cluster keeps the last value that was set. Use the same value on all nodes [default: 2160h]
    #[arg(long, env = "TORII_GLOBAL_TOKEN_GRACE_PERIOD", value_name = "DURATION")]
    pub token_grace_period: Option<DurationArg>,
    /// Interval between Raft heartbeats, which must exceed the round-trip time between nodes. Use
    /// the same value on all nodes [default: 500ms]
    #[arg(long, env = "TORII_GLOBAL_HEARTBEAT_INTERVAL", value_name = "DURATION")]
    pub heartbeat_interval: Option<DurationArg>,
    /// Time after which a leader without contact to a majority is replaced, at least four heartbeat
    /// intervals. Use the same value on all nodes [default: 2s]
    #[arg(long, env = "TORII_GLOBAL_ELECTION_TIMEOUT", value_name = "DURATION")]
    pub election_timeout: Option<DurationArg>,
    /// Also serve the REST API without TLS on 127.0.0.1:5681. Requests still need a token [default:
    /// false]
    #[arg(
        long,
        env = "TORII_GLOBAL_HTTP",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub http: Option<bool>,
    /// Start a new cluster faster, by generating RSA signing keys only when a Kuma zone connects. That
    /// zone rejects proxy tokens that were issued earlier [default: false]
    #[arg(
        long,
        env = "TORII_GLOBAL_DEFER_RSA_KEYS",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub defer_rsa_keys: Option<bool>,
    /// The data directory is lost with its Kubernetes pod. Refuse the writes that belong in the cluster,
    /// and acknowledge the others once `torii-kube` has saved them [default: false]
    #[arg(
        long,
        env = "TORII_GLOBAL_EPHEMERAL",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub ephemeral: Option<bool>,
    /// Accept this zone without a token from the given addresses (repeatable), for Kuma zones up to
    /// 2.14, which send none. Any client at these addresses that uses the zone's name receives the
    /// private keys of all meshes. Without a CIDR, only this host is allowed
    #[arg(
        long,
        env = "TORII_GLOBAL_KDS_UNAUTHENTICATED_ZONE",
        value_name = "ZONE@CIDR",
        value_delimiter = ','
    )]
    pub kds_unauthenticated_zone: Vec<String>,
    /// Send this zone the private keys of every mesh for which it reports a proxy, without further
    /// evidence (repeatable). Anyone with the zone's token can then obtain those keys
    #[arg(
        long,
        env = "TORII_GLOBAL_TRUSTED_ZONE",
        value_name = "ZONE",
        value_delimiter = ','
    )]
    pub trusted_zone: Vec<String>,
}

/// The validated configuration of a global control plane node.
#[derive(Clone, Debug)]
pub struct GlobalConfig {
    /// Node directory created by `torii global init`, for a multi-node cluster.
    pub dir: Option<PathBuf>,
    /// REST address of a node in the cluster to join.
    pub join: Option<String>,
    /// File with the join token.
    pub token_file: Option<PathBuf>,
    /// Data directory of the node.
    pub data_dir: PathBuf,
    /// Destination of audit events.
    pub audit: AuditConfig,
    /// Scheduled backups, if this node saves any.
    pub backups: Option<BackupSchedule>,
    /// Name of the node, if it starts a new cluster.
    pub node_name: Option<String>,
    /// Advertised address for all ports. Defaults to the address in the node directory's member
    /// list, or 127.0.0.1.
    pub address: Option<IpAddr>,
    /// Bind address. Defaults to the advertised address.
    pub listen_address: Option<IpAddr>,
    /// Additional SANs for the node's certificate.
    pub san: Vec<String>,
    /// Whether a new cluster starts with only Ed25519 signing keys.
    pub defer_rsa_keys: bool,
    /// Whether the data directory is lost with its pod.
    pub ephemeral: bool,
    /// KDS port.
    pub kds_port: u16,
    /// REST port.
    pub api_port: u16,
    /// The operator's certificate chain for the REST port.
    pub api_cert_file: Option<PathBuf>,
    /// The private key of `api_cert_file`.
    pub api_key_file: Option<PathBuf>,
    /// See [`crate::backup::recovery`].
    pub recovery_dir: Option<PathBuf>,
    /// File with the providers for single sign-on.
    pub oidc_config: Option<PathBuf>,
    /// The private networks that the URLs of tenants may reach.
    pub tenant_networks: TenantNetworks,
    /// Diagnostics port.
    pub diagnostics_port: u16,
    /// Bind address for diagnostics. Defaults to the node's address if that is a loopback address,
    /// otherwise 127.0.0.1.
    pub diagnostics_address: Option<IpAddr>,
    /// Retention limits for past revisions.
    pub history: HistoryLimits,
    /// How long after its expiry a token can be renewed. `None` keeps the stored value.
    pub token_grace_period: Option<Duration>,
    /// Raft heartbeat interval and election timeout.
    pub raft_timeouts: RaftTimeouts,
    /// Whether to serve plain HTTP on loopback.
    pub http: bool,
    /// Zones that may connect without a token.
    pub unauthenticated_zones: ZoneAllowlist,
    /// Zones whose Dataplanes are enough evidence to place a mesh.
    pub trusted_zones: Vec<String>,
}

/// Retention limits for past revisions. The first limit reached applies. `None` selects the store's
/// default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryLimits {
    /// Maximum number of revisions.
    pub revisions: Option<usize>,
    /// Maximum total size of the retained resources, in bytes.
    pub bytes: Option<usize>,
    /// Maximum age of a revision.
    pub age: Option<Duration>,
}

impl HistoryLimits {
    /// Applies the limits to a store configuration.
    pub(crate) fn apply(self, store: &mut torii_store::StoreConfig) {
        store.history_max_batches = self.revisions.unwrap_or(store.history_max_batches).max(1);
        store.history_max_bytes = self.bytes.unwrap_or(store.history_max_bytes);
        store.history_max_age = self.age.or(store.history_max_age);
    }
}

/// An invalid configuration.
#[derive(Debug, thiserror::Error)]
pub enum GlobalConfigError {
    /// The configuration file cannot be read or parsed.
    #[error(transparent)]
    File(#[from] SettingsError),
    /// A value of `--tenant-networks` is invalid.
    #[error(transparent)]
    TenantNetworks(#[from] InvalidNetwork),
    /// No data directory is set and there is no home directory.
    #[error("cannot determine the home directory: set --data-dir DIR")]
    NoHome,
    /// Invalid `--kds-unauthenticated-zone` value.
    #[error("--kds-unauthenticated-zone: {0}")]
    Unauthenticated(#[from] UnauthenticatedZoneError),
    /// Invalid `--heartbeat-interval` or `--election-timeout` value.
    #[error("--heartbeat-interval and --election-timeout: {0}")]
    Timeouts(#[from] InvalidRaftTimeouts),
    /// Incomplete or invalid `--backup-*` values.
    #[error("invalid backup schedule: {0}")]
    Backups(&'static str),
    /// Invalid `--san` value.
    #[error("--san: {0}")]
    San(#[from] TlsError),
}

impl GlobalFlags {
    /// Merges the configuration file, if any, and applies defaults.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed, a value is invalid, or the data directory cannot
    /// be determined.
    pub fn resolve(self) -> Result<GlobalConfig, GlobalConfigError> {
        let file: Self = settings::read(self.config.as_deref())?;
        let backups = self
            .backup_schedule(&file)
            .map_err(GlobalConfigError::Backups)?;
        let dir = self.dir.or(file.dir);
        let data_dir = match self.data_dir.or(file.data_dir) {
            Some(path) => path,
            None => match &dir {
                Some(dir) => dir.join("data"),
                None => settings::default_data_dir("global").ok_or(GlobalConfigError::NoHome)?,
            },
        };
        let san = settings::flags_or_file(self.san, file.san);
        let node_name = self.node_name.or(file.node_name);
        // The node's certificate has its name.
        for name in san.iter().chain(&node_name) {
            check_name(name)?;
        }
        let size = self.history_size.or(file.history_size);
        let history = HistoryLimits {
            revisions: self.history_revisions.or(file.history_revisions),
            bytes: size.map(|size| size.saturating_mul(1 << 20)),
            age: self.history_age.or(file.history_age).map(|age| age.0),
        };
        let heartbeat = self.heartbeat_interval.or(file.heartbeat_interval);
        let election = self.election_timeout.or(file.election_timeout);
        let raft_timeouts = torii_cluster::store::timeouts(heartbeat, election)?;
        Ok(GlobalConfig {
            backups,
            history,
            token_grace_period: self
                .token_grace_period
                .or(file.token_grace_period)
                .map(|period| period.0),
            raft_timeouts,
            dir,
            join: self.join.or(file.join),
            token_file: self.token_file.or(file.token_file),
            audit: AuditConfig::new(
                &data_dir,
                self.audit_log.or(file.audit_log),
                self.audit_log_max_size.or(file.audit_log_max_size),
                self.audit_log_max_backups.or(file.audit_log_max_backups),
            ),
            data_dir,
            node_name,
            address: self.address.or(file.address),
            listen_address: self.listen_address.or(file.listen_address),
            san,
            defer_rsa_keys: self.defer_rsa_keys.or(file.defer_rsa_keys).unwrap_or(false),
            ephemeral: self.ephemeral.or(file.ephemeral).unwrap_or(false),
            kds_port: self.kds_port.or(file.kds_port).unwrap_or(KDS_PORT),
            api_port: self.api_port.or(file.api_port).unwrap_or(API_PORT),
            api_cert_file: self.api_cert_file.or(file.api_cert_file),
            api_key_file: self.api_key_file.or(file.api_key_file),
            recovery_dir: self.recovery_dir.or(file.recovery_dir),
            oidc_config: self.oidc_config.or(file.oidc_config),
            tenant_networks: TenantNetworks::parse(&settings::flags_or_file(
                self.tenant_networks,
                file.tenant_networks,
            ))?,
            diagnostics_port: self
                .diagnostics_port
                .or(file.diagnostics_port)
                .unwrap_or(DIAGNOSTICS_PORT),
            diagnostics_address: self.diagnostics_address.or(file.diagnostics_address),
            http: self.http.or(file.http).unwrap_or(false),
            trusted_zones: settings::flags_or_file(self.trusted_zone, file.trusted_zone),
            unauthenticated_zones: ZoneAllowlist::parse(&settings::flags_or_file(
                self.kds_unauthenticated_zone,
                file.kds_unauthenticated_zone,
            ))?,
        })
    }

    fn backup_schedule(&self, file: &Self) -> Result<Option<BackupSchedule>, &'static str> {
        let dir = self.backup_dir.as_ref().or(file.backup_dir.as_ref());
        let key_file = self
            .backup_key_file
            .as_ref()
            .or(file.backup_key_file.as_ref());
        let interval = self.backup_interval.or(file.backup_interval);
        let keep = self.backup_keep.or(file.backup_keep);
        if dir.is_none() && key_file.is_none() && interval.is_none() && keep.is_none() {
            return Ok(None);
        }
        let dir = dir.ok_or("the other --backup-* settings have no effect without --backup-dir")?;
        let key_file = key_file.ok_or("backups contain private keys, so set --backup-key-file")?;
        if key_file.starts_with(dir) {
            return Err(
                "--backup-key-file must not be in --backup-dir, with the backups that it protects",
            );
        }
        let interval = interval.map_or(BACKUP_INTERVAL, |interval| interval.0);
        if interval < Duration::from_secs(1) {
            return Err("--backup-interval must be at least 1s");
        }
        Ok(Some(BackupSchedule {
            dir: dir.clone(),
            key_file: key_file.clone(),
            interval,
            keep: keep.unwrap_or(BACKUP_KEEP),
        }))
    }
}

impl GlobalConfig {
    /// Returns what generates a new cluster's keys for zone and dataplane tokens.
    pub(crate) fn key_generator(&self) -> KeyGenerator {
        if self.defer_rsa_keys {
            SigningKey::generate_ed25519
        } else {
            SigningKey::generate
        }
    }

    /// Returns the node directory, which holds the node's certificate and the member list.
    pub fn node_dir(&self) -> PathBuf {
        let default = || self.data_dir.join(NODE_DIR);
        self.dir.clone().unwrap_or_else(default)
    }

    /// Returns the directory of the node's store.
    pub fn store_dir(&self) -> PathBuf {
        self.data_dir.join(STORE_DIR)
    }

    /// Returns the bind address of the diagnostics server, given the node's address.
    pub fn diagnostics_socket_addr(&self, node: IpAddr) -> SocketAddr {
        let address = self
            .diagnostics_address
            .unwrap_or_else(|| settings::loopback(node));
        SocketAddr::new(address, self.diagnostics_port)
    }
}

#[cfg(test)]
mod tests;
