//! Cross-mesh requests for `torii demo --check`.
//!
//! The mesh `stock` has a gateway in the first zone and a service in the second zone only. A client
//! in the mesh `clients` calls that gateway. Only a MeshGateway has cross-mesh listeners.

use torii_local::{HttpProbe, LocalDeployment, LocalError, Server, wait_until};

use super::DEADLINE;

const MESHES: &str = "\
type: Mesh
name: stock
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Mesh
name: clients
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: stock
name: storefront
selectors: [{match: {kuma.io/service: storefront}}]
conf: {listeners: [{port: 8096, protocol: HTTP, crossMesh: true, hostname: stock.mesh}]}
---
type: MeshGatewayRoute
mesh: stock
name: storefront
selectors: [{match: {kuma.io/service: storefront}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: shelf}}]}]}}
";
const BACKEND: &str = "\
type: Dataplane
mesh: stock
name: shelf
networking:
  address: REMOTE_IP
  inbound:
  - {port: 5201, servicePort: 5000, serviceAddress: REMOTE_IP, tags: {kuma.io/service: shelf, kuma.io/protocol: http}}
";
const GATEWAY: &str = "\
type: Dataplane
mesh: stock
name: storefront
networking: {address: LOCAL_IP, gateway: {type: BUILTIN, tags: {kuma.io/service: storefront}}}
";
const CLIENT: &str = "\
type: Dataplane
mesh: clients
name: client
networking:
  address: LOCAL_IP
  gateway: {type: DELEGATED, tags: {kuma.io/service: client}}
  outbound: [{address: LOCAL_IP, port: 8097, tags: {kuma.io/service: storefront, kuma.io/mesh: stock}}]
";

/// Proxies and the URL for the cross-mesh requests. The proxies run until this value is dropped.
pub(super) struct CrossMeshCheck {
    proxies: Vec<Server>,
    remote_zone: String,
    url: String,
}

impl CrossMeshCheck {
    /// Starts the proxies in the two zones.
    pub(super) async fn start(
        deployment: &LocalDeployment,
        [local, remote]: [&str; 2],
    ) -> Result<Self, LocalError> {
        let address = |zone: &str| {
            let index = deployment.zone(zone)?.index;
            Ok::<_, LocalError>(deployment.layout().zone_address(index).to_string())
        };
        let local_ip = address(local)?;
        let remote_ip = address(remote)?;
        deployment.apply(MESHES).await?;
        let documents = [
            (remote, "shelf", BACKEND),
            (local, "storefront", GATEWAY),
            (local, "client", CLIENT),
        ];
        let mut proxies = Vec::new();
        for (zone, name, document) in documents {
            let document = document
                .replace("REMOTE_IP", &remote_ip)
                .replace("LOCAL_IP", &local_ip);
            proxies.push(deployment.proxy(zone, name, &document).await?);
        }
        Ok(Self {
            proxies,
            url: format!("http://{local_ip}:8097/"),
            remote_zone: remote.to_owned(),
        })
    }

    /// Verifies that an application can reach another mesh's gateway.
    pub(super) async fn verify(&self) -> Result<(), LocalError> {
        wait_until("the cross-mesh gateway responds", DEADLINE, || async {
            // A pooled connection to the TCP outbound would delay the proxy's shutdown.
            let response = HttpProbe::new().get(&self.url, Some("stock.mesh")).await?;
            let ok = response.status.is_success() && response.body == self.remote_zone;
            ok.then_some(())
                .ok_or_else(|| format!("{} {:?}", response.status, response.body))
        })
        .await
    }

    /// Stops the proxies gracefully, and verifies that none of them interrupted a connection.
    pub(super) async fn stop(self) -> Result<(), LocalError> {
        for proxy in self.proxies.iter().rev() {
            proxy.stop().await;
            let log = std::fs::read_to_string(proxy.log()).unwrap_or_default();
            if log.contains("--drain-time elapsed") {
                let reason = format!("proxy {} did not drain in time", proxy.name());
                return Err(LocalError::Unexpected(reason));
            }
        }
        Ok(())
    }
}
