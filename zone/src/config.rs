//! Flags, environment and file of `torii zone run`, merged into one checked [`ZoneConfig`].
//!
//! The only place of this crate that knows a default, or (through clap) the environment.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use torii_runtime::duration::DurationOrSeconds;
use torii_runtime::settings::{self, SettingsError};
use torii_vip::{VipCidrError, VipCidrs};

/// Port of bootstrap and ADS, for data plane proxies.
pub const DATAPLANE_PORT: u16 = 5678;
/// Port of the diagnostics server.
pub const DIAGNOSTICS_PORT: u16 = 5680;
/// Port of the REST API without TLS (off unless asked for).
pub const HTTP_PORT: u16 = 5681;
/// Port of the REST API.
pub const API_PORT: u16 = 5682;
/// Address of the global when none is named.
const GLOBAL_ADDRESS: &str = "grpcs://127.0.0.1:5685";

/// What the user said, each value possibly absent.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ZoneFlags {
    /// YAML file with the same keys as these flags; flags and environment win over it
    #[arg(long, env = "TORII_ZONE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Name of the zone; its token must be for this name
    #[arg(long, env = "TORII_ZONE_NAME", value_name = "ZONE")]
    pub name: Option<String>,
    /// Where the global is: one address a node (repeatable) [default: grpcs://127.0.0.1:5685]
    #[arg(
        long,
        env = "TORII_ZONE_GLOBAL_ADDRESS",
        value_name = "URL",
        value_delimiter = ','
    )]
    pub global_address: Vec<String>,
    /// Certificate of the CA that the global's certificate comes from, or that very certificate, as a Kuma global makes it
    /// [default: the one of a global that runs on this machine with its default data folder]
    #[arg(long, env = "TORII_ZONE_GLOBAL_CA_FILE", value_name = "FILE")]
    pub global_ca_file: Option<PathBuf>,
    /// File with the zone's token (`torii generate zone-token --zone ZONE`); read again at every connection
    #[arg(long, env = "TORII_ZONE_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Where the zone keeps its durable copy and its own resources [default: ~/.local/share/torii/zone-ZONE]
    #[arg(long, env = "TORII_ZONE_DATA_DIR", value_name = "FOLDER")]
    pub data_dir: Option<PathBuf>,
    /// IP address that the zone listens on; diagnostics have --diagnostics-address, and --http stays on loopback [default: 127.0.0.1]
    #[arg(long, env = "TORII_ZONE_ADDRESS", value_name = "IP")]
    pub address: Option<IpAddr>,
    /// More names or addresses that proxies and clients reach the zone by, for its certificate
    #[arg(
        long,
        env = "TORII_ZONE_SAN",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub san: Vec<String>,
    /// Port of bootstrap and ADS [default: 5678]
    #[arg(long, env = "TORII_ZONE_DATAPLANE_PORT", value_name = "PORT")]
    pub dataplane_port: Option<u16>,
    /// Port of the REST API (HTTPS) [default: 5682]
    #[arg(long, env = "TORII_ZONE_API_PORT", value_name = "PORT")]
    pub api_port: Option<u16>,
    /// Port of `/healthy`, `/ready` and `/metrics` (plain HTTP, read-only) [default: 5680]
    #[arg(long, env = "TORII_ZONE_DIAGNOSTICS_PORT", value_name = "PORT")]
    pub diagnostics_port: Option<u16>,
    /// IP address of the diagnostics port when it is not a loopback one
    #[arg(long, env = "TORII_ZONE_DIAGNOSTICS_ADDRESS", value_name = "IP")]
    pub diagnostics_address: Option<IpAddr>,
    /// Serve the REST API without TLS too, on 127.0.0.1:5681; a token is needed there as well
    #[arg(long, env = "TORII_ZONE_HTTP")]
    pub http: bool,
    /// Seconds that a changed route waits for its new clusters to be warm in Envoy [default: 2]
    #[arg(
        long,
        alias = "warming-seconds",
        env = "TORII_ZONE_WARMING_SECONDS",
        value_name = "DURATION"
    )]
    #[serde(alias = "warming-seconds")]
    pub warming_seconds: Option<DurationOrSeconds>,
    /// Seconds after which the Dataplane of a proxy that went away is deleted, if the proxy registered it [default: 10]
    #[arg(
        long,
        alias = "deregistration-seconds",
        env = "TORII_ZONE_DEREGISTRATION_SECONDS",
        value_name = "DURATION"
    )]
    #[serde(alias = "deregistration-seconds")]
    pub deregistration_seconds: Option<DurationOrSeconds>,
    /// Let a proxy whose token names no service bring a Dataplane of any service, as Kuma does
    #[arg(long, env = "TORII_ZONE_NAME_ONLY_DATAPLANE_TOKENS")]
    pub name_only_dataplane_tokens: bool,
    /// Give gateways a route table for each host: with thousands of routes a change sends that of its host alone
    #[arg(long, alias = "host-tables", env = "TORII_ZONE_HOST_TABLES")]
    #[serde(alias = "host-tables")]
    pub host_tables: bool,
    /// Network from which names have their virtual addresses in this zone, e.g. 10.240.0.0/16, where 240.0.0.0/8 is in use or refused;
    /// one of IPv6, e.g. fd00:240::/64, gives them IPv6 addresses too [default: 240.0.0.0/8, the same in every zone]
    #[arg(
        long,
        alias = "vip-range",
        env = "TORII_ZONE_VIP_RANGE",
        value_name = "NETWORK",
        value_delimiter = ','
    )]
    #[serde(alias = "vip-range")]
    pub vip_range: Vec<String>,
    /// Address of the Kubernetes cluster that the zone is in; every pod has it
    #[arg(long, env = "KUBERNETES_SERVICE_HOST", value_name = "IP", hide = true)]
    #[serde(skip)]
    pub kubernetes: Option<String>,
}

