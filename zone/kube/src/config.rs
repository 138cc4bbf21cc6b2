//! Command-line flags and environment variables of `torii-kube`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use http::Uri;
use torii_api_types::status::ControlPlaneRole;

use crate::cluster::WatchScope;
use crate::proxy::ProxySettings;

/// Flags of `torii-kube run`.
#[derive(Args, Clone, Debug)]
pub(crate) struct KubeFlags {
    /// Context file of the control plane (zone or global) that Kubernetes objects are synced to,
    /// found in its data directory. Startup waits until the file exists
    #[arg(long, env = "TORII_KUBE_CONTROL_PLANE_CONTEXT", value_name = "FILE")]
    pub(crate) control_plane_context: PathBuf,
    /// Context file of the zone whose gateways run in this cluster [default: the control plane's
    /// context file, if it is a zone]
    #[arg(long, env = "TORII_KUBE_ZONE_CONTEXT", value_name = "FILE")]
    pub(crate) zone_context: Option<PathBuf>,

    /// Another release runs the zone of this global control plane in the same cluster, or the other way
    /// around. Each object then goes to one of the two, as with --zone-context
    #[arg(
        long,
        env = "TORII_KUBE_SHARED_CLUSTER",
        conflicts_with = "zone_context"
    )]
    pub(crate) shared_cluster: bool,

    /// URLs of the zone's xDS port as seen from proxies, which try them in turn (comma-separated)
    #[arg(
        long,
        env = "TORII_KUBE_XDS_ADDRESS",
        value_name = "URL",
        value_delimiter = ',',
        default_value = "https://torii-zone.torii-system:5678"
    )]
    pub(crate) xds_address: Vec<Uri>,
    #[command(flatten)]
    pub(crate) proxy: ProxySettings,
    /// Service in the control plane's namespace whose external address the zone ingress pods
    /// advertise to other zones
    #[arg(long, env = "TORII_KUBE_INGRESS_SERVICE", value_name = "NAME")]
    pub(crate) ingress_service: Option<String>,
    /// CIDR from which the zone allocates VIPs, if it has its own. Must match --vip-cidr of
    /// `torii zone run`
    #[arg(long, env = "TORII_ZONE_VIP_CIDR", value_name = "CIDR")]
    pub(crate) vip_cidr: Option<String>,
    #[command(flatten)]
    pub(crate) kuma: KumaFlags,

    /// Namespace of the control plane
    #[arg(
        long,
        env = "POD_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "torii-system"
    )]
    pub(crate) namespace: String,
    #[command(flatten)]
    pub(crate) watched: WatchFlags,
    /// StatefulSet of the control plane. Its nodes get join tokens in the Secret torii-join-tokens, and
    /// their state is saved in the Secrets torii-global and torii-zone
    #[arg(long, env = "TORII_KUBE_STATEFUL_SET", value_name = "NAME")]
    pub(crate) stateful_set: Option<String>,
    #[command(flatten)]
    pub(crate) standby: StandbyFlags,
    /// Unique name of this replica, used for leader election
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    pub(crate) identity: Option<String>,
    /// URL of the zone's /ready. Startup waits for it, so that a new zone first recovers its resources
    /// from the global control plane
    #[arg(long, env = "TORII_KUBE_ZONE_READY_URL", value_name = "URL")]
    pub(crate) zone_ready_url: Option<Uri>,

    /// Listen address for /healthy, /ready and /metrics (plain HTTP, read-only)
    #[arg(long, env = "TORII_KUBE_DIAGNOSTICS_ADDRESS", value_name = "IP:PORT", default_value_t = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5690))]
    pub(crate) diagnostics_address: SocketAddr,

    /// Listen address of the admission webhook server (TLS)
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_ADDRESS",
        value_name = "IP:PORT",
        default_value = "0.0.0.0:5443"
    )]
    pub(crate) webhook_address: SocketAddr,
    /// Name of the Service in front of the webhook server
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_SERVICE",
        value_name = "NAME",
        default_value = "torii-kube"
    )]
    pub(crate) webhook_service: String,
    /// Name of the validating and mutating webhook configurations whose caBundle is kept up to date
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_CONFIGURATION",
        value_name = "NAME",
        default_value = "torii-kube"
    )]
    pub(crate) webhook_configuration: String,
}

