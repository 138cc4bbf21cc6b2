//! Flags of `torii dp run`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use http::Uri;
use torii_dns::Suffix;
use torii_resource::duration::DurationArg;

use crate::{ApplicationProbe, ProxyType, parse_readiness_address, parse_variable};

/// The environment variable of `--start-from-saved`.
pub const START_FROM_SAVED_ENV_VAR: &str = "TORII_DP_START_FROM_SAVED";

/// Configuration of the data plane agent.
#[derive(Args, Debug)]
pub struct AgentFlags {
    /// xDS address of the zone control plane. For a zone of three nodes, give all (comma-separated)
    #[arg(
        long,
        value_name = "URL",
        env = "TORII_DP_CP_ADDRESS",
        value_delimiter = ',',
        default_value = "https://127.0.0.1:5678"
    )]
    pub(crate) cp_address: Vec<Uri>,

    /// CA certificate that signed the zone's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "TORII_DP_CA_CERT_FILE")]
    pub(crate) ca_cert_file: PathBuf,

    /// File containing the proxy's token (from torii generate dataplane-token or zone-token)
    #[arg(long, value_name = "FILE", env = "TORII_DP_DATAPLANE_TOKEN_FILE")]
    pub(crate) dataplane_token_file: Option<PathBuf>,

    /// Proxy type [default: the type in the file, or dataplane]
    #[arg(long, value_name = "TYPE", env = "TORII_DP_PROXY_TYPE", value_enum)]
    pub(crate) proxy_type: Option<ProxyType>,

    /// YAML or JSON file with the Dataplane, ZoneIngress or ZoneEgress (- for standard input)
    #[arg(
        short,
        long,
        value_name = "FILE",
        env = "TORII_DP_DATAPLANE_FILE",
        required_unless_present_any = ["dataplane", "name"]
    )]
    pub(crate) dataplane_file: Option<PathBuf>,

    /// Inline Dataplane, instead of a file
    #[arg(long, value_name = "YAML", conflicts_with_all = ["dataplane_file", "name"])]
    pub(crate) dataplane: Option<String>,

    /// Value for {{ KEY }} in the Dataplane (repeatable)
    #[arg(short = 'v', long = "dataplane-var", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = parse_variable)]
    pub(crate) variables: Vec<(String, String)>,

    /// Name of a Dataplane (with --mesh), ZoneIngress or ZoneEgress that already exists in the
    /// zone, instead of a file
    #[arg(
        long,
        value_name = "NAME",
        env = "TORII_DP_NAME",
        conflicts_with = "dataplane_file"
    )]
    pub(crate) name: Option<String>,

    /// Replace a running proxy with the same name, which otherwise keeps the name
    #[arg(
        long,
        env = "TORII_DP_REPLACE",
        value_name = "BOOL",
        action = clap::ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_value_t = false,
        default_missing_value = "true"
    )]
    pub(crate) replace: bool,

    /// Mesh of the Dataplane given by --name
    #[arg(long, value_name = "MESH", env = "TORII_DP_MESH", requires = "name")]
    pub(crate) mesh: Option<String>,

    /// Port that outbound traffic is redirected to: the redirectPortOutbound of the Dataplane given
    /// by --name
    #[arg(long, value_name = "PORT", requires = "name", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) redirect_outbound_port: Option<u16>,

    /// Envoy binary [default: envoy on PATH, or next to this binary if other users cannot write
    /// there]
    #[arg(long, alias = "binary-path", value_name = "PATH", env = "TORII_ENVOY")]
    pub(crate) envoy: Option<PathBuf>,

    /// Number of Envoy worker threads [default: the number of available CPUs]
    #[arg(long, value_name = "COUNT", env = "TORII_DP_CONCURRENCY", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) concurrency: Option<u32>,

    /// Directory for the Envoy bootstrap, sockets and access log pipe [default: a temporary
    /// directory]
    #[arg(
        long,
        alias = "config-dir",
        value_name = "DIR",
        env = "TORII_DP_WORK_DIR"
    )]
    pub(crate) work_dir: Option<PathBuf>,

    /// Directory for the last configuration that Envoy accepted and for the renewed token, both
    /// encrypted with the token in --dataplane-token-file [default: ~/.local/share/torii/dp]
    #[arg(long, value_name = "DIR", env = "TORII_DP_STATE_DIR")]
    pub(crate) state_dir: Option<PathBuf>,

    /// Do not start from a saved configuration that the zone last confirmed longer ago than this
    #[arg(
        long,
        value_name = "DURATION",
        env = "TORII_DP_MAX_SAVED_AGE",
        default_value = "720h"
    )]
    pub(crate) max_saved_age: DurationArg,

    /// Serve the saved configuration at once, without asking the zone first. Changes that were made
    /// while the proxy was stopped apply a few seconds later
    #[arg(
        long,
        env = START_FROM_SAVED_ENV_VAR,
        value_name = "BOOL",
        action = clap::ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_value_t = false,
        default_missing_value = "true"
    )]
    pub(crate) start_from_saved: bool,

    /// At a graceful stop, remove the proxy from its zone and delete its saved configuration. Without
    /// this, status lists a stopped proxy until you delete it. Set it where instances come and go
    #[arg(
        long,
        env = "TORII_DP_DEREGISTER_ON_STOP",
        value_name = "BOOL",
        action = clap::ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_value_t = false,
        default_missing_value = "true"
    )]
    pub(crate) deregister_on_stop: bool,

    /// Memory for this process and Envoy, in MiB. Near the limit, a gateway, ingress or egress sheds
    /// load. 0 sets no limit [default: the limit of the cgroup, or the host's memory]
    #[arg(long, value_name = "MIB", env = "TORII_DP_MEMORY_LIMIT")]
    pub(crate) memory_limit: Option<u32>,

    /// Envoy log level
    #[arg(
        long,
        value_name = "LEVEL",
        env = "TORII_DP_ENVOY_LOG_LEVEL",
        default_value = "warn"
    )]
    pub(crate) envoy_log_level: String,

    /// Envoy component log levels, e.g. upstream:debug,config:trace
    #[arg(
        long,
        value_name = "LEVELS",
        env = "TORII_DP_ENVOY_COMPONENT_LOG_LEVEL"
    )]
    pub(crate) envoy_component_log_level: Option<String>,

    /// Time to drain in-flight requests during shutdown, and connections of a removed listener
    #[arg(
        long,
        value_name = "DURATION",
        env = "TORII_DP_DRAIN_TIME",
        default_value = "30s"
    )]
    pub(crate) drain_time: DurationArg,

    /// Minimum time to keep accepting connections during shutdown, so that load balancers can see
    /// /ready fail
    #[arg(
        long,
        value_name = "DURATION",
        env = "TORII_DP_MIN_DRAIN_TIME",
        default_value = "0s"
    )]
    pub(crate) min_drain_time: DurationArg,

    /// Time to wait for Envoy to exit after draining, before killing it
    #[arg(
        long,
        value_name = "DURATION",
        env = "TORII_DP_STOP_TIMEOUT",
        default_value = "10s"
    )]
    pub(crate) stop_timeout: DurationArg,

    /// Address for plain HTTP health checks: GET /ready for readiness and GET /healthy for Envoy
    /// liveness
    #[arg(long, value_name = "IP:PORT", env = "TORII_DP_READINESS_ADDRESS", value_parser = parse_readiness_address)]
    pub(crate) readiness_address: Option<SocketAddr>,

    /// Expose an application health check on the readiness port, without mTLS (repeatable). With
    /// 8080/health, GET /8080/health forwards to /health on port 8080. With only a port, GET /5432
    /// checks that the port accepts connections. HTTPS and gRPC checks have the forms
    /// https/PORT/PATH and grpc/PORT/SERVICE
    #[arg(
        long = "application-probe",
        value_name = "PORT/PATH",
        requires = "readiness_address"
    )]
    pub(crate) application_probes: Vec<ApplicationProbe>,

    /// Additional local addresses for a gateway to listen on, such as an IPv6 address
    /// (comma-separated; may include the Dataplane's address)
    #[arg(
        long,
        value_name = "IP",
        env = "TORII_DP_EXTRA_LISTEN_ADDRESS",
        value_delimiter = ','
    )]
    pub(crate) extra_listen_address: Vec<IpAddr>,

    /// Time to keep retrying while the zone is unreachable or does not know the proxy yet
    #[arg(
        long,
        value_name = "DURATION",
        env = "TORII_DP_RETRY_TIMEOUT",
        default_value = "5m"
    )]
    pub(crate) retry_timeout: DurationArg,

    /// Enable the DNS proxy [default: true if the Dataplane has transparentProxying]
    #[arg(
        long,
        value_name = "BOOL",
        env = "TORII_DP_DNS_ENABLED",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub(crate) dns_enabled: Option<bool>,

    /// Count the requests of a gateway, for `torii top`, the console and the zone's metrics
    #[arg(
        long,
        value_name = "BOOL",
        env = "TORII_DP_TRAFFIC_COUNTERS",
        default_value_t = true,
        action = clap::ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub(crate) traffic_counters: bool,

    /// Port of the DNS proxy, on 127.0.0.1 and ::1
    #[arg(
        long,
        alias = "dns-coredns-port",
        value_name = "PORT",
        env = "TORII_DP_DNS_PORT",
        default_value_t = 15053
    )]
    pub(crate) dns_port: u16,

    /// Do not forward queries for this DNS suffix, e.g. mesh [default: forward all unknown
    /// hostnames]
    #[arg(long, value_name = "SUFFIX", env = "TORII_DP_DNS_AUTHORITATIVE_SUFFIX", value_parser = Suffix::authoritative)]
    pub(crate) dns_authoritative_suffix: Option<Suffix>,
}
