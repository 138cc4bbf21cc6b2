//! The deployment under test: the demo, plus backends in each zone that only the measured route
//! uses.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tokio::runtime::Runtime;
use torii_local::{LocalDeployment, LocalOptions, StartupObserver};

/// The two services that the measured route alternates between.
pub(crate) const SERVICES: [&str; 2] = ["blue", "green"];
const PORTS: [u16; 2] = [5101, 5102];
/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
pub(crate) const NET: u8 = 70;
/// Address of the baseline server and its Envoy.
pub(crate) const BASELINE_ADDRESS: Ipv4Addr = baseline_address(NET);

const fn baseline_address(net: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, net, 41)
}

/// The running deployment.
pub(crate) struct Bench<'a> {
    pub(crate) runtime: &'a Runtime,
    pub(crate) deployment: LocalDeployment,
    pub(crate) envoy: PathBuf,
    apps: Vec<Child>,
}

impl<'a> Bench<'a> {
    /// Starts the deployment and waits until both gateways serve the route. `net` is the third
    /// octet of its addresses.
    pub(crate) fn start(
        runtime: &'a Runtime,
        binary: &Path,
        net: u8,
    ) -> Result<Self, Box<dyn Error>> {
        let envoy_override = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
        let envoy = torii_agent::find_envoy(envoy_override.as_deref())?;
        let current = torii_testing::torii_binary();
        let mut options = LocalOptions::new(&current)
            .mesh_gateway()
            .binary(binary)
            .envoy(&envoy)
            .observer(StartupObserver::new(|step| eprintln!("{step}")));
        options.net = Some(net);
        let deployment = runtime.block_on(LocalDeployment::start(options))?;
        let mut bench = Self {
            runtime,
            deployment,
            envoy,
            apps: Vec::new(),
        };
        bench.start_backends(&current, net)?;
        bench.apply(&route(0, SERVICES[0]))?;
        Ok(bench)
    }

    fn start_backends(&mut self, binary: &Path, net: u8) -> Result<(), Box<dyn Error>> {
        let hosts: Vec<(Option<String>, Ipv4Addr)> = self
            .deployment
            .zones()
            .iter()
            .map(|zone| {
                let address = self.deployment.layout().zone_address(zone.index);
                (Some(zone.control_plane.name().to_owned()), address)
            })
            .chain([(None, baseline_address(net))])
            .collect();
        for (zone, address) in hosts {
            for (service, port) in SERVICES.iter().zip(PORTS) {
                let app = Command::new(binary)
                    .args([
                        "demo-app",
                        "--message",
                        service,
                        "--address",
                        &format!("{address}:{port}"),
                    ])
                    .stdin(Stdio::null())
                    .stdout(Stdio::null())
                    .stderr(Stdio::null())
                    .spawn()?;
                self.apps.push(app);
                if let Some(zone) = &zone {
                    let document = dataplane(service, address, port);
                    self.runtime.block_on(self.deployment.torii_in(
                        zone,
                        &["apply", "-f", "-"],
                        &document,
                    ))?;
                }
            }
        }
        Ok(())
    }

    /// Applies documents at the global control plane and waits until they are served.
    pub(crate) fn apply(&self, yaml: &str) -> Result<(), Box<dyn Error>> {
        self.runtime
            .block_on(self.deployment.apply_and_wait(yaml))?;
        Ok(())
    }

    /// Creates `count` unrelated routes and waits until they are served.
    pub(crate) fn add_other_routes(&self, count: usize) -> Result<(), Box<dyn Error>> {
        if count == 0 {
            return Ok(());
        }
        let documents: Vec<String> = (0..count).map(other_route).collect();
        self.apply(&documents.join("---\n"))
    }

    /// Returns the listener address of each zone's gateway.
    pub(crate) fn gateways(&self) -> Vec<SocketAddr> {
        self.deployment
            .zones()
            .iter()
            .map(|zone| SocketAddr::from((self.deployment.layout().zone_address(zone.index), 8080)))
            .collect()
    }

    /// Returns the PIDs of the global nodes and of the zone control planes.
    pub(crate) fn process_ids(&self) -> Result<(Vec<u32>, Vec<u32>), Box<dyn Error>> {
        self.runtime.block_on(async {
            let mut globals = Vec::new();
            for server in self.deployment.globals() {
                globals.push(server.id().await.ok_or("global node is not running")?);
            }
            let mut zones = Vec::new();
            for zone in self.deployment.zones() {
                zones.push(
                    zone.control_plane
                        .id()
                        .await
                        .ok_or("zone control plane is not running")?,
                );
            }
            Ok((globals, zones))
        })
    }

    /// Stops all processes.
    pub(crate) fn stop(mut self) {
        for app in &mut self.apps {
            let _ = app.kill();
            let _ = app.wait();
        }
        self.runtime.block_on(self.deployment.stop());
    }
}

/// Returns the measured route, with the change number in a response header and `service` as the
/// backend.
pub(crate) fn route(change: usize, service: &str) -> String {
    format!(
        "\
type: MeshGatewayRoute
mesh: default
name: edge-gateway-route
selectors:
  - match:
      kuma.io/service: edge-gateway
      port: http-8080
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - responseHeader:
              set:
                - name: x-torii-change
                  value: \"{change}\"
        backends:
          - destination:
              kuma.io/service: {service}
"
    )
}

/// Returns a route to the demo application that receives no requests.
pub(crate) fn other_route(index: usize) -> String {
    format!(
        "\
type: MeshGatewayRoute
mesh: default
name: other-{index}
selectors:
  - match:
      kuma.io/service: edge-gateway
      port: http-8080
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /other/{index}
        backends:
          - destination:
              kuma.io/service: demo-app_kuma-demo_svc_5000
"
    )
}

/// Returns the Dataplane of a backend.
pub(crate) fn dataplane(service: &str, address: Ipv4Addr, port: u16) -> String {
    format!(
        "\
type: Dataplane
mesh: default
name: app-{port}
networking:
  address: {address}
  inbound:
    - port: {port}
      tags:
        kuma.io/service: {service}
        kuma.io/protocol: http
"
    )
}

/// Returns the two services with their ports.
pub(crate) fn ports() -> impl Iterator<Item = (&'static str, u16)> {
    SERVICES.into_iter().zip(PORTS)
}