/// A checked configuration.
#[derive(Clone, Debug)]
pub struct ZoneConfig {
    /// Zone name.
    pub name: String,
    /// `host:port` of each global node.
    pub globals: Vec<GlobalAddress>,
    /// CA certificate of the global.
    pub global_ca_file: Option<PathBuf>,
    /// File with the zone's token.
    pub token_file: Option<PathBuf>,
    /// Data folder.
    pub data_dir: PathBuf,
    /// Address of every port.
    pub address: IpAddr,
    /// More names for the certificate.
    pub san: Vec<String>,
    /// Bootstrap and ADS port.
    pub dataplane_port: u16,
    /// REST port.
    pub api_port: u16,
    /// Diagnostics address.
    pub diagnostics: SocketAddr,
    /// Whether plain HTTP is served on loopback.
    pub http: bool,
    /// Bound of the hold for warming clusters.
    pub warming: Duration,
    /// Grace of a registered proxy that went away.
    pub deregistration: Duration,
    /// Whether a data plane token without a service is good for a Dataplane that the proxy brings.
    pub name_only_dataplane_tokens: bool,
    /// Whether gateways get a route table for each host.
    pub host_tables: bool,
    /// Networks of the names' virtual addresses.
    pub vip_ranges: VipCidrs,
    /// Address of the Kubernetes cluster that the zone is in.
    pub kubernetes: Option<IpAddr>,
}

/// Address of a node of the global; shown as `grpcs://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalAddress {
    /// Host name or IP address, for TLS.
    pub host: String,
    /// Port.
    pub port: u16,
    /// `grpcs`; plain `grpc` is taken for a global on this machine only.
    pub tls: bool,
}

impl GlobalAddress {
    /// `HOST:PORT`, with brackets around an IPv6 address.
    pub fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    }
}

impl fmt::Display for GlobalAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "grpcs" } else { "grpc" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ZoneConfigError {
    /// The file cannot be used.
    #[error(transparent)]
    File(#[from] SettingsError),
    /// No name.
    #[error("a zone needs a name: say --name ZONE")]
    NoName,
    /// A name that Kuma's and Torii's globals would refuse.
    #[error(
        "the zone name {0:?} is not a DNS label: lower-case letters, digits and '-', at most 63 characters"
    )]
    BadName(String),
    /// A global address of another form.
    #[error("the global address {0:?} is not of the form grpcs://HOST:PORT")]
    BadGlobal(String),
    /// The zone's token would be readable on its way.
    #[error(
        "the global address {0:?} would send the zone's token over the network in the clear: use grpcs://"
    )]
    ClearText(String),
    /// Names cannot have addresses there.
    #[error("--vip-range: {0}")]
    BadRange(#[from] VipCidrError),
    /// No place for the data.
    #[error("there is no home directory to keep data in: say --data-dir FOLDER")]
    NoHome,
}

