//! Flags, environment and file of `torii global run`, merged into one checked [`GlobalConfig`].
//!
//! The only place of this crate that knows a default, or (through clap) the environment.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use torii_auth::tls::{TlsError, check_name};
use torii_runtime::settings::{self, SettingsError};

use crate::zone_allowlist::{UnauthenticatedZoneError, ZoneAllowlist};

/// Port of the diagnostics server.
pub const DIAGNOSTICS_PORT: u16 = 5680;
/// Port of the REST API without TLS (off unless asked for).
pub const HTTP_PORT: u16 = 5681;
/// Port of the REST API.
pub const API_PORT: u16 = 5682;
/// Port of KDS.
pub const KDS_PORT: u16 = 5685;
/// Port of Raft and the peer services.
pub const PEER_PORT: u16 = 5686;

/// What the user said, each value possibly absent.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct GlobalFlags {
    /// YAML file with the same keys as these flags; flags and environment win over it
    #[arg(long, env = "TORII_GLOBAL_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Folder of this node from `torii global init`; without it the node is a cluster of one and makes its own CA
    #[arg(long, env = "TORII_GLOBAL_DIR", value_name = "FOLDER")]
    pub dir: Option<PathBuf>,
    /// Join the cluster that this node belongs to; with --token-file. Later starts do not need it
    #[arg(
        long,
        env = "TORII_GLOBAL_JOIN",
        value_name = "HOST[:PORT]",
        requires = "token_file"
    )]
    pub join: Option<String>,
    /// File with the token that `torii global members add` has made for this machine
    #[arg(long, env = "TORII_GLOBAL_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Where the node keeps its data [default: FOLDER/data, or ~/.local/share/torii/global]
    #[arg(long, env = "TORII_GLOBAL_DATA_DIR", value_name = "FOLDER")]
    pub data_dir: Option<PathBuf>,
    /// IP address that the node listens on; diagnostics have --diagnostics-address, and --http stays on loopback [default: the one it has had, or 127.0.0.1]
    #[arg(long, env = "TORII_GLOBAL_ADDRESS", value_name = "IP")]
    pub address: Option<IpAddr>,
    /// IP address that the ports are opened on when the node's own one leads there, e.g. 0.0.0.0 behind an address that stays
    /// while machines change
    #[arg(long, env = "TORII_GLOBAL_LISTEN_ADDRESS", value_name = "IP")]
    pub listen_address: Option<IpAddr>,
    /// More names or addresses that clients reach the node by, for its certificate
    #[arg(
        long,
        env = "TORII_GLOBAL_SAN",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub san: Vec<String>,
    /// Port of KDS, for zones [default: 5685]
    #[arg(long, env = "TORII_GLOBAL_KDS_PORT", value_name = "PORT")]
    pub kds_port: Option<u16>,
    /// Port of the REST API (HTTPS) [default: 5682]
    #[arg(long, env = "TORII_GLOBAL_API_PORT", value_name = "PORT")]
    pub api_port: Option<u16>,
    /// Port of `/healthy`, `/ready` and `/metrics` (plain HTTP, read-only) [default: 5680]
    #[arg(long, env = "TORII_GLOBAL_DIAGNOSTICS_PORT", value_name = "PORT")]
    pub diagnostics_port: Option<u16>,
    /// IP address of the diagnostics port when it is not a loopback one
    #[arg(long, env = "TORII_GLOBAL_DIAGNOSTICS_ADDRESS", value_name = "IP")]
    pub diagnostics_address: Option<IpAddr>,
    /// Past revisions that the node keeps, to read them and for zones that were away [default: 4096]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_REVISIONS", value_name = "NUMBER")]
    pub history_revisions: Option<usize>,
    /// Megabytes that past revisions may take in memory [default: 64]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_SIZE", value_name = "MIB")]
    pub history_size: Option<usize>,
    /// Age at which a past revision is forgotten, e.g. 720h [default: none]
    #[arg(long, env = "TORII_GLOBAL_HISTORY_AGE", value_name = "TIME")]
    pub history_age: Option<String>,
    /// Serve the REST API without TLS too, on 127.0.0.1:5681; a token is needed there as well
    #[arg(long, env = "TORII_GLOBAL_HTTP")]
    pub http: bool,
    /// Admit a zone without a token, from these addresses only: a Kuma zone up to 2.14 has none (repeatable). Whoever calls from
    /// there by its name gets the private keys of all meshes. A name alone is a zone on this machine
    #[arg(
        long,
        env = "TORII_GLOBAL_KDS_UNAUTHENTICATED_ZONE",
        value_name = "ZONE@RANGE",
        value_delimiter = ','
    )]
    pub kds_unauthenticated_zone: Vec<String>,
}

