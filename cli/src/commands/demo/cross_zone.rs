//! Requests into another zone and into another mesh, for `torii demo --check`: a mesh `shop`, whose service is in the second zone alone and
//! whose gateway is in the first, and an application of the mesh `visitors`.

use torii_local::{Playground, PlaygroundError, Server, wait_until};

use super::check::DEADLINE;

const MESHES: &str = "\
type: Mesh
name: shop
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Mesh
name: visitors
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: shop
name: door
selectors: [{match: {kuma.io/service: door}}]
conf:
  listeners:
  - {port: 8095, protocol: HTTP, tags: {for: everybody}}
  - {port: 8096, protocol: HTTP, crossMesh: true, hostname: shop.mesh, tags: {for: meshes}}
---
type: MeshGatewayRoute
mesh: shop
name: door
selectors: [{match: {kuma.io/service: door}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: shelf}}]}]}}
";
const INGRESS: &str = "\
type: ZoneIngress
name: way-in
networking: {address: THERE, port: 10001, advertisedAddress: THERE, advertisedPort: 10001}
";
const SHELF: &str = "\
type: Dataplane
mesh: shop
name: shelf
networking:
  address: THERE
  inbound:
  - {port: 5201, servicePort: 5000, serviceAddress: THERE, tags: {kuma.io/service: shelf, kuma.io/protocol: http}}
";
const DOOR: &str = "\
type: Dataplane
mesh: shop
name: door
networking: {address: HERE, gateway: {type: BUILTIN, tags: {kuma.io/service: door}}}
";
const VISITOR: &str = "\
type: Dataplane
mesh: visitors
name: visitor
networking:
  address: HERE
  gateway: {type: DELEGATED, tags: {kuma.io/service: visitor}}
  outbound: [{address: HERE, port: 8097, tags: {kuma.io/service: door, kuma.io/mesh: shop}}]
";

/// Proxies for requests into another zone and another mesh, with the URLs to ask. They run for as long as this is kept.
pub(super) struct CrossZoneCheck {
    proxies: Vec<Server>,
    zone: String,
    other: String,
    mesh: String,
}

impl CrossZoneCheck {
    /// Starts it between two zones.
    pub(super) async fn open(
        site: &Playground,
        [here, there]: [&str; 2],
    ) -> Result<Self, PlaygroundError> {
        let address = |zone: &str| {
            let index = site.zone(zone)?.index;
            Ok::<_, PlaygroundError>(site.layout().zone_address(index).to_string())
        };
        let (own, other) = (address(here)?, address(there)?);
        site.apply(MESHES).await?;
        let documents = [
            (there, "way-in", INGRESS),
            (there, "shelf", SHELF),
            (here, "door", DOOR),
            (here, "visitor", VISITOR),
        ];
        let mut proxies = Vec::new();
        for (zone, name, document) in documents {
            let document = document.replace("THERE", &other).replace("HERE", &own);
            proxies.push(site.proxy(zone, name, &document).await?);
        }
        Ok(Self {
            proxies,
            zone: format!("http://{own}:8095/"),
            mesh: format!("http://{own}:8097/"),
            other: there.to_owned(),
        })
    }

    /// A service that only the other zone has answers through its ingress.
    pub(super) async fn ask_zone(&self, site: &Playground) -> Result<(), PlaygroundError> {
        self.ask(site, "a service of the other zone answers", &self.zone)
            .await
    }

    /// The gateway of another mesh answers an application.
    pub(super) async fn ask_mesh(&self, site: &Playground) -> Result<(), PlaygroundError> {
        self.ask(site, "the gateway of another mesh answers", &self.mesh)
            .await
    }

    async fn ask(&self, site: &Playground, what: &str, url: &str) -> Result<(), PlaygroundError> {
        wait_until(what, DEADLINE, || async {
            let answer = site.probe().get(url, Some("shop.mesh")).await?;
            let good = answer.status.is_success() && answer.body == self.other;
            good.then_some(())
                .ok_or_else(|| format!("{} {:?}", answer.status, answer.body))
        })
        .await
    }

    /// Stops the proxies in good order.
    pub(super) async fn close(self) {
        for proxy in self.proxies.iter().rev() {
            proxy.stop().await;
        }
    }
}
