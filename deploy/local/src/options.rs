//! Options of a local deployment.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A callback that receives the startup steps.
#[derive(Clone)]
pub struct StartupObserver(Arc<dyn Fn(&str) + Send + Sync>);

impl StartupObserver {
    /// Creates an observer that calls `on_step` for each step.
    pub fn new(on_step: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self(Arc::new(on_step))
    }

    pub(super) fn step(&self, description: &str) {
        (self.0)(description);
    }
}

impl Default for StartupObserver {
    /// Ignores all steps.
    fn default() -> Self {
        Self::new(|_| {})
    }
}

impl fmt::Debug for StartupObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StartupObserver")
    }
}

/// The kind of the deployment's gateway, which also decides the kind of its route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatewayKind {
    /// A Gateway with an HTTPRoute, as [`gateway`](crate::gateway) returns it.
    Gateway,
    /// A MeshGateway with a MeshGatewayRoute, from the module [`kuma`](crate::kuma).
    MeshGateway,
}

/// Options of a local deployment.
#[derive(Clone, Debug)]
pub struct LocalOptions {
    /// The `torii` binary that runs the control planes, the agents and CLI commands.
    pub binary: PathBuf,
    /// The `torii` binary that launches the processes and runs the demo application. Both are hidden
    /// commands, whose arguments may differ in an older [`binary`](Self::binary).
    pub helper: PathBuf,
    /// Envoy binary for the gateways. If `None`, it is located as in `torii dp run`.
    pub envoy: Option<PathBuf>,
    /// Third octet of the addresses. If `None`, a free one is chosen.
    pub net: Option<u8>,
    /// Directory to keep the files in. If `None`, a temporary directory is used.
    pub dir: Option<PathBuf>,
    /// Number of global nodes.
    pub nodes: usize,
    /// Names of the zones.
    pub zones: Vec<String>,
    /// Whether each zone has a demo application.
    pub apps: bool,
    /// Whether each zone has a gateway (`torii dp run`).
    pub gateways: bool,
    /// What those gateways serve.
    pub gateway_kind: GatewayKind,
    /// Extra arguments for `torii global run`.
    pub global_arguments: Vec<String>,
    /// Extra environment variables for `torii global run`.
    pub global_environment: Vec<(String, String)>,
    /// Extra arguments for `torii zone run`.
    pub zone_arguments: Vec<String>,
    /// Receives the startup steps.
    pub observer: StartupObserver,
}

impl LocalOptions {
    /// Returns the demo's options: three global nodes and the zones east and west, each with an
    /// application and a gateway.
    pub fn new(binary: &Path) -> Self {
        Self {
            binary: binary.to_owned(),
            helper: binary.to_owned(),
            envoy: None,
            net: None,
            dir: None,
            nodes: 3,
            zones: vec!["east".to_owned(), "west".to_owned()],
            apps: true,
            gateways: true,
            gateway_kind: GatewayKind::Gateway,
            global_arguments: Vec::new(),
            global_environment: Vec::new(),
            zone_arguments: Vec::new(),
            observer: StartupObserver::default(),
        }
    }

    /// Runs the control planes, the agents and CLI commands with another binary, such as that of an
    /// older commit.
    #[must_use]
    pub fn binary(mut self, binary: &Path) -> Self {
        binary.clone_into(&mut self.binary);
        self
    }

    /// Sets the number of global nodes.
    #[must_use]
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes;
        self
    }

    /// Sets the zone names.
    #[must_use]
    pub fn zones(mut self, zones: &[&str]) -> Self {
        self.zones = zones.iter().map(|zone| (*zone).to_owned()).collect();
        self
    }

    /// Sets the Envoy binary.
    #[must_use]
    pub fn envoy(mut self, envoy: &Path) -> Self {
        self.envoy = Some(envoy.to_owned());
        self
    }

    /// Disables the gateways, so that Envoy is not required.
    #[must_use]
    pub fn without_gateways(mut self) -> Self {
        self.gateways = false;
        self
    }

    /// Serves a MeshGateway instead of a Gateway.
    #[must_use]
    pub fn mesh_gateway(mut self) -> Self {
        self.gateway_kind = GatewayKind::MeshGateway;
        self
    }

    /// Sets the startup observer.
    #[must_use]
    pub fn observer(mut self, observer: StartupObserver) -> Self {
        self.observer = observer;
        self
    }
}
