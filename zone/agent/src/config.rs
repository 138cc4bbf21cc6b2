//! Flags of `torii dp run`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use http::Uri;
use torii_dns::Suffix;
use torii_runtime::duration::DurationArg;

use crate::{ApplicationProbe, ProxyType, readiness_address, variable};

/// Configuration of the data plane agent.
#[derive(Args, Debug)]
pub struct AgentFlags {
    /// The zone's port for proxies
    #[arg(
        long,
        value_name = "URL",
        env = "TORII_DP_CP_ADDRESS",
        default_value = "https://127.0.0.1:5678"
    )]
    pub(crate) cp_address: Uri,

    /// Certificate of the CA that signed the zone's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "TORII_DP_CA_CERT_FILE")]
    pub(crate) ca_cert_file: PathBuf,

    /// File with the token of this proxy (torii generate dataplane-token, else zone-token)
    #[arg(long, value_name = "FILE", env = "TORII_DP_DATAPLANE_TOKEN_FILE")]
    pub(crate) dataplane_token_file: Option<PathBuf>,

    /// What the proxy is [default: what the file says, else dataplane]
    #[arg(long, value_name = "TYPE", env = "TORII_DP_PROXY_TYPE", value_enum)]
    pub(crate) proxy_type: Option<ProxyType>,

    /// File with the Dataplane, ZoneIngress or ZoneEgress, YAML or JSON; - for standard input
    #[arg(
        short,
        long,
        value_name = "FILE",
        env = "TORII_DP_DATAPLANE_FILE",
        required_unless_present_any = ["dataplane", "name"]
    )]
    pub(crate) dataplane_file: Option<PathBuf>,

    /// The Dataplane itself instead of a file
    #[arg(long, value_name = "YAML", conflicts_with_all = ["dataplane_file", "name"])]
    pub(crate) dataplane: Option<String>,

    /// Value for {{ KEY }} in the Dataplane (repeatable)
    #[arg(short = 'v', long = "dataplane-var", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = variable)]
    pub(crate) variables: Vec<(String, String)>,

    /// Name of a Dataplane (with --mesh), ZoneIngress or ZoneEgress that the zone has already, instead of a file
    #[arg(
        long,
        value_name = "NAME",
        env = "TORII_DP_NAME",
        conflicts_with = "dataplane_file"
    )]
    pub(crate) name: Option<String>,

    /// Take the place of another proxy with the same name that runs: without it the first one stays
    #[arg(long, env = "TORII_DP_REPLACE")]
    pub(crate) replace: bool,

    /// Mesh of that Dataplane
    #[arg(long, value_name = "MESH", env = "TORII_DP_MESH", requires = "name")]
    pub(crate) mesh: Option<String>,

    /// With --name: port that applications are redirected to, redirectPortOutbound of that Dataplane
    #[arg(long, value_name = "PORT", requires = "name", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) redirect_outbound_port: Option<u16>,

    /// Envoy to run [default: envoy on PATH, else beside this program, if nobody else can write there]
    #[arg(long, alias = "binary-path", value_name = "PATH", env = "TORII_ENVOY")]
    pub(crate) envoy: Option<PathBuf>,

    /// Worker threads of Envoy [default: the CPUs that it may use]
    #[arg(long, value_name = "COUNT", env = "TORII_DP_CONCURRENCY", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) concurrency: Option<u32>,

    /// Folder for Envoy's bootstrap, sockets and the pipe for access logs [default: a temporary one]
    #[arg(
        long,
        alias = "config-dir",
        value_name = "FOLDER",
        env = "TORII_DP_WORK_DIR"
    )]
    pub(crate) work_dir: Option<PathBuf>,

    /// Log level of Envoy
    #[arg(
        long,
        value_name = "LEVEL",
        env = "TORII_DP_ENVOY_LOG_LEVEL",
        default_value = "warn"
    )]
    pub(crate) envoy_log_level: String,

    /// Log levels of Envoy's components, e.g. upstream:debug,config:trace
    #[arg(
        long,
        value_name = "LEVELS",
        env = "TORII_DP_ENVOY_COMPONENT_LOG_LEVEL"
    )]
    pub(crate) envoy_component_log_level: Option<String>,

    /// How long open requests may go on when this proxy ends, and connections of a removed listener
    #[arg(
        long,
        value_name = "TIME",
        env = "TORII_DP_DRAIN_TIME",
        default_value = "30s"
    )]
    pub(crate) drain_time: DurationArg,

    /// How long at least new connections are taken when this proxy ends: what a balancer that asks for /ready needs to notice
    #[arg(
        long,
        alias = "notice-time",
        value_name = "TIME",
        env = "TORII_DP_NOTICE_TIME",
        default_value = "0s"
    )]
    pub(crate) notice_time: DurationArg,

    /// How long Envoy may then take to stop before it is killed
    #[arg(
        long,
        alias = "stop-time",
        value_name = "TIME",
        env = "TORII_DP_STOP_TIME",
        default_value = "10s"
    )]
    pub(crate) stop_time: DurationArg,

    /// Say at this address whether the proxy serves: GET /ready, and /healthy for whether Envoy answers at all (plain HTTP)
    #[arg(long, value_name = "IP:PORT", env = "TORII_DP_READINESS_ADDRESS", value_parser = readiness_address)]
    pub(crate) readiness_address: Option<SocketAddr>,

    /// Tell there too what applications say past the mesh: GET /8080/health asks port 8080 for /health; with PORT alone GET /5432 says whether
    /// that port takes connections (repeatable)
    #[arg(
        long = "application-probe",
        value_name = "PORT/PATH",
        requires = "readiness_address"
    )]
    pub(crate) application_probes: Vec<ApplicationProbe>,

    /// More addresses of this machine at which a gateway listens, such as its IPv6 address; with commas. The Dataplane's own may be among them
    #[arg(
        long,
        alias = "also-at",
        value_name = "IP",
        env = "TORII_DP_ALSO_AT",
        value_delimiter = ','
    )]
    pub(crate) also_at: Vec<IpAddr>,

    /// How long to ask a zone that does not answer, or does not know the proxy yet
    #[arg(
        long,
        alias = "retry-time",
        value_name = "TIME",
        env = "TORII_DP_RETRY_TIME",
        default_value = "5m"
    )]
    pub(crate) retry_time: DurationArg,

    /// Answer the questions of applications for names [default: where the Dataplane has transparentProxying]
    #[arg(
        long,
        value_name = "BOOL",
        env = "TORII_DP_DNS_ENABLED",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub(crate) dns_enabled: Option<bool>,

    /// Port for these questions, on 127.0.0.1 and ::1
    #[arg(
        long,
        alias = "dns-coredns-port",
        value_name = "PORT",
        env = "TORII_DP_DNS_PORT",
        default_value_t = 15053
    )]
    pub(crate) dns_port: u16,

    /// Ask nobody else for names with this end that the mesh does not have, e.g. mesh [default: they may exist elsewhere]
    #[arg(long, alias = "dns-own-suffix", value_name = "SUFFIX", env = "TORII_DP_DNS_OWN_SUFFIX", value_parser = Suffix::own)]
    pub(crate) dns_own_suffix: Option<Suffix>,
}