/// A checked configuration.
#[derive(Clone, Debug)]
pub struct GlobalConfig {
    /// Folder from `torii global init`, if the node belongs to a cluster of several.
    pub dir: Option<PathBuf>,
    /// REST address of a node of the cluster that this one is to join.
    pub join: Option<String>,
    /// File with the token for that.
    pub token_file: Option<PathBuf>,
    /// Folder of the node's data.
    pub data_dir: PathBuf,
    /// Address of every port; `None`: the one that the folder's member list names, or 127.0.0.1.
    pub address: Option<IpAddr>,
    /// Address that the ports are opened on; `None`: the node's own.
    pub listen_address: Option<IpAddr>,
    /// More names for the node's certificate.
    pub san: Vec<String>,
    /// KDS port.
    pub kds_port: u16,
    /// REST port.
    pub api_port: u16,
    /// Diagnostics port.
    pub diagnostics_port: u16,
    /// Diagnostics address; `None`: the node's when that is loopback, else 127.0.0.1.
    pub diagnostics_address: Option<IpAddr>,
    /// Bounds of what is kept of the past.
    pub history: HistoryBounds,
    /// Whether plain HTTP is served on loopback.
    pub http: bool,
    /// Zones admitted without a token.
    pub unauthenticated_zones: ZoneAllowlist,
}

/// Bounds of the window of past revisions; whatever is exceeded first. `None`: the store's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryBounds {
    /// Number of revisions.
    pub revisions: Option<usize>,
    /// Bytes of resources.
    pub bytes: Option<usize>,
    /// Age.
    pub age: Option<Duration>,
}