/// The settings of a global control plane and its zone that have no volume.
#[derive(Args, Clone, Debug)]
pub(crate) struct StandbyFlags {
    /// Deployment of a control plane without a volume, whose pods have the label app=NAME. One of them is
    /// active, and the others take over from the Secrets torii-global and torii-zone
    #[arg(
        long,
        env = "TORII_KUBE_DEPLOYMENT",
        value_name = "NAME",
        requires_all = ["state_file", "zone_context", "identity"],
        conflicts_with = "stateful_set"
    )]
    pub(crate) deployment: Option<String>,
    /// Path, without a suffix, of the file that tells `torii-kube while-active` the state of this pod
    #[arg(long, env = "TORII_KUBE_STATE_FILE", value_name = "FILE")]
    pub(crate) state_file: Option<PathBuf>,
}

/// Flags of `torii-kube while-active`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WhileActiveFlags {
    /// The same path as for `torii-kube run`
    #[arg(long, env = "TORII_KUBE_STATE_FILE", value_name = "FILE")]
    pub(crate) state_file: PathBuf,
    /// Address at which to answer the program's probes while it does not run
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) diagnostics_address: SocketAddr,
    /// Program to run
    pub(crate) program: String,
    /// Arguments of the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub(crate) arguments: Vec<String>,
}

/// The settings of a zone that replaces a Kuma zone in the same cluster.
#[derive(Args, Clone, Debug)]
pub(crate) struct KumaFlags {
    /// Replace the Kuma zone in this cluster: review the service account tokens of its proxies for the
    /// zone at this socket, write no status to its objects, and leave its gateways as they are
    #[arg(long, env = "TORII_KUBE_KUMA_TOKEN_SOCKET", value_name = "FILE")]
    pub(crate) kuma_token_socket: Option<PathBuf>,
    /// Secret in the control plane's namespace with the zone token for Kuma's ingress pods
    #[arg(long, env = "TORII_KUBE_INGRESS_TOKEN_SECRET", value_name = "NAME")]
    pub(crate) ingress_token_secret: Option<String>,
    /// Secret in the control plane's namespace with the zone token for Kuma's egress pods
    #[arg(long, env = "TORII_KUBE_EGRESS_TOKEN_SECRET", value_name = "NAME")]
    pub(crate) egress_token_secret: Option<String>,
}

/// The namespaces that are read.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct WatchFlags {
    /// Namespaces whose objects are read, besides the control plane's, e.g. `shop,bank`. Secrets and
    /// workloads are then read only with the Roles of these namespaces [default: all]
    #[arg(
        long,
        env = "TORII_KUBE_WATCH_NAMESPACES",
        value_name = "NAMESPACE",
        value_delimiter = ','
    )]
    watch_namespaces: Vec<String>,
}

impl WatchFlags {
    /// Returns the scope, given the control plane's namespace.
    pub(crate) fn scope(&self, control_plane: &str) -> WatchScope {
        WatchScope::new(&self.watch_namespaces, control_plane)
    }
}

/// Flags of `torii-kube prepare-node`.
#[derive(Args, Clone, Debug)]
pub(crate) struct PrepareFlags {
    /// Name of this pod
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    pub(crate) identity: String,
    /// StatefulSet of the control plane
    #[arg(long, env = "TORII_KUBE_STATEFUL_SET", value_name = "NAME")]
    pub(crate) stateful_set: String,
    /// Namespace of the control plane pods
    #[arg(
        long,
        env = "POD_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "torii-system"
    )]
    pub(crate) namespace: String,
    /// Type of the control plane
    #[arg(long, value_name = "ROLE", value_parser = PossibleValuesParser::new(["global", "zone"]).map(|role| {
        if role == "zone" { ControlPlaneRole::Zone } else { ControlPlaneRole::Global }
    }))]
    pub(crate) role: ControlPlaneRole,
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Directory that gets the files `peer` and `token` if the node must join
    #[arg(long, value_name = "DIR")]
    pub(crate) join_dir: PathBuf,
}