impl ZoneFlags {
    /// Reads the file if there is one, fills in defaults and checks.
    ///
    /// # Errors
    /// When something is missing or malformed.
    pub fn resolve(self) -> Result<ZoneConfig, ZoneConfigError> {
        let file: Self = settings::read(self.config.as_deref())?;
        let name = self.name.or(file.name).ok_or(ZoneConfigError::NoName)?;
        if !is_zone_name(&name) {
            return Err(ZoneConfigError::BadName(name));
        }
        let data_dir = match self.data_dir.or(file.data_dir) {
            Some(folder) => folder,
            None => settings::default_data_dir(&format!("zone-{name}"))
                .ok_or(ZoneConfigError::NoHome)?,
        };
        let mut globals = settings::list(self.global_address, file.global_address);
        if globals.is_empty() {
            globals.push(GLOBAL_ADDRESS.to_owned());
        }
        let address = self
            .address
            .or(file.address)
            .unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let diagnostics = self.diagnostics_address.or(file.diagnostics_address);
        let diagnostics = SocketAddr::new(
            diagnostics.unwrap_or_else(|| settings::loopback(address)),
            self.diagnostics_port
                .or(file.diagnostics_port)
                .unwrap_or(DIAGNOSTICS_PORT),
        );
        let vip_ranges = VipCidrs::read(settings::list(self.vip_range, file.vip_range))?;
        let seconds = |flag: Option<DurationOrSeconds>, file, default| {
            flag.or(file)
                .map_or(Duration::from_secs(default), |value| value.0)
        };
        Ok(ZoneConfig {
            globals: globals
                .iter()
                .map(|url| parse_global(url))
                .collect::<Result<_, _>>()?,
            global_ca_file: self
                .global_ca_file
                .or(file.global_ca_file)
                .or_else(local_global_ca),
            token_file: self.token_file.or(file.token_file),
            data_dir,
            address,
            san: settings::list(self.san, file.san),
            dataplane_port: self
                .dataplane_port
                .or(file.dataplane_port)
                .unwrap_or(DATAPLANE_PORT),
            api_port: self.api_port.or(file.api_port).unwrap_or(API_PORT),
            diagnostics,
            http: self.http || file.http,
            warming: seconds(self.warming_seconds, file.warming_seconds, 2),
            deregistration: seconds(self.deregistration_seconds, file.deregistration_seconds, 10),
            name_only_dataplane_tokens: self.name_only_dataplane_tokens
                || file.name_only_dataplane_tokens,
            host_tables: self.host_tables || file.host_tables,
            vip_ranges,
            kubernetes: self.kubernetes.and_then(|address| address.parse().ok()),
            name,
        })
    }
}

/// The CA certificate of a global that runs on this machine with its default data folder.
fn local_global_ca() -> Option<PathBuf> {
    let path = settings::default_data_dir("global")?.join("node/ca.crt");
    path.exists().then_some(path)
}

/// Whether a zone can have this name: it is a DNS label.
pub fn is_zone_name(name: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&name.len())
        && name.bytes().all(inner)
        && !name.starts_with('-')
        && !name.ends_with('-')
}

fn parse_global(url: &str) -> Result<GlobalAddress, ZoneConfigError> {
    let bad = || ZoneConfigError::BadGlobal(url.to_owned());
    let (scheme, rest) = url.split_once("://").ok_or_else(bad)?;
    let tls = match scheme {
        "grpcs" => true,
        "grpc" => false,
        _ => return Err(bad()),
    };
    let (host, port) = rest
        .trim_end_matches('/')
        .rsplit_once(':')
        .ok_or_else(bad)?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if host.is_empty() {
        return Err(bad());
    }
    if !tls && !settings::is_loopback(host) {
        return Err(ZoneConfigError::ClearText(url.to_owned()));
    }
    Ok(GlobalAddress {
        host: host.to_owned(),
        port: port.parse().map_err(|_| bad())?,
        tls,
    })
}

#[cfg(test)]
mod tests {
    use super::{GlobalAddress, ZoneConfigError, ZoneFlags};

    fn named(name: &str) -> ZoneFlags {
        ZoneFlags {
            name: Some(name.to_owned()),
            data_dir: Some("data".into()),
            ..ZoneFlags::default()
        }
    }

    #[test]
    fn a_zone_without_a_name_is_told_the_flag() {
        assert!(matches!(
            ZoneFlags::default().resolve(),
            Err(ZoneConfigError::NoName)
        ));
    }

    #[test]
    fn global_addresses_are_urls_with_host_and_port() {
        let mut flags = named("east");
        flags.global_address = vec!["grpcs://[::1]:5685".to_owned()];
        let expected = GlobalAddress {
            host: "::1".to_owned(),
            port: 5685,
            tls: true,
        };
        assert_eq!(expected.to_string(), flags.global_address[0]);
        assert_eq!(flags.clone().resolve().unwrap().globals, [expected]);
        for local in [
            "grpc://127.0.0.11:5685",
            "grpc://localhost:5685",
            "grpc://[::1]:5685",
        ] {
            flags.global_address = vec![local.to_owned()];
            assert!(flags.clone().resolve().is_ok(), "{local}");
        }
        for remote in ["grpc://10.0.0.1:5685", "grpc://global:5685"] {
            flags.global_address = vec![remote.to_owned()];
            let refused = flags.clone().resolve();
            assert!(
                matches!(refused, Err(ZoneConfigError::ClearText(_))),
                "{remote}"
            );
        }
        flags.global_address = vec!["https://global".to_owned()];
        assert!(matches!(
            flags.resolve(),
            Err(ZoneConfigError::BadGlobal(_))
        ));
    }

    #[test]
    fn names_that_are_not_dns_labels_are_refused() {
        for name in ["", "East", "-east", "a.b", &"x".repeat(64)] {
            assert!(
                matches!(named(name).resolve(), Err(ZoneConfigError::BadName(_))),
                "{name}"
            );
        }
    }
}