impl HistoryBounds {
    /// Puts the bounds into a store's configuration.
    pub(crate) fn apply(self, store: &mut torii_store::StoreConfig) {
        store.ring = self.revisions.unwrap_or(store.ring).max(1);
        store.ring_bytes = self.bytes.unwrap_or(store.ring_bytes);
        store.ring_age = self.age.or(store.ring_age);
    }
}

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum GlobalConfigError {
    /// The file cannot be used.
    #[error(transparent)]
    File(#[from] SettingsError),
    /// No place for the data.
    #[error("there is no home directory to keep data in: say --data-dir FOLDER")]
    NoHome,
    /// A zone without a place.
    #[error("--kds-unauthenticated-zone: {0}")]
    Unauthenticated(#[from] UnauthenticatedZoneError),
    /// A name that is none.
    #[error("--san: {0}")]
    San(#[from] TlsError),
    /// A time that is none.
    #[error("--history-age: {0}")]
    Age(String),
}

impl GlobalFlags {
    /// Reads the file if there is one, and fills in defaults.
    ///
    /// # Errors
    /// When the file cannot be read or parsed, or when no data directory can be found.
    pub fn resolve(self) -> Result<GlobalConfig, GlobalConfigError> {
        let file: Self = settings::read(self.config.as_deref())?;
        let dir = self.dir.or(file.dir);
        let data_dir = match self.data_dir.or(file.data_dir) {
            Some(folder) => folder,
            None => match &dir {
                Some(dir) => dir.join("data"),
                None => settings::default_data_dir("global").ok_or(GlobalConfigError::NoHome)?,
            },
        };
        let mut san = settings::list(self.san, file.san);
        // Of a variable that is set to nothing.
        san.retain(|name| !name.is_empty());
        san.iter().try_for_each(|name| check_name(name))?;
        let age = self.history_age.or(file.history_age);
        let age = age.map(|age| torii_auth::duration::parse(&age)).transpose();
        let size = self.history_size.or(file.history_size);
        let history = HistoryBounds {
            revisions: self.history_revisions.or(file.history_revisions),
            bytes: size.map(|size| size.saturating_mul(1 << 20)),
            age: age.map_err(|error| GlobalConfigError::Age(error.to_string()))?,
        };
        Ok(GlobalConfig {
            history,
            dir,
            join: self.join.or(file.join),
            token_file: self.token_file.or(file.token_file),
            data_dir,
            address: self.address.or(file.address),
            listen_address: self.listen_address.or(file.listen_address),
            san,
            kds_port: self.kds_port.or(file.kds_port).unwrap_or(KDS_PORT),
            api_port: self.api_port.or(file.api_port).unwrap_or(API_PORT),
            diagnostics_port: self
                .diagnostics_port
                .or(file.diagnostics_port)
                .unwrap_or(DIAGNOSTICS_PORT),
            diagnostics_address: self.diagnostics_address.or(file.diagnostics_address),
            http: self.http || file.http,
            unauthenticated_zones: ZoneAllowlist::parse(&settings::list(
                self.kds_unauthenticated_zone,
                file.kds_unauthenticated_zone,
            ))?,
        })
    }
}

impl GlobalConfig {
    /// Folder with the node's certificate and the member list.
    pub fn folder(&self) -> PathBuf {
        let own = || self.data_dir.join("node");
        self.dir.clone().unwrap_or_else(own)
    }

    /// Folder of the node's store.
    pub fn store(&self) -> PathBuf {
        self.data_dir.join("store")
    }

    /// Returns the address of the diagnostics server when the node's own address is `node`.
    pub fn diagnostics(&self, node: IpAddr) -> SocketAddr {
        let address = self.diagnostics_address;
        let address = address.unwrap_or_else(|| settings::loopback(node));
        SocketAddr::new(address, self.diagnostics_port)
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command};

    use super::GlobalFlags;

    #[test]
    fn the_age_that_the_help_names_is_understood() {
        let command = GlobalFlags::augment_args(Command::new("run"));
        let mut flags = command.get_arguments();
        let flag = flags.find(|flag| flag.get_long() == Some("history-age"));
        let help = flag.unwrap().get_help().unwrap().to_string();
        let example = help
            .split("e.g. ")
            .nth(1)
            .and_then(|it| it.split(' ').next());
        let flags = GlobalFlags {
            history_age: example.map(str::to_owned),
            data_dir: Some("data".into()),
            ..GlobalFlags::default()
        };
        assert!(flags.resolve().unwrap().history.age.is_some());
    }

    /// With such a name no certificate could be renewed: a month later the node would be cut off from the others.
    #[test]
    fn a_name_that_no_certificate_can_have_is_refused_at_the_start() {
        let resolved = |san: &str| {
            let flags = GlobalFlags {
                san: san.split(',').map(str::to_owned).collect(),
                data_dir: Some("data".into()),
                ..GlobalFlags::default()
            };
            flags.resolve().map_err(|error| error.to_string())
        };
        for wrong in ["https://torii.example.com", "a.test,torii.example.com:5682"] {
            let error = resolved(wrong).unwrap_err();
            assert!(
                error.contains("--san") && error.contains("torii"),
                "{error}"
            );
        }
        // A variable that is set to nothing says nothing.
        assert_eq!(resolved("").unwrap().san, Vec::<String>::new());
        assert_eq!(resolved("a.test,10.0.0.1,").unwrap().san.len(), 2);
    }

    #[test]
    fn a_flag_wins_over_the_file_and_the_file_over_the_default() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("global.yaml");
        std::fs::write(&path, "kds-port: 7001\napi-port: 7002\ndata-dir: data\n").unwrap();
        let config = GlobalFlags {
            config: Some(path),
            api_port: Some(8002),
            ..GlobalFlags::default()
        }
        .resolve()
        .unwrap();
        assert_eq!(
            (config.kds_port, config.api_port, config.diagnostics_port),
            (7001, 8002, 5680)
        );
    }

    #[test]
    fn an_unknown_key_of_the_file_is_an_error_that_names_file_and_key() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("global.yaml");
        std::fs::write(&path, "kds-prot: 7001\n").unwrap();
        let error = GlobalFlags {
            config: Some(path),
            ..GlobalFlags::default()
        }
        .resolve()
        .unwrap_err()
        .to_string();
        assert!(
            error.contains("global.yaml") && error.contains("kds-prot"),
            "{error}"
        );
    }
}
