//! Flags and environment of `torii-kube run`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use http::Uri;

/// What the user says.
#[derive(Args, Clone, Debug)]
pub(crate) struct KubeFlags {
    /// Context file of the control plane that takes what kubectl writes, as it is in its data folder: of the zone, or of the
    /// global; waited for until it exists
    #[arg(
        long,
        alias = "plane-context",
        env = "TORII_KUBE_PLANE_CONTEXT",
        value_name = "FILE"
    )]
    pub(crate) plane_context: PathBuf,
    /// The same of the zone whose gateways run in this cluster [default: the plane, if it is a zone]
    #[arg(long, env = "TORII_KUBE_ZONE_CONTEXT", value_name = "FILE")]
    pub(crate) zone_context: Option<PathBuf>,

    /// Where gateways reach the zone's port for proxies, e.g. `https://torii-zone.torii-system:5678`
    #[arg(
        long,
        alias = "proxy-address",
        env = "TORII_KUBE_PROXY_ADDRESS",
        value_name = "URL",
        default_value = "https://torii-zone.torii-system:5678"
    )]
    pub(crate) proxy_address: Uri,
    /// Image of gateways: torii with an Envoy
    #[arg(long, env = "TORII_KUBE_PROXY_IMAGE", value_name = "IMAGE", default_value = concat!("torii-dp:", env!("CARGO_PKG_VERSION")))]
    pub(crate) proxy_image: String,
    /// Where the zone has the addresses of names, if it has a network of its own for them: what `torii zone run` is told
    #[arg(
        long,
        alias = "vip-range",
        env = "TORII_ZONE_VIP_RANGE",
        value_name = "NETWORK"
    )]
    pub(crate) vip_range: Option<String>,

    /// Namespace of the control plane
    #[arg(
        long,
        env = "POD_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "torii-system"
    )]
    pub(crate) namespace: String,
    /// Nodes of the global, by the names of their Services: who is no member yet, or was lost with its data, gets an invitation, in the Secret
    /// torii-invitations
    #[arg(
        long,
        env = "TORII_KUBE_GLOBAL_NODES",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pub(crate) global_nodes: Vec<String>,
    /// Name of this replica, unique among them
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    pub(crate) identity: Option<String>,
    /// The control plane may run in another pod (`torii-kube lead`): this one is ready while it waits for its turn
    #[arg(long, alias = "stands-by", env = "TORII_KUBE_STANDS_BY")]
    pub(crate) stands_by: bool,

    /// Address of /healthy, /ready and /metrics (plain HTTP, read-only)
    #[arg(long, env = "TORII_KUBE_DIAGNOSTICS_ADDRESS", value_name = "IP:PORT", default_value_t = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5690))]
    pub(crate) diagnostics_address: SocketAddr,

    /// Address of the port that the API server asks before it stores an object (TLS)
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_ADDRESS",
        value_name = "IP:PORT",
        default_value = "0.0.0.0:5443"
    )]
    pub(crate) webhook_address: SocketAddr,
    /// Service in front of it
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_SERVICE",
        value_name = "NAME",
        default_value = "torii-kube"
    )]
    pub(crate) webhook_service: String,
    /// The webhook configurations, validating and mutating, that are told whom to trust
    #[arg(
        long,
        env = "TORII_KUBE_WEBHOOK_CONFIGURATION",
        value_name = "NAME",
        default_value = "torii-kube"
    )]
    pub(crate) webhook_configuration: String,
}

/// What `torii-kube lead` is told.
#[derive(Args, Clone, Debug)]
pub(crate) struct FailoverFlags {
    /// Name of this pod
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    pub(crate) identity: String,
    /// The pod that begins when no pod has led yet
    #[arg(long, alias = "first", env = "TORII_KUBE_FIRST", value_name = "NAME")]
    pub(crate) first: String,
    /// The label `app` of these pods
    #[arg(long, env = "TORII_KUBE_APP", value_name = "NAME")]
    pub(crate) app: String,
    /// Their namespace
    #[arg(
        long,
        env = "POD_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "torii-system"
    )]
    pub(crate) namespace: String,
    /// Data folder of the control plane
    #[arg(long, env = "TORII_ZONE_DATA_DIR", value_name = "FOLDER")]
    pub(crate) data_dir: PathBuf,
    /// Where the REST API is of the pod that leads, e.g. `https://torii-zone.torii-system:5692`: whoever stands by keeps a copy of what it
    /// has, and can go on while the global is away
    #[arg(long, env = "TORII_KUBE_LEADER_ADDRESS", value_name = "URL")]
    pub(crate) leader_address: Option<Uri>,
    /// Where the control plane has /healthy, /ready and /metrics; until it runs, they are answered here
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) diagnostics_address: SocketAddr,
    /// The control plane: a program and its arguments, after `--`
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}
